package site

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// Each rule holds all the headers that apply to it. A plan first takes them out of the rules, and finally
// puts the new ones in. So the steps in between copy and compare rules as if the site had no headers,
// and the result does not depend on the order in which the options were set.

// headerField is the field header or request_header.
type headerField struct {
	name string
	// filter is the type of the filter that stores it.
	filter string
	parse  itemParser[header]
	in     func(*wire.SiteSpec) *[]string
}

func headerOptions() []headerField {
	return []headerField{
		{"request_header", "RequestHeaderModifier", parseRequestHeader, func(s *wire.SiteSpec) *[]string { return &s.RequestHeader }},
		{"header", "ResponseHeaderModifier", parseResponseHeader, func(s *wire.SiteSpec) *[]string { return &s.Header }},
	}
}

// valueIn returns a header's value in a rule, which is "" if the rule removes it.
func (f headerField) valueIn(r object, h header) (value string, found bool) {
	if h.is("Host") {
		value = get[string](filterSettings(r, urlRewrite), "hostname")
		return value, value != ""
	}
	settings := filterSettings(r, f.filter)
	for _, entry := range slices.Concat(list(settings, "set"), list(settings, "add")) {
		if h.is(get[string](entry, "name")) {
			return get[string](entry, "value"), true
		}
	}
	return "", slices.Contains(texts(settings, "remove"), strings.ToLower(h.name))
}

// takeFrom makes a rule leave a header alone.
func (f headerField) takeFrom(r object, h header) {
	if h.is("Host") {
		editFilter(r, urlRewrite, func(settings object) { delete(settings, "hostname") })
		return
	}
	editFilter(r, f.filter, func(settings object) {
		for _, action := range []string{"set", "add"} {
			setList(settings, action, slices.DeleteFunc(list(settings, action), func(entry object) bool {
				return h.is(get[string](entry, "name"))
			}))
		}
		setList(settings, "remove", slices.DeleteFunc(texts(settings, "remove"), func(name string) bool {
			return name == strings.ToLower(h.name)
		}))
	})
}

// addTo adds a header to a rule that lacks it.
func (f headerField) addTo(r object, h header) {
	if h.is("Host") {
		editFilter(r, urlRewrite, func(settings object) { settings["hostname"] = h.value })
		return
	}
	editFilter(r, f.filter, func(settings object) {
		entry := object{"name": h.name, "value": h.value}
		switch {
		case h.value == "":
			// Lower case tells the name from those in forgedHeaderFilter, which must outlast the option.
			settings["remove"] = append(texts(settings, "remove"), strings.ToLower(h.name))
		case h.is("Set-Cookie"): // the application's cookies must stay
			settings["add"] = append(list(settings, "add"), entry)
		default:
			settings["set"] = append(list(settings, "set"), entry)
		}
	})
}

// headerRule returns the index of the rule that stores the headers of a prefix, or -1.
func headerRule(rules []rule, prefix string) int {
	i, found := ruleFor(rules, prefix)
	if prefix != "" && (found != prefix || !isPrefixRule(rules[i].Name)) {
		return -1
	}
	return i
}

// scope returns the prefix that contains all paths of a rule.
func (r rule) scope() string {
	if len(r.Matches) != 1 || r.Matches[0].Path.Type == "RegularExpression" {
		return ""
	}
	return r.prefix()
}

// headersFor returns those of a site's sorted headers that apply to one of its rules.
func headersFor(rules []rule, i int, all []header) (applied []header) {
	r := rules[i]
	// A Host names one application, so only the rules that copy another one inherit it.
	source, sourcePrefix := ruleFor(rules, r.scope(), derivedRules()...)
	takesHost := len(r.BackendRefs) > 0 && (source == i || isDerivedRule(r.Name))
	for _, h := range all {
		hasOtherHost := !takesHost || !isUnder(h.prefix, sourcePrefix)
		if !isUnder(r.scope(), h.prefix) || h.is("Host") && hasOtherHost {
			continue
		}
		applied = slices.DeleteFunc(applied, func(enclosing header) bool { return h.is(enclosing.name) })
		applied = append(applied, h)
	}
	return applied
}

// readHeaders returns the sorted headers that the route's record lists, with their current values.
func (f headerField) readHeaders(labels []string, rules []rule, objects []object) (all []header) {
	for _, label := range labels {
		h, err := f.parse(label, true)
		i := headerRule(rules, h.prefix)
		if err != nil || i < 0 {
			continue
		}
		value, found := f.valueIn(objects[i], h)
		if h.is("Host") && len(rules[i].BackendRefs) == 0 {
			_, value, found = strings.Cut(label, h.label()+":")
		}
		if h, err = f.parse(h.label()+":"+value, false); found && err == nil {
			all = append(all, h)
		}
	}
	slices.SortStableFunc(all, compareKeys)
	return slices.CompactFunc(all, func(a, b header) bool { return a.key() == b.key() })
}

// headerPlace identifies a header in a rule, even if the rule's name or position changes.
type headerPlace struct {
	field, scope, name string
	exact              bool
}

func (f headerField) place(r rule, h header) headerPlace {
	return headerPlace{f.name, r.scope(), strings.ToLower(h.name), isRedirectRule(r.Name)}
}

