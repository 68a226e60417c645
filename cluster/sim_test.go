package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	goruntime "runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/history"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// simulation is a cluster of real nodes with a simulated network and simulated disks, in
// simulated time, with clients and faults. Only what environment replaces is not real: disks,
// sockets, gossip and gRPC.
//
//   - A message of Raft may be late, lost, held back by a cut, or repeated, even if its sender is
//     gone. RPCs are not repeated, because TCP does not do that either.
//   - A disk writes all of a batch or nothing. After a crash, each write that was in progress is
//     either there or not, whatever happened to the others.
//   - Disks may be reverted to an earlier copy (revertDisks). The archive is in memory (simArchive).
//   - Suspended processes, backups and damage on disk are not simulated.
//
// simChecks and package history say what must hold. When the faults are over, all nodes must
// recover.
type simulation struct {
	seed    uint64
	dir     string
	plan    simPlan
	net     *simNet
	hosts   []*simHost
	trace   *simTrace
	checks  *simChecks
	history *history.Recorder
	// final is the state at the end, nil if it was not reached.
	final *fsm.State
	wiped atomic.Bool

	archive *simArchive
	// archived is the archive's history at the end.
	archived []*fsmpb.Event
	reverts  simReverts
}

func newSimulation(seed uint64, dir string, plan simPlan) *simulation {
	s := &simulation{seed: seed, dir: dir, plan: plan, trace: newSimTrace(), checks: newSimChecks(), history: history.New()}
	s.archive = &simArchive{epochs: map[string]*simEpoch{}}
	s.reverts.busy = newChanMutex()
	s.net = newSimNet(rand.New(rand.NewPCG(seed, 2)), s.trace)
	for i := range plan.hosts {
		h := &simHost{sim: s, id: fmt.Sprintf("n%d", i), busy: newChanMutex()}
		h.disk.Store(newSimDisk(s.net, plan.forgets))
		s.hosts = append(s.hosts, h)
	}
	return s
}

func (s *simulation) ids() (ids []string) {
	for _, h := range s.hosts {
		ids = append(ids, h.id)
	}
	return ids
}

// mayWipe allows one disk of the initial members to be wiped: two could be a majority.
func (s *simulation) mayWipe() bool {
	return s.wiped.CompareAndSwap(false, true)
}

// target returns the host of a step.
func (s *simulation) target(i int) *simHost {
	if i != simLeader {
		return s.hosts[i]
	}
	for _, h := range s.hosts {
		if x := s.net.at(h.id); x != nil && x.node.IsLeader() {
			return h
		}
	}
	return s.hosts[0]
}

const (
	// simPatience is how long the cluster may take to recover when all faults are over.
	simPatience = 2 * time.Minute
	simEternity = 20 * time.Minute
	simClients  = 3
)

// run runs the plan and stops everything.
func (s *simulation) run() {
	defer s.end()
	defer time.AfterFunc(simEternity, func() {
		path, err := s.trace.save(simArtifacts(), s.seed)
		debug.SetTraceback("all") // shows which goroutine hangs
		panic(fmt.Sprintf("seed %d goes on for ever: %s, %v", s.seed, path, err))
	}).Stop()
	s.down(func(*simHost) {}, s.hosts...)()
	if err := s.found(); err != nil {
		s.checks.broken("found the cluster: %w", err)
		return
	}
	defer s.runArchive()()
	ctx, cancel := context.WithCancel(context.Background())
	clients := make(chan struct{}, simClients)
	for i := range simClients {
		go func() {
			newSimClient(s, i).run(ctx)
			clients <- struct{}{}
		}()
	}
	go s.watchStalls(ctx)
	go s.watchStates(ctx)
	s.faults()
	s.settle(cancel, clients)
	if s.final != nil {
		s.awaitArchive()
		s.awaitAgreement()
	}
	if s.final != nil && s.plan.settled != nil {
		if err := s.plan.settled(s); err != nil {
			s.checks.broken("%w", err)
		}
	}
}

// faults begins and ends all faults of the plan.
func (s *simulation) faults() {
	done := make(chan struct{}, len(s.plan.steps))
	for _, step := range s.plan.steps {
		time.Sleep(step.after)
		h := s.target(step.target)
		s.trace.note(h.id, "%s", step)
		go func() {
			end := step.fault.begin(s, h, step.salt)
			time.Sleep(step.hold)
			end()
			s.trace.note(h.id, "end of %s", step.fault.name)
			done <- struct{}{}
		}()
	}
	for range s.plan.steps {
		<-done
	}
}

// found creates what the clients write to.
func (s *simulation) found() error {
	for i := range simKeys {
		c := &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: fsm.DefaultTenant, Name: simFleet(i)}}}
		if _, err := s.write(c, simFleet(i)); err != nil {
			return err
		}
	}
	return nil
}

// write repeats a write until simPatience is over.
func (s *simulation) write(c *fsmpb.Command, key string) (uint64, error) {
	c.Idempotency = &fsmpb.IdempotencyKey{Key: key, RequestHash: []byte(key)}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(context.Background(), simAttempt)
		err := errors.New("nobody is there")
		var r *fsmpb.Result
		if x := s.net.at(s.hosts[0].id); x != nil {
			r, err = x.node.Propose(ctx, c)
		}
		cancel()
		if err == nil {
			return r.GetIndex(), fsm.ResultError(r)
		}
		if time.Since(began) > simPatience {
			return 0, err
		}
	}
}

