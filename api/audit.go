package api

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// audited are the refusals that an audit lists: the caller had no proof, or no right.
func audited(code wire.Code) bool {
	return code == wire.CodeUnauthenticated || code == wire.CodeForbidden
}

// refusedEvery is how many refusals a node logs: one in this time.
const refusedEvery = time.Second

// recordRefusal tells the archive of a refusal. Refusals never go through the log of the cluster: a
// stranger could fill it.
func (s *Server) recordRefusal(c *rest.Call, p *wire.Problem) {
	if last := s.refusedAt.Load(); time.Since(time.Unix(0, last)) > refusedEvery && s.refusedAt.CompareAndSwap(last, time.Now().UnixNano()) {
		s.log.LogAttrs(c.Ctx, slog.LevelWarn, "request denied", slog.String("operation", c.Route.Operation), slog.String("by", c.Principal.Shown()),
			slog.String("address", c.Address), slog.String("request_id", c.ID), slog.String("reason", p.Detail))
	}
	if s.deps.Archive == nil {
		return
	}
	s.deps.Archive.Refused(wire.AuditEntry{
		At: time.Now().UTC(), Outcome: wire.OutcomeRefused, What: c.Route.Operation, Tenant: c.Params["tenant"],
		Fleet: cmp.Or(c.Params["fleet"], c.Query.Get("fleet")), By: c.Principal.Shown(), Address: c.Address, RequestID: c.ID,
		Credential: c.Principal.Credential, Detail: strings.ToValidUTF8(p.Detail, "?"),
	})
}
