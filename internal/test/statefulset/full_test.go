//go:build full

package statefulset

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The tests in this file are not parallel. They allow no failed request, and two clusters with 1000
// proxies saturate two cores, which delays elections by several seconds.

// Planned changes, with 1000 proxies.
func TestStatefulSet(t *testing.T) {
	if !isolate(t) {
		return
	}
	w := newWorld(t, rendered(t), 1000)
	w.run(
		scenario{"rolling update while a fourth pod comes", true, func(w *world) {
			w.update(0)
			w.set.scale(4)
		}},
		scenario{"scaled to 5", true, func(w *world) { w.set.scale(5) }},
	)
	w.runInSoak(scenario{"scaled to 7", true, func(w *world) { w.set.scale(7) }})
	w.run(scenario{"scaled to 3, several pods deleted at once", true, func(w *world) { w.set.scale(3) }})
	// The rolling update also replaces every pod, and TestOrderedReady checks the disruption budget.
	w.runInSoak(scenario{"evictions", true, evictAll})
	// TestManifests in internal/test/kubernetes also stops and reverts such an update.
	w.runInSoak(scenario{"update to a pod that does not get ready, and back", true, updateWrongly})
}

// Crashes and lost machines, with 1000 proxies. The cluster has been larger before.
func TestStatefulSetFailures(t *testing.T) {
	if !isolate(t) {
		return
	}
	w := newWorld(t, rendered(t), 1000)
	w.run(
		scenario{"scaled to 4", true, func(w *world) { w.set.scale(4) }},
		scenario{"scaled back to 3", true, func(w *world) { w.set.scale(3) }},
	)
	// internal/test/faults also kills, stops and wipes nodes, and TestPod and TestHangingProgram
	// cover the restart of a container.
	w.runInSoak(
		scenario{"leader's program killed", true, func(w *world) { w.again(w.leader(), syscall.SIGKILL) }},
		scenario{"leader's machine lost", true, func(w *world) { w.lose(w.leader(), false) }},
		scenario{"follower's machine lost with its volume", true, func(w *world) { w.lose(w.follower(), true) }},
		scenario{"leader's program hangs", true, func(w *world) { w.again(w.leader(), syscall.SIGSTOP) }},
	)
	w.run(
		scenario{"leader's machine lost with its volume", true, func(w *world) { w.lose(w.leader(), true) }},
		scenario{"all pods killed together", false, killAll},
	)
}

// updateWrongly rolls out a template whose pods never get ready. The update must
// stop at the first pod until the template is reverted.
func updateWrongly(w *world) {
	good := w.set.wanted()
	bad := good.DeepCopy()
	bad.Spec.Containers[0].ReadinessProbe.HTTPGet.Path = "/nowhere"
	w.set.roll(bad, 0)
	testkit.Eventually(w.t, "the highest pod is of the bad revision", func() error {
		if p := w.set.pod(2); p == nil || p.terminating() || p.template != bad {
			return errors.New("not yet")
		}
		return nil
	})
	time.Sleep(20 * time.Second)
	for i, p := range w.set.all() {
		if (p.template == bad) != (i == 2) || p.ready() != (i != 2) {
			w.t.Errorf("%s: has the bad revision: %v, ready: %v", p.name, p.template == bad, p.ready())
		}
	}
	w.set.roll(good, 0)
}

// evictAll evicts every pod, as when all machines are drained at once. The budget
// allows only one eviction at a time.
func evictAll(w *world) {
	refused := 0
	for _, p := range w.set.all() {
		testkit.Eventually(w.t, "evict "+p.name, func() error {
			err := w.set.evict(p)
			if errors.Is(err, errBudget) {
				refused++
				time.Sleep(200 * time.Millisecond)
			}
			return err
		})
	}
	if refused == 0 {
		w.t.Error("the disruption budget refused no eviction")
	}
}

// again sends a signal to a pod's program; the program must restart in the same
// pod. SIGKILL ends it at once. After SIGSTOP, the liveness probe detects that
// the program hangs. It ignores SIGTERM then, and is killed when its grace period
// ends.
func (w *world) again(p *pod, signal syscall.Signal) {
	w.t.Helper()
	pid := p.process()
	if err := p.signal(signal); err != nil {
		w.t.Error(err)
	}
	testkit.Eventually(w.t, p.name+" is started again", func() error {
		if p.process() == pid {
			return errors.New("the old process is still there")
		}
		return nil
	})
	if faults, restarts := w.set.taken(); len(restarts) != 1 || len(faults) != 0 {
		w.t.Errorf("restarts: %q, faults: %q", restarts, faults)
	}
}

// lose simulates the loss of a pod's machine. After a while Kubernetes notices,
// and the pod starts on another machine, with its volume or with an empty one.
func (w *world) lose(p *pod, wiped bool) {
	if err := p.vanish(); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(unnoticed)
	if wiped {
		if err := w.set.wipe(p); err != nil {
			w.t.Fatal(err)
		}
	}
	p.bury()
}

func (w *world) follower() *pod {
	leader := w.leader()
	for _, p := range w.set.all() {
		if p != leader {
			return p
		}
	}
	return leader
}

// leader returns the pod of the leader.
func (w *world) leader() (leader *pod) {
	w.t.Helper()
	testkit.Eventually(w.t, "a pod leads", func() error {
		for _, p := range w.set.all() {
			if said, err := w.asks(p); err == nil && said.Leader == p.name {
				leader = p
				return nil
			}
		}
		return errors.New("no pod reports that it leads")
	})
	return leader
}
