package api

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Authenticator identifies the sender of a request. The text of its error is shown to the client.
type Authenticator interface {
	Authenticate(r *http.Request) (fsm.Principal, error)
}

// anonymous is the authenticator when authentication is disabled. Every caller is an administrator.
type anonymous struct{}

func (anonymous) Authenticate(*http.Request) (fsm.Principal, error) {
	return fsm.Principal{Kind: fsm.KindUser, ID: "anonymous", Grants: []*fsmpb.Grant{{Role: admin}}}, nil
}

// authenticate identifies the caller and applies the rate limit.
func (s *Server) authenticate(c *call) error {
	if c.route.Scope == ScopeOpen {
		return nil
	}
	if c.route.Kind == KindStream {
		takeProtocolToken(c.r)
	}
	who, err := s.auth.Authenticate(c.r)
	if err != nil {
		if !s.limits.allow(c.address) {
			return errTooManyRequests()
		}
		return refuse(wire.CodeUnauthenticated, "%v", err)
	}
	c.principal = who
	if !s.open() && !s.limits.allow(who.ID) {
		return errTooManyRequests()
	}
	return nil
}

// authorize rejects a request that the caller has no permission for. A caller without any role in a
// tenant or fleet is told that it does not exist, so that names are not revealed.
func (c *call) authorize() error {
	who, r := c.principal, c.route
	tenant, fleet := c.params["tenant"], cmp.Or(c.params["fleet"], c.query.Get("fleet"))
	switch r.Scope {
	case ScopeOpen:
		return nil
	case ScopeAny:
		if r.Role == noRole || slices.ContainsFunc(who.Grants, func(g *fsmpb.Grant) bool { return g.Role >= r.Role }) {
			return nil
		}
		return c.forbid("")
	case ScopeCluster:
		if who.Has(r.Role, "", "") {
			return nil
		}
		return c.forbid(" for the whole cluster")
	}
	if !who.Sees(tenant) {
		return errNoTenant(tenant)
	}
	if c.has(fleet) {
		return nil
	}
	if r.Scope == ScopeWithin {
		if len(c.fleets()) > 0 {
			return nil
		}
		return c.forbid(" in tenant " + tenant)
	}
	switch {
	case fleet == "" && slices.Contains(r.Query, "fleet"):
		return c.forbid(" for the whole tenant " + tenant + "; name a fleet with ?fleet=")
	case fleet == "":
		return c.forbid(" for the whole tenant " + tenant)
	case !who.Has(viewer, tenant, fleet):
		return errNoFleet(tenant, fleet)
	}
	return c.forbid(" for fleet " + fleet)
}

// forbid returns the error for a missing role. Released versions of ecpctl parse its text,
// including the hint about ?fleet=, so the wording must not change.
func (c *call) forbid(scope string) error {
	return refuse(wire.CodeForbidden, "%s needs the role %s%s", c.route.Operation, authn.RoleName(c.route.Role), scope)
}

// has reports whether the caller has the route's role for a fleet of the tenant in the path or, if
// fleet is empty, for the whole tenant.
func (c *call) has(fleet string) bool {
	return c.principal.Has(c.route.Role, c.params["tenant"], fleet)
}

// fleets returns the fleets of the tenant in the path for which the caller has the route's role. It
// returns nil if the caller has the role for the whole tenant.
func (c *call) fleets() []string {
	if c.has("") {
		return nil
	}
	var out []string
	for _, g := range c.principal.Grants {
		if g.Role >= c.route.Role && g.Tenant == c.params["tenant"] && !slices.Contains(out, g.Fleet) {
			out = append(out, g.Fleet)
		}
	}
	return out
}

// administers reports whether the caller may manage the control plane itself.
func administers(who fsm.Principal) bool { return who.Has(admin, "", "") }

// detailFor returns text to cluster administrators and a placeholder to everyone else, because the
// text may contain database hosts and user names.
func detailFor(who fsm.Principal, text string) string {
	if text == "" || administers(who) {
		return text
	}
	return "only cluster administrators can see the reason"
}

// takeProtocolToken moves a bearer token from the WebSocket subprotocols to the
// Authorization header, which browsers cannot set.
func takeProtocolToken(r *http.Request) {
	if r.Header.Get("Authorization") != "" {
		return
	}
	for _, line := range r.Header.Values("Sec-WebSocket-Protocol") {
		for offer := range strings.SplitSeq(line, ",") {
			if token, ok := strings.CutPrefix(strings.TrimSpace(offer), wire.BearerProtocol); ok {
				r.Header.Set("Authorization", "Bearer "+token)
			}
		}
	}
}
