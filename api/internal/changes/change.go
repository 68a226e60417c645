package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxNamed is the number of proxies listed by name in a response, such as those that a change has
// not reached. The rest are only counted.
const maxNamed = 100

func (s *Server) changeFleet(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	force, err := c.flag("force")
	if err != nil {
		return nil, err
	}
	command := &fsmpb.ChangeFleet{Tenant: c.param("tenant"), Fleet: c.param("fleet"), Force: force}
	ch, err := s.decodeChangeSet(c.ctx, raw, command)
	if ch != nil {
		c.documents = len(ch.request.Documents)
	}
	if err != nil {
		return nil, err
	}
	op := &fsmpb.Command_ChangeFleet{ChangeFleet: command}
	return s.change(c, submission{command: &fsmpb.Command{Op: op}, change: ch, raw: raw, kind: review.Edit})
}

func (s *Server) rollbackFleet(c *call) (*answer, error) {
	raw, err := c.body()
	if err != nil {
		return nil, err
	}
	force, err := c.flag("force")
	if err != nil {
		return nil, err
	}
	to := &fsmpb.RollbackFleet{Tenant: c.param("tenant"), Fleet: c.param("fleet"), Force: force}
	if err := decodeRollback(raw, to); err != nil {
		return nil, err
	}
	command := &fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: to}}
	st := s.deps.Cluster.State()
	if err := checkUndo(st, to); err != nil {
		return nil, err
	}
	source, inMemory := st.Revision(to.Tenant, to.Fleet, to.To)
	if !inMemory {
		if source, err = s.archivedTarget(c, st, to); err != nil {
			return nil, err
		}
	}
	if !inMemory && source != nil {
		again, err := s.changeBack(to, source)
		if err != nil {
			return nil, err
		}
		command.Op = &fsmpb.Command_ChangeFleet{ChangeFleet: again}
	}
	a, err := s.change(c, submission{command: command, raw: raw, kind: review.Rollback})
	if err != nil {
		return nil, err
	}
	if body, ok := a.body.(*wire.Changed); ok {
		s.renewAfterRollback(c, source, body)
	}
	return a, nil
}

// checkUndo refuses an urgent undo of the site check's own revert. Nothing checks a rollback, so the
// site would stay down. An older "ecpctl rollout undo" sends this request, because it takes the revert
// for an ordinary change. Any other rollback to the same revision is an explicit statement.
func checkUndo(st *fsm.State, to *fsmpb.RollbackFleet) error {
	isUndo := to.GetForce() && to.GetStrategy().GetPreset() == "now"
	if !isUndo {
		return nil
	}
	for r := range st.Rollouts(to.GetTenant(), to.GetFleet()) {
		hasFaultyChange := r.GetTo() <= to.GetTo() && to.GetTo() < r.GetRevertedBy()
		if hasFaultyChange && r.GetRevertedBy() == to.GetExpectRevision() {
			failure := "broke a site"
			if r.GetCause() == fsmpb.Rollout_REJECTED {
				failure = "was part of a rejected rollout"
			}
			return refuse(wire.CodeRevertedBefore, "revision %d %s, and revision %d has already reverted it, so nothing "+
				`was changed; to restore it anyway, run "ecpctl rollback --to %d --fleet %s --tenant %s"`,
				r.GetTo(), failure, r.GetRevertedBy(), to.GetTo(), to.GetFleet(), to.GetTenant())
		}
	}
	return nil
}

// decodeRollback reads the body of a rollback.
func decodeRollback(raw []byte, to *fsmpb.RollbackFleet) error {
	if raw == nil {
		return refuseAll([]wire.FieldError{{Detail: "a request body is required: set \"to\" to the number of the revision to restore", Code: wire.CodeInvalid}})
	}
	var in wire.Rollback
	d := decodeBody(raw, &in)
	to.To, to.ExpectRevision = in.To, in.ExpectRevision
	to.Message = d.Text("message", in.Message, maxMessageBytes)
	to.Strategy = d.strategy("strategy", in.Strategy)
	if to.To == 0 && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "to", "a revision number is required")
	}
	return d.Err()
}

// archivedTarget reads the target of a rollback from the archive. It returns nil if that cannot have it,
// which leaves the refusal to Apply.
func (s *Server) archivedTarget(c *call, st *fsm.State, to *fsmpb.RollbackFleet) (*fsm.Revision, error) {
	f, ok := st.Fleet(to.Tenant, to.Fleet)
	if !ok || to.To > f.GetRevision() || s.deps.Archive == nil {
		return nil, nil
	}
	past, err := s.deps.Archive.Revision(c.ctx, to.Tenant, to.Fleet, to.To)
	if err != nil {
		return nil, s.archiveRefusal(c, err)
	}
	return past, nil
}

