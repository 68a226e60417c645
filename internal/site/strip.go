package site

import "slices"

// stripsPrefix reports whether a rule removes its prefix from the paths that it forwards.
func stripsPrefix(r object) bool {
	return get[string](filterSettings(r, urlRewrite), "path", "replacePrefixMatch") == "/"
}

// pathRuleIndex returns the index of the rule of a prefix in the field path, or -1.
func pathRuleIndex(rules []rule, prefix string) int {
	return slices.IndexFunc(rules, func(r rule) bool { return isPathRule(r.Name) && r.prefix() == prefix })
}

// readStrip returns those of the recorded prefixes that are still stripped.
func readStrip(recorded []string, rules []rule, objects []object) (all []string) {
	for _, text := range recorded {
		prefix, err := parsePrefix(text)
		if i := pathRuleIndex(rules, prefix); err == nil && prefix != "" && i >= 0 && stripsPrefix(objects[i]) {
			all = append(all, prefix)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// writeStrip changes the rules of the field path. The rules that are derived from them follow later.
func (p *Plan) writeStrip() error {
	old, now := p.rules.old.strip, p.rules.now.strip
	if len(old)+len(now) == 0 {
		return nil
	}
	rules, objects := p.after.rules(), p.after.ruleObjects()
	for _, prefix := range old {
		if i := pathRuleIndex(rules, prefix); i >= 0 && !slices.Contains(now, prefix) {
			editFilter(objects[i], urlRewrite, func(settings object) { delete(settings, "path") })
		}
	}
	p.rules.now.strip = nil
	for _, prefix := range now {
		i := pathRuleIndex(rules, prefix)
		isNamed := slices.Contains(p.patch.Strip, prefix) || slices.Contains(p.patch.Strip, AddItem+prefix)
		switch {
		case i < 0 && isNamed:
			return invalid("strip", "%s is not one of the site's paths; also give it targets in the option path, as in %[1]s=10.0.0.6:8080", prefix)
		case i < 0:
			continue // it disappears with its path
		case stripsPrefix(objects[i]):
		case filterSettings(objects[i], urlRewrite)["path"] != nil && !p.change.Force:
			return p.edited("strip", "in %s, the rule for %s already rewrites the path", p.after.id("HTTPRoute"), prefix)
		default:
			editFilter(objects[i], urlRewrite, func(settings object) {
				settings["path"] = object{"type": "ReplacePrefixMatch", "replacePrefixMatch": "/"}
			})
		}
		p.rules.now.strip = append(p.rules.now.strip, prefix)
	}
	p.putRules(objects)
	return nil
}
