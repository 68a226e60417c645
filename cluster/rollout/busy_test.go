package rollout

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/outcomes"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// The world's proxies reject a resource with the body invalid. A listener whose name starts with login
// stands for a protection.
const invalid, login = "invalid", "login"

func addsLogin(before, after *fsm.Revision) bool {
	return slices.ContainsFunc(fsm.Diff(before, after), func(c *fsmpb.Change) bool {
		return strings.HasPrefix(c.Name, login) && c.Op == fsmpb.Change_ADDED
	})
}

func addsOnlyLogins(before, after *fsm.Revision) bool {
	return !slices.ContainsFunc(fsm.Diff(before, after), func(c *fsmpb.Change) bool {
		return !strings.HasPrefix(c.Name, login) || c.Op != fsmpb.Change_ADDED
	})
}

// rejectionOf returns a proxy's NACK of a revision, or nil. It names only clusters.
func (w *world) rejectionOf(revision uint64) *fsmpb.ProxyReport_Rejected {
	r, _ := w.state.Revision("default", "edge", revision)
	for _, url := range []string{fsm.TypeCluster, fsm.TypeRoute} {
		for res := range r.Resources(url) {
			if !bytes.Equal(res.Body, []byte(invalid)) {
				continue
			}
			x := &fsmpb.ProxyReport_Rejected{TypeUrl: url, Revision: revision, Detail: invalid}
			if url == fsm.TypeCluster {
				x.Resources = []string{res.Name}
			}
			return x
		}
	}
	return nil
}

func (w *world) fleet() *fsmpb.Fleet {
	f, _ := w.state.Fleet("default", "edge")
	return f
}

func (w *world) setIndependent(s *fsmpb.Strategy) {
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge",
		Settings: &fsmpb.FleetSettings{Strategy: s, Changes: fsmpb.FleetSettings_CHANGES_INDEPENDENT, RevisionHistoryLimit: 1000},
	}}})
}

func TestEveryChangeArrivesWithinFivePeriods(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		strategy    string
		gap, period time.Duration
	}{
		{"canary", 40 * time.Second, 3 * time.Minute},
		{"canary", 170 * time.Second, 3 * time.Minute},
		{"zones", 40 * time.Second, 2 * time.Minute},
		{"prove", 200 * time.Millisecond, 5 * time.Second},
	} {
		for _, resources := range []int{1, 1000} {
			inWorld(t, 1, "aaaaaaaaaaaa", func(w *world) {
				if c.strategy != fsm.DefaultStrategy {
					w.setIndependent(fsm.Preset(c.strategy))
				}
				written := map[uint64]time.Time{}
				for n := range int(10 * c.period / c.gap) {
					written[w.put(fsm.TypeCluster, fmt.Sprint(n%resources), fmt.Sprint(n)).Revision] = time.Now()
					w.sleep(c.gap)
					oldest, pending := written[w.fleet().Proof.Spread+1]
					if pending && time.Since(oldest) > 5*c.period {
						w.t.Fatalf("%+v, %d resources: a change has waited for %v", c, resources, time.Since(oldest))
					}
					if rolloutstate.IsStarved(w.fleet(), w.rollout()) {
						w.t.Fatalf("%+v, %d resources: the fleet counts as starved", c, resources)
					}
				}
			})
		}
	}
}

func TestUnresponsiveProxyDelaysChangesOnlyBriefly(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, "aaaa", func(w *world) {
		w.change()
		canary := w.canary()
		w.envoys[slices.IndexFunc(w.envoys, func(e *envoy) bool { return e != canary })].silent = true
		for n := range 10 {
			revision := w.put(fsm.TypeCluster, fmt.Sprint(n), "x").Revision
			w.sleep(maxStepWait + 2*askFor)
			if canary.accepted != revision {
				w.t.Fatalf("revision %d still waits for %v", revision, w.rollout())
			}
		}
	})
}

// checkQueue checks what holds after every command, however many revisions are queued or undone.
func (w *world) checkQueue(before *fsm.State) {
	for _, e := range w.envoys {
		p, _ := w.state.Proxy("default", e.id)
		isHeld := w.state.Delivery("default", "edge").IsHeld(e.id, fsm.Place("default", "edge", e.id), e.about())
		if len(p.GetStreams()) > 0 && !isHeld && w.assigned(w.state, e) < w.assigned(before, e) {
			w.t.Errorf("the revision of %s has decreased: %v", e.id, w.rollout())
		}
	}
	running := w.rollout()
	progresses := running.State == fsmpb.Rollout_PROGRESSING && running.SpreadAt+running.EndedAt == 0
	if newest, _ := w.state.Rollout("default", "edge", 0); rolloutstate.IsQueued(newest) && !progresses {
		w.t.Errorf("a revision is queued behind %v", running)
	}
}

