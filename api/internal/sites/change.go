package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/review"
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
	// storesSecret means that a password or the client secret changes.
	storesSecret bool
	// users is nil unless the change sets the users of basic authentication.
	users []string
	// copies has the planned [handover] for each of the ordered secrets.
	copies map[string]secretCopy
}

// errNoSite ends the deletion of a site that does not exist.
var errNoSite = errors.New("the site has no documents")

func (s *Server) patchSite(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, withoutText(err)
	}
	var in wire.SitePatch
	d := decodeBody(raw, &in)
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
	d.resetOptions(raw, &in)
	if len(d.Errors) == 0 {
		errs := site.Normalize(&in)
		d.Errors = errs[:min(len(errs), decode.MaxErrors)]
	}
	d.email(in.Email)
	if in.TLS != nil {
		d.issuerName("tls.issuer", in.TLS.Issuer)
	}
	if in.BasicAuth+in.OIDCClientSecret != "" && s.deps.Secrets != nil { // see putSecret
		if raw, err = s.keyedSum(raw); err != nil {
			return nil, err
		}
	}
	return s.changeSite(c, raw, d, &in, in.SiteChangeOptions)
}

// resetOptions records the options that a patch removes. It refuses an empty value, which may be a
// script's unset variable, and would open the site.
func (d decoder) resetOptions(raw []byte, in *wire.SitePatch) {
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

func (s *Server) deleteSite(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	var in wire.SiteChangeOptions
	d := decodeBody(raw, &in)
	return s.changeSite(c, raw, d, nil, in)
}

// changeSite applies a patch, or deletes the site if that is nil. d has decoded the body.
func (s *Server) changeSite(c *call, raw []byte, d decoder, patch *wire.SitePatch, o wire.SiteChangeOptions) (*answer, error) {
	dry, err := c.flag("dry_run")
	if err != nil {
		return nil, err
	}
	w, change, err := s.newSiteWrite(c, dry)
	if err != nil {
		return nil, err
	}
	x := &siteChange{Change: &change, siteWrite: w}
	x.Patch = patch
	if x.Host, err = site.ParseHost(c.param("host")); err != nil {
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
	command := &fsmpb.ChangeFleet{Tenant: x.bundle.tenant, Fleet: x.Fleet, Force: x.Force || patch == nil}
	ch := s.changeSet(c.ctx, d, &changeSetBody{ChangeSet: set}, command)
	if err := d.Err(); err != nil {
		return nil, err
	}
	ch.create, ch.prepare, ch.verify, x.bundle.change = x.bundle.create, x.prepare, x.checkTakeover, ch
	ch.named.Patch = patch
	if err := x.run(raw); err != nil {
		return nil, x.problem(err)
	}
	return &answer{body: x.Result}, nil
}

// run makes the change and the certificate steps around it. Each is a command of its own, and only
// the change has the Idempotency-Key: the others read the state to find out what remains to be done.
func (x *siteChange) run(raw []byte) error {
	s, c := x.s, x.c
	st, err := s.confirmed(c.ctx)
	if err != nil {
		return err
	}
	_, x.Managed = st.Certificate(x.Result.Tenant, x.Host)
	o, err := x.replay(st, raw)
	if err == nil && o == nil {
		o, err = x.write(st, raw)
	}
	if err != nil && !errors.Is(err, errNoSite) {
		return err
	}
	replayed, before := c.replayed, st
	if o != nil {
		x.Result.FleetCreated = o.result.GetCreated()
		if x.Result.Change, st, err = x.changed(o); err != nil {
			return err
		}
	}
	if replayed {
		rev, _ := st.Revision(x.Result.Tenant, x.Fleet, x.Result.Change.Revision)
		x.Result.Spec, x.Result.URL = site.Read(x.Host, documentLookup(rev), x.Managed), site.URL(x.Host, documentLookup(rev))
		if x.Patch != nil && x.Patch.BasicAuthUser != nil {
			x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: "basic_auth_user", Detail: "the request was repeated, and only " +
				"its first response had the new passwords; to generate another one, remove the user and add them again"})
		}
	} else {
		x.plan.Describe()
		x.Result.Previous = s.withUsers(x.Result.Previous, before, x.planned, x.Host, documentLookup(x.planned))
	}
	x.describeUsers(st)
	x.Result.Previous = site.ForLevel(x.Result.Previous, st.FeatureLevel())
	x.Result.Spec = site.ForLevel(x.Result.Spec, st.FeatureLevel())
	if row, ok := st.Certificate(x.Result.Tenant, x.Host); ok && site.IsAutomatic(x.Result.Spec) && c.mayUseCertificate(st, row) {
		x.Result.Certificate = new(certificateJSON(st, row))
	}
	x.release()
	c.replayed = replayed
	return nil
}

