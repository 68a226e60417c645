//go:build full

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// reboot kills the agent and its Envoy, runs meanwhile, and starts the agent again.
func (m *shopMachine) reboot(meanwhile func()) {
	m.t.Helper()
	envoy := m.await("Envoy runs", func(s shopStatus) bool { return len(s.Instances) == 1 }).envoy("active")
	m.agent.Kill()
	envoy.signal(m.t, syscall.SIGKILL)
	// The test is the init process of its namespace, so it inherits the orphan.
	if _, err := syscall.Wait4(envoy.PID, nil, 0, nil); err != nil {
		m.t.Fatal(err)
	}
	meanwhile()
	m.startAgent()
}

// rebootIntoCache reboots the machine while no node responds.
func (m *shopMachine) rebootIntoCache(situation string, meanwhile func()) shopEnvoy {
	m.t.Helper()
	var start time.Time
	m.reboot(func() {
		meanwhile()
		start = time.Now()
	})
	m.awaitShop()
	m.t.Logf("%s: first HTTPS response after %s", situation, time.Since(start).Round(time.Millisecond))
	return m.await("Envoy serves the cache", func(s shopStatus) bool { return s.live() && s.Facts.Envoy.FromCache }).envoy("active")
}

func (m *shopMachine) awaitConnected() shopEnvoy {
	m.t.Helper()
	return m.await("Envoy is connected to the node", func(s shopStatus) bool {
		return s.live() && !s.Facts.Envoy.FromCache && s.envoy("active").Connected
	}).envoy("active")
}

func TestAgentColdStart(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	if err := syscall.Mount("tmpfs", m.dir, "tmpfs", 0, "size=16m,mode=0700"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(m.dir, syscall.MNT_DETACH) })
	m.ecpctl("", "apply", "--fleet", "edge", "-R", "-f", corpus, "--force")
	m.apply(onDemand(10000, "", "vhds: {config_source: "+ownSource(false)+"}") + hostYAML("blog", "[blog.example.com]", "blog"))
	m.apply(emptyGateway(9876))
	first := m.join(m.newest)
	const resources, changes = "listeners_active|active_clusters", "_modified$|_removed$|in_place_updated$|update_rejected$"
	want, cache := first.envoy("active").stat(t, resources), filepath.Join(m.dir, "data/private/snapshot")
	if info, err := os.Stat(cache); err != nil || info.Mode() != 0o600 {
		t.Fatalf("the cache: %v, %v", info, err)
	}

	t.Log("The node is stopped, and the disk is full.")
	m.node.Kill()
	ballast := filepath.Join(m.dir, "ballast")
	envoy := m.rebootIntoCache("with the corpus", func() {
		if err := os.WriteFile(ballast, make([]byte, 16<<20), 0o600); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("fill the disk: %v", err)
		}
	})
	if got := envoy.stat(t, resources); got != want {
		t.Errorf("Envoy has %d listeners and clusters from the cache, but had %d from the node", got, want)
	}
	if err := errors.Join(hostSays(10000, "blog.example.com", "blog"), hostSays(9876, "unknown.test", ""), os.Remove(ballast)); err != nil {
		t.Error(err)
	}

	t.Log("The node takes over without resending or draining anything.")
	m.withoutFailures(func() {
		secrets := envoy.stat(t, "sds.shop.update_success")
		m.startNode()
		m.awaitConnected()
		m.apply(emptyCluster("after-handback"), "--wait")
		if changed := envoy.stat(t, changes); changed != 0 || envoy.stat(t, "sds.shop.update_success") != secrets {
			t.Errorf("the handback changed %d resources, or resent the secret", changed)
		}
	})

	t.Log("A revision that crashes Envoy is rolled back, and is not cached.")
	m.applyUnstable(emptyCluster("crashes-envoy"))
	// If the node or Envoy is slow, the agent serves the cache, and the node sees no restart.
	const maxReboots = 5
	for reboots, restarts := 0, 0; restarts < 2; reboots++ {
		if reboots == maxReboots {
			t.Fatal("Envoy keeps starting from the cache although the node is running")
		}
		testkit.Until(t, "Envoy has the revision", func() bool { return m.awaitConnected().stat(t, resources) == want+2 })
		m.reboot(func() {})
		m.awaitConnected()
		if !strings.Contains(readText(t, m.agent.LogFile()), "no configuration from a node") {
			restarts++
		}
	}
	if r := m.awaitRollout("Degraded"); !strings.Contains(r.Reason, "restarted twice") {
		t.Errorf("%+v", r)
	}
	if strings.Contains(readText(t, cache), "crashes-envoy") {
		t.Error("the cache has an unstable revision")
	}

	t.Log("A corrupt cache is reported, is not used, and is replaced.")
	m.reboot(func() {
		_ = m.node.Signal(syscall.SIGSTOP)
		if err := os.Truncate(cache, 1000); err != nil {
			t.Fatal(err)
		}
	})
	m.await("the cache is reported", func(s shopStatus) bool {
		corrupt := func(problem string) bool { return strings.Contains(problem, "truncated or corrupt") }
		return s.Facts.Cache == nil && slices.ContainsFunc(s.Facts.Problems, corrupt) &&
			s.Facts.Envoy != nil && s.Facts.Envoy.State == "pre_initializing"
	})
	_ = m.node.Signal(syscall.SIGCONT)
	m.await("the cache is replaced", func(s shopStatus) bool { return s.live() && s.Facts.Cache != nil && len(s.Facts.Problems) == 0 })

	t.Log("no-cache deletes the cache.")
	m.agent.Kill()
	m.addSetting("no-cache: true")
	m.startAgent()
	m.await("the cache is deleted", func(s shopStatus) bool { return s.Facts.Cache == nil })
	if _, err := os.Stat(cache); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the cache still exists: %v", err)
	}
}

// TestAgentFallsBack covers the ways in which the nodes can fail an Envoy, using the oldest version. It
// logs the figures for docs/reference/benchmarks.md.
func TestAgentFallsBack(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	s := m.join(m.oldest)
	memory := regexp.MustCompile(`(VmRSS|RssAnon):.*`)
	t.Logf("the agent's memory: %s", memory.FindAllString(readText(t, fmt.Sprintf("/proc/%d/status", s.AgentPID)), -1))
	m.rebootIntoCache("the node does not respond", func() { _ = m.node.Signal(syscall.SIGSTOP) })
	m.rebootIntoCache("the node refuses connections", m.node.Kill)

	t.Log("The node responds to the agent but gives Envoy nothing, and the agent dies meanwhile.")
	m.startNode()
	m.ecpctl("", "agents", "remove", "edge-1", "-m", "by mistake")
	m.reboot(func() {})
	m.await("Envoy waits", func(s shopStatus) bool { return s.Facts.Envoy != nil })
	m.crashAgent()
	m.awaitShop()
}