// changeBack returns the change that restores a revision which only the archive still has.
func (s *Server) changeBack(to *fsmpb.RollbackFleet, past *fsm.Revision) (*fsmpb.ChangeFleet, error) {
	out := &fsmpb.ChangeFleet{
		Tenant: to.Tenant, Fleet: to.Fleet, ExpectRevision: to.ExpectRevision,
		Mode: fsmpb.ChangeFleet_REPLACE, Strategy: to.Strategy, Message: cmp.Or(to.Message, fmt.Sprintf("rollback to %d", to.To)),
		Translated: true, // the revision's documents and generated resources are consistent
	}
	size, limit := 0, wire.MaxBodyBytes
	if past.HasDocuments() {
		limit = maxTranslatedBytes
	}
	for _, url := range past.Types() {
		for res := range past.Resources(url) {
			if size += len(res.GetBody()); size > limit {
				return nil, refuse(wire.CodeBodyTooLarge, "revision %d is larger than %d bytes, the limit for one change", to.To, limit)
			}
			row, err := s.withReferences(past, res)
			if err != nil {
				return nil, refuse(wire.CodeUnknownType, "cannot read revision %d: resource %q: %v", to.To, res.GetName(), err)
			}
			out.Upsert = append(out.Upsert, row)
		}
	}
	// A rollback may change much. It needs force only to leave a fleet without listeners or clusters.
	out.Force = to.Force || past.Len(fsm.TypeListener) > 0 && past.Len(fsm.TypeCluster) > 0
	return out, nil
}

// withReferences returns a copy of a resource in an archived revision, with the references and
// addresses that the archive does not store.
func (s *Server) withReferences(rev *fsm.Revision, res *fsmpb.Resource) (row *fsmpb.Resource, err error) {
	row = proto.CloneOf(res)
	if !fsm.IsServed(res.GetTypeUrl()) {
		return row, nil
	}
	row.References, row.Binds, err = s.deps.Resources.Extract(res.GetTypeUrl(), res.GetBody())
	if rev.IsGenerated(res.GetName()) {
		row.References = translation.CompactReferences(row.References)
	}
	return row, err
}

// change submits a single command that creates a revision.
func (s *Server) change(c *call, in submission) (*answer, error) {
	dry, err := c.flag("dry_run")
	if err != nil {
		return nil, err
	}
	content, err := c.flag("content")
	if err != nil {
		return nil, err
	}
	create, err := c.flag("create")
	if err != nil {
		return nil, err
	}
	switch {
	case content && !dry:
		return nil, refuseParameter("content", "requires dry_run=true")
	case create && !dry:
		return nil, refuseParameter("create", "requires dry_run=true")
	case create:
		in.change.create = true
	}
	o, err := s.submit(c, in)
	if err != nil {
		return nil, err
	}
	if !dry {
		return &answer{status: statusOf(changeResult(o.result)), body: s.changed(c, s.deps.Cluster.State(), in.change, o)}, nil
	}
	if in.command.GetControlRollout() != nil {
		describeAbort(o.after, c.param("tenant"), c.param("fleet"), o.result)
	}
	body, err := s.wouldChange(c, c.param("fleet"), in.change, o, content)
	return &answer{body: body}, err
}

// changed returns the response to a command that creates a revision. after is the state with it, and ch
// is nil unless the command has a change set.
func (s *Server) changed(c *call, after *fsm.State, ch *changeRequest, o *outcome) *wire.Changed {
	r := changeResult(o.result)
	body := &wire.Changed{Revision: r.GetRevision(), Index: r.GetIndex()}
	body.Restored, body.Reverted = r.GetRestored(), reverted(r.GetRestored(), r.GetRevertedThrough())
	body.Changed, body.Documents = changesJSON(r.GetChanged())
	body.Warnings, body.Notices = s.changeFindings(c.ctx, after, ch, r)
	body.Notices = append(c.markFindings(body.Notices, o.dryRun), o.findings...)
	body.Probed = sortedSet(o.passed)
	if ch == nil {
		body.Warnings = append(body.Warnings, missingCredentials(after, c.param("tenant"), c.param("fleet"), r)...)
		body.Warnings = append(body.Warnings, revertedAccessRules(after, c.param("tenant"), c.param("fleet"), r)...)
	}
	return body
}

