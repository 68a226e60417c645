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

// protection summarizes the filters of a rule and its backends.
type protection struct {
	// at is the rule.
	at Location
	// key is equal for rules with the same filters, and empty for a rule that only forwards.
	key string
	// raw means that a raw filter, such as a login, may deny a request.
	raw bool
	// blocks means that some requests are redirected or fail, instead of reaching a backend. denies means
	// that they are not redirected, and forwards that others may reach a backend.
	blocks, denies, forwards bool
	// refusesMalformed means that an Ingress uses the rule to keep malformed escapes from its regular
	// expressions. That is no protection of a resource.
	refusesMalformed bool
	// rewritesByRegex means that a regular expression rewrites the path.
	rewritesByRegex bool
	// admission identifies each login, address rule and raw filter. conditions identifies each limit and
	// each change of a request header, which a backend may rely on. Both are sorted.
	admission, conditions []string
	// policies is equal for rules with the same policies, and empty if those enable no filter.
	policies string
	// guarded means that a policy may deny a request.
	guarded bool
	// access describes the policies that may deny a request, without their names.
	access string
	// limited means that a policy has a rate limit.
	limited bool
	// asksServer means that an authorization server decides, and sendsPath that it is an HTTP server,
	// whose own URL may end with the path.
	asksServer, sendsPath bool
	// public means that the rule is exempt from a login.
	public bool
}

// protects reports whether a rule has a protection that another one could lack.
func (p *protection) protects() bool {
	hasChecks := len(p.admission) > 0 || len(p.conditions) > 0
	return !p.refusesMalformed && (p.blocks || p.denies || hasChecks)
}

// bypasses reports whether a rule forwards requests that another one's access control may deny.
func (p *protection) bypasses(other *protection) bool {
	return p.forwards && (other.denies || !includes(p.admission, other.admission))
}

// lacks reports whether a rule forwards requests without a login, address rule, limit, block or request
// header of another one.
func (p *protection) lacks(other *protection) bool {
	return p.bypasses(other) || p.forwards && (other.blocks || !includes(p.conditions, other.conditions))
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
	if rp == nil || len(rp.filters) == 0 && rp.invalid == "" && rp.set[skipLoginSlot] == nil {
		return p
	}
	both := *p
	both.public = rp.set[skipLoginSlot] != nil
	both.policies, both.guarded = rp.digest, rp.guarded || rp.invalid != ""
	both.limited = rp.filters[generated.RateLimitFilter] != nil || rp.filters[generated.ClientLimitFilter] != nil
	both.access = rp.invalid
	if rp.invalid != "" {
		both.denies = true
		both.forwards = false
	}
	both.admission, both.conditions = slices.Clone(p.admission), slices.Clone(p.conditions)
	for _, s := range rp.settings {
		both.asksServer = both.asksServer || s.name == policyapi.FeatureExtAuth
		both.sendsPath = both.sendsPath || s.sendsPath
		switch {
		case s.restricts():
			both.access += fmt.Sprintln(s.name, s.summary, s.secrets)
			both.admission = append(both.admission, s.identity())
		case s.name == policyapi.FeatureRateLimit || s.name == policyapi.FeatureBodyLimit:
			both.conditions = append(both.conditions, s.identity())
		}
	}
	for _, name := range rp.strip {
		both.conditions = append(both.conditions, "strip "+name)
	}
	slices.Sort(both.admission)
	slices.Sort(both.conditions)
	return &both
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
	p := &protection{at: x.at}
	p.refusesMalformed = x.filters.extension.status == http.StatusBadRequest && x.route.object.GetLabels()[kinds.LabelIngressAccess] != ""
	all := []*filters{&x.filters}
	for _, w := range x.backends {
		if w.filters != nil {
			all = append(all, w.filters)
		}
	}
	p.blocks = x.invalid != nil || len(x.backends) == 0
	p.forwards = !p.blocks && !x.filters.blocks()
	filtered := false
	for _, f := range all {
		p.raw = p.raw || f.unresolved || f.raw != nil
		p.blocks = p.blocks || f.redirect != nil || f.extension.status != 0
		p.denies = p.denies || f.unresolved || f.extension.status != 0
		p.rewritesByRegex = p.rewritesByRegex || f.extension.pattern != nil
		filtered = filtered || len(f.specs) > 0
	}
	p.denies = p.denies || x.invalid != nil || len(x.backends) == 0 && x.filters.redirect == nil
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
	p.admission = slices.Clone(own.raw)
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
			p.admission = append(p.admission, p.key)
		}
		if len(f.request) > len(own.request) || f.rewrite.Hostname != own.rewrite.Hostname {
			p.conditions = append(p.conditions, p.key)
		}
	}
	slices.Sort(p.admission)
	slices.Sort(p.conditions)
}

// blocks reports whether the filters keep every request from the backends.
func (f *filters) blocks() bool {
	return f.unresolved || f.redirect != nil || f.extension.status != 0
}
