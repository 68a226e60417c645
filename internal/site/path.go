package site

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Each prefix in the fields path and public is a rule of the site's route, so it shares the route's
// listener and policies. The start of the rule's name says which of the fields list the prefix.
const (
	pathRule       = policyapi.ExposePathRule
	publicRule     = policyapi.ExposePublicRule
	publicPathRule = pathRule + "public-"
)

// maxPaths is the number of distinct prefixes that --path and --public can give a site, because an
// HTTPRoute has at most 16 rules. More get invalid_argument, and belong in a route of your own.
const maxPaths = 15

func isPathRule(name string) bool { return strings.HasPrefix(name, pathRule) }

func isPublicRule(name string) bool {
	return strings.HasPrefix(name, publicRule) || strings.HasPrefix(name, publicPathRule)
}

func isPrefixRule(name string) bool { return isPathRule(name) || isPublicRule(name) }

func prefixHash(prefix string) string {
	sum := sha256.Sum256([]byte(prefix))
	return hex.EncodeToString(sum[:6])
}

// prefix returns the path of a rule's first match.
func (r rule) prefix() string {
	if len(r.Matches) == 0 {
		return ""
	}
	return strings.TrimSuffix(r.Matches[0].Path.Value, "/")
}

// ruleFor returns the index and prefix of the rule that gets all ordinary requests for a path, or -1.
// It skips the rules whose names start with one of except.
func ruleFor(rules []rule, path string, except ...string) (index int, prefix string) {
	index = -1
	for i, r := range rules {
		if slices.ContainsFunc(except, func(start string) bool { return strings.HasPrefix(r.Name, start) }) {
			continue
		}
		if index < 0 && r.matchesAll() {
			index = i
		}
		for _, m := range r.Matches {
			value := strings.TrimSuffix(m.Path.Value, "/")
			plain := m.Path.Type == "PathPrefix" && m.Method == nil && len(m.Headers)+len(m.QueryParams) == 0
			if plain && isUnder(path, value) && len(value) > len(prefix) {
				index, prefix = i, value
			}
		}
	}
	return index, prefix
}

// rules returns the rules of the site's route, if that exists.
func (s site) rules() []rule { return cmp.Or(s.own(s.id("HTTPRoute")), &document{}).Spec.Rules }

// ruleObject returns a copy of one of [site.rules].
func (s site) ruleObject(i int) object {
	return list(get[object](s.decode(s.id("HTTPRoute")), "spec"), "rules")[i]
}

// putRule replaces one of the rules of the site's route, or for -1 appends one.
func (p *Plan) putRule(i int, r object) {
	p.edit(p.after.id("HTTPRoute"), func(route object) {
		rules := list(at(route, "spec"), "rules")
		if i < 0 {
			i, rules = len(rules), append(rules, nil)
		}
		rules[i], at(route, "spec")["rules"] = r, rules
	})
}

// prefixes returns the sorted prefixes of the rules with some names.
func prefixes(rules []rule, named func(string) bool) (all []string) {
	for _, r := range rules {
		if named(r.Name) {
			all = append(all, r.prefix())
		}
	}
	slices.Sort(all)
	return all
}

// pathBackend returns the name of the Service or Backend that has the targets of a prefix.
func (s site) pathBackend(prefix string) string { return s.name("-path-" + prefixHash(prefix)) }

// pathTargets returns the backend of a rule as in an item of the field path. Of several, it returns the
// first, so that a client which sends the list back keeps the rule.
func (s site) pathTargets(r rule) string {
	if len(r.BackendRefs) == 0 {
		return ""
	}
	targets, service := s.targetsOf(r.BackendRefs[0], s.pathBackend(r.prefix()))
	return cmp.Or(service, strings.Join(targets, ","), r.BackendRefs[0].Name)
}

func (s site) readPaths(spec *wire.SiteSpec) {
	rules := s.rules()
	for _, r := range rules {
		if isPathRule(r.Name) && len(r.BackendRefs) > 0 {
			spec.Path = append(spec.Path, r.prefix()+"="+s.pathTargets(r))
		}
	}
	slices.Sort(spec.Path)
	if s.own(s.publicID()) != nil {
		spec.Public = prefixes(rules, isPublicRule)
	}
}

