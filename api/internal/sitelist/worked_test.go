package sitelist

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestChangeThatWorkedIsNotBlamed(t *testing.T) {
	// report covers ten seconds, and began the given number of seconds ago.
	report := func(age int64, outcomes ...journal.Outcome) *trafficpb.Period {
		p := &trafficpb.Period{StartAgeMs: age * 1000, EndAgeMs: (age - 10) * 1000, Counts: make([]float32, journal.Outcomes)}
		for _, o := range outcomes {
			p.Counts[o]++
		}
		return p
	}
	type periods = []*trafficpb.Period
	const success, failure = journal.Success, journal.ServerError
	now := time.Now()
	recent, old := change{delivered: now.Add(-35 * time.Second)}, change{delivered: now.Add(-time.Hour)}
	creation := change{delivered: old.delivered, createsSite: true}
	for name, c := range map[string]struct {
		change            change
		periods           periods
		succeeded, blamed bool
	}{
		"the application stopped":     {recent, periods{report(30, success), report(20, failure)}, true, false},
		"successes before the change": {recent, periods{report(40, success), report(30, failure)}, true, true},
		"no requests":                 {recent, periods{report(30), report(20, failure)}, true, true},
		"some errors":                 {recent, periods{report(30, success, failure)}, true, true},
		"errors on another proxy":     {recent, periods{report(30, success), report(27, failure)}, true, true},
		"gRPC errors":                 {recent, periods{report(30, success), report(22, journal.Hidden)}, true, true},
		"only canaries have it":       {change{}, periods{report(30, success)}, true, true},
		"long outage after a change":  {old, nil, true, true},
		"long outage of a new site":   {creation, nil, true, false},
		"the site has never worked":   {creation, nil, false, true},
	} {
		rows := []*trafficpb.Row{{Name: "web", Trend: &trafficpb.Trend{Succeeded: c.succeeded}}}
		answers := []*trafficpb.Answer{{
			Fleets: []*trafficpb.Fleet{{Name: "f", Rows: rows, Seconds: 300}}, Evidence: []*trafficpb.Evidence{{Periods: c.periods}},
		}}
		l := &Live{State: fsm.New(), Revision: fsm.NewRevision(&fsmpb.Revision{}, nil), Now: now, Routes: traffic.MergeRoutes(answers)["f"]}
		site := &explain.Site{Rules: []*wire.SiteRule{{}}, Statistics: []string{"web"}}
		got := l.blame(site, []change{c.change}, func(*trafficpb.Query) []*trafficpb.Answer { return answers })
		if blamed := got != nil; blamed != c.blamed {
			t.Errorf("%s: blamed is %t", name, blamed)
		}
	}
}
