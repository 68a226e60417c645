//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// The node that is asked, the one with the proxy's stream and the one with its log may all differ.
func TestProbeThroughEveryNode(t *testing.T) {
	t.Parallel()
	s := &visitedSite{startCluster(t, 3, ""), freePorts(t, 1)[0], launch.Loopback(startUpstream(t, "app"))}
	s.ecpctl(0, "", "create", "fleet", "edge")
	s.ecpctl(0, "", "expose", "app.localhost", s.backend, "--no-tls", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(s.port))
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	testkit.Until(t, "the site works", func() bool { return s.visit() == http.StatusOK })
	for _, url := range s.urls {
		testkit.Eventually(t, "a probe through "+url, func() error {
			out, err := s.shell("ecpctl --server " + url + " sites probe app.localhost").CombinedOutput()
			if err != nil || !strings.Contains(string(out), "responds with 200") {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}

func TestAgentRestartsDuringAProbe(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.setMigration("1")
	hanging := occupy(t, "127.0.0.1:10099")
	defer hanging.Close()
	m.ecpctl("", "expose", "slow.localhost", "127.0.0.1:10099", "--no-tls", "--http-port", "10088", "--fleet", "edge")
	m.join(m.oldest)
	testkit.Eventually(t, "the agent's proxy probes", func() error {
		out, err := m.command("ecpctl", "sites", "probe", "shop.example.com", "--fleet", "edge").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "responds with 200") {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})

	probe := m.command("ecpctl", "sites", "probe", "slow.localhost", "--fleet", "edge")
	if err := probe.Start(); err != nil {
		t.Fatal(err)
	}
	defer time.AfterFunc(testkit.Patience, func() { hanging.Close() }).Stop() // in case the probe never connects
	request, err := hanging.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer request.Close()
	m.begin("restart", "--bake", "0").wait(0, "is now active")
	_ = probe.Wait() // the backend is silent, unless the old Envoy has left first
}
