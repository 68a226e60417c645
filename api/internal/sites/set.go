package sites

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteSet is one PUT or diff of a set of sites. It has the steps of a [siteChange], but all sites share one
// change set, so the fleet gets one revision or none.
type siteSet struct {
	site.Set
	siteWrite

	// plan was made for the revision planned.
	plan *site.SetPlan
	// changes has the certificate and credential steps of each host.
	changes map[string]*siteChange
	// needs is nil until those steps have run. It then lists the secrets that they have provided.
	needs  []string
	result wire.SitesChanged
}

func (s *Service) putSites(c *rest.Call) (*rest.Response, error) {
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	return s.changeSites(c, dry)
}

// diffSites is a dry run that viewers may ask for, like the diff of a bundle.
func (s *Service) diffSites(c *rest.Call) (*rest.Response, error) { return s.changeSites(c, true) }

func (s *Service) changeSites(c *rest.Call, dry bool) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, rest.RedactSyntaxError(err)
	}
	in, d := decodeSiteSet(raw)
	x := &siteSet{changes: map[string]*siteChange{}}
	x.Sites = in
	if x.Prune, err = c.QueryBool("prune"); err != nil {
		return nil, err
	}
	if x.siteWrite, x.Template, err = s.newSiteWrite(c, dry); err != nil {
		return nil, err
	}
	set := wire.ChangeSet{
		Message: cmp.Or(in.Message, "apply sites"), ExpectRevision: in.ExpectRevision, Strategy: in.Strategy,
		OIDCProviders: in.OIDCProviders,
		Documents:     []json.RawMessage{}, // not nil, so that the change is translated
	}
	command := &fsmpb.ChangeFleet{Tenant: x.bundle.Tenant, Fleet: x.bundle.Fleet, Force: x.Template.Force}
	ch := s.deps.Pipeline.ConvertChangeSet(c.Ctx, d, &pipeline.ChangeSetBody{ChangeSet: set}, command)
	if err := d.Err(); err != nil {
		return nil, err
	}
	hasSecret := func(entry wire.SiteEntry) bool { return entry.BasicAuth+entry.OIDCClientSecret != "" }
	if slices.ContainsFunc(in.Sites, hasSecret) && s.deps.Sealer != nil { // see seal.BodyDigest
		if raw, err = seal.BodyDigest(s.deps.Sealer, raw); err != nil {
			return nil, err
		}
	}
	ch.Create = x.bundle.Create
	ch.Prepare, ch.Verify = x.prepare, x.checkTakeover
	x.bundle.Change = ch
	x.result = wire.SitesChanged{Tenant: x.bundle.Tenant, Fleet: x.bundle.Fleet, Sites: []wire.SiteOutcome{}}
	c.SetTimeout(s.node.RequestLimit + time.Duration(min(len(in.Sites), site.MaxSites))*wire.TimePerSite)
	if err := x.run(raw); err != nil {
		return nil, x.problem(err)
	}
	return &rest.Response{Body: x.result}, nil
}

func decodeSiteSet(raw []byte) (*wire.SiteSet, *decode.Decoder) {
	in := &wire.SiteSet{}
	d := rest.DecodeBody(raw, in)
	if !d.Present("sites") && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "sites", "a list of sites is required")
	}
	if d.Present(site.PathOnly) && in.Only == nil { // null must not lift the limit
		in.Only = []string{}
	}
	if len(d.Errors) == 0 {
		errs := site.NormalizeSet(in)
		d.Errors = errs[:min(len(errs), decode.MaxErrors)]
	}
	certificates.CheckEmail(d, in.Email)
	for i, entry := range in.Sites {
		if entry.ExpectVersion != nil {
			if detail := rest.CheckVersion(*entry.ExpectVersion); detail != "" {
				d.Fail(wire.CodeInvalid, site.EntryPath(i, "expect_version"), "%s", detail)
			}
		}
		if entry.TLS != nil {
			checkIssuerName(d, site.EntryPath(i, "tls.issuer"), entry.TLS.Issuer)
		}
	}
	return in, d
}

// run makes the change and the certificate steps around it; see [siteChange.run].
func (x *siteSet) run(raw []byte) error {
	s, c := x.s, x.c
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	o, err := x.replay(st, raw)
	if err == nil && o == nil {
		o, err = x.write(st, raw)
	}
	if err != nil {
		return err
	}
	x.result.FleetCreated = o.Result.GetCreated()
	var stored *fsm.State
	if x.result.Change, stored, err = x.changed(o); err != nil {
		return err
	}
	if c.Replayed {
		x.describeReplay(o.Result)
		return nil
	}
	x.describe(x.newRenewalReport(st, cmp.Or(o.After, stored), x.plans()))
	if !o.DryRun {
		after := x.writtenBy(o.Result, x.result.Change.Revision)
		for i, outcome := range x.result.Sites {
			x.result.Sites[i].Version = after.version(outcome.Host)
		}
	}
	return nil
}

// write orders the certificates and proposes the change.
func (x *siteSet) write(st *fsm.State, raw []byte) (*pipeline.Outcome, error) {
	c, ch := x.c, x.bundle.Change
	if err := ch.CheckFleet(c, st); err != nil {
		return nil, err
	}
	if err := x.prepare(st); err != nil {
		return nil, err
	}
	var records []func()
	err := x.forEachSite(func(y *siteChange) error {
		if err := y.plan.CheckReferences(c.Ctx, y.tenant); err != nil {
			return err
		}
		record, err := y.addCredentials(st)
		records = append(records, record)
		y.planHandover(st)
		return err
	})
	if err != nil {
		return nil, err
	}
	x.needs = neededSecrets(x.plan)
	o, err := x.submit(raw, review.Edit, x.plans, x.orderCertificates)
	if err != nil {
		return nil, err
	}
	for _, record := range records {
		record()
	}
	return o, nil
}

