package rest

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Authorize rejects a request that the caller has no permission for. A caller without any role in a
// tenant or fleet is told that it does not exist, so that names are not revealed.
func (c *Call) Authorize() error {
	who, r := c.Principal, c.Route
	tenant, fleet := c.Params["tenant"], cmp.Or(c.Params["fleet"], c.Query.Get("fleet"))
	switch r.Scope {
	case ScopeOpen:
		return nil
	case ScopeAny:
		if r.Role == NoRole || slices.ContainsFunc(who.Grants, func(g *fsmpb.Grant) bool { return g.Role >= r.Role }) {
			return nil
		}
		return c.Forbid("")
	case ScopeCluster:
		if who.Has(r.Role, "", "") {
			return nil
		}
		return c.Forbid(" for the whole cluster")
	}
	if !who.Sees(tenant) {
		return TenantNotFound(tenant)
	}
	if c.HasRole(fleet) {
		return nil
	}
	if r.Scope == ScopeWithin {
		if len(c.PermittedFleets()) > 0 {
			return nil
		}
		return c.Forbid(" in tenant " + tenant)
	}
	switch {
	case fleet == "" && slices.Contains(r.Query, "fleet"):
		return c.Forbid(" for the whole tenant " + tenant + "; name a fleet with ?fleet=")
	case fleet == "":
		return c.Forbid(" for the whole tenant " + tenant)
	case !who.Has(Viewer, tenant, fleet):
		return FleetNotFound(tenant, fleet)
	}
	return c.Forbid(" for fleet " + fleet)
}

// Forbid returns the error for a missing role. Released versions of ecpctl parse its text,
// including the hint about ?fleet=, so the wording must not change.
func (c *Call) Forbid(scope string) error {
	return problem.New(wire.CodeForbidden, "%s needs the role %s%s", c.Route.Operation, authn.RoleName(c.Route.Role), scope)
}

// HasRole reports whether the caller has the route's role for a fleet of the tenant in the path or, if
// fleet is empty, for the whole tenant.
func (c *Call) HasRole(fleet string) bool {
	return c.Principal.Has(c.Route.Role, c.Params["tenant"], fleet)
}

// PermittedFleets returns the fleets of the tenant in the path for which the caller has the route's role. It
// returns nil if the caller has the role for the whole tenant.
func (c *Call) PermittedFleets() []string {
	if c.HasRole("") {
		return nil
	}
	var out []string
	for _, g := range c.Principal.Grants {
		if g.Role >= c.Route.Role && g.Tenant == c.Params["tenant"] && !slices.Contains(out, g.Fleet) {
			out = append(out, g.Fleet)
		}
	}
	return out
}

// IsClusterAdmin reports whether the caller may manage the control plane itself.
func IsClusterAdmin(who fsm.Principal) bool { return who.Has(Admin, "", "") }

// Redact returns text to cluster administrators and a placeholder to everyone else, because the
// text may contain database hosts and user names.
func Redact(who fsm.Principal, text string) string {
	if text == "" || IsClusterAdmin(who) {
		return text
	}
	return "only cluster administrators can see the reason"
}

// AsOperator returns a copy of the call whose permission checks ask for the operator role.
func (c *Call) AsOperator() *Call {
	other, route := *c, *c.Route
	route.Role, other.Route = Operator, &route
	return &other
}