// describeUsers adds the names of the site's users to its new spec. st includes the change, unless
// that is a dry run.
func (x *siteChange) describeUsers(st *fsm.State) {
	switch {
	case x.Result.Spec == nil || x.Patch == nil:
	case x.users != nil:
		x.Result.Spec.BasicAuthUser = x.users
	case !slices.Contains(x.Patch.Reset, "basic_auth") && !slices.Contains(x.Patch.Reset, "basic_auth_user"):
		rev, _ := st.Revision(x.Result.Tenant, x.Fleet, 0)
		x.Result.Spec = x.s.withUsers(x.Result.Spec, st, rev, x.Host, documentLookup(rev))
	}
}

// write orders the certificate and proposes the change.
func (x *siteChange) write(st *fsm.State, raw []byte) (*outcome, error) {
	c, ch := x.c, x.bundle.change
	if err := cmp.Or(ch.checkFleet(c, st), x.prepare(st)); err != nil {
		return nil, err
	}
	if err := x.plan.CheckReferences(c.ctx, x.tenant); err != nil {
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
	plan := x.plan // a translation may replace it
	o, err := x.submit(raw, kind, plan.OrderedSecrets(), func() error { return x.orderCertificate(plan) })
	if err == nil && !c.replayed { // a concurrent attempt has stored other passwords
		recordCredentials()
	}
	return o, err
}

// prepare plans the change for the fleet's latest revision in st, and fills the change set.
func (x *siteChange) prepare(st *fsm.State) (err error) {
	rev, _ := st.Revision(x.Result.Tenant, x.Fleet, 0)
	if x.plan != nil && rev == x.planned {
		return nil
	}
	x.planned, x.KnownKeys, x.Level = rev, knownKeys(rev), st.FeatureLevel()
	if x.plan, err = x.Plan(storedDocuments(rev)); err != nil {
		return err
	}
	if x.plan.IsEmpty() {
		return errNoSite
	}
	return x.admit(x.plan.Objects(), x.plan.Delete)
}

func (x *siteChange) checkTakeover() error {
	if t := x.bundle.change.plan; t != nil {
		return x.plan.CheckTakeover(slices.Concat(t.Warnings, t.Notices))
	}
	return nil
}

// release stops renewing an unused certificate. The change has succeeded, so a failure is a notice.
func (x *siteChange) release() {
	if x.keepCertificate {
		return
	}
	if err := x.ReleaseCertificate(x.c.ctx, x.tenant); err != nil {
		x.Result.Notices = append(x.Result.Notices, wire.FieldError{Path: "tls", Detail: fmt.Sprintf(
			"certificate %s may still be renewed (%s); repeat the request, or run: ecpctl certificates delete %s",
			x.Host, problemOf(err).Detail, wire.ShellWord(x.Host))})
	}
}

// problem returns the problem for a failed change. It lists the certificate steps that have already
// been written under [site.PathActions].
func (x *siteChange) problem(err error) error {
	p := *problemOf(err)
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
