package sites

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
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

// siteChange is one PATCH or DELETE of a site, or one site of a [siteSet].
type siteChange struct {
	*site.Change
	siteWrite

	plan *site.Plan
	// expectVersion is empty for an unconditional change.
	expectVersion string
	// storesSecret means that a password or the client secret changes.
	storesSecret bool
	// users is nil unless the change sets the users of basic authentication.
	users []string
	// copies has the planned [handover] for each of the ordered secrets.
	copies map[string]secretCopy
	// ordered is the plan whose certificates the write orders, or nil until it is submitted.
	ordered *site.Plan
}

// errNoSite ends the deletion of a site that does not exist.
var errNoSite = errors.New("the site has no documents")

func (s *Service) patchSite(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, rest.RedactSyntaxError(err)
	}
	var in wire.SitePatch
	d := rest.DecodeBody(raw, &in)
	for _, field := range []struct {
		name  string
		empty bool
	}{
		{"targets", len(in.Targets) == 0},
		{"service", in.Service == ""},
		{"tls", in.TLS == nil},
		{"http_port", in.HTTPPort == 0},
		{"https_port", in.HTTPSPort == 0},
		{"gateway", in.Gateway == ""},
		{"bind", in.Bind == ""},
		{"access_log", len(in.AccessLog) == 0},
	} {
		if field.empty && d.Valid(field.name) && strings.HasSuffix(field.name, "_port") {
			d.Fail(wire.CodeInvalid, field.name, "must be between 1 and 65535")
		} else if field.empty && d.Present(field.name) {
			in.Reset = append(in.Reset, field.name)
		}
	}
	if in.TLS != nil && *in.TLS == (wire.SiteTLS{}) && d.Present("tls.mode") {
		in.Reset = append(in.Reset, "tls")
	}
	resetOptions(d, raw, &in)
	if len(d.Errors) == 0 {
		errs := site.Normalize(&in)
		d.Errors = errs[:min(len(errs), decode.MaxErrors)]
	}
	certificates.CheckEmail(d, in.Email)
	if in.TLS != nil {
		checkIssuerName(d, "tls.issuer", in.TLS.Issuer)
	}
	if in.BasicAuth+in.OIDCClientSecret != "" && s.deps.Sealer != nil { // see seal.BodyDigest
		if raw, err = seal.BodyDigest(s.deps.Sealer, raw); err != nil {
			return nil, err
		}
	}
	return s.changeSite(c, raw, d, &in, in.SiteChangeOptions)
}

// resetOptions records the options that a patch removes. It refuses an empty value, which may be a
// script's unset variable, and would open the site.
func resetOptions(d *decode.Decoder, raw []byte, in *wire.SitePatch) {
	var fields map[string]any
	_ = json.Unmarshal(raw, &fields) // anything but an object has no fields
	for _, name := range slices.Compact(slices.Sorted(slices.Values(site.OptionFields()))) {
		value, present := fields[name]
		if items, isList := value.([]any); value == "" || isList && len(items) == 0 {
			d.Fail(wire.CodeInvalid, name, "must not be empty; to remove the setting, send null")
		} else if present && (value == nil || value == false) {
			in.Reset = append(in.Reset, name)
		}
	}
}

func (s *Service) deleteSite(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	var in wire.SiteChangeOptions
	d := rest.DecodeBody(raw, &in)
	return s.changeSite(c, raw, d, nil, in)
}

// changeSite applies a patch, or deletes the site if that is nil. d has decoded the body.
func (s *Service) changeSite(c *rest.Call, raw []byte, d *decode.Decoder, patch *wire.SitePatch, o wire.SiteChangeOptions) (*rest.Response, error) {
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	w, change, err := s.newSiteWrite(c, dry)
	if err != nil {
		return nil, err
	}
	x := &siteChange{Change: &change, siteWrite: w}
	x.Patch = patch
	if x.expectVersion, err = c.ExpectedVersion(); err != nil {
		return nil, err
	}
	if x.Host, err = site.ParseHost(c.Param("host")); err != nil {
		d.Fail(wire.CodeInvalidName, site.PathHost, "%v", err)
	}
	set := wire.ChangeSet{
		Message: cmp.Or(o.Message, x.Summary()), ExpectRevision: o.ExpectRevision, Strategy: o.Strategy,
		Documents: []json.RawMessage{}, // not nil, so that the change is translated
	}
	if patch != nil {
		set.OIDCProviders = patch.OIDCProviders
	}
	// Removing the last site empties the fleet, as requested.
	command := &fsmpb.ChangeFleet{Tenant: x.bundle.Tenant, Fleet: x.Fleet, Force: x.Force || patch == nil}
	ch := s.deps.Pipeline.ConvertChangeSet(c.Ctx, d, &pipeline.ChangeSetBody{ChangeSet: set}, command)
	if err := d.Err(); err != nil {
		return nil, err
	}
	ch.Create, ch.Prepare, ch.Verify, x.bundle.Change = x.bundle.Create, x.prepare, x.checkTakeover, ch
	ch.Named.Patch = patch
	if err := x.run(raw); err != nil {
		return nil, x.problem(err)
	}
	return &rest.Response{Body: x.Result}, nil
}

