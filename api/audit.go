package api

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Whatever changes the cluster, or hands out its whole state, is recorded with its caller. A write
// through Raft is recorded by its events. This file records the other actions, and denied requests.

// auditEntry describes a request and its caller.
func auditEntry(c *rest.Call, outcome, detail string) wire.AuditEntry {
	return wire.AuditEntry{
		At: time.Now().UTC(), Outcome: outcome, What: c.Route.Operation,
		Tenant: c.Params["tenant"], Fleet: cmp.Or(c.Params["fleet"], c.Query.Get("fleet")),
		By: c.Principal.Shown(), Address: c.Address, RequestID: c.ID, Credential: c.Principal.Credential,
		Detail: strings.ToValidUTF8(detail, "?"),
	}
}

// recordAction records the action that a handler has attempted, unless it has certainly failed. err
// is the handler's. The log line is the only record if Postgres is absent, or stays down.
func (s *Server) recordAction(c *rest.Call, err error) {
	e := auditEntry(c, wire.OutcomeApplied, c.Action)
	if err != nil {
		code := problem.From(err).Code
		if code != wire.CodeOutcomeUnknown && code != wire.CodeTimeout {
			return
		}
		e.Detail += " (outcome unknown)"
	}
	s.log.Info("administrative action", "operation", e.What, "by", e.By, "credential", e.Credential,
		"address", e.Address, "request_id", e.RequestID, "detail", e.Detail)
	if s.deps.Archive != nil {
		s.deps.Archive.RecordAction(e)
	}
}

// denialReason returns why a request was denied. It returns "" if the request has failed for a reason
// other than the caller's identity or permissions. p is the response for err.
func denialReason(c *rest.Call, err error, p *wire.Problem) string {
	isOtherFleetsSecret := p.Code == wire.CodeSecretTaken && !c.HasRole("")
	if p.Code == wire.CodeUnauthenticated || p.Code == wire.CodeForbidden || isOtherFleetsSecret {
		return p.Detail
	}
	return rest.ConcealedReason(err)
}

// refusedEvery is how many refusals a node logs: one in this time.
const refusedEvery = time.Second

// recordRefusal tells the archive of a denied request. Denials never enter the Raft log, because a
// stranger could fill it.
func (s *Server) recordRefusal(c *rest.Call, code wire.Code, reason string) {
	e := auditEntry(c, wire.OutcomeRefused, reason)
	if e.By != "" {
		e.Outsider = e.Tenant != "" && !c.Principal.Sees(e.Tenant)
	} else if name := authn.ClaimedName(c.Request); name != "" && code == wire.CodeUnauthenticated {
		e.By = name + wire.Unverified
	}
	last := s.refusedAt.Load()
	if time.Since(time.Unix(0, last)) > refusedEvery && s.refusedAt.CompareAndSwap(last, time.Now().UnixNano()) {
		s.log.LogAttrs(c.Ctx, slog.LevelWarn, "request denied", slog.String("operation", e.What), slog.String("by", e.By),
			slog.String("address", e.Address), slog.String("request_id", e.RequestID), slog.String("reason", reason))
	}
	if s.deps.Archive != nil {
		s.deps.Archive.Refused(e)
	}
}
