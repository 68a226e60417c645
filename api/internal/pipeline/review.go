package pipeline

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/fleetstate"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/internal/seal"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// This file describes a request in the terms of package review.

func (s *Service) newReview(c *rest.Call, intent review.Intent) *review.Review {
	return review.New(s.reviewDeps(c), intent)
}

func (s *Service) reviewDeps(c *rest.Call) review.Deps {
	return review.Deps{
		Probes:     s.deps.Probes,
		LogProbe:   func(fleet string, plan *preflight.Plan) { s.deps.Traffic.LogProbe(c, fleet, plan) },
		ShareProbe: s.deps.Traffic.ShareProbe,
		Traffic:    s.earlierTraffic,
		Sites:      s.deps.SiteLists,
		Explained: func(st *fsm.State, fleet string, rev *fsm.Revision) explain.Fleet {
			return fleetstate.ExplainableFor(c, st, fleet, rev)
		},
		Translations: s.deps.Translations,
		SameValue:    func(a, b *fsmpb.Secret) bool { return seal.SameValue(s.deps.Sealer, a, b) },
		Reserve:      c.Reserve,
		EndTurn:      c.EndTurn,
	}
}

// intentOf completes a submission's intent from the request's parameters and headers.
func (in *Submission) intentOf(c *rest.Call) (review.Intent, error) {
	mode := c.Query.Get("probe")
	modes := []string{wire.ProbeReport, wire.ProbeRefuse, wire.ProbeWait, wire.ProbeRecheck, wire.ProbeOff}
	if c.Query.Has("probe") && !slices.Contains(modes, mode) {
		return review.Intent{}, problem.InvalidParameter("probe", "must be report, refuse, wait, recheck or off, not %.40q", mode)
	}
	force, forceErr := c.QueryBool("force")
	dry, dryErr := c.QueryBool("dry_run")
	intent := review.Intent{
		Kind: in.Kind, Probe: mode, Force: force, DryRun: dry || in.DryRun, Quick: in.Quick,
		KnownFindings: c.HeaderBool(wire.HeaderFindings), AllFindings: c.HeaderBool(wire.HeaderReview), HasFleet: c.HasRole,
	}
	if ch := in.Change; ch != nil {
		intent.Force = ch.Command.GetForce() && !ch.excused
		intent.Urgent = ch.Command.GetStrategy().GetPreset() == "now"
	}
	return intent, cmp.Or(forceErr, dryErr)
}

// scope returns what the current attempt touches.
func (p *pipeline) scope() review.Scope {
	scope := review.Scope{Tenant: p.c.Param("tenant"), Fleet: p.c.Param("fleet"), Bundled: p.Bundled, Restores: p.Restores}
	scope.RejectedServices = p.rejectedServices
	for _, part := range PartsOf(p.complete) {
		if change, rollback := part.GetChangeFleet(), part.GetRollbackFleet(); change != nil || rollback != nil {
			scope.Fleet = cmp.Or(change.GetFleet(), rollback.GetFleet())
			scope.Revises = true
			scope.Immediate = cmp.Or(change.GetStrategy(), rollback.GetStrategy()).GetPreset() == "now"
		}
		if put := part.GetPutEndpoints(); put != nil {
			scope.Services = append(scope.Services, put.GetService())
		}
		if put := part.GetPutSecret(); put != nil {
			scope.Secrets = append(scope.Secrets, put.GetName())
			if len(put.GetInfo().GetCertificates()) > 0 {
				scope.Certificates = append(scope.Certificates, put.GetName())
			}
		}
	}
	if ch := p.Change; ch != nil {
		scope.Awaited = ch.Request.With.Secrets
		scope.Placeholders = ch.Placeholders
		scope.WritesTLS = slices.ContainsFunc(ch.Command.GetUpsert(), isListenerWithSecrets)
		scope.SendsProviders = len(ch.Request.OIDCProviders) > 0
		scope.WritesRules = writesRules(ch.Command)
		scope.WritesClusters = slices.ContainsFunc(ch.Command.GetUpsert(), isCluster)
		if p.Kind == review.Edit { // the caller of a revert has never seen its change set
			scope.Named = ch.namedRemovals()
		}
	}
	return scope
}

// PartsOf returns the commands of a batch, or else the command itself.
func PartsOf(command *fsmpb.Command) []*fsmpb.Command {
	if batch := command.GetBatch(); batch != nil {
		return batch.GetCommands()
	}
	return []*fsmpb.Command{command}
}

func isCluster(res *fsmpb.Resource) bool { return res.GetTypeUrl() == fsm.TypeCluster }

func isListenerWithSecrets(res *fsmpb.Resource) bool {
	return res.GetTypeUrl() == fsm.TypeListener &&
		slices.ContainsFunc(res.GetReferences(), func(r *fsmpb.Reference) bool { return r.GetKind() == fsmpb.Reference_SECRET })
}

func writesRules(change *fsmpb.ChangeFleet) bool {
	upserts := slices.ContainsFunc(change.GetUpsert(), func(res *fsmpb.Resource) bool { return impact.MayProtect(res.GetTypeUrl()) })
	deletes := slices.ContainsFunc(change.GetDelete(), func(k *fsmpb.ResourceKey) bool { return impact.MayProtect(k.GetTypeUrl()) })
	return upserts || deletes || change.GetMode() == fsmpb.ChangeFleet_REPLACE
}

func (ch *ChangeRequest) namedRemovals() review.Named {
	named, req := ch.Named, ch.Request
	for _, doc := range req.Documents {
		named.Written = append(named.Written, doc.ID())
	}
	named.Deleted = req.DeleteDocuments
	deletes := len(req.Delete)+len(req.DeleteDocuments) > 0
	writes := req.Replace || len(req.Upsert)+len(req.Documents) > 0
	named.OnlyDeletes = deletes && !writes
	return named
}

// MarkFindings adapts the findings among a translation's notices to what the client understands.
func MarkFindings(c *rest.Call, notices []wire.FieldError, dry bool) []wire.FieldError {
	switch {
	case c.HeaderBool(wire.HeaderReview):
		for i, n := range notices {
			notices[i].Finding = n.IsFinding() || n.Code == wire.CodeRetranslated
		}
	case dry && !c.HeaderBool(wire.HeaderFindings):
		return slices.DeleteFunc(notices, wire.FieldError.IsFinding)
	}
	return notices
}
