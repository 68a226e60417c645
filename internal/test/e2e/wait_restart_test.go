//go:build full

package e2e

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// reconnectDelay is how long an Envoy stays away after a write, which ends a wait that overlooks it.
const reconnectDelay = 2 * time.Second

// rejectedCluster names a file that Envoy cannot read. The timeout distinguishes its versions.
const rejectedCluster = `'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster
name: other
type: STATIC
connect_timeout: %ds
transport_socket:
  name: tls
  typed_config:
    '@type': type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    common_tls_context: {validation_context: {trusted_ca: {filename: /nonexistent/ca.pem}}}
`

// writeAfterRestart stops all nodes with a signal, starts them, and applies a file. The Envoy is frozen
// until the write is done, like one that waits for its next attempt to connect.
func (f *edgeFleet) writeAfterRestart(stop os.Signal, wantCode int, file string, flags ...string) string {
	f.t.Helper()
	f.converged(1)
	envoy := f.proxies[0]
	before, err := f.api.GetFleet(f.t.Context(), "edge")
	if err != nil {
		f.t.Fatal(err)
	}
	if err := envoy.Signal(syscall.SIGSTOP); err != nil {
		f.t.Fatal(err)
	}
	for _, node := range f.nodes {
		if err := node.Signal(stop); err != nil {
			f.t.Fatal(err)
		}
	}
	for _, node := range f.nodes {
		<-node.Done()
	}
	f.start()
	go func() {
		for f.t.Context().Err() == nil {
			time.Sleep(reconnectDelay / 10)
			if now, err := f.api.GetFleet(f.t.Context(), "edge"); err == nil && now.Revision > before.Revision {
				time.Sleep(reconnectDelay)
				break
			}
		}
		_ = envoy.Signal(syscall.SIGCONT) // fails only if the test has stopped it
	}()
	return f.ecpctl(wantCode, file, append([]string{"apply", "-f", "-", "--fleet", "edge"}, flags...)...)
}

func TestWaitAfterARestartOfTheNodes(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{1, 3} {
		for _, stop := range []os.Signal{syscall.SIGTERM, syscall.SIGKILL} {
			t.Run(fmt.Sprintf("%d %s", nodes, stop), func(t *testing.T) {
				t.Parallel()
				f := startEdgeFleet(t, nodes, "")
				for i, flag := range []string{"--wait", "--wait=healthy", "--atomic"} {
					out := f.writeAfterRestart(stop, 4, fmt.Sprintf(rejectedCluster, i+1), flag)
					if !strings.Contains(out, "/nonexistent/ca.pem") {
						t.Errorf("%s does not show the rejection:\n%s", flag, out)
					}
				}
			})
		}
	}
}

func TestWaitForStabilityAfterARestartOfTheNode(t *testing.T) {
	t.Parallel()
	f := startEdgeFleet(t, 1, "")
	strategy := &wire.Strategy{Steps: []wire.StrategyStep{{Proxies: 1}, {Percent: 100}}, Bake: "3s"}
	if _, err := f.api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: strategy}}); err != nil {
		t.Fatal(err)
	}
	const harmless = "'@type': type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: other\ntype: STATIC\nconnect_timeout: %ds\n"
	out := f.writeAfterRestart(syscall.SIGTERM, 0, fmt.Sprintf(harmless, 1), "--wait=healthy")
	fleet, err := f.api.GetFleet(t.Context(), "edge")
	if err != nil || fleet.Stable != fleet.Revision {
		t.Errorf("the wait ended before the revision was stable: %+v, %v\n%s", fleet, err, out)
	}

	// A proxy that had left before the restart delays nothing, so even a short wait succeeds.
	f.proxies[0].Kill()
	testkit.Until(t, "the proxy has left", func() bool {
		fleet, err := f.api.GetFleet(t.Context(), "edge")
		return err == nil && fleet.Connected == 0
	})
	if err := f.nodes[0].Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.start()
	out = f.ecpctl(0, fmt.Sprintf(harmless, 2), "apply", "-f", "-", "--fleet", "edge", "--wait=5s")
	if !strings.Contains(out, "no proxy is connected") {
		t.Errorf("without a proxy:\n%s", out)
	}
}
