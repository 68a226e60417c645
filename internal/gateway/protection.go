package gateway

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// protection summarizes the filters and policies of a rule and its backends.
type protection struct {
	// at is the rule.
	at Location
	// key is equal for rules with the same filters, and empty for a rule that only forwards.
	key string
	// policies is equal for rules with the same policies, and empty if those enable no filter.
	policies string

	// forwards means that requests may reach a backend. blocks means that the rule itself responds to
	// some, and denies that it does so with anything but a redirect.
	forwards, blocks, denies bool
	// accessChecks identifies each login, address rule and raw filter. conditions identifies each limit and
	// each change of a request header, which a backend may rely on. Both are sorted.
	accessChecks, conditions []string

	// hasRawFilter means that the rule has a raw or unresolved filter, which could be a login.
	hasRawFilter bool
	// refusesMalformed means that an Ingress uses the rule to keep malformed escapes from its regular
	// expressions. That is no protection of a resource.
	refusesMalformed bool
	// closesSitePath means that the rule is a site's response with a 4xx status.
	closesSitePath bool
	// hasInvalidPolicy means that the rule fails closed because of a policy, which could be a login.
	hasInvalidPolicy bool
	// rewritesByRegex means that a regular expression rewrites the path.
	rewritesByRegex bool
	// limited means that a policy has a rate limit.
	limited bool
	// asksServer means that an authorization server decides, and sendsPath that it is an HTTP server,
	// whose own URL may end with the path.
	asksServer, sendsPath bool
	// public means that the rule is exempt from a login.
	public bool
}

// controlsAccess reports whether a rule may deny a request.
func (p *protection) controlsAccess() bool { return p.denies || len(p.accessChecks) > 0 }

// checksClients reports whether a rule has a login or an address rule, or something that could be one.
func (p *protection) checksClients() bool {
	return len(p.accessChecks) > 0 || p.hasRawFilter || p.hasInvalidPolicy
}

// protects reports whether a rule has a protection that another one could lack.
func (p *protection) protects() bool {
	if p.refusesMalformed {
		return false
	}
	return p.controlsAccess() || p.blocks || len(p.conditions) > 0
}

// bypasses reports whether a rule forwards requests that another one's access control may deny.
func (p *protection) bypasses(other *protection) bool {
	hasItsChecks := includes(p.accessChecks, other.accessChecks)
	return p.forwards && (other.denies || !hasItsChecks)
}

// isWeakerThan reports whether a rule bypasses another one, without an access check of its own instead.
func (p *protection) isWeakerThan(other *protection) bool {
	hasOwnCheck := !includes(other.accessChecks, p.accessChecks)
	return p.bypasses(other) && (p.public || !hasOwnCheck)
}

// lacks reports whether a rule forwards requests without a login, address rule, limit, block or request
// header of another one.
func (p *protection) lacks(other *protection) bool {
	if !p.forwards {
		return false
	}
	hasItsConditions := includes(p.conditions, other.conditions)
	return p.bypasses(other) || other.blocks || !hasItsConditions
}

// includes reports whether a sorted list has all items of another.
func includes(all, some []string) bool {
	return !slices.ContainsFunc(some, func(item string) bool {
		_, found := slices.BinarySearch(all, item)
		return !found
	})
}

// with returns the protection of a rule that has policies, which may be nil.
func (p *protection) with(rp *routePolicies) *protection {
	if rp == nil {
		return p
	}
	public, invalid := rp.set[skipLoginSlot] != nil, rp.invalid != ""
	if len(rp.filters) == 0 && !invalid && !public {
		return p
	}
	both := *p
	both.public = public
	both.policies = rp.digest
	both.limited = rp.filters[generated.RateLimitFilter] != nil || rp.filters[generated.ClientLimitFilter] != nil
	if invalid {
		both.hasInvalidPolicy = true
		both.denies = true
		both.forwards = false
	}
	both.accessChecks = slices.Clone(p.accessChecks)
	both.conditions = slices.Clone(p.conditions)
	for _, s := range rp.settings {
		both.asksServer = both.asksServer || s.name == policyapi.FeatureExtAuth
		both.sendsPath = both.sendsPath || s.sendsPath
		switch {
		case s.restricts():
			both.accessChecks = append(both.accessChecks, s.identity())
		case s.name == policyapi.FeatureRateLimit || s.name == policyapi.FeatureBodyLimit:
			both.conditions = append(both.conditions, s.identity())
		}
	}
	for _, name := range rp.strip {
		both.conditions = append(both.conditions, "strip "+name)
	}
	slices.Sort(both.accessChecks)
	slices.Sort(both.conditions)
	return &both
}

