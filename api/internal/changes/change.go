package changes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/internal/certificates"
	"github.com/org/envoy-control-plane/api/internal/fleets"
	"github.com/org/envoy-control-plane/api/internal/pipeline"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/translation"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (s *Service) changeFleet(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	command := &fsmpb.ChangeFleet{Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Force: force}
	ch, err := s.deps.Pipeline.DecodeChangeSet(c.Ctx, raw, command)
	if ch != nil {
		c.Documents = len(ch.Request.Documents)
	}
	if err != nil {
		return nil, err
	}
	op := &fsmpb.Command_ChangeFleet{ChangeFleet: command}
	return s.change(c, pipeline.Submission{Command: &fsmpb.Command{Op: op}, Change: ch, Raw: raw, Kind: review.Edit})
}

func (s *Service) rollbackFleet(c *rest.Call) (*rest.Response, error) {
	raw, err := c.Body()
	if err != nil {
		return nil, err
	}
	force, err := c.QueryBool("force")
	if err != nil {
		return nil, err
	}
	to := &fsmpb.RollbackFleet{Tenant: c.Param("tenant"), Fleet: c.Param("fleet"), Force: force}
	if err := decodeRollback(raw, to); err != nil {
		return nil, err
	}
	command := &fsmpb.Command{Op: &fsmpb.Command_RollbackFleet{RollbackFleet: to}}
	st := s.node.State()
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
	return s.change(c, pipeline.Submission{Command: command, Raw: raw, Kind: review.Rollback, Restores: to.To})
}

// checkUndo refuses an urgent undo of the site check's own revert. That check ignores rollbacks, so
// the site would stay down. An undo has the strategy "now" and expects a revision. Force does not help,
// because the previous release's "ecpctl rollout undo" always sends it. Any other rollback to the same
// revision is an explicit statement.
func checkUndo(st *fsm.State, to *fsmpb.RollbackFleet) error {
	isUndo := to.ExpectRevision != nil && to.GetStrategy().GetPreset() == "now"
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
			return problem.New(wire.CodeRevertedBefore, "revision %d %s, and revision %d has already reverted it, so nothing "+
				`was changed; to restore it anyway, run "ecpctl rollback --to %d --fleet %s --tenant %s"`,
				r.GetTo(), failure, r.GetRevertedBy(), to.GetTo(), to.GetFleet(), to.GetTenant())
		}
	}
	return nil
}

// decodeRollback reads the body of a rollback.
func decodeRollback(raw []byte, to *fsmpb.RollbackFleet) error {
	if raw == nil {
		return problem.InvalidBody([]wire.FieldError{{Detail: "a request body is required: set \"to\" to the number of the revision to restore", Code: wire.CodeInvalid}})
	}
	var in wire.Rollback
	d := rest.DecodeBody(raw, &in)
	to.To, to.ExpectRevision = in.To, in.ExpectRevision
	to.Message = d.Text("message", in.Message, rest.MaxMessageBytes)
	to.Strategy = pipeline.DecodeStrategy(d, "strategy", in.Strategy)
	if to.To == 0 && len(d.Errors) == 0 {
		d.Fail(wire.CodeInvalid, "to", "a revision number is required")
	}
	return d.Err()
}

// archivedTarget reads the target of a rollback from the archive. It returns nil if that cannot have it,
// which leaves the refusal to Apply.
func (s *Service) archivedTarget(c *rest.Call, st *fsm.State, to *fsmpb.RollbackFleet) (*fsm.Revision, error) {
	f, ok := st.Fleet(to.Tenant, to.Fleet)
	if !ok || to.To > f.GetRevision() || s.deps.Archive == nil {
		return nil, nil
	}
	past, err := s.deps.Archive.Revision(c.Ctx, to.Tenant, to.Fleet, to.To)
	if err != nil {
		return nil, s.node.ArchiveError(c, err)
	}
	return past, nil
}

