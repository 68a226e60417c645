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

// Each prefix in the fields path, public, respond, header and request_header is a rule of the site's route,
// so it shares the route's listener and policies. The start of the rule's name says what the rule does.
const (
	// These have a backend or a response of their own. If the prefix is public, publicMark follows.
	pathRule     = policyapi.ExposePathRule
	responseRule = policyapi.ExposeResponseRule
	publicMark   = "public-"
	// These are derived: they treat requests as the enclosing rule does, apart from the login and headers.
	publicRule     = policyapi.ExposePublicRule
	headerOnlyRule = policyapi.ExposeHeaderRule
	// This one matches a single path, so it can exist beside a rule for the same prefix.
	redirectRule = policyapi.ExposeRedirectRule
)

// maxPaths is the number of distinct prefixes that --path, --public, --respond, --header and
// --request-header can give a site, because an HTTPRoute has at most 16 rules. Each redirect counts
// separately. More get invalid_argument, and belong in a route of your own.
const maxPaths = 15

func isPathRule(name string) bool { return strings.HasPrefix(name, pathRule) }

func isResponseRule(name string) bool { return strings.HasPrefix(name, responseRule) }

func isRedirectRule(name string) bool { return strings.HasPrefix(name, redirectRule) }

func isPublicRule(name string) bool {
	return hasAnyPrefix(name, publicRule, pathRule+publicMark, responseRule+publicMark)
}

func derivedRules() []string { return []string{publicRule, headerOnlyRule} }

func isDerivedRule(name string) bool { return hasAnyPrefix(name, derivedRules()...) }

// isPrefixRule reports whether an option has added a rule to the site's route.
func isPrefixRule(name string) bool {
	return isDerivedRule(name) || hasAnyPrefix(name, pathRule, responseRule, redirectRule)
}

func hasAnyPrefix(name string, starts ...string) bool {
	return slices.ContainsFunc(starts, func(start string) bool { return strings.HasPrefix(name, start) })
}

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

// matchesExactly reports whether a rule has a match for one path only, without further conditions.
func (r rule) matchesExactly(path string) bool {
	for _, m := range r.Matches {
		unconditional := m.Method == nil && len(m.Headers)+len(m.QueryParams) == 0
		if m.Path.Type == "Exact" && m.Path.Value == path && unconditional {
			return true
		}
	}
	return false
}

