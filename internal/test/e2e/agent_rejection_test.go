//go:build full

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// awaitExit waits until "ecp-agent status" exits with a code, and its output has all the texts.
func (m *shopMachine) awaitExit(code int, texts ...string) {
	m.t.Helper()
	testkit.Eventually(m.t, "the status changes", func() error {
		cmd := m.command("ecp-agent", "status", "--dir", m.dir)
		out, _ := cmd.CombinedOutput()
		missing := func(text string) bool { return !strings.Contains(string(out), text) }
		if cmd.ProcessState.ExitCode() != code || slices.ContainsFunc(texts, missing) {
			return fmt.Errorf("%s:\n%s", cmd.ProcessState, out)
		}
		return nil
	})
}

func occupy(t *testing.T, address string) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func TestAgentRetriesABusyPort(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.join(m.oldest)
	m.awaitExit(0)
	m.node.Kill()
	var busy net.Listener
	m.reboot(func() { busy = occupy(t, "127.0.0.1:10443") })
	m.awaitExit(1, "rejected its listeners", "10443", "Address already in use")
	envoy := m.await("Envoy is live", shopStatus.live).envoy("active")
	testkit.Until(t, "the listener is resent", func() bool { return envoy.stat(t, "lds.update_rejected") > 1 })

	t.Log("The next agent knows the rejection, and continues to resend.")
	m.crashAgent()
	m.awaitExit(1, "Address already in use")
	busy.Close()
	m.awaitShop()
	m.awaitExit(0, "serving the cached configuration")
	m.startNode()
	m.awaitConnected()
}

func TestAgentReportsRejections(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	m.join(m.newest)

	t.Log("A port is busy at boot, and the configuration comes from the node.")
	var busy net.Listener
	m.reboot(func() { busy = occupy(t, "127.0.0.1:10443") })
	m.awaitExit(1, "rejected its listeners", "Address already in use")
	testkit.Until(t, "the node has the facts", func() bool {
		return strings.Contains(m.ecpctl("", "agents", "get", "edge-1"), "Address already in use")
	})
	busy.Close()
	m.awaitShop()
	m.awaitExit(0)

	const badCluster = `{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "bad", "transport_socket": {
		"name": "tls", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
		"common_tls_context": {"validation_context": {"trusted_ca": {"filename": "/missing"}}}}}}`
	const badRoute = `---
"@type": type.googleapis.com/envoy.config.route.v3.RouteConfiguration
name: edge
virtual_hosts: [{name: a, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200, body: {filename: /missing}}}]}]
`
	t.Log("A rejection that was rolled back is over, even if nobody saw it.")
	envoy := m.awaitConnected()
	m.apply(badCluster)
	m.awaitRollout("Degraded")
	testkit.Until(t, "the cluster is rejected", func() bool { return envoy.stat(t, "cds.update_rejected") > 0 })
	m.awaitExit(0)

	hold := &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, OnFailure: "hold"}
	if _, err := m.api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: hold}}); err != nil {
		t.Fatal(err)
	}
	for kind, documents := range map[string]string{
		"clusters": strings.Replace(badCluster, "bad", "worse", 1),
		"routes":   httpListener("plain", 10001, adsSource, "router.v3.Router") + badRoute,
	} {
		t.Logf("Rejected %s are reported until the rollout is aborted.", kind)
		m.apply(documents)
		m.awaitExit(1, "rejected its "+kind, "/missing")
		m.ecpctl("", "rollout", "abort", "--fleet", "edge")
		m.awaitExit(0)
	}
}
