package api

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// origin says where a write came from. It becomes a part of the event.
func (c *call) origin() *fsmpb.Origin {
	return &fsmpb.Origin{Address: c.address, RequestId: c.id, Credential: c.principal.Credential}
}

// audited are the refusals that an audit lists: the caller had no proof, or no right.
func audited(code wire.Code) bool {
	return code == wire.CodeUnauthenticated || code == wire.CodeForbidden
}

// refusedEvery is how many refusals a node logs: one in this time.
const refusedEvery = time.Second

// recordRefusal tells the archive of a refusal. Refusals never go through the log of the cluster: a
// stranger could fill it.
func (s *Server) recordRefusal(c *call, p *wire.Problem) {
	if last := s.refusedAt.Load(); time.Since(time.Unix(0, last)) > refusedEvery && s.refusedAt.CompareAndSwap(last, time.Now().UnixNano()) {
		s.log.LogAttrs(c.ctx, slog.LevelWarn, "request denied", slog.String("operation", c.route.Operation), slog.String("by", c.principal.Shown()),
			slog.String("address", c.address), slog.String("request_id", c.id), slog.String("reason", p.Detail))
	}
	if s.deps.Archive == nil {
		return
	}
	s.deps.Archive.Refused(wire.AuditEntry{
		At: time.Now().UTC(), Outcome: wire.OutcomeRefused, What: c.route.Operation, Tenant: c.params["tenant"],
		Fleet: cmp.Or(c.params["fleet"], c.query.Get("fleet")), By: c.principal.Shown(), Address: c.address, RequestID: c.id,
		Credential: c.principal.Credential, Detail: strings.ToValidUTF8(p.Detail, "?"),
	})
}

// audit lists who wrote what from where, and who was refused: in a tenant, or in all of them.
func audit(s *Server, c *call, st *fsm.State) (any, error) {
	q := wire.AuditQuery{
		Tenant: c.params["tenant"], Fleet: c.query.Get("fleet"), By: c.query.Get("by"), Outcome: c.query.Get("outcome"),
	}
	if q.Tenant != "" {
		if _, err := tenantOf(c, st); err != nil {
			return nil, err
		}
	}
	if s.deps.Archive == nil {
		return nil, refuse(wire.CodeArchiveDisabled, "the audit log requires the archive, but this control plane node has no database")
	}
	switch q.Outcome {
	case "", wire.OutcomeApplied, wire.OutcomeRefused:
	default:
		return nil, refuseParameter("outcome", "must be %s or %s", wire.OutcomeApplied, wire.OutcomeRefused)
	}
	p, err := c.page("audit")
	if err != nil {
		return nil, err
	}
	q.Limit, q.Cursor = p.limit, p.after
	if q.Since, err = c.instant("since"); err != nil {
		return nil, err
	}
	if q.Until, err = c.instant("until"); err != nil {
		return nil, err
	}
	out, err := s.deps.Archive.Audit(c.ctx, q)
	if err != nil {
		return nil, s.archiveRefusal(c, err)
	}
	if out.Next != "" {
		out.Next = p.next(out.Next)
	}
	return out, nil
}