// ruleFor returns the index and prefix of the rule that gets all ordinary requests for a path, or -1.
// It skips the rules whose names start with one of except.
func ruleFor(rules []rule, path string, except ...string) (index int, prefix string) {
	index = -1
	for i, r := range rules {
		if hasAnyPrefix(r.Name, except...) {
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

// ruleObjects returns copies of [site.rules].
func (s site) ruleObjects() []object {
	return list(get[object](s.decode(s.id("HTTPRoute")), "spec"), "rules")
}

func (s site) ruleObject(i int) object { return s.ruleObjects()[i] }

// putRules replaces all rules of the site's route.
func (p *Plan) putRules(rules []object) {
	p.edit(p.after.id("HTTPRoute"), func(route object) { at(route, "spec")["rules"] = rules })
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

// writePaths adds, changes and removes the rules for prefixes.
func (p *Plan) writePaths() error {
	field := p.pathField()
	if field == "" {
		return nil
	}
	var stored wire.SiteSpec
	p.before.readPaths(&stored)
	old := p.after.rules()
	paths := p.applyItems("path", p.patch.Path, prefixes(old, isPathRule))
	names, redirects, err := p.ruleNames(paths, p.applyItems("public", p.patch.Public, stored.Public))
	if err != nil {
		return err
	}
	room := maxPaths + 1 - len(old) + len(prefixes(old, isPrefixRule))
	if n := len(names) + len(redirects); n > room {
		return invalid(field, "the site's route has room for %d prefixes, not %d; use shorter prefixes, or attach another HTTPRoute", room, n)
	}
	var kept []object
	stale := map[string]bool{}
	for i, r := range p.after.ruleObjects() {
		was, prefix := old[i].Name, old[i].prefix()
		switch name := names[prefix]; {
		case !isPrefixRule(was), slices.Contains(redirects, old[i].redirectsPath()):
		case isRedirectRule(was), name == "":
			continue
		case isPathRule(was) && !isPathRule(name), isResponseRule(was) && !isResponseRule(name):
			// A rule that loses its own backend or response is derived again.
			r["name"] = headerOnlyRule
			stale[prefix] = true
		}
		kept = append(kept, r)
	}
	p.putRules(kept)
	for _, prefix := range slices.Sorted(maps.Keys(names)) { // enclosing prefixes come first
		if err := p.writePrefixRule(prefix, names[prefix]+prefixHash(prefix), paths[prefix], stale[prefix]); err != nil {
			return err
		}
	}
	return nil
}

// ruleNames returns the start of the rule's name for each prefix that needs a rule, and the paths that
// need one for a redirect.
func (p *Plan) ruleNames(paths, public map[string]string) (names map[string]string, redirects []string, _ error) {
	names = map[string]string{}
	for _, headers := range p.rules.now.headers {
		for _, h := range headers {
			names[h.prefix] = headerOnlyRule
		}
	}
	for prefix := range paths {
		names[prefix] = pathRule
	}
	rules := p.after.rules()
	for _, r := range p.rules.now.responses {
		hasRedirectRule := slices.ContainsFunc(rules, func(x rule) bool { return x.redirectsPath() == r.path })
		switch {
		case r.redirects(), r.isUnreadable() && hasRedirectRule:
			redirects = append(redirects, r.path)
		case names[r.path] == pathRule:
			return nil, nil, invalid(p.pathField(), "%s cannot have both targets and a response; remove one, "+
				"with --without path=%[1]s or --without respond=%[1]s", r.path)
		default:
			names[r.prefix()] = responseRule
		}
	}
	for prefix := range public {
		if name := names[prefix]; name == pathRule || name == responseRule {
			names[prefix] += publicMark
		} else {
			names[prefix] = publicRule
		}
	}
	delete(names, "") // the main rule
	return names, redirects, nil
}

// pathField returns the first field of the change that can add or remove a rule, or else "".
func (p *Plan) pathField() string {
	in := p.patch
	fields := []string{"path", "public", "respond", "header", "request_header"}
	for i, items := range [][]string{in.Path, in.Public, in.Respond, in.Header, in.RequestHeader} {
		if items != nil || p.resets(fields[i]) {
			return fields[i]
		}
	}
	return ""
}

// writePrefixRule creates or renames the rule for a prefix. It sets the rule's response, or its targets
// unless those are "". Of a stale rule, only the position stays.
func (p *Plan) writePrefixRule(prefix, name, targets string, stale bool) (err error) {
	rules := p.after.rules()
	i := slices.IndexFunc(rules, func(r rule) bool {
		return isPrefixRule(r.Name) && !isRedirectRule(r.Name) && r.prefix() == prefix
	})
	var r object
	var old rule
	if i >= 0 && !stale {
		r, old = p.after.ruleObject(i), rules[i]
	} else if err := p.checkEnclosingRule(prefix, false); err != nil {
		return err
	} else {
		r = p.after.deriveRule(prefix)
	}
	r["name"] = name
	to, _ := p.rules.now.responseFor(prefix)
	switch {
	case isResponseRule(name) && !slices.Contains(p.rules.old.responses, to):
		if !isResponseRule(old.Name) {
			dropFilters(r, isApplicationFilter)
		}
		err = p.writeResponse(r, to)
	case targets != "" && (!isPathRule(old.Name) || targets != p.after.pathTargets(old)):
		err = p.writePathBackend(r, old, prefix, targets)
	}
	p.putRule(i, r)
	return err
}

// checkEnclosingRule refuses a new rule for a prefix, or for exactly one path, that would take requests
// from the user's own route or policy.
func (p *Plan) checkEnclosingRule(prefix string, exact bool) error {
	id, field := p.after.id("HTTPRoute"), p.pathField()
	rules := slices.DeleteFunc(p.after.rules(), func(r rule) bool { return r.Name == headerOnlyRule }) // the stale ones
	i, enclosing := ruleFor(rules, prefix)
	isTaken := enclosing == prefix
	if exact {
		isTaken = slices.ContainsFunc(rules, func(r rule) bool { return r.matchesExactly(prefix) })
	}
	switch {
	case i < 0:
		return invalid(field, "no rule of %s serves %s; add a rule to that document instead", id, prefix)
	case isTaken:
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
		p.keepForwardingFilters(r, func(f object) bool { return !isApplicationFilter(f) })
	} else if n := len(old.BackendRefs); n > 1 && !p.change.Force {
		return p.edited("path", "the rule for %s in %s has %d backends instead of one", prefix, p.after.id("HTTPRoute"), n)
	}
	addresses, service := splitTargets(targets)
	ref, err := p.writeService(p.after.pathBackend(prefix), addresses, service, old.BackendRefs)
	if len(old.BackendRefs) == 1 {
		replaceInRule(r, old.BackendRefs, ref)
	} else {
		r["backendRefs"] = []object{ref.backendRef()}
	}
	return err
}