// TestCrashesBesideAQueue is TestSimulation with many more writers.
func TestCrashesBesideAQueue(t *testing.T) {
	t.Parallel()
	fleets := []string{"aaaaa", "aaaaaaabbbcc", "a", "aa", "aab", "aaabbb"}
	schedules := short.Tiers{Quick: 4, Race: 4, Full: 24, Soak: 2400}
	for seed := range schedules.Seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			inWorld(t, seed, fleets[seed%uint64(len(fleets))], func(w *world) {
				s := &simulation{world: w}
				w.afterCrash = s.crashed
				w.observe = func(before *fsm.State, c *fsmpb.Command) {
					s.observe(before, c)
					w.checkQueue(before)
				}
				w.setIndependent(oneOf(w, s.strategy(), fsm.Preset("canary"), fsm.Preset("zones")))
				for n := range 80 {
					w.put(fsm.TypeCluster, fmt.Sprint("c", n), "x")
					if n%3 == 0 {
						s.act()
					}
					s.wait(oneOf(w, 50*time.Millisecond, time.Second, 12*time.Second, 40*time.Second))
				}
				s.wait(20 * time.Minute)
				s.checkEnded()
			})
		})
	}
}

// writers adds one resource with each revision, so the content shows which revisions were undone.
type writers struct {
	*world

	added map[uint64]*fsmpb.Resource
}

func TestManyWriters(t *testing.T) {
	t.Parallel()
	schedules := short.Tiers{Quick: 4, Race: 4, Full: 24, Soak: 2400}
	for seed := range schedules.Seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			inWorld(t, seed, "aaaaaaaaaaaa", func(w *world) {
				s := &writers{world: w, added: map[uint64]*fsmpb.Resource{}}
				strategy, gap := fsm.Preset("canary"), time.Minute
				if seed%2 == 1 {
					strategy, gap = fsm.Preset("prove"), 200*time.Millisecond
				}
				if seed%4 < 3 {
					w.setIndependent(strategy)
				}
				w.observe = s.check
				for range 70 {
					s.write()
					w.sleep(oneOf(w, 0, gap/2, gap))
				}
				w.sleep(20 * time.Minute)
				if f := w.fleet(); f.Proof.Stable != f.Revision || w.rejectionOf(f.Revision) != nil {
					w.t.Errorf("the fleet ends with %v", w.rollout())
				}
			})
		})
	}
}

func (s *writers) write() {
	res := &fsmpb.Resource{TypeUrl: fsm.TypeCluster, Name: fmt.Sprint("r", s.next())}
	change := &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{res}, Force: true}
	command := &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}
	newest, _ := s.state.Revision("default", "edge", 0)
	urgent := false
	switch s.random.IntN(30) {
	case 0, 1, 2:
		res.Body = []byte(invalid)
	case 3:
		res.TypeUrl, res.Body = fsm.TypeRoute, []byte(invalid)
	case 4, 5, 6:
		res.TypeUrl = fsm.TypeRoute
		for cluster := range newest.Resources(fsm.TypeCluster) {
			res.References = append(res.References, &fsmpb.Reference{Kind: fsmpb.Reference_CLUSTER, Name: cluster.Name})
		}
	case 7, 8:
		res.TypeUrl, res.Name = fsm.TypeListener, login+res.Name
		urgent = true
	case 9:
		change.Strategy = fsm.Preset("now")
		urgent = true
	case 10:
		command.Op = &fsmpb.Command_RollbackFleet{RollbackFleet: &fsmpb.RollbackFleet{
			Tenant: "default", Fleet: "edge", To: newest.Info.Revision - 1, Force: true,
		}}
		urgent = true
	case 11:
		s.changeLeader()
	}
	res.Hash = fsm.ResourceHash(res.Body, nil, 0)
	revision := s.apply(command).Revision
	if command.GetChangeFleet() != nil {
		s.added[revision] = res
	}
	if urgent {
		s.sleep(time.Second)
		if !slices.ContainsFunc(s.envoys, func(e *envoy) bool { return e.offered >= revision }) {
			s.t.Errorf("no proxy has the urgent revision %d: %v", revision, s.rollout())
		}
	}
}