// run makes the change and the certificate steps before it. Each is a command of its own, and only
// the change has the Idempotency-Key: the others read the state to find out what remains to be done.
func (x *siteChange) run(raw []byte) error {
	s, c := x.s, x.c
	st, err := s.node.ConfirmedState(c.Ctx)
	if err != nil {
		return err
	}
	_, x.Managed = st.RenewalSpec(x.Result.Tenant, x.Host)
	o, err := x.replay(st, raw)
	if err == nil && o == nil {
		o, err = x.write(st, raw)
	}
	if errors.Is(err, errNoSite) {
		o, err = x.recordKey(raw)
	}
	if err != nil {
		return err
	}
	if o != nil && len(o.Result.GetParts()) == 0 { // only the key was stored
		o = nil
	}
	replayed, before := c.Replayed, st
	if o != nil {
		x.Result.FleetCreated = o.Result.GetCreated()
		if x.Result.Change, st, err = x.changed(o); err != nil {
			return err
		}
		if !o.DryRun {
			x.Result.Version = x.writtenBy(o.Result, x.Result.Change.Revision).version(x.Host)
		}
	}
	if replayed {
		x.describeReplay(o)
	} else {
		x.plan.Describe()
		x.Result.Previous = s.deps.Secrets.WithUsers(x.Result.Previous, before, x.planned, x.Host, fleetstate.Documents(x.planned))
		if o != nil {
			x.describeRenewals(x.newRenewalReport(before, cmp.Or(o.After, st), x.plans()))
		}
	}
	x.describeUsers(st)
	x.describeCertificate(st)
	return nil
}

// describeCertificate adds the managed certificate of an automatic site to the result.
func (x *siteChange) describeCertificate(st *fsm.State) {
	if !site.IsAutomatic(x.Result.Spec) {
		return
	}
	if row, ok := certificates.Renewed(st, x.Result.Tenant, x.Host); ok && certificates.MayUse(x.c, st, row) {
		x.Result.Certificate = new(certificates.CertificateJSON(st, row))
	}
}

// describeUsers adds the names of the site's users to its new spec. st includes the change, unless
// that is a dry run.
func (x *siteChange) describeUsers(st *fsm.State) {
	switch {
	case x.Result.Spec == nil || x.Patch == nil || x.c.Replayed:
	case x.users != nil:
		x.Result.Spec.BasicAuthUser = x.users
	case !slices.Contains(x.Patch.Reset, "basic_auth") && !slices.Contains(x.Patch.Reset, "basic_auth_user"):
		rev, _ := st.Revision(x.Result.Tenant, x.Fleet, 0)
		x.Result.Spec = x.s.deps.Secrets.WithUsers(x.Result.Spec, st, rev, x.Host, fleetstate.Documents(rev))
	}
}

// write orders the certificate and proposes the change.
func (x *siteChange) write(st *fsm.State, raw []byte) (*pipeline.Outcome, error) {
	c, ch := x.c, x.bundle.Change
	if err := cmp.Or(ch.CheckFleet(c, st), x.prepare(st)); err != nil {
		return nil, err
	}
	if err := x.plan.CheckReferences(c.Ctx, x.tenant); err != nil {
		return nil, err
	}
	recordCredentials, err := x.addCredentials(st)
	if err != nil {
		return nil, err
	}
	kind := review.Edit
	if x.Patch == nil {
		kind = review.Deletion
	}
	x.planHandover(st)
	x.ordered = x.plan // a translation may replace the latter
	o, err := x.submit(raw, kind, x.plans, func() error { return x.orderCertificate(x.ordered) })
	if err == nil && !c.Replayed { // a concurrent attempt has stored other passwords
		recordCredentials()
	}
	return o, err
}

// prepare plans the change for the fleet's latest revision in st, and fills the change set.
func (x *siteChange) prepare(st *fsm.State) (err error) {
	if x.expectVersion != "" {
		x.bundle.Change.Command.ExpectSecrets = nil
		if conflict := x.checkVersion(st, x.Host, x.expectVersion); conflict != "" {
			return problem.New(wire.CodeRevisionConflict, "%s", conflict)
		}
	}
	rev, _ := st.Revision(x.Result.Tenant, x.Fleet, 0)
	if x.plan != nil && rev == x.planned {
		return nil
	}
	x.planned = rev
	x.KnownKeys = knownKeys(rev)
	if x.plan, err = x.PlanFor(documentsOf(rev)); err != nil {
		return err
	}
	if x.plan.IsEmpty() {
		return errNoSite
	}
	if err := x.checkOrdered(st); err != nil {
		return err
	}
	x.bundle.Change.AddsSites = x.plan.AddsSite()
	return x.admit(x.plan.Objects(), x.plan.Delete)
}

func (x *siteChange) checkTakeover() error {
	if t := x.bundle.Change.Plan; t != nil {
		return x.plan.CheckTakeover(slices.Concat(t.Warnings, t.Notices))
	}
	return nil
}

// problem returns the problem for a failed change. It lists the certificate steps that have already
// been written under [site.PathActions].
func (x *siteChange) problem(err error) error {
	p := *problem.From(err)
	if e, ok := errors.AsType[*site.Error](err); ok {
		p = *siteProblem(wire.FieldError(*e))
	} else if p.Code == wire.CodeInternal {
		return err // its text must reach the log
	}
	p.Errors = append(x.plan.LocateErrors(p.Errors), x.writtenActions()...)
	return &p
}

// writtenActions returns the certificate steps that have been written, for a problem.
func (x *siteChange) writtenActions() (actions []wire.FieldError) {
	if x.DryRun {
		return nil
	}
	for _, action := range x.Result.Actions {
		actions = append(actions, wire.FieldError{Path: site.PathActions, Detail: action})
	}
	return actions
}
