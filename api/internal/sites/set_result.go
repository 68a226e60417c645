package sites

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/site"
)

// describe completes the result.
func (x *siteSet) describe(renewals renewalReport) {
	out := &x.result
	x.plan.Describe(out.Change)
	out.Unlisted = x.plan.Unlisted
	out.Gateways = x.plan.Gateways
	out.Notices = x.plan.Notices
	for _, entry := range x.Sites.Sites {
		if !entry.Delete {
			out.Unchanged++
		}
	}
	for _, m := range x.plan.Members {
		y := x.changes[m.Host]
		y.describeRenewals(renewals)
		o := y.outcome()
		if o.Op == wire.OpAdded || o.Op == wire.OpUpdated {
			out.Unchanged--
		}
		if o.Op != "" || len(o.Actions)+len(o.Notices) > 0 {
			out.Sites = append(out.Sites, o)
		}
	}
	slices.SortFunc(out.Sites, func(a, b wire.SiteOutcome) int { return cmp.Compare(a.Host, b.Host) })
}

// outcome returns the result of a site that is part of a set.
func (x *siteChange) outcome() wire.SiteOutcome {
	r := &x.Result
	switch {
	case r.Spec == nil:
	case x.users != nil:
		r.Spec.BasicAuthUser = x.users
	case r.Previous != nil && !slices.Contains(x.Patch.Reset, "basic_auth_user"):
		r.Spec.BasicAuthUser = r.Previous.BasicAuthUser
	}
	o := wire.SiteOutcome{
		Host: x.Host, URL: r.URL, Previous: r.Previous, Spec: r.Spec, CertificateDeleted: r.CertificateDeleted,
		Passwords: r.Passwords, Actions: r.Actions, Notices: r.Notices,
	}
	o.Op = presenceOp(r.Previous, r.Spec)
	if o.Op == "" && (x.storesSecret || !site.SameSettings(r.Previous, r.Spec)) {
		o.Op = wire.OpUpdated
	}
	return o
}

// presenceOp returns the operation for a site that has appeared or disappeared, or else "".
func presenceOp(previous, spec *wire.SiteSpec) string {
	switch {
	case previous == nil && spec != nil:
		return wire.OpAdded
	case previous != nil && spec == nil:
		return wire.OpRemoved
	}
	return ""
}

// locateSiteError makes the error of one site's step refer to that site.
func locateSiteError(m *site.Member, err error) error {
	if e, ok := errors.AsType[*site.Error](err); ok {
		return siteProblem(m.Locate(e))
	}
	p := *problem.From(err)
	if p.Code == wire.CodeInternal {
		return err // its text must reach the log
	}
	p.Errors = slices.Clone(p.Errors)
	for i := range p.Errors {
		p.Errors[i].Path = m.Path(p.Errors[i].Path)
	}
	if p.Errors == nil && p.Status < 500 {
		p.Errors = []wire.FieldError{{Path: m.Path(""), Detail: p.Detail}}
	}
	return &p
}

// problem is like [siteChange.problem].
func (x *siteSet) problem(err error) error {
	p := *problem.From(x.c.ExplainTimeout(err))
	if p.Code == wire.CodeInternal {
		return err // its text must reach the log
	}
	p.Errors = x.plan.LocateErrors(p.Errors)
	for _, host := range slices.Sorted(maps.Keys(x.changes)) {
		p.Errors = append(p.Errors, x.changes[host].writtenActions()...)
	}
	return &p
}

// siteStates returns what a tenant knows about the sites of a revision, which may be nil.
func (s *Service) siteStates(st *fsm.State, tenant string, rev *fsm.Revision) func(host string) site.State {
	return func(host string) site.State {
		spec, managed := st.RenewalSpec(tenant, host)
		users := s.deps.Secrets.WithUsers(&wire.SiteSpec{}, st, rev, host, fleetstate.Documents(rev)).BasicAuthUser
		return site.State{Managed: managed, Issuer: spec.GetIssuer(), Users: users}
	}
}

// exportSites reads the documents themselves, because the list of sites omits overridden options.
func (s *Service) exportSites(c *rest.Call, st *fsm.State) (any, error) {
	f, err := rest.FleetOf(c, st)
	if err != nil {
		return nil, err
	}
	only, err := queryOnly(c)
	if err != nil {
		return nil, err
	}
	rev, _ := st.Revision(f.GetTenant(), f.GetName(), 0)
	states := s.siteStates(st, f.GetTenant(), rev)
	out := wire.SiteExport{Tenant: f.GetTenant(), Fleet: f.GetName(), Revision: f.GetRevision()}
	documents := fleetstate.Documents(rev)
	out.Set, out.Warnings = site.Export(f.GetName(), documentIDs(rev), documents, only, func(host string) site.State {
		state := states(host)
		state.Issuer = certificates.ExplicitIssuer(st, f.GetTenant(), host)
		return state
	})
	return out, nil
}

// queryOnly returns the hostnames in the parameter only, or nil if the request lacks it.
func queryOnly(c *rest.Call) (site.Only, error) {
	if !c.Query.Has("only") {
		return nil, nil
	}
	items := strings.Split(strings.Join(c.Query["only"], ","), ",")
	only, errs := site.ParseOnly(items)
	if errs != nil {
		return nil, problem.InvalidParameter("only", "%s", errs[0].Detail)
	}
	return only, nil
}