func (s *writers) check(before *fsm.State, _ *fsmpb.Command) {
	s.checkQueue(before)
	old, _ := before.Revision("default", "edge", 0)
	now, _ := s.state.Revision("default", "edge", 0)
	if now == old || now.Info.Undo == nil {
		return
	}
	for revision, res := range s.added {
		_, present := now.Resource(res.TypeUrl, res.Name)
		if o := outcomes.Of(s.state, "default", "edge", revision); present == (o.Kind == outcomes.Undone) {
			s.t.Errorf("revision %d is %s, but the presence of its resource is %t", revision, o.Kind, present)
		}
	}
	if now.Info.RevertOf == 0 {
		return
	}
	complete, _ := before.Revision("default", "edge", runningIn(before).From)
	if addsLogin(now, old) && !addsOnlyLogins(complete, now) {
		s.t.Errorf("a partial undo has removed a login: %v", now.Info)
	}
	if slices.ContainsFunc(now.Info.Changed, func(c *fsmpb.Change) bool { return c.Op != fsmpb.Change_REMOVED }) {
		s.t.Errorf("a partial undo has applied a change again: %v", now.Info)
	}
	for route := range now.Resources(fsm.TypeRoute) {
		for _, ref := range route.References {
			if _, ok := now.Resource(fsm.TypeCluster, ref.Name); !ok {
				s.t.Errorf("route %s has lost cluster %s", route.Name, ref.Name)
			}
		}
	}
	if r, rejected := s.rollout(), runningIn(before); r.Step > 0 || r.Strategy.Preset != rejected.Strategy.Preset {
		s.t.Errorf("a partial undo skips a step: %v", r)
	}
}

func TestLoginBesideARejection(t *testing.T) {
	t.Parallel()
	for url, want := range map[string]outcomes.Kind{fsm.TypeCluster: outcomes.Stable, fsm.TypeRoute: outcomes.Undone} {
		inWorld(t, 1, "aaa", func(w *world) {
			w.setIndependent(nil)
			site := w.put(fsm.TypeListener, "site", "x").Revision
			w.put(url, "other", invalid)
			protection := w.put(fsm.TypeListener, login, "x").Revision
			w.sleep(2 * time.Minute)
			for _, revision := range []uint64{site, protection} {
				if got := outcomes.Of(w.state, "default", "edge", revision).Kind; got != want {
					t.Errorf("after a rejected %s, revision %d is %s, want %s", fsm.ShortType(url), revision, got, want)
				}
			}
		})
	}
}

func TestRejectionSparesAnEarlierLogin(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		// writes has the names of clusters. Those that end in "!" are invalid.
		writes string
		spared int
	}{
		{"login1 bad! other", 1},
		{"login1 site bad!", 2},
		{"login1 login2!", 1},
		{"login1 site login2!", 1},
		{"login1 bad! login2", 1},
		{"site login1!", 0},
	} {
		inWorld(t, 1, "aaa", func(w *world) {
			var revisions []uint64
			for name := range strings.FieldsSeq(c.writes) {
				body := "x"
				if strings.HasSuffix(name, "!") {
					body = invalid
				}
				revisions = append(revisions, w.put(fsm.TypeCluster, name, body).Revision)
			}
			w.sleep(2 * time.Minute)
			for i, revision := range revisions {
				want := outcomes.Undone
				if i < c.spared {
					want = outcomes.Stable
				}
				if got := outcomes.Of(w.state, "default", "edge", revision).Kind; got != want {
					t.Errorf("%s: write %d is %s, want %s", c.writes, i+1, got, want)
				}
			}
		})
	}
}

// No queue forms behind a step that bakes, so each write restarts the step in which the search would end.
func TestBusyWriterDoesNotProlongTheSearch(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, "aaa", func(w *world) {
		w.setStrategy(fsm.Preset("canary"))
		bad := w.put(fsm.TypeRoute, "bad", invalid).Revision
		for n := range 50 {
			w.put(fsm.TypeRoute, "other", fmt.Sprint(n))
			w.sleep(searchTime / 2)
		}
		if got := outcomes.Of(w.state, "default", "edge", bad).Kind; got != outcomes.Undone {
			t.Errorf("the rejected revision is %s", got)
		}

		// A later rejection starts a new streak.
		w.sleep(2 * streakGap)
		earlier := w.put(fsm.TypeCluster, login, "x").Revision
		w.put(fsm.TypeCluster, "bad", invalid)
		w.sleep(10 * time.Minute)
		if got := outcomes.Of(w.state, "default", "edge", earlier).Kind; got != outcomes.Stable {
			t.Errorf("the login before the next rejection is %s", got)
		}
	})
}

// outdatedCheck is a site check whose verdict a concurrent write always outdates.
type outdatedCheck struct{ w *world }

func (c outdatedCheck) Conclude(context.Context, string, string, uint64) {
	time.Sleep(time.Second)
	c.w.mu.Lock()
	defer c.w.mu.Unlock()
	c.w.change()
}

func TestOutdatedSiteCheckDelaysStability(t *testing.T) {
	t.Parallel()
	inWorld(t, 1, "aa", func(w *world) {
		w.driver.BeforeStable = outdatedCheck{w}
		w.change()
		w.sleep(80 * time.Second)
		if f := w.fleet(); f.Proof.Stable != 1 || f.Revision < 4 {
			t.Errorf("the check was not repeated: %v", f)
		}
	})
}
