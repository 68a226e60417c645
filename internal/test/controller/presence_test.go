//go:build full

package controller

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// absenceGrace is how long a Gateway stays programmed without a proxy.
const absenceGrace = 30 * time.Second

func TestProgrammedNeedsAProxy(t *testing.T) {
	s := running(t)
	s.waitUntilStable()
	programmed := func() string {
		return meta.FindStatusCondition(get[object](s, "Gateway/edge").Status.Conditions, "Programmed").String()
	}
	before, killed := programmed(), time.Now()
	s.envoy.Kill()
	testkit.Until(t, "the condition changes", func() bool { return programmed() != before })
	if elapsed := time.Since(killed); elapsed < absenceGrace {
		t.Errorf("the condition has changed after %s, so a restart would make it flap", elapsed)
	}
	s.wantCondition("Gateway/edge", "Programmed=False Pending", "no proxy")
	s.wantCondition("Gateway/edge", "http.Programmed=False Pending")

	// A new leader does not start the grace period again.
	before = programmed()
	s.restart()
	testkit.Until(t, "the new controller has reconciled", func() bool { return s.controller.metric(`reconciles_total{queue="reports"}`) > 0 })
	time.Sleep(time.Second)
	if after := programmed(); after != before {
		t.Errorf("the condition has changed from %s to %s", before, after)
	}
	s.startProxy("successor")
	s.wantCondition("Gateway/edge", "Programmed=True")
}

// staysProgrammed checks that the condition does not change during a disruption, even briefly, unless
// the machine is so slow that the disruption outlasts the grace period.
func (s *scenario) staysProgrammed(disruption func()) {
	s.Helper()
	programmed := func() *metav1.Condition {
		return meta.FindStatusCondition(get[object](s, "Gateway/edge").Status.Conditions, "Programmed")
	}
	s.wantCondition("Gateway/edge", "Programmed=True")
	before := programmed()
	time.Sleep(time.Until(before.LastTransitionTime.Add(time.Second))) // it has whole seconds
	began := time.Now()
	disruption()
	s.addRoute(fmt.Sprint("after-", scenarios.Add(1)))
	if after := programmed(); *after != *before && time.Since(began) < absenceGrace {
		s.Errorf("the condition has changed from %s to %s", before, after)
	}
}

func (s *scenario) wantProxies(n int) {
	s.Helper()
	testkit.Until(s, fmt.Sprint(n, " connected proxies"), func() bool { return s.state().Connected == n })
}

// prolongAbsence gives the controller time to see the fleet without proxies.
func (s *scenario) prolongAbsence() {
	s.Helper()
	s.wantProxies(0)
	time.Sleep(2 * time.Second)
}

// With a single node, the proxy has nowhere else to go, and the controller loses its API too.
func TestProgrammedThroughNodeRestart(t *testing.T) {
	t.Parallel()
	options := nodeOptions(t.TempDir())
	options.Nodes = 1
	s := newScenario(t, local.TestCluster(t, options)).run()
	for _, stop := range []func(){
		func() { s.ok(nil, s.nodes.Nodes[0].Stop(t.Context())) },
		func() { s.nodes.Nodes[0].Kill() },
	} {
		s.staysProgrammed(func() {
			s.ok(nil, s.envoy.Signal(syscall.SIGSTOP)) // like a long reconnection backoff
			stop()
			s.ok(nil, s.nodes.Start(t.Context()))
			s.prolongAbsence()
			s.ok(nil, s.envoy.Signal(syscall.SIGCONT))
			s.wantProxies(1)
		})
	}
}

func TestProgrammedThroughProxyReplacement(t *testing.T) {
	s := running(t)
	// A single pod is deleted before its successor starts.
	s.staysProgrammed(func() {
		s.envoy.Kill()
		s.prolongAbsence()
		s.startProxy("old-0")
		s.wantProxies(1)
	})

	// A rolling update, with a new route after each pod.
	old := []*launch.Envoy{s.envoy}
	old = append(old, s.startProxy("old-1"))
	s.wantProxies(2)
	for i, envoy := range old {
		s.staysProgrammed(func() {
			s.startProxy(fmt.Sprint("new-", i))
			s.wantProxies(3)
			s.ok(nil, envoy.Stop(t.Context()))
			s.wantProxies(2)
		})
	}
}
