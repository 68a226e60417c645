package requestlog

import (
	"bytes"
	"net/http"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

type routeKey struct{ site, route string }

// routePolicies describes a route that has policies or a guard.
type routePolicies struct {
	generated.RoutePolicies

	// ownStatus is that of the route's own direct response, such as a maintenance page, or 0.
	ownStatus uint32
}

// isGuardStatus reports whether a direct response comes from the route's guard. The proxy may have
// another revision than the latest, so either status counts.
func (p routePolicies) isGuardStatus(status uint32) bool {
	return p.Unavailable && generated.IsUnavailableStatus(status) && status != p.ownStatus
}

// readPolicies reads the policies of all routes that have any.
func readPolicies(hosts []revision.Host) map[routeKey]routePolicies {
	out := map[routeKey]routePolicies{}
	decoded := map[string]generated.RoutePolicies{} // most routes have the same metadata as others
	for _, host := range hosts {
		if !bytes.Contains(host.Body, []byte(policyapi.MetadataNamespace)) {
			continue
		}
		var site string // a generated virtual host has one
		for domain := range host.Domains() {
			site = host.Site(string(domain))
		}
		for route := range host.Summaries() {
			if route.Metadata == nil {
				continue
			}
			d, known := decoded[string(route.Metadata)]
			if !known {
				d = revision.PoliciesIn(route.Metadata)
				decoded[string(route.Metadata)] = d
			}
			addPolicies(out, routeKey{site, route.Name}, d, route.Status)
		}
	}
	return out
}

// addPolicies records a route, whose direct response has the given status. If several routes of a site
// have the same name, as on different listeners, it keeps the description with the most features.
func addPolicies(all map[routeKey]routePolicies, key routeKey, d generated.RoutePolicies, status uint32) {
	p, seen := all[key]
	if !seen || len(d.Features) > len(p.Features) {
		p = routePolicies{RoutePolicies: d}
		if !d.Unavailable {
			p.ownStatus = status
		}
	}
	p.Unavailable = p.Unavailable || d.Unavailable
	all[key] = p
}

// featureOf returns the feature of a policy that refuses requests with a cause, or "".
func featureOf(cause string) string {
	switch cause {
	case wire.CauseDenied:
		return policyapi.FeatureAuthorization
	case wire.CauseRateLimited:
		return policyapi.FeatureRateLimit
	case wire.CauseJWT, wire.CauseBasicAuth, wire.CauseAPIKey, wire.CauseExtAuth, wire.CauseOIDC, wire.CauseBodyLimit:
		return cause
	}
	return ""
}

// blamePolicy names the policy that refused a request, and finds the causes that only the route tells.
func (s *sites) blamePolicy(e *trafficpb.Request) {
	if e.Route == "" || e.Cause != wire.CauseOther && featureOf(e.Cause) == "" {
		return
	}
	p, ok := s.policies()[routeKey{e.Site, e.Route}]
	if !ok {
		return
	}
	unavailable := func(reason string) {
		e.Cause, e.Reason = wire.CausePolicyUnavailable, reason
		for _, id := range p.Policies {
			if e.Policy == "" || strings.HasPrefix(p.Invalid, id+" ") {
				e.Policy = id
			}
		}
	}
	_, oidc := p.Features[policyapi.FeatureOIDC]
	_, pages := p.Features[policyapi.FeatureErrorPages]
	_, passwords := p.Features[policyapi.FeatureBasicAuth]
	switch direct := e.Details == "direct_response"; {
	case direct && p.Invalid != "":
		unavailable(`the route's access policy is invalid; "ecpctl get documents" says why`)
	case direct && p.isGuardStatus(e.Status):
		unavailable("the connection is older than the route's filters; a new connection will work")
	case p.Unavailable && e.Cause == wire.CauseOther && hasPrefix(e.Details, "fault_filter_abort", "filter_chain_not_found"):
		unavailable("the proxy does not have the configuration of the route's policy yet")
	case oidc && e.Cause == wire.CauseOther && e.Status == http.StatusUnauthorized:
		// The details are free text, which may quote the callback's query.
		e.Cause, e.Reason, e.Details = wire.CauseOIDC, reasonOIDC, ""
	case passwords && e.Details == "lua_response":
		explainPasswordScript(e)
	case oidc && e.Cause == wire.CauseOther && e.Details == "" && e.Status == http.StatusInsufficientStorage:
		e.Cause, e.Reason = wire.CauseOIDC, "the account's tokens are too large for one cookie; upgrade to Envoy 1.40, which splits them"
	case oidc && e.Cause == wire.CauseOther && e.Details == "" && e.Status == http.StatusBadGateway:
		e.Cause, e.Reason = wire.CauseOIDC, "the provider issued no ID token"
	case pages && e.Cause == wire.CauseOther:
		p.explainErrorPage(e)
	}
	if feature, ok := p.Features[featureOf(e.Cause)]; ok {
		e.Policy = feature.Policy
	}
}

// explainPasswordScript infers a refusal from its status, since all scripts have the same details.
func explainPasswordScript(e *trafficpb.Request) {
	switch e.Status {
	case http.StatusUnauthorized:
		e.Cause, e.Reason = wire.CauseBasicAuth, "the user name or password is missing or wrong"
	case http.StatusTooManyRequests:
		e.Cause, e.Reason = wire.CauseBasicAuth, "too many wrong apr1 passwords had to be checked"
	}
}

// explainErrorPage infers a refusal from its status, since an error page clears the details.
func (p routePolicies) explainErrorPage(e *trafficpb.Request) {
	has := func(feature string) bool { return p.Features[feature].Policy != "" }
	switch {
	case e.Details != "":
		if has(policyapi.FeatureOIDC) { // older translations preserve them, partly overwritten
			e.Details = ""
		}
	case e.Status == http.StatusForbidden && has(policyapi.FeatureAuthorization):
		e.Cause, e.Reason = localCause("rbac_access_denied")
	case e.Status == http.StatusUnauthorized && has(policyapi.FeatureJWT):
		e.Cause, e.Reason = wire.CauseJWT, "the request has no JWT that the proxy could verify"
	case e.Status == http.StatusUnauthorized && has(policyapi.FeatureAPIKey):
		e.Cause, e.Reason = wire.CauseAPIKey, "the request has no valid API key"
	}
}