// describeAccess describes the policies that may deny a request, without their names. rp may be nil.
func (rp *routePolicies) describeAccess() string {
	if rp == nil {
		return ""
	}
	description := rp.invalid
	for _, s := range rp.settings {
		if s.restricts() {
			description += fmt.Sprintln(s.name, s.summary, s.secrets)
		}
	}
	return description
}

// identity is equal for the uses of one setting. Its summary tells it from what remains of it on a
// public path.
func (s *setting) identity() string {
	return s.policy.id + " " + s.name + " " + shorten(s.summary)
}

func (x *rule) protection() *protection {
	if x.summary != nil {
		return x.summary
	}
	p := &protection{at: x.at, closesSitePath: x.closesSitePath()}
	isOfIngress := x.route.object.GetLabels()[kinds.LabelIngressAccess] != ""
	p.refusesMalformed = isOfIngress && x.filters.extension.status == http.StatusBadRequest
	all := []*filters{&x.filters}
	for _, w := range x.backends {
		if w.filters != nil {
			all = append(all, w.filters)
		}
	}
	hasBackends := x.invalid == nil && len(x.backends) > 0
	redirects := x.invalid == nil && x.filters.redirect != nil
	p.forwards = hasBackends && !x.filters.blocks()
	p.blocks = !hasBackends || slices.ContainsFunc(all, (*filters).blocks)
	p.denies = !hasBackends && !redirects
	filtered := false
	for _, f := range all {
		p.denies = p.denies || f.denies()
		p.hasRawFilter = p.hasRawFilter || f.unresolved || f.raw != nil
		p.rewritesByRegex = p.rewritesByRegex || f.extension.copiesPath()
		filtered = filtered || len(f.specs) > 0
	}
	if filtered || p.blocks {
		specs := []any{p.blocks}
		for _, f := range all {
			specs = append(specs, f.specs)
		}
		encoded, _ := json.Marshal(specs) // they were decoded from JSON
		sum := sha256.Sum256(encoded)
		p.key = string(sum[:])
		p.addChecks(all[0], all[1:])
	}
	x.summary = p
	return p
}

// addChecks lists the raw filters and header changes of a rule. Those of its backends apply to only some
// requests, so only a rule with the same filters throughout counts as having them too.
func (p *protection) addChecks(own *filters, backends []*filters) {
	p.accessChecks = slices.Clone(own.raw)
	for _, f := range own.request {
		for _, h := range f.Set {
			p.conditions = append(p.conditions, "set "+strings.ToLower(string(h.Name))+" "+h.Value)
		}
		for _, h := range f.Add {
			p.conditions = append(p.conditions, "add "+strings.ToLower(string(h.Name))+" "+h.Value)
		}
		for _, name := range f.Remove {
			p.conditions = append(p.conditions, "remove "+strings.ToLower(name))
		}
	}
	if host := own.rewrite.Hostname; host != nil {
		p.conditions = append(p.conditions, "set host "+string(*host))
	}
	for _, f := range backends {
		if len(f.raw) > len(own.raw) {
			p.accessChecks = append(p.accessChecks, p.key)
		}
		if len(f.request) > len(own.request) || f.rewrite.Hostname != own.rewrite.Hostname {
			p.conditions = append(p.conditions, p.key)
		}
	}
	slices.Sort(p.accessChecks)
	slices.Sort(p.conditions)
}

// blocks reports whether the filters keep every request from the backends.
func (f *filters) blocks() bool { return f.denies() || f.redirect != nil }

// denies reports whether the filters fail every request, or respond to it directly.
func (f *filters) denies() bool { return f.unresolved || f.extension.status != 0 }
