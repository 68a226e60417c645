package site

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// optionRecord is the annotation in which a site's route lists its headers and stripped prefixes, by field.
// The rules alone do not tell them from the user's own filters, or a prefix's header from an inherited one.
// The values are only in the rules, apart from Host, which a rule cannot have while it redirects.
const optionRecord = "expose.ecp.internal/options"

// ruleOptions holds the fields header, request_header, respond and strip. All lists are sorted.
type ruleOptions struct {
	// headers has the lists that are not empty, by the name of their field.
	headers   map[string][]header
	responses []response
	strip     []string
}

// rulePlan is the part of a [Plan] that is about [ruleOptions].
type rulePlan struct {
	old, now ruleOptions
	// plain is the site before the change, without its headers.
	plain site
	// editedHeaders has the headers that the user has changed in a rule, or deleted from it.
	editedHeaders map[headerPlace]bool
}

func normalizeRuleOptions(patch *wire.SitePatch, fail failFunc) {
	var err error
	for _, f := range headerOptions() {
		items := f.in(&patch.SiteSpec)
		if *items, err = normalizeKeyed(*items, f.parse, repeatedHeader); err != nil {
			fail(f.name, "%v", err)
		}
	}
	if patch.Strip, err = normalizeItems(patch.Strip, false); err != nil {
		fail("strip", "%v", err)
	}
	normalizeResponses(patch, fail)
}

func (s site) ruleOptions() (o ruleOptions) {
	route := s.own(s.id("HTTPRoute"))
	if route == nil {
		return o
	}
	rules, text := route.Spec.Rules, route.Metadata.Annotations[optionRecord]
	if text == "" && !slices.ContainsFunc(rules, func(r rule) bool { return len(r.BackendRefs) == 0 }) {
		return o // this avoids decoding most routes again
	}
	objects := s.ruleObjects()
	if len(objects) != len(rules) {
		return o
	}
	var record map[string][]string
	_ = json.Unmarshal([]byte(text), &record) // without a record, the filters are the user's own
	for _, f := range headerOptions() {
		o.setHeaders(f, f.readHeaders(record[f.name], rules, objects))
	}
	o.responses = s.readResponses(rules, objects)
	o.strip = readStrip(record["strip"], rules, objects)
	return o
}

func (o *ruleOptions) setHeaders(f headerField, headers []header) {
	if len(headers) == 0 {
		return
	}
	if o.headers == nil {
		o.headers = map[string][]header{}
	}
	o.headers[f.name] = headers
}

func (s site) readRuleOptions(spec *wire.SiteSpec) {
	o := s.ruleOptions()
	for _, f := range headerOptions() {
		*f.in(spec) = itemTexts(o.headers[f.name])
	}
	spec.Respond = itemTexts(slices.DeleteFunc(o.responses, response.isUnreadable))
	spec.Strip = o.strip
}

// chooseRuleOptions applies the patch to the site's headers, responses and stripped prefixes.
func (p *Plan) chooseRuleOptions() error {
	old, now := p.before.ruleOptions(), &p.rules.now
	p.rules.old = old
	for _, f := range headerOptions() {
		now.setHeaders(f, applyKeyed(p, f.name, *f.in(&p.patch.SiteSpec), old.headers[f.name], f.parse))
		for _, h := range now.headers[f.name] {
			if foreignVariable.MatchString(h.value) && !slices.Contains(old.headers[f.name], h) {
				p.notice(f.name, "%s is sent as the text %s, because header values have no variables", h.name, h.value)
			}
		}
	}
	now.strip = slices.Sorted(maps.Keys(p.applyItems("strip", p.patch.Strip, old.strip)))
	return p.chooseResponses()
}

// writeOptionRecord updates the annotation [optionRecord].
func (p *Plan) writeOptionRecord() error {
	if text := p.rules.now.record(); text != p.rules.old.record() {
		p.annotate(p.after.id("HTTPRoute"), optionRecord, text)
	}
	return nil
}

func (o *ruleOptions) record() string {
	record := object{}
	for field, headers := range o.headers {
		var labels []string
		for _, h := range headers {
			if h.is("Host") {
				labels = append(labels, h.String())
			} else {
				labels = append(labels, h.label())
			}
		}
		record[field] = labels
	}
	setList(record, "strip", o.strip)
	if len(record) == 0 {
		return ""
	}
	text, _ := json.Marshal(record) // it has only strings
	return string(text)
}

// ruleOptionField returns the field of [ruleOptions] that owns a path in one of the plan's documents, or "".
func (p *Plan) ruleOptionField(id, path string) string {
	for _, r := range p.rules.now.responses {
		if id == p.after.responseID(r.prefix()) {
			return "respond"
		}
	}
	for _, f := range headerOptions() {
		if len(p.rules.now.headers[f.name]) > 0 && strings.Contains(path, "."+settingsKey(f.filter)) {
			return f.name
		}
	}
	return ""
}