// settle ends all faults and stops the clients, then waits until every node is ready and
// has applied a last write.
func (s *simulation) settle(stop func(), clients <-chan struct{}) {
	s.net.change(linksBetween(s.ids(), s.ids()), func(w *simWeather) { *w = simWeather{latency: simLatency} })
	for _, h := range s.hosts {
		h.disk.Load().heal()
	}
	s.down(func(h *simHost) { // restarts the nodes that have given up
		if x := h.node; x != nil && (x.ctx.Err() != nil || x.node.failed.Load() != nil) {
			h.crash()
		}
	}, s.hosts...)()
	time.Sleep(time.Second)
	stop()
	for range simClients {
		<-clients
	}
	s.trace.note("", "all is whole, nobody writes")
	s.followTimeAdvice()
	index, err := s.write(putTenant("last"), "last")
	if err != nil {
		s.checks.broken("a last write: %w", err)
		return
	}
	for _, h := range s.hosts {
		ctx, cancel := context.WithTimeout(context.Background(), simPatience)
		st, err := h.node.node.WaitApplied(ctx, index)
		for err == nil && !h.node.node.Ready() && ctx.Err() == nil {
			time.Sleep(50 * time.Millisecond)
		}
		err = errors.Join(err, ctx.Err())
		cancel()
		if err != nil {
			s.checks.broken("%s does not come back: %w: %v", h.id, err, h.node.node.Health())
			continue
		}
		s.checks.same(h.id, h.node.node.State())
		s.checkLogTime(h, st)
		s.final = st
	}
}

// end stops all nodes and messages.
func (s *simulation) end() {
	s.each(s.hosts, func(h *simHost) {
		h.disk.Load().heal()
		if h.node != nil {
			h.node.stop()
			h.end()
		}
	})
	close(s.net.closed)
	s.net.wg.Wait()
}

// bubble runs do in simulated time. It ignores the goroutines that Raft leaves behind in a leadership
// transfer: its own, when it loses the leadership at the wrong moment (see establishLeadership), and the
// one that waits for the result, which Raft never delivers if it shuts down first.
func bubble(t *testing.T, do func(t *testing.T)) {
	t.Helper()
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		stacks := make([]byte, 16<<20)
		stacks = stacks[:goruntime.Stack(stacks, true)]
		leaked := strings.Contains(fmt.Sprint(r), "blocked goroutines remain")
		inTransfer := bytes.Contains(stacks, []byte("raft.(*Raft).leadershipTransfer(")) ||
			bytes.Contains(stacks, []byte("cluster.waitFuture.func1("))
		if !leaked || !inTransfer {
			panic(r)
		}
	}()
	synctest.Test(t, do)
}

// simulated runs a test in simulated time, in parallel to others. The speed of the machine does
// not matter. Only sockets and gossip are replaced, see wires. Code that holds a lock for long
// must use chanMutex, or time stops.
func simulated(t *testing.T, test func(t *testing.T)) {
	t.Helper()
	t.Parallel()
	bubble(t, func(t *testing.T) {
		// Runs last: goroutines that still wait for a lost node give up.
		t.Cleanup(func() { time.Sleep(time.Minute) })
		test(t)
	})
}

// simArtifacts is the folder for the traces of failures.
func simArtifacts() string {
	if dir := os.Getenv("CLUSTER_SIM_DIR"); dir != "" {
		return dir
	}
	return filepath.Join(os.TempDir(), "ecp-simulation")
}

// simulate runs one schedule and returns what is wrong. The trace is then in a file.
func simulate(t *testing.T, seed uint64, plan simPlan, artifacts string) (err error) {
	t.Helper()
	var s *simulation
	dir := t.TempDir()
	bubble(t, func(*testing.T) {
		s = newSimulation(seed, dir, plan)
		s.run()
	})
	if err := s.verdict(filepath.Join(artifacts, fmt.Sprintf("history-%d.html", seed))); err != nil {
		trace, failed := s.trace.save(artifacts, seed)
		return errors.Join(err, failed, fmt.Errorf("what happened: %s", trace))
	}
	return nil
}

// TestSimulation runs random schedules, each with a seed. ECP_SEED=7 begins with seed 7. A seed
// repeats the faults, but not Raft's own timeouts, so one seed is many runs. After a failure the
// trace of all messages, faults, calls and log lines is in simArtifacts. make simulate
// SCHEDULES=n runs more schedules.
func TestSimulation(t *testing.T) {
	schedules := short.Tiers{Quick: 1, Race: 5, Full: 25, Soak: 4000} // in each of five parts of the soak
	for seed := range schedules.Seeds(t) {
		t.Run("seed="+strconv.FormatUint(seed, 10), func(t *testing.T) {
			t.Parallel()
			if err := simulate(t, seed, planOf(seed), simArtifacts()); err != nil {
				t.Error(err)
			}
		})
	}
}
