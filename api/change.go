package api

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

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
	return s.change(c, raw, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: command}}, ch)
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
	a, err := s.change(c, raw, command, nil)
	if err != nil {
		return nil, err
	}
	if body, ok := a.body.(*wire.Changed); ok {
		s.renewAfterRollback(c, source, body)
	}
	return a, nil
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

// change proposes a command that creates a revision, or does a dry run of it. ch is nil unless the
// command is a change set.
func (s *Server) change(c *call, raw []byte, command *fsmpb.Command, ch *changeRequest) (*answer, error) {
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
	case dry:
		return s.dryRun(c, command, content, create, ch)
	case content:
		return nil, refuseParameter("content", "requires dry_run=true")
	case create:
		return nil, refuseParameter("create", "requires dry_run=true")
	}
	r, err := s.proposeChange(c, raw, command, ch)
	if err != nil {
		return nil, err
	}
	r = withoutSessionKeys(r)
	return &answer{status: statusOf(r), body: s.changed(c, s.deps.Cluster.State(), ch, r)}, nil
}

// changed returns the response to a command that creates a revision. after is the state with it.
func (s *Server) changed(c *call, after *fsm.State, ch *changeRequest, r *fsmpb.Result) *wire.Changed {
	body := &wire.Changed{Revision: r.GetRevision(), Index: r.GetIndex()}
	body.Restored, body.Reverted = r.GetRestored(), reverted(r.GetRestored(), r.GetRevertedThrough())
	body.Changed, body.Documents = changesJSON(r.GetChanged())
	body.Warnings, body.Notices = s.changeFindings(c.ctx, after, ch, r)
	body.Notices = append(body.Notices, c.probes.takeFindings()...)
	if c.probes != nil {
		body.Probed = sortedSet(c.probes.passed)
	}
	if ch == nil {
		body.Warnings = append(body.Warnings, missingCredentials(after, c.param("tenant"), c.param("fleet"), r)...)
		body.Warnings = append(body.Warnings, revertedAccessRules(after, c.param("tenant"), c.param("fleet"), r)...)
	} else {
		body.Notices = append(body.Notices, revertedBefore(after, ch.command.GetTenant(), ch.command.GetFleet(), r)...)
	}
	return body
}

// dryRun answers with what a change would do. With create, a missing fleet counts as an
// empty one.
func (s *Server) dryRun(c *call, command *fsmpb.Command, content, create bool, ch *changeRequest) (*answer, error) {
	tenant, fleet := c.param("tenant"), c.param("fleet")
	commands := []*fsmpb.Command{command}
	if _, there := s.deps.Cluster.State().Fleet(tenant, fleet); create && !there {
		put := &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: tenant, Name: fleet}}}
		commands = []*fsmpb.Command{put, command}
	}
	if err := s.needLevel(c, command); err != nil {
		return nil, err
	}
	if ch != nil {
		ch.create = create
	}
	before, after, r, err := s.previewChange(c, ch, commands...)
	if err != nil {
		return nil, err
	}
	if command.GetControlRollout() != nil {
		describeAbort(after, tenant, fleet, r)
	}
	body, err := s.wouldChange(c, before, after, fleet, ch, withoutSessionKeys(r), content)
	return &answer{body: body}, err
}

// wouldChange returns the response to a dry run of a command that creates a revision.
func (s *Server) wouldChange(
	c *call, before, after *fsm.State, fleet string, ch *changeRequest, r *fsmpb.Result, content bool,
) (*wire.Changed, error) {
	tenant := c.param("tenant")
	body := s.changed(c, after, ch, r)
	body.Warnings, body.Notices = c.locate(body.Warnings), c.locate(body.Notices)
	body.DryRun, body.Index, body.Affected = true, before.Index(), affected(after, tenant, fleet, r)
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
		if len(body.Documents) > 0 && c.r.Header.Get(wire.HeaderOmitGenerated) == "true" {
			omitGenerated(body.Changed)
		}
		if err := s.fill(c, from, to, body.Documents, body.Changed); err != nil {
			return nil, err
		}
	}
	if err := s.addImpact(c, fleet, from, to, ch, body); err != nil {
		return nil, err
	}
	if c.r.Header.Get(wire.HeaderFindings) != "true" {
		body.Notices = slices.DeleteFunc(body.Notices, wire.FieldError.IsFinding)
	}
	return body, nil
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
