package rest

import (
	"cmp"
	"errors"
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
		return c.Conceal(TenantNotFound(tenant), " in tenant "+tenant)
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
		return c.ConcealFleet(fleet)
	}
	return c.Forbid(" for fleet " + fleet)
}

// Forbid returns the error for a missing role. Released versions of ecpctl parse its text,
// including the hint about ?fleet=, so the wording must not change.
func (c *Call) Forbid(scope string) error {
	return problem.New(wire.CodeForbidden, "%s needs the role %s%s", c.Route.Operation, authn.RoleName(c.Route.Role), scope)
}

// concealedError is a denial that the caller sees as a missing object.
type concealedError struct {
	error
	reason string
}

func (e concealedError) Unwrap() error { return e.error }

// Conceal is like [Call.Forbid], for an object that the caller must not know of. The response is
// notFound, and only the audit log has the reason.
func (c *Call) Conceal(notFound error, scope string) error {
	return concealedError{error: notFound, reason: problem.From(c.Forbid(scope)).Detail}
}

// ConcealFleet conceals a fleet of the tenant in the path, whether or not it exists.
func (c *Call) ConcealFleet(fleet string) error {
	return c.Conceal(FleetNotFound(c.Param("tenant"), fleet), " for fleet "+fleet)
}

// NotFound returns notFound for an object that is either missing or, if isHidden is true, outside the
// caller's scope. The latter is a denial.
func (c *Call) NotFound(notFound error, isHidden bool, object string) error {
	if !isHidden {
		return notFound
	}
	return c.Conceal(notFound, " for the scope of "+object)
}

// ConcealedReason returns the reason of a denial from [Call.Conceal], or "" for any other error.
func ConcealedReason(err error) string {
	concealed, _ := errors.AsType[concealedError](err)
	return concealed.reason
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

// isFleetOperator reports whether the caller has the route's role only for some fleets of the tenant in the path.
func (c *Call) isFleetOperator() bool { return c.Params["tenant"] != "" && !c.HasRole("") }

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