// changeBack returns the change that restores a revision which only the archive still has.
func (s *Service) changeBack(to *fsmpb.RollbackFleet, past *fsm.Revision) (*fsmpb.ChangeFleet, error) {
	out := &fsmpb.ChangeFleet{
		Tenant: to.Tenant, Fleet: to.Fleet, ExpectRevision: to.ExpectRevision,
		Mode: fsmpb.ChangeFleet_REPLACE, Strategy: to.Strategy, Message: cmp.Or(to.Message, fmt.Sprintf("rollback to %d", to.To)),
		Translated: true, // the revision's documents and generated resources are consistent
	}
	size, limit := 0, wire.MaxBodyBytes
	if past.HasDocuments() {
		limit = pipeline.MaxTranslatedBytes
	}
	for _, url := range past.Types() {
		for res := range past.Resources(url) {
			if size += len(res.GetBody()); size > limit {
				return nil, problem.New(wire.CodeBodyTooLarge, "revision %d is larger than %d bytes, the limit for one change", to.To, limit)
			}
			row, err := s.withReferences(past, res)
			if err != nil {
				return nil, problem.New(wire.CodeUnknownType, "cannot read revision %d: resource %q: %v", to.To, res.GetName(), err)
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
func (s *Service) withReferences(rev *fsm.Revision, res *fsmpb.Resource) (row *fsmpb.Resource, err error) {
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
func (s *Service) change(c *rest.Call, in pipeline.Submission) (*rest.Response, error) {
	dry, err := c.QueryBool("dry_run")
	if err != nil {
		return nil, err
	}
	content, err := c.QueryBool("content")
	if err != nil {
		return nil, err
	}
	create, err := c.QueryBool("create")
	if err != nil {
		return nil, err
	}
	switch {
	case content && !dry:
		return nil, problem.InvalidParameter("content", "requires dry_run=true")
	case create && !dry:
		return nil, problem.InvalidParameter("create", "requires dry_run=true")
	case create:
		in.Change.Create = true
	}
	before := s.node.State() // afterwards, the leader may have resumed the renewals already
	o, err := s.deps.Pipeline.Submit(c, in)
	if err != nil {
		return nil, err
	}
	if !dry {
		after := s.node.State()
		body := s.WriteResponse(c, after, in.Change, o)
		describeRenewals(c, in.Kind, before, after, body)
		return &rest.Response{Status: rest.WriteStatus(changeResult(o.Result)), Body: body}, nil
	}
	body, err := s.DryRunResponse(c, c.Param("fleet"), in.Change, o, content)
	if err != nil {
		return nil, err
	}
	describeRenewals(c, in.Kind, o.Before, o.After, body)
	return &rest.Response{Body: body}, nil
}

// describeRenewals reports the certificates that a rollback or a revert puts into service again: those whose
// renewal the leader resumes, and with a notice those that would expire.
func describeRenewals(c *rest.Call, kind review.Kind, before, after *fsm.State, body *wire.Changed) {
	isUndo := kind == review.Rollback || kind == review.Revert
	if !isUndo || c.Replayed {
		return
	}
	tenant, fleet := c.Param("tenant"), c.Param("fleet")
	from, _ := before.Revision(tenant, fleet, 0)
	to, _ := after.Revision(tenant, fleet, body.Revision)
	if body.DryRun {
		to, _ = after.Revision(tenant, fleet, 0)
	}
	for _, name := range fsm.AddedSecrets(from, to) {
		if secret, _ := before.Secret(tenant, name); !fsm.Serves(secret, fleet) {
			continue
		}
		if before.CanResume(tenant, name) {
			body.RestoredCertificates = append(body.RestoredCertificates, name)
		}
		served := &wire.Site{Host: name, Certificate: &wire.SiteCertificate{Secret: name}}
		if command := certificates.RenewCommand(before, tenant, served); command != "" {
			detail := fmt.Sprintf("certificate %s is no longer renewed; to renew it again, run: %s", name, command)
			body.Notices = append(body.Notices, wire.FieldError{Detail: detail})
		}
	}
}

// WriteResponse returns the response to a command that creates a revision. after is the state with it, and ch
// is nil unless the command has a change set.
func (s *Service) WriteResponse(c *rest.Call, after *fsm.State, ch *pipeline.ChangeRequest, o *pipeline.Outcome) *wire.Changed {
	r := changeResult(o.Result)
	body := &wire.Changed{Revision: r.GetRevision(), Index: r.GetIndex()}
	body.Restored, body.Reverted = r.GetRestored(), fleets.RevertedRevisions(r.GetRestored(), r.GetRevertedThrough())
	body.Changed, body.Documents = fleets.ChangesJSON(r.GetChanged())
	body.Warnings, body.Notices = s.changeFindings(c.Ctx, after, ch, r)
	body.Notices = append(pipeline.MarkFindings(c, body.Notices, o.DryRun), o.Findings...)
	addOverride(body, r.GetOverride(), o.DryRun)
	body.Probed = rest.SortedSet(o.Passed)
	if ch == nil {
		body.Warnings = append(body.Warnings, missingCredentials(after, c.Param("tenant"), c.Param("fleet"), r)...)
		body.Warnings = append(body.Warnings, revertedAccessRules(after, c.Param("tenant"), c.Param("fleet"), r)...)
	}
	return body
}

// DryRunResponse returns the response to a dry run of a command that creates a revision.
func (s *Service) DryRunResponse(c *rest.Call, fleet string, ch *pipeline.ChangeRequest, o *pipeline.Outcome, content bool) (*wire.Changed, error) {
	tenant := c.Param("tenant")
	before, after := o.Before, o.After
	body := s.WriteResponse(c, after, ch, o)
	body.Warnings, body.Notices = c.AddLineNumbers(body.Warnings), c.AddLineNumbers(body.Notices)
	body.DryRun, body.Index, body.Affected = true, before.Index(), affected(after, tenant, fleet, changeResult(o.Result))
	row, _ := before.Fleet(tenant, fleet)
	body.Revision = row.GetRevision()
	body.TranslatorOnly = ch != nil && ch.Plan != nil && ch.Plan.Retranslates && len(body.Documents) == 0 &&
		!slices.ContainsFunc(body.Changed, func(x wire.Change) bool { return !strings.HasPrefix(x.Name, fsm.GeneratedPrefix) })
	for _, changes := range [][]wire.Change{body.Changed, body.Documents} {
		for i := range changes {
			changes[i].Version = "" // a real change would have another index
		}
	}
	from, _ := before.Revision(tenant, fleet, 0)
	to, _ := after.Revision(tenant, fleet, 0)
	if content {
		if len(body.Documents) > 0 && c.HeaderBool(wire.HeaderOmitGenerated) {
			omitGenerated(body.Changed)
		}
		if err := s.deps.Fleets.AddContent(c, from, to, body.Documents, body.Changed); err != nil {
			return nil, err
		}
	}
	return body, pipeline.AddImpact(c.Ctx, o.Review, body)
}

// omitGenerated marks the generated resources as omitted. One listener can have thousands of sites.
func omitGenerated(changes []wire.Change) {
	for i := range changes {
		changes[i].Omitted = strings.HasPrefix(changes[i].Name, fsm.GeneratedPrefix)
	}
}
