package api

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteChange is one PATCH or DELETE of a site.
type siteChange struct {
	site.Change

	s      *Server
	c      *call
	tenant siteTenant
	// keepCertificate leaves the last step to the client, which can wait for the rollout first.
	keepCertificate bool
	// bundle holds the change set. Planning rewrites it, and sets plan.
	bundle *bundle
	plan   *site.Plan
	// planned is the revision that plan was made for.
	planned *fsm.Revision
	// users is nil unless the change sets the users of basic authentication.
	users []string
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
	if in.TLS != nil && in.TLS.Issuer != "" {
		if detail := checkFreeName(in.TLS.Issuer); detail != "" {
			d.Fail(wire.CodeInvalidName, "tls.issuer", "%s", detail)
		}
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
	tenant, fleet := c.param("tenant"), c.param("fleet")
	x := &siteChange{s: s, c: c, tenant: siteTenant{s, c}, bundle: &bundle{tenant: tenant, fleet: fleet}}
	x.Change = site.Change{Fleet: fleet, Patch: patch, Result: wire.SiteChanged{Tenant: tenant, Fleet: fleet}}
	var err error
	if x.Host, err = site.ParseHost(c.param("host")); err != nil {
		d.Fail(wire.CodeInvalidName, site.PathHost, "%v", err)
	}
	content := false
	for name, to := range map[string]*bool{
		"dry_run": &x.DryRun, "force": &x.Force, "create": &x.bundle.create, "content": &content, "keep_certificate": &x.keepCertificate,
	} {
		if *to, err = c.flag(name); err != nil {
			return nil, err
		}
	}
	if content && !x.DryRun {
		return nil, refuseParameter("content", "requires dry_run=true")
	}
	set := wire.ChangeSet{
		Message: cmp.Or(o.Message, x.Summary()), ExpectRevision: o.ExpectRevision, Strategy: o.Strategy,
		Documents: []json.RawMessage{}, // not nil, so that the change is translated
	}
	if patch != nil {
		set.OIDCProviders = patch.OIDCProviders
	}
	// Removing the last site empties the fleet, as requested.
	command := &fsmpb.ChangeFleet{Tenant: tenant, Fleet: fleet, Force: x.Force || patch == nil}
	ch := s.changeSet(c.ctx, d, &changeSetBody{ChangeSet: set}, command)
	if err := d.Err(); err != nil {
		return nil, err
	}
	ch.create, ch.prepare, ch.review, x.bundle.change = x.bundle.create, x.prepare, x.checkTakeover, ch
	ch.patch = patch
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
	r, err := x.replay(st, raw)
	if err == nil && r == nil {
		r, err = x.write(st, raw)
	}
	if err != nil && !errors.Is(err, errNoSite) {
		return err
	}
	replayed, before := c.replayed, st
	if r != nil {
		st = s.since(c, r)
		x.Result.FleetCreated, x.Result.Change = r.GetCreated(), s.changed(c, st, x.bundle.change, changeResult(r))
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

// replay returns the result of the request's first attempt, or nil if this is the first. A repeated
// request must not be planned again, or order a certificate for a site that has changed since.
func (x *siteChange) replay(st *fsm.State, raw []byte) (*fsmpb.Result, error) {
	key, err := x.c.idempotency(raw)
	if err != nil || key == nil || x.DryRun {
		return nil, err
	}
	return x.c.replayOr(st, key, nil)
}

// write orders the certificate and proposes the change. A dry run has no result.
func (x *siteChange) write(st *fsm.State, raw []byte) (*fsmpb.Result, error) {
	s, c, ch := x.s, x.c, x.bundle.change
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
	plan, credentials := x.plan, ch.request.With.Secrets
	ch.request.With.Secrets = slices.Concat(credentials, plan.OrderedSecrets())
	if x.DryRun || plan.OrdersCertificate() {
		if err := x.preview(); err != nil {
			return nil, err
		}
	}
	if plan.OrdersCertificate() {
		if err := x.orderCertificate(st, plan); err != nil {
			return nil, err
		}
	}
	if x.DryRun {
		recordCredentials()
		return nil, nil
	}
	ch.request.With.Secrets = credentials
	r, err := s.proposeChange(c, raw, x.bundle.batch(c.fleets()), ch)
	if err == nil && !c.replayed { // a concurrent attempt has stored other passwords
		recordCredentials()
	}
	return r, err
}

// preview returns the error that the change would get. In a dry run, it records the outcome.
func (x *siteChange) preview() error {
	s, c, ch := x.s, x.c, x.bundle.change
	command := x.bundle.batch(c.fleets())
	before, after, r, err := s.previewChange(c, ch, raiseLevel(fsm.LevelPreconditions), command)
	switch {
	case err != nil:
		return err
	case x.DryRun:
		x.Result.FleetCreated = r.GetCreated()
		x.Result.Change, err = s.wouldChange(c, before, after, x.Fleet, ch, changeResult(r), c.query.Get("content") == "true")
	case before.FeatureLevel() < fsm.LevelDocuments:
		err = notFinalized(fsm.LevelDocuments, before)
	default: // a refused change must not order a certificate
		s.planProbesBetween(c, before, after, command, ch)
		err = s.probeBeforeWrite(c)
	}
	return err
}

// prepare plans the change for the fleet's latest revision in st, and fills the change set.
func (x *siteChange) prepare(st *fsm.State) (err error) {
	rev, _ := st.Revision(x.Result.Tenant, x.Fleet, 0)
	if x.plan != nil && rev == x.planned {
		return nil
	}
	x.planned, x.KnownKeys, x.Level = rev, knownKeys(rev), st.FeatureLevel()
	stored, lookup := map[string][]byte{}, documentLookup(rev)
	for res := range rev.Resources(fsm.TypeDocument) {
		stored[res.GetName()] = lookup(res.GetName())
	}
	if x.plan, err = x.Plan(stored); err != nil {
		return err
	}
	if x.plan.IsEmpty() {
		return errNoSite
	}
	req, d := x.bundle.change.request, decodeBody(nil, nil)
	admitted, errs := x.s.translations.Admit(x.c.ctx, x.plan.Objects())
	for i := range errs {
		d.addErrors(decode.ItemPath("documents", i), errs[i])
	}
	req.Documents, req.DeleteDocuments = admitted, x.plan.Delete
	return cmp.Or(x.c.ctx.Err(), d.Err())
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
		code := e.Code
		if code.Status() == wire.CodeSecretNotFound.Status() { // a 404 would seem to be about the site
			code = wire.CodeInvalid
		}
		p = *refuse(code, "%s", e.Detail)
		p.Errors = []wire.FieldError{wire.FieldError(*e)}
	} else if p.Code == wire.CodeInternal {
		return err // its text must reach the log
	}
	p.Errors = x.plan.LocateErrors(p.Errors)
	for _, action := range x.Result.Actions {
		if !x.DryRun {
			p.Errors = append(p.Errors, wire.FieldError{Path: site.PathActions, Detail: action})
		}
	}
	return &p
}
