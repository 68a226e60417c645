package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// ArchiveState returns the archive's state. The leader writes, so its failure counts
// more than what this node sees.
func (s *Service) ArchiveState(leader *fsmpb.ArchiveReport) (state, reason string) {
	state = wire.ArchiveOff
	if s.deps.Archive != nil {
		status := s.deps.Archive.Status()
		state, reason = status.State, status.Reason
	}
	if leader.GetReason() != "" {
		return wire.ArchiveDown, leader.GetReason()
	}
	return state, reason
}

// getArchive always answers with what the replicated state shows, and adds what the
// leader and the database report, if they do.
func (s *Service) getArchive(c *rest.Call, st *fsm.State) (any, error) {
	r, err := s.node.Cluster.Report(c.Ctx)
	if err != nil {
		return nil, err
	}
	out := s.ArchiveJSON(c, st, r.GetArchive(), true)
	for _, alarm := range Alarms(out, time.Now()) {
		out.Alarms = append(out.Alarms, alarm.Cause)
	}
	return out, nil
}

// ArchiveJSON describes the archive without its alarms. It queries the database only for the inventory.
func (s *Service) ArchiveJSON(c *rest.Call, st *fsm.State, leader *fsmpb.ArchiveReport, inventory bool) *wire.Archive {
	out := &wire.Archive{
		LastSeq: st.Seq(), ArchivedSeq: st.ArchivedSeq(), Outbox: outboxJSON(st),
		RetentionSeconds: uint64(leader.GetRetentionMs() / 1000), MonthsAhead: leader.GetMonthsAhead(), Alarms: []string{},
	}
	out.State, out.Reason = s.ArchiveState(leader)
	out.Reason = rest.Redact(c.Principal, out.Reason)
	if at, waits := st.Unarchived(); waits && st.Archive().GetEnabled() {
		out.LagSeconds = max(0, time.Since(time.Unix(0, at)).Seconds())
	}
	if leader.GetLastErrorAt() != 0 {
		out.LastError = &wire.ArchiveError{At: time.Unix(0, leader.GetLastErrorAt()).UTC(), Error: rest.Redact(c.Principal, leader.GetLastError())}
	}
	if inventory {
		out.Database, out.DatabaseError = s.inventory(c)
	}
	if out.Database != nil && leader != nil {
		out.NextMade, out.NextDropped = nextMonths(out)
	}
	return out
}

// maxInventory is the timeout for the inventory query to the database.
const maxInventory = 5 * time.Second

func (s *Service) inventory(c *rest.Call) (*wire.ArchiveDatabase, string) {
	if s.deps.Archive == nil {
		return nil, "this node has no database"
	}
	ctx, cancel := context.WithTimeout(c.Ctx, maxInventory)
	defer cancel()
	out, err := s.deps.Archive.Inventory(ctx)
	if err != nil {
		s.node.Log.Warn("archive query failed", "request_id", c.ID, "error", err)
		return nil, rest.Redact(c.Principal, err.Error())
	}
	return out, ""
}

func outboxJSON(st *fsm.State) wire.ArchiveOutbox {
	settings := st.Archive()
	return wire.ArchiveOutbox{
		Bytes: st.OutboxBytes(), MaxBytes: settings.GetMaxOutboxBytes(),
		ProxyBytes: st.OutboxProxyBytes(), MaxProxyBytes: settings.GetMaxOutboxBytes() / 2,
		CollapsedProxies: st.CollapsedProxies(), Overflow: strings.ToLower(settings.GetOverflow().String()),
		ReplayWindowSeconds: float64(settings.GetReplayWindowMs()) / 1000, FirstSeq: st.FirstSeq(),
	}
}

const monthFormat = "2006-01"

