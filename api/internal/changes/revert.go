package changes

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/revert"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
)

func (s *Service) revertRevision(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	to := &fsmpb.ChangeFleet{Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Force: force}
	if err := decodeRevert(raw, to); err != nil {
		return nil, err
	}
	x := s.newRevert(c.ID, to)
	in := pipeline.Submission{Command: x.asCommand(), Change: x.changeSet(c.Ctx), Raw: raw, Kind: review.Revert}
	a, err := s.change(c, in)
	if err != nil {
		return nil, x.problem(err)
	}
	if body, ok := a.Body.(*wire.Changed); ok {
		x.relocate(body.Warnings)
		x.relocate(body.Notices)
	}
	return a, nil
}

func decodeRevert(raw []byte, to *fsmpb.ChangeFleet) error {
	if raw == nil {
		return problem.InvalidBody([]wire.FieldError{{
			Detail: `a request body is required: set "revision" to the number of the revision to undo`, Code: wire.CodeInvalid,
		}})
	}
	var in wire.Revert
	d := rest.DecodeBody(raw, &in)
	to.RevertOf, to.ExpectRevision = in.Revision, in.ExpectRevision
	to.Message = d.Text("message", in.Message, rest.MaxMessageBytes)
	to.Strategy = pipeline.DecodeStrategy(d, "strategy", in.Strategy)
	if to.RevertOf == 0 && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "revision", "a revision number is required")
	}
	return d.Err()
}

// PlanRevert returns the translated change that undoes one revision of a fleet in st, and keeps the
// later ones. It writes nothing. The change is empty if later revisions have already undone the
// revision. The text of an error is one short clause, as in "revision 7 also changed
// HTTPRoute/default/shop".
func (s *Service) PlanRevert(ctx context.Context, st *fsm.State, tenant, fleet string, revision uint64) (*fsmpb.ChangeFleet, error) {
	x := s.newRevert("", &fsmpb.ChangeFleet{Tenant: tenant, Fleet: fleet, RevertOf: revision})
	ch := x.changeSet(ctx)
	err := ch.Prepare(st)
	if err == nil {
		ch.Plan, err = s.deps.Translations.Plan(ctx, st, ch.Request)
	}
	if err == nil {
		err = ch.RewriteCommand()
	}
	if p, ok := errors.AsType[*wire.Problem](err); ok {
		detail := p.Detail
		if len(p.Errors) > 0 {
			detail = p.Errors[0].Detail
		}
		return nil, errors.New(detail)
	}
	if err != nil {
		return nil, err
	}
	if ch.Plan == nil {
		return x.command, nil
	}
	for _, name := range ch.Plan.SessionKeys(fleet) {
		if _, exists := st.Secret(tenant, name); !exists {
			return nil, fmt.Errorf("it would need the new session key %q", name)
		}
	}
	return x.command, nil
}

// revertChange turns a command that has only RevertOf into the change that undoes that revision.
type revertChange struct {
	s         *Service
	requestID string
	command   *fsmpb.ChangeFleet
	// request and lint describe plan, which was made for state.
	request translation.Request
	lint    lint.Change
	plan    *revert.Plan
	state   *fsm.State
}

func (s *Service) newRevert(requestID string, command *fsmpb.ChangeFleet) *revertChange {
	command.Message = cmp.Or(command.Message, fmt.Sprint("revert of revision ", command.RevertOf))
	return &revertChange{s: s, requestID: requestID, command: command}
}

func (x *revertChange) asCommand() *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: x.command}}
}

// changeSet returns the revert as a change set, for one preview or write.
func (x *revertChange) changeSet(ctx context.Context) *pipeline.ChangeRequest {
	req := &translation.Request{Tenant: x.command.Tenant, Fleet: x.command.Fleet}
	prepare := func(st *fsm.State) error {
		err := x.prepare(ctx, st)
		*req = x.request
		return err
	}
	verify := func() error { return x.complete(ctx) }
	return &pipeline.ChangeRequest{Command: x.command, Request: req, Lint: &x.lint, Prepare: prepare, Verify: verify}
}

// prepare plans the revert for the fleet's latest revision in st.
func (x *revertChange) prepare(ctx context.Context, st *fsm.State) (err error) {
	tenant, fleet := x.command.Tenant, x.command.Fleet
	x.state = st
	current, _ := st.Revision(tenant, fleet, 0)
	if x.plan != nil && x.plan.Current == current {
		return nil
	}
	x.plan = nil
	x.lint = lint.Change{Tenant: tenant, Fleet: fleet}
	x.request = translation.Request{Tenant: tenant, Fleet: fleet, With: &x.lint.With}
	if f, _ := st.Fleet(tenant, fleet); x.command.RevertOf == 0 || x.command.RevertOf > f.GetRevision() {
		return problem.New(wire.CodeRevisionNotFound, "fleet %q has no revision %d; its latest revision is %d",
			fleet, x.command.RevertOf, f.GetRevision())
	}
	archived := func(number uint64) (*fsm.Revision, error) { return x.archived(ctx, number) }
	plan, err := revert.New(revert.History{State: st, Tenant: tenant, Fleet: fleet, Archived: archived}, x.command.RevertOf)
	if err == nil && !plan.Verbatim {
		err = x.fillRequest(ctx, plan)
	}
	if err == nil {
		x.plan = plan
	}
	return err
}

