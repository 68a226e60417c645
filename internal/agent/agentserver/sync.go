package agentserver

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
)

// sideEffectTimeout limits the parts of a sync that involve other nodes. The sync succeeds without
// them, and a later one repeats them.
const sideEffectTimeout = time.Second

func (s *Server) sync(ctx context.Context, c caller, r *request) (*response, error) {
	in, err := decode[agentapi.SyncRequest](r.body)
	if err != nil {
		return nil, err
	}
	// The facts are stored as received, which preserves the fields of newer agents.
	raw, _ := decode[struct {
		Facts json.RawMessage `json:"facts"`
	}](r.body)
	if len(in.Standby) > agentapi.MaxStandby {
		return nil, refusal(agentapi.CodeInvalid, "standby has more than %d instances", agentapi.MaxStandby)
	}
	now := time.Now()
	report := &fsmpb.AgentReport{
		Tenant: c.Tenant, Proxy: c.Id, Enrolment: c.Enrolment, At: now.UnixNano(), Peer: r.host,
		Instance: shortText(in.Instance), AgentVersion: shortText(in.Facts.AgentVersion), Facts: raw.Facts,
		Upgrade: upgradeReport(&in.Facts, now),
	}
	if expiry := in.Facts.CertificateExpiry; !expiry.IsZero() {
		report.CertificateNotAfter = expiry.UnixNano()
	}
	if in.Facts.Envoy != nil {
		report.EnvoyVersion = shortText(in.Facts.Envoy.Version)
		report.Unresponsive = in.Facts.Envoy.State == agentapi.Unresponsive
	}
	if age := in.Facts.HangAgeSeconds; age != nil {
		report.HungAt = ago(now, *age)
	}
	if h := in.Facts.Health; h != nil {
		report.Health = shortText(h.State)
	}
	c.local.report.Store(report)
	c.local.health.Store(healthOf(c.Agent, in.Facts.Envoy, now))
	s.recordStall(ctx, c, r, in.Facts.Stall, now)
	s.announceStandby(ctx, c, in.Standby, in.Facts.LastExit, now)
	s.recordCrash(ctx, c, r, in.Facts.LastExit, now)

	st, cas := s.deps.Cluster.State(), s.deps.CAs()
	fleet, _ := st.Fleet(c.Tenant, c.Fleet)
	out := agentapi.SyncResponse{
		Identity: identityOf(c.Agent), Cluster: s.clusterFor(c.Agent), Time: time.Now().UTC(),
		Drain:    drainOf(st, c.Agent),
		Revision: fleet.GetRevision(), StableRevision: fleet.GetProof().GetStable(),
		Snapshot: s.snapshots.forAgent(st, c.Agent).info(st), Issuer: agentapi.KeyHash(cas.Proxies.Certificate()),
	}
	if c.local.noteCAs(cas, &in.Facts, now) {
		out.NextSyncSeconds = confirmSeconds
	}
	upgrade.Instruct(st, c.Agent, &out)
	return jsonResponse(out)
}

// drainOf returns the drain flag of an agent, or nil if the agent has just been removed.
func drainOf(st *fsm.State, caller *fsmpb.Agent) *agentapi.Drain {
	record, _ := st.Access().Agent(caller.Tenant, caller.Id)
	if record.GetEnrolment() != caller.Enrolment {
		return nil
	}
	return &agentapi.Drain{Drained: record.Drain != nil, AsOf: st.MonotonicStamp()}
}

// shortText makes a client's text safe to store and display.
func shortText(s string) string { return limitedText(s, 64) }

func limitedText(s string, limit int) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, strings.ToValidUTF8(s[:min(len(s), limit)], ""))
}

// ago converts a reported age to nanoseconds since the Unix epoch.
func ago(now time.Time, seconds int64) int64 {
	const maxAge = 365 * 24 * 60 * 60
	return now.Add(-time.Duration(min(max(seconds, 0), maxAge)) * time.Second).UnixNano()
}