// takeHeaders takes the site's headers out of its rules, and notes those that the user has edited.
func (p *Plan) takeHeaders() error {
	p.rules.plain = p.before
	if len(p.rules.old.headers) == 0 {
		return nil
	}
	id, rules := p.before.id("HTTPRoute"), p.before.rules()
	p.rules.editedHeaders = map[headerPlace]bool{}
	p.edit(id, func(route object) {
		for i, r := range list(at(route, "spec"), "rules") {
			for _, f := range headerOptions() {
				for _, h := range headersFor(rules, i, p.rules.old.headers[f.name]) {
					if value, found := f.valueIn(r, h); found && value == h.value {
						f.takeFrom(r, h)
					} else if isPrefixRule(rules[i].Name) {
						p.rules.editedHeaders[f.place(rules[i], h)] = true
					}
				}
			}
		}
	})
	plain := p.edits[id]
	p.rules.plain.Lookup = func(other string) []byte {
		if other == id {
			return plain
		}
		return p.before.Lookup(other)
	}
	return nil
}

// writeHeaders puts the site's headers into its rules.
func (p *Plan) writeHeaders() error {
	if len(p.rules.now.headers) == 0 {
		return nil
	}
	id := p.after.id("HTTPRoute")
	if reflect.DeepEqual(p.rules.old.headers, p.rules.now.headers) && bytes.Equal(p.after.rulesJSON(), p.rules.plain.rulesJSON()) {
		p.putRules(p.before.ruleObjects()) // this keeps the order of edited filters
		return nil
	}
	rules, objects := p.after.rules(), p.after.ruleObjects()
	for _, f := range headerOptions() {
		for _, h := range p.rules.now.headers[f.name] {
			if headerRule(rules, h.prefix) < 0 {
				return invalid(f.name, "no rule of %s serves the whole site; add %s to the rules of that document instead", id, h.name)
			}
		}
		for i, r := range objects {
			if err := p.writeRuleHeaders(f, rules, i, r); err != nil {
				return err
			}
		}
	}
	p.putRules(objects)
	return nil
}

func (s site) rulesJSON() []byte {
	text, _ := json.Marshal(s.ruleObjects()) // they have only JSON values
	return text
}

// writeRuleHeaders adds the headers of a field to r, which is rules[i]. A value that the user has put into
// a rule stays as long as the option does, and in the user's own rules it always does.
func (p *Plan) writeRuleHeaders(f headerField, rules []rule, i int, r object) error {
	id, x := p.after.id("HTTPRoute"), rules[i]
	old := headersFor(rules, i, p.rules.old.headers[f.name])
	for _, h := range headersFor(rules, i, p.rules.now.headers[f.name]) {
		value, found := f.valueIn(r, h)
		differs := found && value != h.value
		isInherited := headerRule(rules, h.prefix) != i
		isUsersRule := isInherited && !isPrefixRule(x.Name)
		wasEdited := differs || p.rules.editedHeaders[f.place(x, h)]
		if wasEdited && (isUsersRule || isInherited && slices.Contains(old, h)) {
			continue
		}
		if differs && !p.change.Force {
			return p.edited(f.name, "in %s, the rule for %s has been edited to change the header %s", id, x.scope()+"/", h.name)
		}
		f.takeFrom(r, h)
		f.addTo(r, h)
	}
	settings := filterSettings(r, f.filter)
	for action, n := range map[string]int{"set": len(list(settings, "set")), "remove": len(texts(settings, "remove"))} {
		if n > maxHeaderEntries {
			return invalid(f.name, "the rule for %s would %s %d headers, including those of the site and of shorter prefixes, "+
				"but the Gateway API allows %d", x.scope()+"/", action, n, maxHeaderEntries)
		}
	}
	return nil
}

// warnOfIdentityHeaders points out a request header that overrides one of the site's login, whichever of
// them is new. That is no error: a public path may need a fixed user, and a backend may need no groups.
func (p *Plan) warnOfIdentityHeaders() error {
	const field = "request_header"
	if len(p.rules.now.headers[field]) == 0 {
		return nil
	}
	now := identityHeaders(p.after.optionSpec(security))
	loginChanged := !slices.Equal(now, identityHeaders(p.before.optionSpec(security)))
	for _, h := range p.rules.now.headers[field] {
		isNew := loginChanged || !slices.Contains(p.rules.old.headers[field], h)
		if isNew && slices.ContainsFunc(now, h.is) {
			p.warnings = append(p.warnings, wire.FieldError{Path: field, Detail: "the site's login identifies the user in " + h.name +
				", but the request header " + h.label() + " overrides that, so the targets cannot tell users apart by it"})
		}
	}
	return nil
}

// identityHeaders returns the request headers that the logins in a SecurityPolicy's spec set.
func identityHeaders(spec object) []string {
	names := texts(get[object](spec, "extAuth", "http"), "headersToBackend")
	if name := get[string](spec, "basicAuth", "forwardUsernameHeader"); name != "" {
		names = append(names, name)
	}
	for _, provider := range list(get[object](spec, "jwt"), "providers") {
		for _, claim := range list(provider, "claimToHeaders") {
			names = append(names, get[string](claim, "header"))
		}
	}
	return names
}
