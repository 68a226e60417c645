package sitelist

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/probe/preflight"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/traffic"
)

func allSucceed(s *simulation) { s.succeed(s.site.Clusters[s.second%2], 1) }

func databaseDown(s *simulation) {
	if s.second%11 == 0 {
		allSucceed(s)
	} else {
		s.fail(1)
	}
}

func TestOutagesBesideSuccesses(t *testing.T) {
	for name, test := range map[string]struct {
		worked int // seconds
		outage func(*simulation)
		cause  string
	}{
		"the database is down":   {300, databaseDown, "used to succeed"},
		"after thirty successes": {30, databaseDown, "used to succeed"},
		"no JWT keys":            {0, func(s *simulation) { s.noKeysAt = s.now().UnixNano() }, "keys"},
		"one side of a split": {300, func(s *simulation) {
			if s.second%2 == 0 {
				s.succeed("a", 1)
			} else {
				s.refuse("b")
			}
		}, "cannot connect to b"},
		"no stat_prefix": {300, func(s *simulation) {
			s.removeStatPrefix()
			s.refuse(s.site.Clusters[s.second%2])
		}, "cannot connect to a"},
		"a deleted cluster": {300, func(s *simulation) {
			s.stored, s.running = []string{"b"}, []string{"b"}
			s.missCluster()
		}, "cluster a does not exist"},
	} {
		t.Run(name, func(t *testing.T) {
			for offset := 0; offset < 30; offset += 3 { // within a slot of the history
				s := newSimulation(t, offset)
				s.visitors = allSucceed
				s.stays(test.worked, false)
				s.visitors = test.outage
				s.becomes(60, true)
				s.stays(60, true)
				if offset == 0 {
					s.stays(3600, true)
				}
				s.killLeader()
				s.stays(120+offset, true)
				if cause := s.last.Outages[0].Cause; !strings.Contains(cause, test.cause) {
					t.Fatalf("the cause is %q", cause)
				}
				s.visitors = allSucceed
				s.stored, s.running = s.site.Clusters, s.site.Clusters
				s.becomes(60, false)
				s.stays(330, false)
				s.hasNotes()
				if len(s.last.Incidents)+len(s.last.Watch.Clusters) > 0 {
					t.Fatalf("something is left of the outage: %v", s.last)
				}
			}
		})
	}
}

func TestHarmlessFailures(t *testing.T) {
	usual := func(s *simulation) { s.succeed("a", 10) }
	for name, test := range map[string]struct {
		visitors func(*simulation)
		notes    []ProblemKind
	}{
		"a scanner": {func(s *simulation) {
			usual(s)
			s.fail(20)
		}, []ProblemKind{SiteErrors}},
		"a scanner without stat_prefix": {func(s *simulation) {
			s.removeStatPrefix()
			s.fail(20)
		}, []ProblemKind{BackendErrors}},
		"the end of a peak": {func(s *simulation) {
			s.succeed("a", 1)
			s.fail(.1)
		}, []ProblemKind{SiteDegraded}},
		"rare errors": {func(s *simulation) {
			usual(s)
			s.fail(.05)
		}, nil},
		"a flood at the end of a peak": {func(s *simulation) {
			s.succeed("a", 1)
			s.fail(500)
		}, []ProblemKind{SiteErrors}},
		"maintenance": {func(s *simulation) {
			s.site.Maintenance = true
			s.refuse("b")
			s.fail(10)
		}, nil},
		"a dead mirror": {func(s *simulation) {
			usual(s)
			s.refuse("mirror")
		}, []ProblemKind{SiteDegraded}},
		"a cluster in the bootstrap": {func(s *simulation) {
			s.stored = nil
			s.missCluster()
		}, nil},
		"a missing cluster without requests": {func(s *simulation) { s.stored, s.running = nil, nil }, nil},
		"retries hide a dead endpoint from a scanner": {func(s *simulation) {
			usual(s)
			s.fail(20)
			s.proxies[0].count("a", 30, traffic.ConnectFailures, traffic.ExtraAttempts)
		}, []ProblemKind{SiteErrors}},
		"most requests connect on another node": {func(s *simulation) {
			s.refuse("b")
			s.proxies[1].count("b", 9, traffic.Attempts, traffic.Responses2xx)
		}, []ProblemKind{SiteDegraded}},
	} {
		t.Run(name, func(t *testing.T) {
			for offset := 0; offset < 30; offset += 7 {
				s := newSimulation(t, offset)
				s.visitors = usual
				s.stays(300, false)
				s.visitors = test.visitors
				s.stays(400, false)
				s.hasNotes(test.notes...)
			}
		})
	}
}

func TestCollapseOfQuietRule(t *testing.T) {
	s := newSimulation(t, 0)
	s.visitors = func(s *simulation) { s.succeed("a", .2) }
	s.stays(300, false)
	s.visitors = func(s *simulation) {
		s.succeed("a", .03)
		s.fail(.17)
	}
	s.becomes(180, true)
	s.stays(900, true)
	if len(s.last.Incidents) != 1 || !isConfirmed(s.last.Incidents[0]) {
		t.Errorf("the judgement is %v", s.last)
	}
}

func TestBriefErrorsAreNoCollapse(t *testing.T) {
	for offset := range 30 {
		s := newSimulation(t, offset)
		s.visitors = allSucceed
		s.stays(120, false)
		s.visitors = databaseDown
		s.stays(15, false)
		s.visitors = allSucceed
		s.stays(120, false)
	}
}

