package api

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteWrite has the steps that the change of one site shares with that of a set of sites.
type siteWrite struct {
	s      *Server
	c      *call
	tenant siteTenant
	dryRun bool
	// keepCertificate leaves the last step to the client, which can wait for the rollout first.
	keepCertificate bool
	// bundle holds the change set. Planning rewrites it.
	bundle *bundle
	// planned is the revision that the plan was made for.
	planned *fsm.Revision
	// served is shared by the sites of a set.
	served *certguard.Served
}

// newSiteWrite reads the query of a request. It also returns a change that lacks only its host and patch.
func (s *Server) newSiteWrite(c *call, dry bool) (w siteWrite, change site.Change, err error) {
	tenant, fleet := c.param("tenant"), c.param("fleet")
	w = siteWrite{s: s, c: c, tenant: siteTenant{s, c}, dryRun: dry, bundle: &bundle{tenant: tenant, fleet: fleet}}
	w.served = &certguard.Served{}
	change = site.Change{Fleet: fleet, DryRun: dry, Result: wire.SiteChanged{Tenant: tenant, Fleet: fleet}}
	content := false
	for name, to := range map[string]*bool{
		"force": &change.Force, "create": &w.bundle.create, "content": &content, "keep_certificate": &w.keepCertificate,
	} {
		if *to, err = c.flag(name); err != nil {
			return w, change, err
		}
	}
	if content && !dry {
		return w, change, refuseParameter("content", "requires dry_run=true")
	}
	return w, change, nil
}

func (d decoder) issuerName(path, name string) {
	if detail := checkFreeName(name); name != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, path, "%s", detail)
	}
}

// replay returns the result of the request's first attempt, or nil if this is the first. A repeated
// request must not be planned again, or order a certificate for a site that has changed since.
func (w *siteWrite) replay(st *fsm.State, raw []byte) (*outcome, error) {
	key, err := w.c.idempotency(raw)
	if err != nil || key == nil || w.dryRun {
		return nil, err
	}
	r, err := w.c.replayOr(st, key, nil)
	if r == nil {
		return nil, err
	}
	return &outcome{result: r}, err
}

// storedDocuments returns the documents of a revision, which may be nil, by ID.
func storedDocuments(rev *fsm.Revision) map[string][]byte {
	stored := make(map[string][]byte, rev.Len(fsm.TypeDocument))
	for res := range rev.Resources(fsm.TypeDocument) {
		stored[res.GetName()], _ = translation.Object(res) // the translation reports an error
	}
	return stored
}

// admit validates a plan's documents, and fills the change set.
func (w *siteWrite) admit(objects []json.RawMessage, deleted []string) error {
	req, d := w.bundle.change.request, decodeBody(nil, nil)
	admitted, errs := w.s.translations.Admit(w.c.ctx, objects)
	for i := range errs {
		d.addErrors(decode.ItemPath("documents", i), errs[i])
	}
	req.Documents, req.DeleteDocuments = admitted, deleted
	return cmp.Or(w.c.ctx.Err(), d.Err())
}

// submit submits the bundle. ordered names the secrets that order provides; it runs only if there are any.
func (w *siteWrite) submit(raw []byte, kind review.Kind, ordered []string, order func() error) (*outcome, error) {
	in := submission{command: w.bundle.batch(w.c.fleets()), change: w.bundle.change, raw: raw, kind: kind, dryRun: w.dryRun}
	if len(ordered) > 0 {
		with := in.change.request.With
		credentials := with.Secrets
		with.Secrets = slices.Concat(credentials, ordered)
		in.prerequisite = func() error {
			if !w.dryRun {
				with.Secrets = credentials // the others exist from now on
			}
			return order()
		}
	}
	return w.s.submit(w.c, in)
}

// changed returns the response for the change, and the stored state after the request.
func (w *siteWrite) changed(o *outcome) (*wire.Changed, *fsm.State, error) {
	if o.dryRun {
		body, err := w.s.wouldChange(w.c, w.bundle.fleet, w.bundle.change, o, w.c.query.Get("content") == "true")
		return body, o.before, err
	}
	st := w.s.since(w.c, o.result)
	return w.s.changed(w.c, st, w.bundle.change, o), st, nil
}

// siteProblem returns the problem for the refusal of a plan.
func siteProblem(e wire.FieldError) *wire.Problem {
	code := e.Code
	if code.Status() == wire.CodeSecretNotFound.Status() { // a 404 would seem to be about the site
		code = wire.CodeInvalid
	}
	p := refuse(code, "%s", e.Detail)
	p.Errors = []wire.FieldError{e}
	return p
}