// standbyRefresh is the age at which an unchanged standby list is sent to the nodes again, because
// it expires there and a node may have missed it.
const standbyRefresh = agentapi.SyncInterval / 2

// announceStandby tells all nodes about the agent's standby Envoys, whose streams may be on any of
// them. It waits, so that the nodes know about an upgrade candidate before the agent starts it.
func (s *Server) announceStandby(ctx context.Context, c caller, instances []string, exit *agentapi.Exit, now time.Time) {
	known := c.local.standby.Load()
	if slices.Equal(known.GetInstances(), instances) &&
		(len(instances) == 0 || now.Sub(time.Unix(0, known.GetAt())) < standbyRefresh) {
		return
	}
	hung := ""
	if exit != nil && exit.Hang != "" {
		hung = shortText(exit.Instance)
	}
	ctx, cancel := context.WithTimeout(ctx, sideEffectTimeout)
	defer cancel()
	s.deps.Cluster.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Standby{Standby: &fsmpb.StandbyQuery{
		Tenant: c.Tenant, Proxy: c.Id, Instances: instances, Hung: hung,
		At: max(now.UnixNano(), known.GetAt()+1), // the previous node's clock may be ahead
	}}})
}

// AcceptStandby records an announced standby list. It returns false if a newer one is known.
func (s *Server) AcceptStandby(q *fsmpb.StandbyQuery) bool {
	record, ok := s.deps.Cluster.State().Access().Agent(q.GetTenant(), q.GetProxy())
	if !ok {
		return false
	}
	for a := s.agentOf(record); ; {
		known := a.standby.Load()
		if known.GetAt() > q.GetAt() {
			return false
		}
		if a.standby.CompareAndSwap(known, q) {
			return true
		}
	}
}

// recordCrash replicates the summary of a crash, unless it is known or follows another too closely.
func (s *Server) recordCrash(ctx context.Context, c caller, r *request, exit *agentapi.Exit, now time.Time) {
	if exit == nil || !fsm.CrashDue(c.Agent, shortText(exit.Instance), now) {
		return
	}
	crash := &fsmpb.Crash{
		At: ago(now, exit.AgeSeconds), Instance: shortText(exit.Instance),
		Signal: shortText(exit.Signal), OomKilled: exit.OOMKilled, Hang: shortText(exit.Hang),
		EnvoyVersion: cmp.Or(shortText(exit.EnvoyVersion), c.local.report.Load().GetEnvoyVersion()),
	}
	if exit.Code != nil {
		crash.ExitCode = new(int32(*exit.Code))
	}
	s.proposeCrash(ctx, c, r, &fsmpb.RecordCrash{Crash: crash})
}

// recordStall replicates a stall if it matters to the fleet's rollouts.
func (s *Server) recordStall(ctx context.Context, c caller, r *request, stall *agentapi.Stall, now time.Time) {
	if stall == nil {
		return
	}
	since := now.Add(-time.Duration(stall.AgeMillis) * time.Millisecond)
	record := &fsmpb.RecordCrash{StalledSince: since.UnixNano(), StallKilled: stall.Killed}
	if s.deps.Cluster.State().StallDue(c.Agent, record, now) {
		s.proposeCrash(ctx, c, r, record)
	}
}

func (s *Server) proposeCrash(ctx context.Context, c caller, r *request, record *fsmpb.RecordCrash) {
	record.Tenant, record.Id, record.Enrolment = c.Tenant, c.Id, c.Enrolment
	command := r.command()
	command.Op = &fsmpb.Command_RecordCrash{RecordCrash: record}
	ctx, cancel := context.WithTimeout(ctx, sideEffectTimeout)
	defer cancel()
	if _, err := s.propose(ctx, command); err != nil {
		s.deps.Log.Debug("cannot record a crash yet", "tenant", c.Tenant, "proxy", c.Id, "error", err)
	}
}
