package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/transport"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// scenario runs a fixed schedule on three nodes.
func scenario(t *testing.T, do func(s *simulation) error) {
	t.Helper()
	scenarioWith(t, simPlan{hosts: 3, founders: 3, timers: Timers{Commit: 150 * time.Millisecond}}, do)
}

// scenarioWith runs a fixed schedule on the nodes of a plan.
func scenarioWith(t *testing.T, plan simPlan, do func(s *simulation) error) {
	t.Helper()
	simulated(t, func(t *testing.T) {
		dir := t.TempDir()
		s := newSimulation(1, dir, plan)
		defer s.end()
		s.down(func(*simHost) {}, s.hosts...)()
		err := s.found()
		if err == nil {
			err = do(s)
		}
		if err = errors.Join(append(s.checks.errs, err)...); err != nil {
			path, failed := s.trace.save(simArtifacts(), 1)
			t.Error(err, failed, path)
		}
	})
}

// until waits in simulated time.
func until(what string, ok func() bool) error {
	for began := time.Now(); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > simPatience {
			return fmt.Errorf("not within %s: %s", simPatience, what)
		}
	}
	return nil
}

// The leader transfers the leadership to a follower that hangs, tries it again, and is
// deposed. Raft still believes in that transfer: when it leads again, it refuses
// everything.
func TestStuckTransferDoesNotStopWrites(t *testing.T) {
	scenario(t, func(s *simulation) error {
		lead := s.target(simLeader)
		to := s.hosts[0]
		if to == lead {
			to = s.hosts[1]
		}
		cut := func(links []simLink, on bool) { s.net.change(links, func(w *simWeather) { w.cut = on }) }
		transfer := func(h *simHost) {
			ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
			defer cancel()
			s.trace.note(h.id, "is to lead: %v", lead.node.node.TransferLeadership(ctx, h.id))
		}
		// The follower lacks an entry, so that a transfer has to wait for it.
		cut([]simLink{{lead.id, to.id}}, true)
		if err := s.writeAt(lead, "missed"); err != nil {
			return err
		}
		transfer(to)
		transfer(to)
		away := linksBetween([]string{lead.id}, s.ids())
		cut(away, true)
		if err := until("it is deposed", func() bool { return !lead.node.node.IsLeader() }); err != nil {
			return err
		}
		time.Sleep(20 * time.Second)
		cut(away, false)
		for began := time.Now(); !lead.node.node.IsLeader(); time.Sleep(time.Second) {
			if time.Since(began) > simPatience {
				return errors.New("it never leads again")
			}
			transfer(lead)
		}
		time.Sleep(10 * time.Second)
		ctx, end := context.WithTimeout(context.Background(), simAttempt)
		defer end()
		if _, err := lead.node.node.Propose(ctx, putTenant("after")); err != nil {
			return fmt.Errorf("it leads, and refuses: %w", err)
		}
		return nil
	})
}

// writeAt writes on one node.
func (s *simulation) writeAt(h *simHost, name string) error {
	ctx, cancel := context.WithTimeout(context.Background(), simAttempt)
	defer cancel()
	r, err := h.node.node.Propose(ctx, putTenant(name))
	if err != nil {
		return err
	}
	return fsm.ResultError(r)
}

// A node that starts on a failed disk leaves Raft, and can be stopped.
func TestStartOnAFailedDisk(t *testing.T) {
	scenario(t, func(s *simulation) error {
		h := s.hosts[0]
		s.down((*simHost).crash, h)
		h.disk.Load().set(func(d *simDisk) { d.fail = fmt.Errorf("simulated: %w", syscall.EIO) })
		if err := h.start(); err != nil {
			return err
		}
		if err := until("it has left Raft", func() bool { return h.node.node.failed.Load() != nil }); err != nil {
			return err
		}
		began := time.Now()
		s.down((*simHost).crash, h)
		if took := time.Since(began); took > time.Minute {
			return fmt.Errorf("it took %s to stop", took)
		}
		return nil
	})
}

// A leader that is cut off is replaced when its timeout has passed: no node waits for a
// longer timer of Raft, and candidates do not split the votes.
func TestLostLeaderIsReplacedAtOnce(t *testing.T) {
	scenario(t, func(s *simulation) error {
		for range short.Count(100) {
			lead := s.target(simLeader)
			away := linksBetween([]string{lead.id}, s.ids())
			s.net.change(away, func(w *simWeather) { w.cut = true })
			began := time.Now()
			replaced := func() bool {
				return slices.ContainsFunc(s.hosts, func(h *simHost) bool { return h != lead && h.node.node.IsLeader() })
			}
			if err := until("another one leads", replaced); err != nil {
				return err
			}
			if took, most := time.Since(began), lead.node.node.cfg.Heartbeat*6/5+2*transport.GiveWay+50*time.Millisecond; took > most {
				return fmt.Errorf("it took %s, more than %s", took, most)
			}
			s.net.change(away, func(w *simWeather) { w.cut = false })
			time.Sleep(5 * time.Second)
		}
		return nil
	})
}
