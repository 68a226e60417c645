package site

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// publicID returns the ID of the policy that exempts the public rules from the login. It copies nothing
// from the site's SecurityPolicy, so it stays correct however that one changes.
func (s site) publicID() string { return wire.DocumentID(security, "", s.name("-public")) }

// isPublic reports whether a path is under one of the site's public prefixes.
func (s site) isPublic(path string) bool {
	return slices.ContainsFunc(prefixes(s.rules(), isPublicRule), func(prefix string) bool { return isUnder(path, prefix) })
}

// deriveRule returns a rule that treats the requests under a prefix as the enclosing rule does, or nil
// if there is none.
func (s site) deriveRule(prefix string) object {
	i, enclosing := ruleFor(s.rules(), prefix, derivedRules()...)
	if i < 0 {
		return nil
	}
	r := s.ruleObject(i)
	r["matches"] = []object{{"path": object{"type": "PathPrefix", "value": prefix}}}
	for _, holder := range append(list(r, "backendRefs"), r) {
		for _, filter := range list(holder, "filters") {
			for _, kind := range []string{"urlRewrite", "requestRedirect"} {
				path := get[object](filter, kind, "path")
				if to, ok := path["replacePrefixMatch"].(string); ok {
					path["replacePrefixMatch"] = strings.TrimSuffix(to, "/") + prefix[len(enclosing):]
				}
			}
		}
	}
	return r
}

// updateDerivedRules makes the derived rules follow the enclosing ones. One that the user has edited stays
// as it is, as long as the enclosing rule does.
func (p *Plan) updateDerivedRules() error {
	for i, x := range p.after.rules() {
		if !isDerivedRule(x.Name) {
			continue
		}
		r, now := p.after.ruleObject(i), p.after.deriveRule(x.prefix())
		stored, was := p.rules.plain.derivedRule(x.prefix()), p.rules.plain.deriveRule(x.prefix())
		for _, key := range []string{"backendRefs", "filters"} {
			isEdited := stored != nil && !reflect.DeepEqual(stored[key], was[key])
			switch {
			case now == nil, reflect.DeepEqual(r[key], now[key]):
			case isEdited && reflect.DeepEqual(was[key], now[key]):
			case isEdited && !p.change.Force:
				field := "header"
				if isPublicRule(x.Name) {
					field = "public"
				}
				return p.edited(field, "in %s, the %s of the rule for %s differ from those of the enclosing rule, which would change",
					p.after.id("HTTPRoute"), key, x.prefix())
			case now[key] == nil:
				delete(r, key)
			default:
				r[key] = now[key]
			}
		}
		p.putRule(i, r)
	}
	return nil
}

// derivedRule returns the existing derived rule for a prefix, or nil.
func (s site) derivedRule(prefix string) object {
	i := slices.IndexFunc(s.rules(), func(r rule) bool { return isDerivedRule(r.Name) && r.prefix() == prefix })
	if i < 0 {
		return nil
	}
	return s.ruleObject(i)
}

// writePublicPolicy exempts the rules under the public prefixes, apart from those that the user has added.
func (p *Plan) writePublicPolicy() error {
	sameName := func(a, b rule) bool { return a.Name == b.Name }
	switch field := p.pathField(); {
	case field == "":
		return nil
	case field != "path" && field != "public" && slices.EqualFunc(p.before.rules(), p.after.rules(), sameName):
		return nil // a changed header must not undo an edit to the policy
	}
	var targets []object
	for _, r := range p.after.rules() {
		if !p.after.isPublic(r.prefix()) {
			continue
		}
		if !isPrefixRule(r.Name) {
			p.notice("public", "%s keeps its login, because expose did not create its rule", r.prefix())
			continue
		}
		if isPathRule(r.Name) && !isPublicRule(r.Name) {
			p.notice("public", "%s needs no login, because it is under a public path", r.prefix())
		}
		targets = append(targets, object{"group": kinds.GatewayGroup, "kind": "HTTPRoute", "name": p.after.name(""), "sectionName": r.Name})
	}
	id := p.after.publicID()
	for _, ref := range list(get[object](p.after.decode(id), "spec"), "targetRefs") {
		if !isPrefixRule(get[string](ref, "sectionName")) && !p.resets("public") {
			targets = append(targets, ref)
		}
	}
	if targets == nil {
		p.remove(id)
		return nil
	}
	if p.after.own(id) == nil {
		closed := object{"authorization": object{"defaultAction": "Deny"}} // it applies only if the setting is ignored
		if err := p.createWith(policyapi.LabelExposePolicy, id, closed); err != nil {
			return err
		}
	}
	p.edit(id, func(policy object) { at(policy, "spec")["targetRefs"] = targets })
	p.annotate(id, policyapi.AnnotationSettings, `{"skipLogin":true}`)
	return nil
}

// checkPublic refuses a public path that the site's login needs, whichever of them is new.
func (p *Plan) checkPublic() error {
	adds := slices.ContainsFunc(p.patch.Public, func(item string) bool { return !strings.HasPrefix(item, RemoveItem) })
	if p.after.own(p.after.publicID()) == nil {
		return nil
	}
	spec := p.after.optionSpec(security)
	if oidc := get[object](spec, "oidc"); oidc != nil && (adds || p.patch.OIDCIssuer != "") {
		_, _, callback := SplitURL(get[string](oidc, "redirectURL"))
		for _, path := range []string{"/" + cmp.Or(callback, "oauth2/callback"), cmp.Or(get[string](oidc, "logoutPath"), "/logout")} {
			if p.after.isPublic(path) {
				return invalid("public", "%s cannot be public, because the OIDC login handles that path", path)
			}
		}
	}
	return nil
}