// wouldChange returns the response to a dry run of a command that creates a revision.
func (s *Server) wouldChange(c *call, fleet string, ch *changeRequest, o *outcome, content bool) (*wire.Changed, error) {
	tenant := c.param("tenant")
	before, after := o.before, o.after
	body := s.changed(c, after, ch, o)
	body.Warnings, body.Notices = c.locate(body.Warnings), c.locate(body.Notices)
	body.DryRun, body.Index, body.Affected = true, before.Index(), affected(after, tenant, fleet, changeResult(o.result))
	row, _ := before.Fleet(tenant, fleet)
	body.Revision = row.GetRevision()
	body.TranslatorOnly = ch != nil && ch.plan != nil && ch.plan.Retranslates && len(body.Documents) == 0 &&
		!slices.ContainsFunc(body.Changed, func(x wire.Change) bool { return !strings.HasPrefix(x.Name, fsm.GeneratedPrefix) })
	for _, changes := range [][]wire.Change{body.Changed, body.Documents} {
		for i := range changes {
			changes[i].Version = "" // a real change would have another index
		}
	}
	from, _ := before.Revision(tenant, fleet, 0)
	to, _ := after.Revision(tenant, fleet, 0)
	if content {
		if len(body.Documents) > 0 && c.asksFor(wire.HeaderOmitGenerated) {
			omitGenerated(body.Changed)
		}
		if err := s.fill(c, from, to, body.Documents, body.Changed); err != nil {
			return nil, err
		}
	}
	return body, addImpact(c.ctx, o.review, body)
}

func fieldErrors(errs []*fsmpb.FieldError) []wire.FieldError {
	var out []wire.FieldError
	for _, e := range errs {
		out = append(out, wire.FieldError{Path: e.GetPath(), Detail: e.GetDetail()})
	}
	return out
}

// changesJSON separates the changes to Envoy resources from those to documents. It omits the
// translation inputs, which are internal.
func changesJSON(changes []*fsmpb.Change) (resources, documents []wire.Change) {
	resources = []wire.Change{}
	for _, c := range changes {
		change := wire.Change{Op: opJSON(c.GetOp()), Type: changeType(c.GetTypeUrl()), Name: c.GetName(), Version: c.GetVersion()}
		if c.GetTypeUrl() == fsm.TypeDocument {
			documents = append(documents, change)
		} else if fsm.IsServed(c.GetTypeUrl()) {
			resources = append(resources, change)
		}
	}
	return resources, documents
}

// changeType returns the name of a type in a [wire.Change].
func changeType(url string) string {
	if url == fsm.TypeDocument {
		return wire.TypeDocument
	}
	return fsm.ShortType(url)
}

func opJSON(op fsmpb.Change_Op) string {
	switch op {
	case fsmpb.Change_ADDED:
		return wire.OpAdded
	case fsmpb.Change_UPDATED:
		return wire.OpUpdated
	default:
		return wire.OpRemoved
	}
}

// omitGenerated marks the generated resources as omitted. One listener can have thousands of sites.
func omitGenerated(changes []wire.Change) {
	for i := range changes {
		changes[i].Omitted = strings.HasPrefix(changes[i].Name, fsm.GeneratedPrefix)
	}
}

// fill adds the old and new content to the changes that are not omitted, up to a total of
// wire.MaxPageBytes. It stops when the context is done.
func (s *Server) fill(c *call, from, to *fsm.Revision, lists ...[]wire.Change) (err error) {
	size := 0
	for _, changes := range lists {
		for i := range changes {
			change := &changes[i]
			change.Omitted = change.Omitted || size > wire.MaxPageBytes
			if change.Omitted {
				continue
			}
			if change.Before, err = s.content(c, from, change); err != nil {
				return err
			}
			if change.After, err = s.content(c, to, change); err != nil || c.ctx.Err() != nil {
				return cmp.Or(err, c.ctx.Err())
			}
			size += len(change.Before) + len(change.After)
		}
	}
	return nil
}

// content returns the subject of a change as JSON, or nil if the revision does not have it.
func (s *Server) content(c *call, rev *fsm.Revision, change *wire.Change) ([]byte, error) {
	url, encode := fsm.TypeURL(change.Type), s.message
	if change.Type == wire.TypeDocument {
		url, encode = fsm.TypeDocument, translation.Object
	}
	res, ok := rev.Resource(url, change.Name)
	if !ok {
		return nil, nil
	}
	c.chargeMessage(res.GetBody())
	return encode(res)
}

// message returns a stored Envoy message as JSON.
func (s *Server) message(res *fsmpb.Resource) ([]byte, error) {
	raw, err := s.deps.Resources.JSON(res.GetTypeUrl(), res.GetBody())
	if err != nil {
		return nil, fmt.Errorf("encode %s %q as JSON: %w", fsm.ShortType(res.GetTypeUrl()), res.GetName(), err)
	}
	return raw, nil
}