// scannedVisitors arrive at random. A scanner adds as many errors as an outage would, once in ten minutes.
func scannedVisitors(rate float64) func(*simulation) {
	random := rand.New(rand.NewPCG(1, 2))
	return func(s *simulation) {
		for range 10 {
			if random.Float64() < rate/10 {
				s.succeed("a", 1)
			}
		}
		if s.second%600 > 400 {
			s.fail(1.5 * rate)
		}
	}
}

func TestScannerBesideRandomVisitors(t *testing.T) {
	for _, rate := range []float64{.15, .5, 1} {
		s := newSimulation(t, 0)
		s.visitors = scannedVisitors(rate)
		s.stays(3*3600, false)
	}
}

// If a quiet rule's visitors pause for long enough during a scan, the figures are those of an outage.
func TestScansOfQuietRulesAreRarelyMistaken(t *testing.T) {
	short.Skip(t)
	const scans = 500
	for _, rate := range []float64{.15, .4} {
		s := newSimulation(t, 0)
		s.visitors = scannedVisitors(rate)
		mistaken := 0
		for range scans * 600 {
			wasDown := s.isDown()
			s.step()
			if s.isDown() && !wasDown {
				mistaken++
			}
		}
		t.Logf("at %g requests per second, %d of %d scans caused a problem", rate, mistaken, scans)
		if mistaken > 2 {
			t.Error("want at most two")
		}
	}
}

func TestCollapseSoonAfterTrafficBegins(t *testing.T) {
	for worked := 30; worked <= 100; worked += 10 {
		for offset := 0; offset < 30; offset += 5 {
			s := newSimulation(t, offset)
			s.succeed("a", 2)
			s.stays(60, false)
			s.visitors = allSucceed
			s.stays(worked, false)
			s.visitors = databaseDown
			s.becomes(60, true)
			s.stays(120, true)
		}
	}
}

func TestMissingKeysOfQuietRule(t *testing.T) {
	s := newSimulation(t, 0)
	s.site.Protection = []string{"jwt"}
	for range 3 {
		s.noKeysAt = s.now().UnixNano()
		s.becomes(10, true)
		s.stays(240, true)
	}
	s.becomes(90, false) // no probe has a token, so nothing else would end the outage

	s.noKeysAt = s.now().UnixNano()
	s.becomes(10, true)
	s.site.Protection = nil
	s.becomes(90, false)
}

func TestEndOfCollapse(t *testing.T) {
	for name, visitors := range map[string]func(*simulation){
		"few visitors return": func(s *simulation) { s.succeed("a", .1) },
		"a scanner stays": func(s *simulation) {
			allSucceed(s)
			s.fail(5)
		},
		"maintenance":              func(s *simulation) { s.site.Maintenance = true },
		"the rule is removed":      func(s *simulation) { s.site.Rules[0].Match = "/other" },
		"a probe finds the repair": func(s *simulation) { s.probe.Condition = preflight.Responding },
	} {
		t.Run(name, func(t *testing.T) {
			s := newSimulation(t, 0)
			s.visitors = allSucceed
			s.stays(120, false)
			s.probe.Condition = preflight.Erring
			s.visitors = func(s *simulation) { s.fail(1) }
			s.becomes(60, true)
			s.stays(120, true)
			s.visitors = nobody
			s.stays(900, true)
			s.visitors = visitors
			s.becomes(60, false)
			s.stays(300, false)
		})
	}
}

func TestImpatientVisitor(t *testing.T) {
	leave := func(s *simulation) { s.proxies[0].count("a", 1, traffic.Attempts) }
	for name, then := range map[string]func(*simulation){
		"a patient one": func(s *simulation) {
			s.succeed("a", 1)
			s.stays(20, false)
		},
		"two more": func(s *simulation) {
			leave(s)
			s.stays(900, false)
			leave(s)
			s.becomes(60, true)
			s.stays(3600, true)
		},
		"a timeout": func(s *simulation) {
			s.fail(1)
			s.becomes(60, true)
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSimulation(t, 0)
			s.probe = preflight.TargetResult{Condition: preflight.Unresponsive, TimedOut: true}
			leave(s)
			s.stays(60, false)
			s.killLeader()
			s.stays(900, false)
			s.hasNotes(SiteSlow)
			if s.probes != 1 {
				t.Errorf("the backend got %d probes", s.probes)
			}
			then(s)
			s.hasNotes()
		})
	}
}

func TestDeadBackendIsNotedUntilItResponds(t *testing.T) {
	s := newSimulation(t, 0)
	fingerprint := preflight.Fleet{Revision: s.live().Revision}.Fingerprint("b")
	s.judge.RecordBackends(EncodeProbed([]preflight.ProbedBackend{{Cluster: "b", Fingerprint: fingerprint, Failure: "refused"}}, s.now()))
	s.succeed("a", 1)
	s.stays(3600, false)
	s.killLeader()
	s.stays(60, false)
	s.hasNotes(BackendUnreachable)
	s.succeed("b", 1)
	s.stays(15, false)
	s.hasNotes()
}

func TestUnmeasuredSiteIsNotChecked(t *testing.T) {
	s := newSimulation(t, 0)
	for _, want := range []int{1, 0} {
		var r Report
		r.Add(s.last, s.now())
		if r.Sites != want {
			t.Errorf("%d sites count as checked, want %d", r.Sites, want)
		}
		s.removeStatPrefix()
		s.stays(5, false)
	}
}