// writePaths adds, changes and removes the rules for the fields path and public.
func (p *Plan) writePaths() error {
	field := p.pathField()
	if field == "" {
		return nil
	}
	if p.change.Lacks(policyapi.LevelApplications) && len(p.patch.Path)+len(p.patch.Public) > 0 {
		return notFinalized(field, policyapi.LevelApplications)
	}
	var stored wire.SiteSpec
	p.before.readPaths(&stored)
	old := p.after.rules()
	paths, public := p.applyItems("path", p.patch.Path, prefixes(old, isPathRule)), p.applyItems("public", p.patch.Public, stored.Public)
	names := map[string]string{}
	for prefix := range paths {
		names[prefix] = pathRule
	}
	for prefix := range public {
		names[prefix] = map[string]string{"": publicRule, pathRule: publicPathRule}[names[prefix]]
	}
	if room := maxPaths + 1 - len(old) + len(prefixes(old, isPrefixRule)); len(names) > room {
		return invalid(field, "the site's route has room for %d prefixes, not %d; use shorter prefixes, or attach another HTTPRoute", room, len(names))
	}
	p.edit(p.after.id("HTTPRoute"), func(route object) {
		var kept []object
		for i, r := range list(at(route, "spec"), "rules") {
			// A rule that loses its own backend is derived again.
			name := names[old[i].prefix()]
			if !isPrefixRule(old[i].Name) || name != "" && (isPathRule(name) || !isPathRule(old[i].Name)) {
				kept = append(kept, r)
			}
		}
		at(route, "spec")["rules"] = kept
	})
	for _, prefix := range slices.Sorted(maps.Keys(names)) { // enclosing prefixes come first
		if err := p.writePrefixRule(prefix, names[prefix]+prefixHash(prefix), paths[prefix]); err != nil {
			return err
		}
	}
	return nil
}

// pathField returns path or public if the change names that field, or else "".
func (p *Plan) pathField() string {
	switch {
	case p.patch.Path != nil || p.resets("path"):
		return "path"
	case p.patch.Public != nil || p.resets("public"):
		return "public"
	}
	return ""
}

// writePrefixRule creates or renames the rule for a prefix, and sets its targets unless those are "".
func (p *Plan) writePrefixRule(prefix, name, targets string) error {
	rules := p.after.rules()
	i := slices.IndexFunc(rules, func(r rule) bool { return isPrefixRule(r.Name) && r.prefix() == prefix })
	var r object
	var old rule
	if i >= 0 {
		r, old = p.after.ruleObject(i), rules[i]
	} else if err := p.checkEnclosingRule(prefix); err != nil {
		return err
	} else {
		r = p.after.deriveRule(prefix)
	}
	if r["name"] = name; targets != "" && (!isPathRule(old.Name) || targets != p.after.pathTargets(old)) {
		if err := p.writePathBackend(r, old, prefix, targets); err != nil {
			return err
		}
	}
	p.putRule(i, r)
	return nil
}

// checkEnclosingRule refuses a new prefix that would take requests from the user's own route or policy.
func (p *Plan) checkEnclosingRule(prefix string) error {
	id, rules, field := p.after.id("HTTPRoute"), p.after.rules(), p.pathField()
	i, enclosing := ruleFor(rules, prefix)
	switch {
	case i < 0:
		return invalid(field, "no rule of %s serves %s; add a rule to that document instead", id, prefix)
	case enclosing == prefix:
		return invalid(field, "%s has a rule for %s that expose did not create; change or remove that rule", id, prefix)
	}
	for d := range p.users(id) {
		if name := rules[i].Name; name != "" && slices.Contains(d.sectionsOf(p.after.own(id)), name) {
			return p.edited(field, "%s targets only the rule %s, so it would no longer apply to %s", d.id(), name, prefix)
		}
	}
	for d := range p.users(p.after.id("ListenerSet")) {
		if _, other := ruleFor(d.Spec.Rules, prefix); len(other) > len(enclosing) {
			return p.edited(field, "%s serves %s, and its backend, filters and policies would no longer apply to %s", d.id(), other, prefix)
		}
	}
	return nil
}

// writePathBackend sets the backend of r, whose stored form is old.
func (p *Plan) writePathBackend(r object, old rule, prefix, targets string) error {
	if !isPathRule(old.Name) {
		// Header filters and raw filters may protect the site. The others are about its application.
		p.keepForwardingFilters(r, func(f object) bool {
			return get[string](f, "extensionRef", "kind") != "HTTPRouteFilter" && f["urlRewrite"] == nil && f["requestMirror"] == nil
		})
	} else if n := len(old.BackendRefs); n > 1 && !p.change.Force {
		return p.edited("path", "the rule for %s in %s has %d backends instead of one", prefix, p.after.id("HTTPRoute"), n)
	}
	addresses, service := strings.Split(targets, ","), ""
	if IsServiceName(targets) {
		addresses, service = nil, targets
	}
	ref, err := p.writeService(p.after.pathBackend(prefix), addresses, service, old.BackendRefs)
	if len(old.BackendRefs) == 1 {
		replaceInRule(r, old.BackendRefs, ref)
	} else {
		r["backendRefs"] = []object{ref.backendRef()}
	}
	return err
}