// orderCertificates orders nothing unless a dry run of all orders succeeds.
func (x *siteSet) orderCertificates() error {
	if x.c.Route.Role == rest.Viewer && !x.c.AsOperator().HasRole("") {
		return nil // only the tenant's operators may learn about its issuers
	}
	order := func(y *siteChange) error {
		if !y.plan.OrdersCertificate() {
			return nil
		}
		return y.orderCertificate(y.plan)
	}
	if !x.dryRun {
		err := x.forEachSite(func(y *siteChange) error {
			result := y.Result
			y.DryRun = true
			defer func() { y.Result, y.DryRun = result, false }()
			return order(y)
		})
		if err != nil {
			return err
		}
	}
	return x.forEachSite(order)
}

// forEachSite runs a step for each site that may change, until one fails.
func (x *siteSet) forEachSite(step func(*siteChange) error) error {
	for _, m := range x.plan.Members {
		if err := x.c.Ctx.Err(); err != nil {
			return err
		}
		if err := step(x.changes[m.Host]); err != nil {
			return locateSiteError(m, err)
		}
	}
	return nil
}

// prepare plans the set for the fleet's latest revision in st, and fills the change set.
func (x *siteSet) prepare(st *fsm.State) error {
	if err := x.checkVersions(st); err != nil {
		return err
	}
	rev, _ := st.Revision(x.bundle.Tenant, x.bundle.Fleet, 0)
	if x.plan != nil && rev == x.planned {
		return nil
	}
	x.Template.KnownKeys = knownKeys(rev)
	x.State = x.s.siteStates(st, x.bundle.Tenant, rev)
	plan, errs := x.Plan(storedDocuments(rev))
	if errs != nil {
		return refuseSites(errs)
	}
	isProvided := func(secret string) bool {
		_, found := slices.BinarySearch(x.needs, secret)
		return found
	}
	if x.needs != nil && slices.ContainsFunc(neededSecrets(plan), func(secret string) bool { return !isProvided(secret) }) {
		return problem.New(wire.CodeRevisionConflict, "someone else has just changed the login or certificate of one of the sites, "+
			"and no revision was created; repeat the request")
	}
	x.plan, x.planned = plan, rev
	ch := x.bundle.Change
	ch.Named = review.Named{Sites: map[string]*wire.SitePatch{}}
	for _, entry := range x.Sites.Sites { // the plan omits the unchanged ones
		ch.Named.Listed = append(ch.Named.Listed, site.SecurityPolicyID(entry.Host))
	}
	for _, m := range plan.Members {
		if x.changes[m.Host] == nil {
			x.changes[m.Host] = &siteChange{Change: m.Change, siteWrite: x.siteWrite}
		}
		x.changes[m.Host].plan, x.changes[m.Host].planned = m.Plan, rev
		for _, host := range m.Hostnames() {
			ch.Named.Sites[host] = m.NamedRemovals()
		}
		if m.NamesMove() {
			ch.Named.Moved = append(ch.Named.Moved, m.Hostnames()...)
		}
	}
	for _, m := range plan.Members { // a new hostname may take requests from a protected wildcard
		for _, host := range m.ListedHostnames() {
			ch.Named.Sites[host] = m.NamedRemovals()
		}
	}
	ch.AddsSites = slices.ContainsFunc(plan.Members, func(m *site.Member) bool { return m.Plan.AddsSite() })
	x.c.Documents = len(plan.Documents)
	return x.admit(plan.Objects(), plan.Delete)
}

// checkVersions refuses the set unless its sites have their expected versions in st.
func (x *siteSet) checkVersions(st *fsm.State) error {
	x.bundle.Change.Command.ExpectSecrets = nil
	var errs []wire.FieldError
	for i, entry := range x.Sites.Sites {
		if entry.ExpectVersion == nil {
			continue
		}
		if conflict := x.checkVersion(st, entry.Host, *entry.ExpectVersion); conflict != "" {
			errs = append(errs, wire.FieldError{Code: wire.CodeRevisionConflict, Path: site.EntryPath(i, "expect_version"), Detail: conflict})
		}
	}
	if errs != nil {
		return refuseSites(errs)
	}
	return nil
}

// neededSecrets returns the sorted names of the secrets that a plan stores or orders. It is never nil.
func neededSecrets(plan *site.SetPlan) []string {
	names := []string{}
	for _, m := range plan.Members {
		names = append(names, m.Plan.OrderedSecrets()...)
		for _, c := range m.Plan.Credentials {
			names = append(names, c.Secret)
		}
	}
	slices.Sort(names)
	return names
}

func (x *siteSet) checkTakeover() error {
	t := x.bundle.Change.Plan
	if t == nil {
		return nil
	}
	if errs := x.plan.CheckTakeover(slices.Concat(t.Warnings, t.Notices)); errs != nil {
		return refuseSites(errs)
	}
	return nil
}

// refuseSites returns the problem for the refusals of a set, which has the code of the first.
func refuseSites(errs []wire.FieldError) *wire.Problem {
	p := siteProblem(errs[0])
	if len(errs) > 1 {
		p.Detail = fmt.Sprintf("the sites have %d errors", len(errs))
	}
	p.Errors = errs[:min(len(errs), decode.MaxErrors)]
	return p
}
