package sites

import (
	"cmp"
	"encoding/json"
	"iter"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/certguard"
	"github.com/org/envoy-control-plane/api/internal/changes"
	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/site"
)

// siteWrite has the steps that the change of one site shares with that of a set of sites.
type siteWrite struct {
	s      *Service
	c      *rest.Call
	tenant siteTenant
	dryRun bool
	// keepCertificate keeps renewing the certificates that the write takes from their sites.
	keepCertificate bool
	// bundle holds the change set. Planning rewrites it.
	bundle *changes.Bundle
	// planned is the revision that the plan was made for.
	planned *fsm.Revision
	// served is shared by the sites of a set.
	served *certguard.Served
}

// newSiteWrite reads the query of a request. It also returns a change that lacks only its host and patch.
func (s *Service) newSiteWrite(c *rest.Call, dry bool) (w siteWrite, change site.Change, err error) {
	tenant, fleet := c.Param("tenant"), c.Param("fleet")
	w = siteWrite{s: s, c: c, tenant: siteTenant{s, c}, dryRun: dry, bundle: &changes.Bundle{Tenant: tenant, Fleet: fleet}}
	w.served = &certguard.Served{}
	change = site.Change{Fleet: fleet, DryRun: dry, Result: wire.SiteChanged{Tenant: tenant, Fleet: fleet}}
	content := false
	for name, to := range map[string]*bool{
		"force": &change.Force, "create": &w.bundle.Create, "content": &content, "keep_certificate": &w.keepCertificate,
	} {
		if *to, err = c.QueryBool(name); err != nil {
			return w, change, err
		}
	}
	if content && !dry {
		return w, change, problem.InvalidParameter("content", "requires dry_run=true")
	}
	return w, change, nil
}

func checkIssuerName(d *decode.Decoder, path, name string) {
	if detail := rest.CheckName(name); name != "" && detail != "" {
		d.Fail(wire.CodeInvalidName, path, "%s", detail)
	}
}

// storedDocuments returns the documents of a revision, which may be nil, by ID.
func storedDocuments(rev *fsm.Revision) map[string][]byte {
	stored := make(map[string][]byte, rev.Len(fsm.TypeDocument))
	for res := range rev.Resources(fsm.TypeDocument) {
		stored[res.GetName()], _ = translation.Object(res) // the translation reports an error
	}
	return stored
}

// documentIDs yields the IDs of the documents of a revision, which may be nil.
func documentIDs(rev *fsm.Revision) iter.Seq[string] {
	return rest.MapSeq(rev.Resources(fsm.TypeDocument), (*fsmpb.Resource).GetName)
}

// documentsOf is like storedDocuments, but reads them on demand.
func documentsOf(rev *fsm.Revision) site.Stored {
	all := func() []site.Document {
		documents := make([]site.Document, 0, rev.Len(fsm.TypeDocument))
		for res := range rev.Resources(fsm.TypeDocument) {
			object, _ := translation.Object(res) // the translation reports an error
			documents = append(documents, site.Document{ID: res.GetName(), JSON: object})
		}
		return documents
	}
	return site.Stored{Lookup: fleetstate.Documents(rev), All: all}
}

// admit validates a plan's documents, and fills the change set.
func (w *siteWrite) admit(objects []json.RawMessage, deleted []string) error {
	req, d := w.bundle.Change.Request, rest.DecodeBody(nil, nil)
	admitted, errs := w.s.deps.Translations.Admit(w.c.Ctx, objects)
	for i := range errs {
		d.AddErrors(decode.ItemPath("documents", i), errs[i])
	}
	req.Documents, req.DeleteDocuments = admitted, deleted
	return cmp.Or(w.c.Ctx.Err(), d.Err())
}

// submit submits the bundle. plans returns the current plans, which a translation may replace. order
// provides their ordered secrets, and runs only if there are any.
func (w *siteWrite) submit(raw []byte, kind review.Kind, plans func() []*site.Plan, order func() error) (*pipeline.Outcome, error) {
	in := pipeline.Submission{Command: w.bundle.Batch(w.c.PermittedFleets()), Change: w.bundle.Change, Raw: raw, Kind: kind, DryRun: w.dryRun}
	prepare := in.Change.Prepare
	in.Change.Prepare = func(st *fsm.State) error {
		if err := prepare(st); err != nil {
			return err
		}
		w.markCertificates(in.Command.GetBatch(), plans())
		return nil
	}
	var ordered []string
	for _, plan := range plans() {
		ordered = append(ordered, plan.OrderedSecrets()...)
	}
	if len(ordered) > 0 {
		with := in.Change.Request.With
		credentials := with.Secrets
		with.Secrets = slices.Concat(credentials, ordered)
		in.Prerequisite = func() error {
			if !w.dryRun {
				with.Secrets = credentials // the others exist from now on
			}
			return order()
		}
	}
	return w.s.deps.Pipeline.Submit(w.c, in)
}

// changed returns the response for the change, and the stored state after the request.
func (w *siteWrite) changed(o *pipeline.Outcome) (*wire.Changed, *fsm.State, error) {
	if o.DryRun {
		body, err := w.s.deps.Changes.DryRunResponse(w.c, w.bundle.Fleet, w.bundle.Change, o, w.c.Query.Get("content") == "true")
		return body, o.Before, err
	}
	st := w.s.node.StateAfter(w.c, o.Result)
	return w.s.deps.Changes.WriteResponse(w.c, st, w.bundle.Change, o), st, nil
}

// siteProblem returns the problem for the refusal of a plan.
func siteProblem(e wire.FieldError) *wire.Problem {
	code := e.Code
	if code.Status() == wire.CodeSecretNotFound.Status() { // a 404 would seem to be about the site
		code = wire.CodeInvalid
	}
	p := problem.New(code, "%s", e.Detail)
	p.Errors = []wire.FieldError{e}
	return p
}
