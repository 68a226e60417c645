package api

import (
	"cmp"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/review"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// This file describes a request in the terms of package review.

func (s *Server) newReview(c *call, intent review.Intent) *review.Review {
	return review.New(review.Deps{
		Probes:     s.deps.Probes,
		LogProbe:   func(fleet string, plan *preflight.Plan) { s.logProbe(c, fleet, plan) },
		ShareProbe: s.shareProbe,
		Traffic:    s.earlierTraffic,
		Sites:      s.sites,
		Explained: func(st *fsm.State, fleet string, rev *fsm.Revision) explain.Fleet {
			return explainedFleet(c, st, fleet, rev)
		},
		Translations: s.translations,
		SameValue:    s.sameValue,
		Reserve:      c.reserve,
		EndTurn:      c.endTurn,
	}, intent)
}

// intentOf completes a submission's intent from the request's parameters and headers.
func (in *submission) intentOf(c *call) (review.Intent, error) {
	mode := c.query.Get("probe")
	modes := []string{wire.ProbeReport, wire.ProbeRefuse, wire.ProbeWait, wire.ProbeRecheck, wire.ProbeOff}
	if c.query.Has("probe") && !slices.Contains(modes, mode) {
		return review.Intent{}, refuseParameter("probe", "must be report, refuse, wait, recheck or off, not %.40q", mode)
	}
	force, forceErr := c.flag("force")
	dry, dryErr := c.flag("dry_run")
	intent := review.Intent{
		Kind: in.kind, Probe: mode, Force: force, DryRun: dry || in.dryRun, Quick: in.quick,
		KnownFindings: c.asksFor(wire.HeaderFindings), AllFindings: c.asksFor(wire.HeaderReview), HasFleet: c.has,
	}
	if ch := in.change; ch != nil {
		intent.Force = ch.command.GetForce() && !ch.excused
		intent.Urgent = ch.command.GetStrategy().GetPreset() == "now"
	}
	return intent, cmp.Or(forceErr, dryErr)
}

// scope returns what the current attempt touches.
func (p *pipeline) scope() review.Scope {
	scope := review.Scope{Tenant: p.c.param("tenant"), Fleet: p.c.param("fleet"), Bundled: p.bundled}
	for _, part := range partsOf(p.complete) {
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
	if ch := p.change; ch != nil {
		scope.Fleet = ch.command.GetFleet()
		scope.Awaited = ch.request.With.Secrets
		scope.Placeholders = ch.placeholders
		scope.WritesTLS = slices.ContainsFunc(ch.command.GetUpsert(), isListenerWithSecrets)
		if p.kind == review.Edit { // the caller of a revert has never seen its change set
			scope.Named = ch.namedRemovals()
		}
	}
	return scope
}

// partsOf returns the commands of a batch, or else the command itself.
func partsOf(command *fsmpb.Command) []*fsmpb.Command {
	if batch := command.GetBatch(); batch != nil {
		return batch.GetCommands()
	}
	return []*fsmpb.Command{command}
}

func isListenerWithSecrets(res *fsmpb.Resource) bool {
	return res.GetTypeUrl() == fsm.TypeListener &&
		slices.ContainsFunc(res.GetReferences(), func(r *fsmpb.Reference) bool { return r.GetKind() == fsmpb.Reference_SECRET })
}

func (ch *changeRequest) namedRemovals() review.Named {
	named, req := ch.named, ch.request
	for _, doc := range req.Documents {
		named.Written = append(named.Written, doc.ID())
	}
	named.Deleted = req.DeleteDocuments
	deletes := len(req.Delete)+len(req.DeleteDocuments) > 0
	writes := req.Replace || len(req.Upsert)+len(req.Documents) > 0
	named.OnlyDeletes = deletes && !writes
	return named
}

// markFindings adapts the findings among a translation's notices to what the client understands.
func (c *call) markFindings(notices []wire.FieldError, dry bool) []wire.FieldError {
	switch {
	case c.asksFor(wire.HeaderReview):
		for i, n := range notices {
			notices[i].Finding = n.IsFinding() || n.Code == wire.CodeRetranslated
		}
	case dry && !c.asksFor(wire.HeaderFindings):
		return slices.DeleteFunc(notices, wire.FieldError.IsFinding)
	}
	return notices
}
