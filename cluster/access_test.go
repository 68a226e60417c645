package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/recheck"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func issueToken(name string) *fsmpb.Command {
	put := &fsmpb.PutToken{Name: name, Hash: []byte(name), Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN}}
	return &fsmpb.Command{By: "test", Op: &fsmpb.Command_PutToken{PutToken: put}}
}

func revokeToken(name string) *fsmpb.Command {
	return &fsmpb.Command{By: "test", Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: name}}}
}

var errTokenRevoked = errors.New("the token is revoked")

// tokenHolder proposes commands on one node, which checks its token as the API does.
type tokenHolder struct {
	node   *Node
	token  string
	checks atomic.Int32
}

func (h *tokenHolder) propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	return h.node.Propose(recheck.With(ctx, func() (uint64, error) {
		h.checks.Add(1)
		st := h.node.State()
		if _, ok := st.Access().Token(h.token); !ok {
			return 0, errTokenRevoked
		}
		return st.Index(), nil
	}), c)
}

// brake is an Observer that stops its node from applying further entries. Raft and the RPCs continue.
type brake struct {
	released atomic.Pointer[chan struct{}]
}

func (b *brake) Applied(*fsm.State, []*fsmpb.Event) {
	if released := b.released.Load(); released != nil {
		<-*released
	}
}

// engage stops the node after its next entry, until release is called or the test ends.
func (b *brake) engage(t *testing.T) (release func()) {
	t.Helper()
	released := make(chan struct{})
	b.released.Store(&released)
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)
	return release
}

// accessCluster is a cluster of three with the token "ci", and a follower that can be made to lag.
type accessCluster struct {
	leader, follower *Node
	brake            *brake
}

func newAccessCluster(t *testing.T) accessCluster {
	t.Helper()
	brakes := []*brake{{}, {}, {}}
	sites := newSites(t, 3, func(i int, _ *Config, d *Deps) { d.Observers = []Observer{brakes[i]} })
	upAll(sites)
	awaitReady(t, sites...)
	first := leader(t, sites)
	second := others(sites, first)[0]
	applied(t, second.node, issueToken("ci"))
	return accessCluster{leader: first.node, follower: second.node, brake: brakes[at(sites, second)]}
}

// lag keeps the follower at its present state until release is called.
func (c accessCluster) lag(t *testing.T) (release func()) {
	t.Helper()
	release = c.brake.engage(t)
	proposeOnce(t, c.follower, "last-before-the-lag")
	return release
}

func TestRevokedTokenWritesNothingThroughALaggingNode(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		release := c.lag(t)
		applied(t, c.leader, revokeToken("ci"))
		thief := &tokenHolder{node: c.follower, token: "ci"}
		command := putTenant("stolen")
		command.Idempotency = &fsmpb.IdempotencyKey{Key: "key", RequestHash: []byte("stolen")}

		if _, err := thief.propose(t.Context(), command); fsm.CodeOf(err) != fsm.CodeUnavailable {
			t.Errorf("while the node lags: %v", err)
		}
		time.AfterFunc(catchUpTime/2, release)
		_, err := thief.propose(t.Context(), command)
		if denial, _ := errors.AsType[recheck.Denial](err); !errors.Is(denial.Err, errTokenRevoked) {
			t.Errorf("when the node catches up: %v", err)
		}
		if hasTenant(c.leader, "stolen") {
			t.Error("the revoked token has written")
		}

		other := putTenant("other")
		other.Idempotency = &fsmpb.IdempotencyKey{Key: "key", RequestHash: []byte("other")}
		if applied(t, c.follower, other).GetReplayed() {
			t.Error("the command that was turned back has used its idempotency key")
		}
	})
}

// A node without any state accepts every signed token.
func TestCheckInAnEmptyStateIsTurnedBack(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		c.lag(t)
		applied(t, c.leader, revokeToken("ci"))
		ctx := recheck.With(t.Context(), func() (uint64, error) { return 0, nil })
		if _, err := c.follower.Propose(ctx, putTenant("stolen")); fsm.CodeOf(err) != fsm.CodeUnavailable {
			t.Errorf("the write ended with %v", err)
		}
	})
}