// archived returns a revision from the archive, with the references that the archive does not store.
func (x *revertChange) archived(ctx context.Context, number uint64) (*fsm.Revision, error) {
	s := x.s
	if s.deps.Archive == nil {
		return nil, problem.New(wire.CodeRevisionNotFound, "the revert needs revision %d of fleet %q, which is no longer in memory, "+
			"and there is no archive", number, x.command.Fleet)
	}
	rev, err := s.deps.Archive.Revision(ctx, x.command.Tenant, x.command.Fleet, number)
	if err != nil {
		return nil, s.node.ArchiveErrorFor(ctx, x.requestID, err)
	}
	if number != x.command.RevertOf-1 {
		return rev, nil // nothing is restored from it
	}
	var rows []*fsmpb.Resource
	for _, url := range rev.Types() {
		for res := range rev.Resources(url) {
			row, err := s.withReferences(rev, res)
			if err != nil {
				return nil, problem.New(wire.CodeUnknownType, "cannot read revision %d: resource %q: %v", number, res.GetName(), err)
			}
			rows = append(rows, row)
		}
	}
	return fsm.NewRevision(rev.Info, rows), nil
}

func (x *revertChange) fillRequest(ctx context.Context, plan *revert.Plan) error {
	req := &x.request
	upsert, remove := plan.Edits()
	var objects []json.RawMessage
	for _, res := range upsert {
		if res.GetTypeUrl() != fsm.TypeDocument {
			req.Upsert = append(req.Upsert, res)
			continue
		}
		object, err := translation.Object(res)
		if err != nil {
			return err
		}
		objects = append(objects, object)
	}
	for _, k := range remove {
		if k.GetTypeUrl() == fsm.TypeDocument {
			req.DeleteDocuments = append(req.DeleteDocuments, k.GetName())
		} else {
			req.Delete = append(req.Delete, k)
		}
	}
	x.lint.Upsert = req.Upsert
	if len(objects)+len(req.DeleteDocuments) == 0 {
		return nil
	}
	req.Semantics, req.OIDCProviders = plan.Semantics(), plan.OIDCProviders()
	var errs [][]wire.FieldError
	req.Documents, errs = x.s.deps.Translations.Admit(ctx, objects)
	if invalid := slices.Concat(errs...); len(invalid) > 0 && ctx.Err() == nil {
		p := problem.New(wire.CodeInvalidDocument, "this version no longer accepts the documents to restore; nothing was stored")
		p.Errors = invalid
		return p
	}
	return ctx.Err()
}

// complete finishes the translated command, and checks its result.
func (x *revertChange) complete(ctx context.Context) error {
	to, st := x.command, x.state
	to.TranslatedFrom = new(x.plan.Current.Info.GetIndex()) // also for raw resources, which may conflict by then
	if x.plan.Verbatim {
		to.Upsert, to.Delete = x.plan.Edits()
		to.Translated = true
	}
	// The safety checks are left to the write, so that force cannot hide a conflict behind them.
	forced := &fsmpb.ChangeFleet{
		Tenant: to.Tenant, Fleet: to.Fleet, Upsert: to.Upsert, Delete: to.Delete, Translated: to.Translated, Force: true,
		RevertOf: to.RevertOf, // a full outbox accepts reverts
	}
	entry := &fsmpb.Entry{Stamp: st.Stamp(), Commands: []*fsmpb.Command{{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: forced}}}}
	next, results, _ := st.WithoutReadOnly().Apply(st.Index()+1, entry)
	if err := fsm.ResultError(results[0]); err != nil {
		return err
	}
	after, _ := next.Revision(to.Tenant, to.Fleet, 0)
	return x.plan.CheckProtection(ctx, after)
}

// problem returns the problem for a failed revert.
func (x *revertChange) problem(err error) error {
	if conflict, ok := errors.AsType[revert.Conflict](err); ok {
		return problem.New(wire.CodeRevertConflict, "cannot revert revision %d of fleet %q: %s; nothing was stored",
			x.command.RevertOf, x.command.Fleet, conflict)
	}
	p := problem.From(err)
	if len(p.Errors) == 0 {
		return err
	}
	x.relocate(p.Errors)
	return p
}

// relocate replaces the positions in the change set, which the caller has never seen, with names.
func (x *revertChange) relocate(messages []wire.FieldError) {
	for i := range messages {
		m := &messages[i]
		list, tail, _ := strings.Cut(m.Path, "[")
		position, field, _ := strings.Cut(tail, "]")
		n, _ := strconv.Atoi(position)
		switch {
		case list == "documents": // the detail begins with the document's ID
			m.Path = strings.TrimPrefix(field, ".")
		case list == "upsert" && n < len(x.request.Upsert):
			res := x.request.Upsert[n]
			m.Path = strings.TrimPrefix(field, ".")
			m.Detail = fmt.Sprintf("%s %q: %s", fsm.ShortType(res.GetTypeUrl()), res.GetName(), m.Detail)
		}
	}
}