// nextMonths returns the months whose partitions are made and dropped next: the one
// after the newest that all tables have, and the oldest of any table. Tables with daily
// partitions do not count.
func nextMonths(a *wire.Archive) (made, dropped *wire.ArchiveMonth) {
	var newest, oldest time.Time
	for i, t := range a.Database.Tables {
		if slices.ContainsFunc(t.Partitions, ofDay) {
			continue
		}
		var last time.Time
		for _, p := range t.Partitions {
			if p.To == nil {
				continue
			}
			if p.To.After(last) {
				last = *p.To
			}
			if oldest.IsZero() || p.To.Before(oldest) {
				oldest = *p.To
			}
		}
		if i == 0 || last.Before(newest) {
			newest = last
		}
	}
	if !newest.IsZero() {
		made = &wire.ArchiveMonth{Month: newest.Format(monthFormat), At: newest.AddDate(0, -int(a.MonthsAhead), 0)}
	}
	if !oldest.IsZero() && a.RetentionSeconds > 0 {
		dropped = &wire.ArchiveMonth{
			Month: oldest.AddDate(0, -1, 0).Format(monthFormat), At: oldest.Add(time.Duration(a.RetentionSeconds) * time.Second),
		}
	}
	return made, dropped
}

func ofDay(p wire.ArchivePartition) bool {
	return p.From != nil && p.To != nil && p.To.Sub(*p.From) <= 24*time.Hour
}

// freshGap is how long a gap in the archive raises an alarm. The record of the gap is permanent.
const freshGap = 7 * 24 * time.Hour

// lateMonths is how overdue a monthly partition may be before it raises an alarm.
const lateMonths = 2 * time.Hour

// Alarms lists the problems of an archive that need an operator's attention.
func Alarms(a *wire.Archive, now time.Time) (out []diagnosis.Finding) {
	alarm := func(code diagnosis.Code, format string, args ...any) {
		out = append(out, diagnosis.Finding{Code: code, Cause: fmt.Sprintf(format, args...)})
	}
	if a.State == wire.ArchiveDown {
		alarm(diagnosis.ArchiveDown, "events are not being archived: %s", a.Reason)
	} else if a.Reason != "" {
		alarm(diagnosis.ArchiveGap, "changes may have been lost: %s", a.Reason)
	}
	switch o := a.Outbox; {
	case o.MaxBytes == 0:
	case o.Bytes >= o.MaxBytes && o.Overflow == "block":
		alarm(diagnosis.OutboxNearBound, "the outbox is full, so configuration changes are rejected: %d of %d bytes",
			o.Bytes, o.MaxBytes)
	case o.Bytes > o.MaxBytes/2:
		alarm(diagnosis.OutboxNearBound, "the outbox is more than half full: %d of %d bytes", o.Bytes, o.MaxBytes)
	}
	if n := a.Outbox.CollapsedProxies; n > 0 {
		alarm(diagnosis.OutboxNearBound, "status changes of %d proxies did not fit into the outbox", n)
	}
	if a.DatabaseError != "" && a.State != wire.ArchiveOff {
		alarm(diagnosis.ArchiveDown, "the database is not responding: %s", a.DatabaseError)
	}
	if a.Database == nil {
		return out
	}
	if at := a.Database.LastGapAt; at != nil && now.Sub(*at) < freshGap {
		alarm(diagnosis.ArchiveGap, "events were lost before they could be archived (detected at %s); "+
			"revocations among them are not repeated after a restore into a new cluster, so take a new backup", at.Format(time.RFC3339))
	}
	if n := a.Database.Quarantined; n > 0 {
		alarm(diagnosis.EventsSetAside, "Postgres rejected %d of the events; see the table archive_quarantine", n)
	}
	for _, t := range a.Database.Tables {
		if t.DefaultRows > 0 {
			alarm(diagnosis.DefaultPartitionHasRows, "%d rows of %s are in the default partition because no other partition covers them", t.DefaultRows, t.Name)
		}
	}
	if m := a.NextMade; m != nil && now.After(m.At.Add(lateMonths)) {
		alarm(diagnosis.PartitionsOverdue, "the partitions for %s should have been created at %s", m.Month, m.At.Format(time.RFC3339))
	}
	if m := a.NextDropped; m != nil && now.After(m.At.Add(lateMonths)) {
		alarm(diagnosis.PartitionsOverdue, "the partitions for %s should have been dropped at %s", m.Month, m.At.Format(time.RFC3339))
	}
	return out
}
