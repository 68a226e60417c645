package journal

import (
	"strconv"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// The attribution to revisions is tested in package sitecheck.

// newJournal returns a journal for fleets that have one revision, and one proxy of the same name.
func newJournal(fleets ...string) *Journal {
	st := fsm.New()
	for _, name := range fleets {
		st = withFleet(st, name)
	}
	return New(func() *fsm.State { return st }, prometheus.NewRegistry())
}

func withFleet(st *fsm.State, name string) *fsm.State {
	st, _, _ = st.Apply(st.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_PutTenant{PutTenant: &fsmpb.PutTenant{Name: "t"}}},
		{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "t", Name: name}}},
		{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "t", Fleet: name, Upsert: []*fsmpb.Resource{{TypeUrl: fsm.TypeRoute, Name: "x", Hash: fsm.ResourceHash(nil, nil, 0)}},
		}}},
		{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: name, NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{{
				Tenant: "t", Id: name, Stream: 1,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: name}},
			}},
		}}},
	}})
	return st
}

func report(routes int) Message {
	m := Message{Interval: 10 * time.Second}
	for i := range routes {
		m.Counts = append(m.Counts, Count{Name: strconv.Itoa(i), N: 1})
	}
	return m
}

func (s *Source) periods(now time.Time) int {
	span := &trafficpb.Span{First: 1, Last: 1, MaxAgeMs: Retention.Milliseconds()}
	q := &trafficpb.Query{Tenant: "t", Fleets: []string{s.Fleet}, Spans: []*trafficpb.Span{span}}
	return len(s.Journal.Answer(q, now)[0].Periods)
}

func TestLargeFleetDisplacesOnlyItself(t *testing.T) {
	t.Parallel()
	j, now := newJournal("large", "small"), time.Now()
	j.limit = 1000
	large := Source{Journal: j, Tenant: "t", Fleet: "large", Proxy: "large"}
	small := Source{Journal: j, Tenant: "t", Fleet: "small", Proxy: "small"}
	for range 21 {
		now = now.Add(10 * time.Second)
		large.Report(report(330), now)
		small.Report(report(1), now)
	}
	if large.periods(now) != 3 || small.periods(now) != 20 || j.entries > j.limit+reservedEntries {
		t.Errorf("%d and %d periods in %d entries", large.periods(now), small.periods(now), j.entries)
	}
	small.Report(report(0), now.Add(2*Retention))
	if j.entries != 0 || len(j.fleets) != 0 {
		t.Errorf("idle fleets keep %d entries in %d fleets", j.entries, len(j.fleets))
	}
}

func TestIncompleteReportIsNoEvidence(t *testing.T) {
	t.Parallel()
	s, now := Source{Journal: newJournal("edge"), Tenant: "t", Fleet: "edge", Proxy: "edge"}, time.Now()
	s.Report(Message{}, now)
	s.Report(report(2), now)
	before := s.periods(now)
	s.Report(Message{Continued: true, Incomplete: true}, now)
	if before != 1 || s.periods(now) != 0 {
		t.Errorf("%d periods, and %d after the report has lost samples", before, s.periods(now))
	}
}

func TestProxyThatRejectsASecretRunsItsRevision(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]bool{fsm.TypeSecret: true, fsm.TypeEndpoints: true, fsm.TypeListener: false} {
		st := newJournal("edge").state()
		st, _, _ = st.Apply(st.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{
			{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
				Node: "edge", NodeStart: 1, Batch: 2, Reports: []*fsmpb.ProxyReport{{
					Tenant: "t", Id: "edge", Stream: 1,
					Report: &fsmpb.ProxyReport_Rejected_{Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: url}},
				}},
			}}},
		}})
		j := New(func() *fsm.State { return st }, prometheus.NewRegistry())
		s, now := Source{Journal: j, Tenant: "t", Fleet: "edge", Proxy: "edge"}, time.Now()
		s.Report(Message{}, now)
		s.Report(report(2), now)
		if got := j.entries; (got > 0) != want {
			t.Errorf("after a rejected %s, the journal has %d entries", fsm.ShortType(url), got)
		}
	}
}