func TestLagWithoutAChangeOfAccessTurnsNothingBack(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		c.lag(t)
		proposeOnce(t, c.leader, "unseen")
		job := &tokenHolder{node: c.follower, token: "ci"}
		if _, err := job.propose(t.Context(), putTenant("written")); err != nil || job.checks.Load() != 1 {
			t.Errorf("the write ended with %v after %d checks", err, job.checks.Load())
		}

		index, err := c.follower.AccessIndex(t.Context())
		if err != nil || index > c.follower.State().Index() {
			t.Errorf("the access index is %d, and the node is at %d: %v", index, c.follower.State().Index(), err)
		}
		revoked := applied(t, c.leader, revokeToken("ci")).GetIndex()
		if index, err := c.follower.AccessIndex(t.Context()); err != nil || index < revoked {
			t.Errorf("the access index is %d after a revocation at %d: %v", index, revoked, err)
		}
	})
}

func TestConstantChangesOfAccessStarveNoWrite(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		checks := 0
		ctx := recheck.With(t.Context(), func() (uint64, error) {
			checks++
			index := c.follower.State().Index()
			applied(t, c.leader, issueToken(fmt.Sprint("other-", checks))) // outdates every check
			return index, nil
		})
		if _, err := c.follower.Propose(ctx, putTenant("written")); err != nil || checks != 2 {
			t.Errorf("the write ended with %v after %d checks", err, checks)
		}
	})
}

func TestExemptionEndsWithTheTerm(t *testing.T) {
	simulated(t, func(t *testing.T) {
		c := newAccessCluster(t)
		term := c.leader.Term()
		for checkedIn, wantPassed := range map[uint64]bool{term - 1: false, term: true} {
			x := &proposal{access: accessCheck{index: 1, term: checkedIn}, done: make(chan outcome, 1)}
			passed := len(c.leader.rt.Load().proposer.turnBackOutdated(term, []*proposal{x})) == 1
			if passed != wantPassed {
				t.Errorf("turned back in term %d, resent in term %d: passed is %t", checkedIn, term, passed)
			}
		}
	})
}

func TestRevocationSurvivesTheCrashOfAllNodes(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, nil)
		upAll(sites)
		awaitReady(t, sites...)
		alone := leader(t, sites)
		applied(t, alone.node, issueToken("ci"))
		applied(t, alone.node, revokeToken("ci"))
		alone.kill()
		for _, s := range sites {
			s.kill()
		}

		alone.cfg.StaleAfter = time.Second
		n := alone.up()
		testkit.Until(t, "the node is stale", n.Stale)
		if _, valid := n.State().Access().Token("ci"); valid {
			t.Error("the token is valid again")
		}
	})
}

func TestStartingAlwaysEnds(t *testing.T) {
	for name, c := range map[string]struct {
		staleAfter, want time.Duration
		isWiped, hangs   bool
	}{
		"with its own log":      {staleAfter: 5 * time.Second, want: 5 * time.Second},
		"without stale-after":   {want: ownLogAfter},
		"without any state":     {staleAfter: 5 * time.Second, want: 5 * time.Second, isWiped: true},
		"with a log that hangs": {want: ownLogAfter, hangs: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites := newSites(t, 3, nil)
				upAll(sites)
				awaitReady(t, sites...)
				if _, starting := sites[0].node.Starting(); starting {
					t.Error("a ready node is starting")
				}
				settled(t, sites, propose(t, sites[0].node, "acme").GetIndex())
				for _, s := range sites {
					s.kill()
				}

				alone, b := sites[0], &brake{}
				alone.cfg.StaleAfter = c.staleAfter
				alone.deps.Observers = []Observer{b}
				if c.isWiped {
					alone.wipe()
				}
				n := alone.up()
				time.Sleep(time.Second)
				if remaining, starting := n.Starting(); !starting || remaining != c.want-time.Second {
					t.Errorf("after a second: starting is %t, for %s", starting, remaining)
				}
				if c.hangs {
					b.engage(t)
					time.Sleep(ownLogLimit)
				}
				time.Sleep(c.want)
				if _, starting := n.Starting(); starting || hasTenant(n, "acme") == c.isWiped {
					t.Errorf("afterwards: starting is %t, and the state is at index %d", starting, n.State().Index())
				}
			})
		})
	}
}
