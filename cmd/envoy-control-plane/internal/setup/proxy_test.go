package setup

import (
	"encoding/json"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// fakeAgent records its join commands, and prints the status that the test has prepared. The real
// agent runs in internal/test/e2e.
const fakeAgent = `#!/bin/sh
cd "$(dirname "$0")"
case $1 in
status) cat status ;;
join) echo "$@" >> joins; cat > token; echo progress; cp joined status ;;
esac
`

func (h *testHost) program(name string) string { return filepath.Join(h.root, "bin", name) }

func (h *testHost) lookPath(name string) (string, error) { return exec.LookPath(h.program(name)) }

// install writes a file among the programs. Tests that run programs must not be parallel: a
// starting child process briefly holds the ports on which other tests restart their nodes.
func (h *testHost) install(name, text string) {
	noError(h.t, os.MkdirAll(h.program(""), 0o755))
	noError(h.t, os.WriteFile(h.program(name), []byte(text), 0o700))
}

// connectedStatus returns the status of an agent that is connected to a node at 127.0.0.1.
func (h *testHost) connectedStatus(fleet string, caKeyHashes ...[]byte) string {
	m, _ := h.machine()
	text, err := json.Marshal(agentStatus{
		Tenant: "default", Fleet: fleet, ID: "here", AgentPID: 1, CAKeyHashes: caKeyHashes,
		Nodes:     []string{"127.0.0.1:" + m.flags.Lookup("xds-port").Value.String()},
		Instances: []envoyInstance{{Role: "active", Connected: true}},
	})
	noError(h.t, err)
	return string(text)
}

// newProxyHost returns a host with the agent and Envoy, whose flags have neither --advertise nor --bind.
func newProxyHost(t *testing.T) *testHost {
	h := newTestHost(t)
	h.flags = h.flags[2:]
	h.install(agentProgram, fakeAgent)
	h.install("envoy", "")
	return h
}

func (h *testHost) initProxy(args ...string) (string, error) {
	m, out := h.machine(args...)
	m.withProxy = true
	m.runNode = RunNode
	_, err := m.initialize(h.t.Context(), "")
	return out.String(), err
}

func (h *testHost) api() *client.Client {
	c, err := parseFlags("--config", h.path(configFileName))
	noError(h.t, err)
	api, err := localClient(c)
	noError(h.t, err)
	return api
}

func TestProxyPreconditions(t *testing.T) {
	for want, prepare := range map[string]func(*testHost){
		"install the ecp-agent package": func(h *testHost) { noError(t, os.Remove(h.program(agentProgram))) },
		"needs Envoy":                   func(h *testHost) { noError(t, os.Remove(h.program("envoy"))) },
		"ecp-agent leave":               func(h *testHost) { h.install("status", h.connectedStatus("edge")) },
		"in another cluster": func(h *testHost) {
			_, err := h.init("--advertise=localhost", "--no-start")
			noError(t, err)
			h.install("status", h.connectedStatus("edge", []byte("foreign")))
		},
		"would cut off other machines": func(h *testHost) {
			_, err := h.init("--advertise=cp-0.example.com", "--no-start")
			noError(t, err)
		},
	} {
		h := newProxyHost(t)
		prepare(h)
		before := h.files()
		_, err := h.initProxy("--advertise=localhost")
		wantError(t, err, want)
		if !maps.Equal(h.files(), before) || exists(h.program("joins")) {
			t.Errorf("%s: the machine has changed", want)
		}
	}
}

func TestBindFollowsAdvertiseOnlyAfterProxy(t *testing.T) {
	for commands, want := range map[string]string{
		"--advertise=localhost --proxy":                                                   "127.0.0.1",
		"--advertise=::1 --proxy":                                                         "::1",
		"--advertise=localhost --proxy --bind=0.0.0.0":                                    "0.0.0.0",
		"--advertise=cp-0 --proxy":                                                        "",
		"--advertise=localhost":                                                           "",
		"--advertise=localhost; --proxy":                                                  "",
		"--advertise=localhost --proxy; --zone=a":                                         "127.0.0.1",
		"--advertise=localhost --proxy; --advertise=::1":                                  "::1",
		"--advertise=localhost --proxy; --zone=a; --advertise=cp-0":                       "",
		"--advertise=localhost --proxy; --advertise=cp-0 --bind=10.0.0.1; --zone=a":       "10.0.0.1",
		"--advertise=localhost --proxy; --bind=127.0.0.1; --advertise=cp-0":               "127.0.0.1",
		"--advertise=localhost --proxy --bind=127.0.0.1; --advertise=cp-0":                "127.0.0.1",
		"--advertise=127.0.0.1 --bind=127.0.0.1; --advertise=cp-0":                        "127.0.0.1",
		"--advertise=localhost --proxy; --advertise=cp-0; --advertise=localhost --zone=a": "",
	} {
		h := newProxyHost(t)
		var m *machine
		for command := range strings.SplitSeq(commands, ";") {
			command, withProxy := strings.ReplaceAll(command, "--proxy", ""), strings.Contains(command, "--proxy")
			m, _ = h.machine(append(strings.Fields(command), "--no-start")...)
			m.withProxy = withProxy
			noError(t, m.prepare(t.Context()))
			noError(t, m.commit())
			m.close(t.Context())
			// An editor must not lose the mark on the setting.
			h.write(configFileName, strings.ReplaceAll(readText(t, h.path(configFileName)), "\n", "\r\n"))
		}
		if got := m.setting("bind"); got != want {
			t.Errorf("%s: bind is %q, want %q", commands, got, want)
		}
	}
}

func TestProxyJoinsWithATemporaryToken(t *testing.T) {
	h := newProxyHost(t)
	wantFleets := func(want ...string) {
		t.Helper()
		var got []string
		for fleet, err := range h.api().Fleets(t.Context()) {
			noError(t, err)
			got = append(got, fleet.Name)
		}
		tokens, err := client.Collect(h.api().JoinTokens(t.Context(), ""))
		if err != nil || len(tokens) > 0 || !slices.Equal(got, want) {
			t.Errorf("got the fleets %v and the tokens %v (%v), want %v and none", got, tokens, err, want)
		}
	}
	_, err := h.initProxy("--advertise=localhost", "--node-id=here")
	wantError(t, err, "the node is set up, but the proxy is not")
	wantFleets("edge")

	token, err := agentapi.ParseJoinToken(readText(t, h.program("token")))
	noError(t, err)
	connected := h.connectedStatus("edge", token.Pin)
	h.install("joined", strings.Replace(connected, `"connected":true`, `"connected":false`, 1))
	_, err = h.initProxy()
	wantError(t, err, "not connected")

	h.install("joined", connected)
	out, err := h.initProxy()
	noError(t, err)
	secret := readText(t, h.program("token"))
	token, err = agentapi.ParseJoinToken(secret)
	noError(t, err)
	joins := readText(t, h.program("joins"))
	if !strings.HasPrefix(token.Addresses[0], "127.0.0.1:") || !strings.HasSuffix(joins, "join - --id here\n") ||
		strings.Contains(out, secret) || !slices.Equal(h.calls, []string{"enable", "restart"}) {
		t.Errorf("addresses %v, systemctl %v, commands:\n%s%s", token.Addresses, h.calls, joins, out)
	}
	m, _ := h.machine()
	_, err = m.invite("cp-1", time.Now())
	wantError(t, err, "sudo envoy-control-plane init --advertise HOST --bind 0.0.0.0")

	// The tenant's only fleet is used, and among several, init does not guess.
	_, err = h.api().DeleteFleet(t.Context(), "edge", true)
	noError(t, err)
	for _, fleet := range []string{"web", "mesh"} {
		_, err = h.api().PutFleet(t.Context(), fleet, wire.FleetPut{})
		noError(t, err)
		h.install("status", "")
		if _, err = h.initProxy(); fleet == "web" {
			noError(t, err)
			wantFleets("web")
		}
	}
	wantError(t, err, "join-tokens create NAME --fleet FLEET")

	// An agent stays in its fleet, and gets the node's new address even without --proxy.
	h.install("status", h.connectedStatus("mesh", token.Pin))
	out, err = h.init("--bind=127.0.0.2", "--advertise=127.0.0.2")
	noError(t, err)
	token, err = agentapi.ParseJoinToken(readText(t, h.program("token")))
	noError(t, err)
	if !strings.HasPrefix(token.Addresses[0], "127.0.0.2:") || !strings.Contains(out, "fleet mesh is connected") {
		t.Errorf("addresses %v:\n%s", token.Addresses, out)
	}
	wantFleets("mesh", "web")

	// With a --bind of the operator's choice, several nodes can share the machine.
	m, warning := h.machine()
	_, err = m.invite("cp-1", time.Now())
	if err != nil || !strings.Contains(warning.String(), "works only on this machine") {
		t.Errorf("got %v and %q", err, warning)
	}
}
