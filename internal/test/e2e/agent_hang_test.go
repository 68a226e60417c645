//go:build full

package e2e

import (
	"fmt"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// awaitOutput repeats an ecpctl command until its output has the text.
func (m *shopMachine) awaitOutput(text string, args ...string) {
	m.t.Helper()
	testkit.Eventually(m.t, fmt.Sprintf("ecpctl %s prints %q", args[0], text), func() error {
		if out, _ := m.command("ecpctl", args...).CombinedOutput(); !strings.Contains(string(out), text) {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
}

// The agent's own tests cover hung threads, with shorter limits.
func TestAgentReplacesStoppedEnvoy(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.join(m.oldest).envoy("active").signal(t, syscall.SIGSTOP)
	m.awaitOutput("killed because of a hung process", "agents", "get", "edge-1")
	m.awaitShop()
	m.awaitOutput("online", "agents", "list")
	m.awaitOutput(`"hang": "process"`, "agents", "list", "-o", "json") // from the replicated state
	m.begin("status").wait(0, "killed because of a hung process")
}

func TestAgentSurvivesPausedMachine(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	envoy := m.join(m.newest).envoy("active")
	_ = m.agent.Signal(syscall.SIGSTOP)
	envoy.signal(t, syscall.SIGSTOP)
	time.Sleep(22 * time.Second) // longer than the limit for a hung process
	_ = m.agent.Signal(syscall.SIGCONT)
	time.Sleep(time.Second) // The agent happens to run first.
	envoy.signal(t, syscall.SIGCONT)
	m.expectEnvoy(envoy)
}

func TestAgentKeepsHungEnvoy(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.join(m.newest)
	token := strings.TrimSpace(m.ecpctl("", "join-tokens", "create", "again", "--fleet", "edge"))
	for _, flags := range [][]string{{"--keep-hung"}, nil} {
		m.begin(append([]string{"join", token}, flags...)...).wait(0, "already joined")
	}
	if settings := readText(t, filepath.Join(m.dir, "config.yaml")); !strings.Contains(settings, "keep-hung: true") {
		t.Errorf("the setting was lost:\n%s", settings)
	}
	m.applyUnstable(emptyCluster("meanwhile"))
	m.await("Envoy is live", shopStatus.live).envoy("active").signal(t, syscall.SIGSTOP)
	m.awaitOutput("envoy_unresponsive", "agents", "list")
	m.awaitOutput("Envoy does not respond", "proxies")
	m.awaitOutput("Envoy does not respond on edge-1", "top")
	m.begin("status").wait(1, "keeps a hung Envoy", "restart --allow-downtime")

	t.Log("A rollout does not prevent replacing it.")
	m.begin("restart").wait(1, "it does not respond", "--allow-downtime")
	m.begin("restart", "--allow-downtime", "--bake", "0").wait(0, "is now active")
	m.awaitShop()
	m.awaitOutput("online", "agents", "list")
}
