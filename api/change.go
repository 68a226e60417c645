package api

import (
	"cmp"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/lint"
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
	n, err := decodeChangeSet(c.ctx, raw, s.deps.Resources, command)
	if err != nil {
		return nil, err
	}
	return s.change(c, raw, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: command}}, n)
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
	if again, err := s.changeBack(c, to); err != nil {
		return nil, err
	} else if again != nil {
		command.Op = &fsmpb.Command_ChangeFleet{ChangeFleet: again}
	}
	return s.change(c, raw, command, nil)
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

// changeBack returns the change that restores a revision which only the archive still
// has; nil when the state has it, so that a rollback can do it.
func (s *Server) changeBack(c *call, to *fsmpb.RollbackFleet) (*fsmpb.ChangeFleet, error) {
	st := s.deps.Cluster.State()
	f, ok := st.Fleet(to.Tenant, to.Fleet)
	if !ok || to.To > f.GetRevision() || s.deps.Archive == nil {
		return nil, nil
	}
	if _, ok := st.Revision(to.Tenant, to.Fleet, to.To); ok {
		return nil, nil
	}
	past, err := s.deps.Archive.Revision(c.ctx, to.Tenant, to.Fleet, to.To)
	if err != nil {
		return nil, s.archiveRefusal(c, err)
	}
	out := &fsmpb.ChangeFleet{
		Tenant: to.Tenant, Fleet: to.Fleet, ExpectRevision: to.ExpectRevision,
		Mode: fsmpb.ChangeFleet_REPLACE, Strategy: to.Strategy, Message: cmp.Or(to.Message, fmt.Sprintf("rollback to %d", to.To)),
	}
	size := 0
	for _, url := range past.Types() {
		for res := range past.Resources(url) {
			if size += len(res.GetBody()); size > wire.MaxBodyBytes {
				return nil, refuse(wire.CodeBodyTooLarge, "revision %d is larger than %d bytes, the limit for one change", to.To, wire.MaxBodyBytes)
			}
			references, binds, err := s.deps.Resources.Extract(url, res.GetBody())
			if err != nil {
				return nil, refuse(wire.CodeUnknownType, "cannot read revision %d: resource %q: %v", to.To, res.GetName(), err)
			}
			row := proto.CloneOf(res)
			row.References, row.Binds = references, binds
			out.Upsert = append(out.Upsert, row)
		}
	}
	// A rollback may change much. It needs force only to leave a fleet without listeners or clusters.
	out.Force = to.Force || past.Len(fsm.TypeListener) > 0 && past.Len(fsm.TypeCluster) > 0
	return out, nil
}

// change proposes a command that makes a revision, or makes a dry run of it. n has what is
// needed to warn of a change set, nil for other commands.
func (s *Server) change(c *call, raw []byte, command *fsmpb.Command, n *lint.Change) (*answer, error) {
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
		return s.dryRun(c, command, content, create, n)
	case content:
		return nil, refuseParameter("content", "requires dry_run=true")
	case create:
		return nil, refuseParameter("create", "requires dry_run=true")
	}
	r, err := s.propose(c, raw, command)
	if err != nil {
		return nil, err
	}
	return &answer{status: statusOf(r), body: s.changed(c, s.deps.Cluster.State(), n, r)}, nil
}

// changed returns the response to a command that creates a revision. after is the state with it.
func (s *Server) changed(c *call, after *fsm.State, n *lint.Change, r *fsmpb.Result) *wire.Changed {
	body := changedJSON(r, s.changeWarnings(c.ctx, after, n, r))
	body.Notices = s.changeNotices(c.ctx, after, n, r)
	return &body
}

// dryRun answers with what a change would do. With create, a missing fleet counts as an
// empty one.
func (s *Server) dryRun(c *call, command *fsmpb.Command, content, create bool, n *lint.Change) (*answer, error) {
	tenant, fleet := c.param("tenant"), c.param("fleet")
	commands := []*fsmpb.Command{command}
	if _, there := s.deps.Cluster.State().Fleet(tenant, fleet); create && !there {
		put := &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: tenant, Name: fleet}}}
		commands = []*fsmpb.Command{put, command}
	}
	before, after, r, err := s.tryOut(c, commands...)
	if err != nil {
		return nil, err
	}
	body, err := s.wouldChange(c, before, after, fleet, n, r, content)
	return &answer{body: body}, err
}

// wouldChange returns the response to a dry run of a command that creates a revision.
func (s *Server) wouldChange(
	c *call, before, after *fsm.State, fleet string, n *lint.Change, r *fsmpb.Result, content bool,
) (*wire.Changed, error) {
	tenant := c.param("tenant")
	body := changedJSON(r, c.locate(s.changeWarnings(c.ctx, after, n, r)))
	body.Notices = c.locate(s.changeNotices(c.ctx, after, n, r))
	body.DryRun, body.Index, body.Affected = true, before.Index(), affected(after, tenant, fleet, r)
	row, _ := before.Fleet(tenant, fleet)
	body.Revision = row.GetRevision()
	for i := range body.Changed {
		body.Changed[i].Version = "" // a real change would have another index
	}
	if content {
		from, _ := before.Revision(tenant, fleet, 0)
		to, _ := after.Revision(tenant, fleet, 0)
		if err := s.fill(c.ctx, body.Changed, r.GetChanged(), from, to); err != nil {
			return nil, err
		}
	}
	return &body, nil
}

func changedJSON(r *fsmpb.Result, warnings []wire.FieldError) wire.Changed {
	return wire.Changed{
		Revision: r.GetRevision(), Index: r.GetIndex(),
		Changed: changesJSON(r.GetChanged()), Warnings: warnings,
	}
}

func fieldErrors(errs []*fsmpb.FieldError) []wire.FieldError {
	var out []wire.FieldError
	for _, e := range errs {
		out = append(out, wire.FieldError{Path: e.GetPath(), Detail: e.GetDetail()})
	}
	return out
}

func changesJSON(changes []*fsmpb.Change) []wire.Change {
	out := make([]wire.Change, len(changes))
	for i, c := range changes {
		out[i] = wire.Change{
			Op: opJSON(c.GetOp()), Type: fsm.ShortType(c.GetTypeUrl()), Name: c.GetName(), Version: c.GetVersion(),
		}
	}
	return out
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

// fill adds the messages before and after to a list of changes, up to wire.MaxPageBytes. It ends with
// the context.
func (s *Server) fill(ctx context.Context, out []wire.Change, changes []*fsmpb.Change, from, to *fsm.Revision) (err error) {
	size := 0
	for i, change := range changes {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if size > wire.MaxPageBytes {
			out[i].Omitted = true
			continue
		}
		if res, ok := from.Resource(change.GetTypeUrl(), change.GetName()); ok {
			if out[i].Before, err = s.message(res); err != nil {
				return err
			}
		}
		if res, ok := to.Resource(change.GetTypeUrl(), change.GetName()); ok {
			if out[i].After, err = s.message(res); err != nil {
				return err
			}
		}
		size += len(out[i].Before) + len(out[i].After)
	}
	return nil
}

// message returns a stored Envoy message as JSON.
func (s *Server) message(res *fsmpb.Resource) ([]byte, error) {
	raw, err := s.deps.Resources.JSON(res.GetTypeUrl(), res.GetBody())
	if err != nil {
		return nil, fmt.Errorf("encode %s %q as JSON: %w", fsm.ShortType(res.GetTypeUrl()), res.GetName(), err)
	}
	return raw, nil
}
