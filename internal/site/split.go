package site

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// A split is the second of two weighted backends in the site's main rule. suspendSplit takes it out
// before the other steps change that rule, and writeSplit puts it back, so they see only one backend.

// allRequests is the sum of a split's weights.
const allRequests = 100

// split is the stored form of the field split.
type split struct {
	// rule is the index of the main rule.
	rule      int
	main, ref objectRef
	percent   int
}

// parseSplit returns the share of PERCENT=TARGET, and its targets as [joinTargets] does.
func parseSplit(text string) (percent int, targets string, _ error) {
	share, list, _ := strings.Cut(text, "=")
	if strings.TrimSpace(list) == "" {
		return 0, "", fmt.Errorf("must have the form PERCENT=TARGET, such as 10%%=10.0.0.9:3000, not %.60q", text)
	}
	digits := strings.TrimSpace(strings.TrimSuffix(strings.TrimSpace(share), "%"))
	n, err := strconv.ParseUint(digits, 10, 8)
	if err != nil || n > allRequests {
		return 0, "", fmt.Errorf("needs a whole percentage from 0%% to 100%%, not %.20q", share)
	}
	items := strings.Split(list, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	if slices.Contains(items, "") {
		return 0, "", errors.New("has an empty target")
	}
	if strings.Contains(list, "=") {
		return 0, "", errors.New("takes one percentage; list several addresses after it, as in 10%=10.0.0.8:3000,10.0.0.9:3000")
	}
	targets, err = joinTargets(items)
	return int(n), targets, err
}

func formatSplit(percent int, targets string) string { return fmt.Sprintf("%d%%=%s", percent, targets) }

func normalizeSplit(patch *wire.SitePatch, fail failFunc) {
	if patch.Split == "" {
		return
	}
	percent, targets, err := parseSplit(patch.Split)
	if err != nil {
		fail("split", "%v", err)
		return
	}
	patch.Split = formatSplit(percent, targets)
}

// splitBackend returns the name of the Service or Backend that has the targets of the split.
func (s site) splitBackend() string { return s.name("-split") }

// splitMark returns the value of [policyapi.AnnotationSplit], or "" if the site has never had a split
// or has ended it.
func (s site) splitMark() string {
	route := s.own(s.id("HTTPRoute"))
	if route == nil {
		return ""
	}
	return route.Metadata.Annotations[policyapi.AnnotationSplit]
}

// split returns nil if the site has no split, or if an edit has made it ambiguous.
func (s site) split() *split {
	mark := s.splitMark()
	if mark == "" {
		return nil
	}
	rules := s.rules()
	i, _ := ruleFor(rules, "")
	if i < 0 || len(rules[i].BackendRefs) != 2 || rules[i].BackendRefs[1].Name != mark {
		return nil
	}
	refs := list(s.ruleObject(i), "backendRefs")
	weight := weightOf(refs[1])
	total := weightOf(refs[0]) + weight
	if total == 0 || allRequests*weight%total != 0 {
		return nil
	}
	out := &split{rule: i, main: rules[i].BackendRefs[0], ref: rules[i].BackendRefs[1], percent: allRequests * weight / total}
	if _, _, err := parseSplit(s.splitText(out)); err != nil {
		return nil
	}
	return out
}

func weightOf(ref object) int {
	if weight, ok := ref["weight"].(float64); ok {
		return int(weight)
	}
	return 1
}

// splitText returns a split as in the field split, but not normalized.
func (s site) splitText(x *split) string {
	targets, service := s.targetsOf(x.ref, s.splitBackend())
	if service != "" {
		return formatSplit(x.percent, service)
	}
	return formatSplit(x.percent, strings.Join(targets, ","))
}

// splitValue returns the field split for a result of [site.split].
func (s site) splitValue(x *split) string {
	if x == nil {
		return ""
	}
	percent, targets, _ := parseSplit(s.splitText(x)) // split has checked it
	return formatSplit(percent, targets)
}

func (s site) readSplit(spec *wire.SiteSpec) { spec.Split = s.splitValue(s.split()) }

func (p *Plan) namesSplit() bool { return p.patch.Split != "" || p.resets("split") }

// suspendSplit leaves the main rule with only the site's own backend.
func (p *Plan) suspendSplit() error {
	id := p.after.id("HTTPRoute")
	mark := p.after.splitMark()
	if p.patch.Split == "" && mark == "" {
		return nil
	}
	rules := p.after.rules()
	i, _ := ruleFor(rules, "")
	if i >= 0 && len(rules[i].BackendRefs) > 1 {
		if p.after.split() == nil {
			if !p.namesSplit() {
				return nil
			}
			if err := p.edited("split", "the backends or weights of the main rule in %s have been edited", id); err != nil {
				return err
			}
		}
		r := p.after.ruleObject(i)
		refs := list(r, "backendRefs")
		own := max(0, slices.IndexFunc(refs[:2], func(ref object) bool { return ref["name"] != mark }))
		delete(refs[own], "weight")
		r["backendRefs"] = []object{refs[own]}
		p.putRule(i, r)
	}
	p.annotate(id, policyapi.AnnotationSplit, "")
	return nil
}

// writeSplit adds the split that the change names, or else the stored one, to the main rule.
func (p *Plan) writeSplit() error {
	old := p.before.split()
	oldValue := p.before.splitValue(old)
	value := p.patch.Split
	if !p.namesSplit() {
		value = oldValue
	}
	if value == "" {
		return nil
	}
	rules := p.after.rules()
	i, _ := ruleFor(rules, "")
	if i < 0 || len(rules[i].BackendRefs) == 0 {
		return p.refuseSplit()
	}
	percent, targets, _ := parseSplit(value) // it is normalized
	ref, err := p.writeSplitBackend(old, targets)
	if err != nil {
		return err
	}
	r := p.after.ruleObject(i)
	own := list(r, "backendRefs")[0]
	own["weight"] = allRequests - percent
	ref["weight"] = percent
	if value == oldValue { // edited weights, such as 3 and 1, stay
		stored := list(p.before.ruleObject(old.rule), "backendRefs")
		own["weight"] = weightOf(stored[0])
		ref["weight"] = weightOf(stored[1])
	}
	r["backendRefs"] = []object{own, ref}
	p.putRule(i, r)
	p.annotate(p.after.id("HTTPRoute"), policyapi.AnnotationSplit, get[string](ref, "name"))
	return nil
}

// refuseSplit is for a site whose main rule does not forward. A split that was only suspended would be
// missing from the site's settings, and return unexpectedly.
func (p *Plan) refuseSplit() error {
	if p.patch.Split != "" {
		return invalid("split", "a site that redirects or responds to every path has no requests to split; give it targets")
	}
	return invalid("split", "the site would have no requests to split; end the split in the same change, with --without split")
}

// writeSplitBackend returns the item of backendRefs for the split's targets. old may be nil.
func (p *Plan) writeSplitBackend(old *split, targets string) (object, error) {
	ref := object{}
	var oldRefs []objectRef
	if old != nil {
		ref = list(p.before.ruleObject(old.rule), "backendRefs")[1]
		oldRefs = []objectRef{old.ref}
		if p.before.splitValue(old) == formatSplit(old.percent, targets) {
			return ref, nil
		}
	}
	addresses, service := splitTargets(targets)
	if service == p.after.name("") || service == p.after.splitBackend() {
		return nil, invalid("split", "the service %s has the name of one of the site's documents; use its addresses, or another name", service)
	}
	to, err := p.writeLabelledService(policyapi.LabelExposePolicy, p.after.splitBackend(), addresses, service, oldRefs)
	pointAt(ref, to)
	return ref, err
}

// finishSplit removes what the split no longer needs, and checks it against the other options.
func (p *Plan) finishSplit() error {
	if p.patch.Split == "" && p.before.splitMark() == "" {
		return nil
	}
	route := p.after.own(p.after.id("HTTPRoute"))
	for _, kind := range []string{"Service", backendKind} {
		id := wire.DocumentID(kind, "", p.after.splitBackend())
		if route == nil || len(route.referencesTo(id)) == 0 {
			p.remove(id)
		}
	}
	if p.after.splitMark() == "" {
		return nil
	}
	rules := p.after.rules()
	i, _ := ruleFor(rules, "")
	switch now := p.after.split(); {
	case now != nil:
		p.copyVerificationToSplit()
		p.adviseOnSplit(now)
	case i < 0 || len(rules[i].BackendRefs) == 0:
		return p.refuseSplit()
	case len(rules[i].BackendRefs) == 1: // a forced change has replaced an edited split
		p.annotate(route.id(), policyapi.AnnotationSplit, "")
	}
	return nil
}

// verification returns the fields with which one of the site's Backends verifies its targets. It returns
// the default if there is no such Backend.
func (s site) verification(id string) object {
	tls := get[object](s.decode(id), "spec", "tls")
	if tls == nil {
		return object{"wellKnownCACertificates": "System"}
	}
	maps.DeleteFunc(tls, func(field string, _ any) bool { return !slices.Contains(verificationFields(), field) })
	return tls
}

func verificationFields() []string {
	return []string{"caCertificateRefs", "insecureSkipVerify", "wellKnownCACertificates"}
}

// copyVerificationToSplit verifies the split's https:// targets like the site's own, unless the user has
// edited that.
func (p *Plan) copyVerificationToSplit() {
	own := p.after.id(backendKind)
	id := wire.DocumentID(backendKind, "", p.after.splitBackend())
	if p.after.own(id) == nil {
		return
	}
	wanted := p.after.verification(own)
	isEdited := p.before.own(id) != nil && !reflect.DeepEqual(p.before.verification(id), p.before.verification(own))
	if isEdited || reflect.DeepEqual(p.after.verification(id), wanted) {
		return
	}
	p.edit(id, func(backend object) {
		tls := at(at(backend, "spec"), "tls")
		for _, field := range verificationFields() {
			delete(tls, field)
		}
		maps.Copy(tls, wanted)
	})
}

func (p *Plan) adviseOnSplit(x *split) {
	var spec wire.SiteSpec
	p.after.readBackend(&spec)
	p.after.readOptions(&spec)
	value := p.after.splitValue(x)
	own := spec.Service + strings.Join(spec.Targets, ",")
	switch {
	case p.patch.Split == "" && !p.replacedBackend:
	case value == formatSplit(x.percent, own):
		p.notice("split", "both sides of the split have the same targets; end it with --without split")
	case p.patch.Split == "":
		p.notice("split", "the site keeps its split %s; end it with --without split", value)
	case x.percent == allRequests:
		p.notice("split", "the site's own targets get no requests, but --without split would return all requests to them")
	}
	changesSessions := p.patch.Sticky || p.patch.StickyTarget || p.resets("sticky")
	switch {
	case p.patch.Split == "" && !changesSessions:
	case spec.Sticky:
		p.notice("split", "the cookie keeps each client on one side of the split, but a first request without it may reach the other side")
	case spec.StickyTarget && spec.Prefer != "":
		p.notice("split", "--sticky-target does not keep a client on one side of the split, so its requests reach both versions; "+
			"add --sticky --without prefer")
	case spec.StickyTarget:
		p.notice("split", "--sticky-target does not keep a client on one side of the split, so its requests reach both versions; add --sticky")
	}
}
