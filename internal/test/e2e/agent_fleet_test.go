//go:build full

package e2e

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// agentFleet is the fleet edge, whose machines each have a network namespace. The nodes and the
// upstream are on the bridge between them.
type agentFleet struct {
	t              *testing.T
	bridge         *namespace.Bridge
	nodes          []*joinedNode
	env            []string
	token          string
	machines       []*fleetMachine
	oldest, newest envoyBin
	// released is the directory of the latest release's programs.
	released string
}

const fleetBridge = "10.0.0.254"

// brokenRoutes fail on an Envoy with the runtime key "all", "deny" or "kept"; the last affects only requests
// on kept-alive connections. A low limit for regular expressions makes Envoy reject them.
const brokenRoutes = `    routes:
      - match: {prefix: /, runtime_fraction: {runtime_key: all, default_value: {numerator: 0}}}
        direct_response: {status: 500}
      - match: {prefix: /, runtime_fraction: {runtime_key: deny, default_value: {numerator: 0}}}
        direct_response: {status: 403}
      - match: {prefix: /kept, runtime_fraction: {runtime_key: kept, default_value: {numerator: 0}}}
        direct_response: {status: 500}
      - {match: {safe_regex: {regex: '/old/[a-z]+/[0-9]+'}}, direct_response: {status: 410}}
`

// newAgentFleet starts the nodes. If it returns nil, the test has already run in its namespaces and
// must return.
func newAgentFleet(t *testing.T, nodes int) *agentFleet {
	t.Helper()
	const paths = "ECP_FLEET_PATHS"
	found := filepath.SplitList(os.Getenv(paths))
	if len(found) == 0 {
		ends := oldestAndNewest(t)
		found = []string{ends[0].version, ends[0].path, ends[1].version, ends[1].path, releasedBin(t)}
	}
	if !namespace.Enter(t, func() error { return nil }, "ECP_BUILT=1", paths+"="+strings.Join(found, ":")) {
		return nil
	}
	f := &agentFleet{t: t, oldest: envoyBin{found[0], found[1]}, newest: envoyBin{found[2], found[3]}, released: found[4]}
	var err error
	f.bridge, err = namespace.NewBridge("fleet", fleetBridge+"/24")
	f.check(err)
	_, err = launch.StartUpstream(fleetBridge+":10080", launch.UpstreamHandler("web"))
	f.check(err)
	quick := &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, Timeout: "3m", Bake: "1s"}
	_, err = f.startNodes(nodes).PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: quick}})
	f.check(err)
	f.apply(strings.NewReplacer(
		"127.0.0.1, port_value: 10080", fleetBridge+", port_value: 10080", "127.0.0.1", "0.0.0.0", "    routes:\n", brokenRoutes,
	).Replace(example(t, "quickstart/*.yaml")))
	f.token = f.ecpctl("join-tokens", "create", "edge", "--fleet", "edge", "--uses", "10")
	return f
}

func (f *agentFleet) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *agentFleet) startNodes(count int) *client.Client {
	var admin struct{ Token, CA string }
	var servers []string
	for i := range count {
		n := newJoinedNode(f.t)
		args := []string{"init", "--node-id", "cp-0", "-o", "json"}
		if i > 0 {
			args = []string{"join", f.nodes[0].invite(fmt.Sprint("cp-", i))}
		}
		args = append(args, "--dir", n.dir, "--advertise", fleetBridge)
		for i, name := range []string{"http", "metrics", "xds", "raft", "gossip"} {
			args = append(args, fmt.Sprintf("--%s-port=%d", name, n.ports[i]))
		}
		if out := n.must(runProgram(f.t, nil, "envoy-control-plane", args...)); i == 0 {
			f.check(json.Unmarshal([]byte(out), &admin))
		}
		n.start()
		n.waitReady()
		f.nodes, servers = append(f.nodes, n), append(servers, fmt.Sprint("https://", fleetBridge, ":", n.ports[0]))
	}
	f.env = []string{"ECP_SERVER=" + strings.Join(servers, ","), "ECP_TOKEN=" + admin.Token, "ECP_CA=" + admin.CA}
	testkit.Eventually(f.t, "all nodes are voters", func() error {
		out, err := f.try("cluster", "-o", "json")
		return errors.Join(err, healthyVoters(out, count))
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readText(f.t, admin.CA)))
	api, err := client.New(client.Options{Servers: servers, Token: admin.Token, Authorities: roots})
	f.check(err)
	return api
}

func (f *agentFleet) try(args ...string) (string, error) {
	return runProgram(f.t, f.env, "ecpctl", args...)
}

func (f *agentFleet) ecpctl(args ...string) string {
	f.t.Helper()
	out, err := f.try(args...)
	f.check(err)
	return out
}

func (f *agentFleet) apply(documents string) {
	f.t.Helper()
	path := filepath.Join(f.t.TempDir(), "documents.yaml")
	f.check(os.WriteFile(path, []byte(documents), 0o600))
	testkit.Eventually(f.t, "the change is applied", func() error {
		_, err := f.try("apply", "--fleet", "edge", "-f", path, "--wait=false")
		return err
	})
}

// killLeader kills the leader, and starts it again once another node has taken over.
func (f *agentFleet) killLeader() {
	f.t.Helper()
	leaderOtherThan := func(previous int) (n int) {
		testkit.Eventually(f.t, "a leader is elected", func() error {
			var c wire.Cluster
			out, err := f.try("cluster", "-o", "json")
			_ = json.Unmarshal([]byte(out), &c)
			if _, unknown := fmt.Sscanf(c.Leader, "cp-%d", &n); unknown != nil || n == previous {
				return errors.Join(err, errors.New(out))
			}
			return nil
		})
		return n
	}
	n := leaderOtherThan(-1)
	f.nodes[n].kill()
	leaderOtherThan(n)
	f.nodes[n].start()
}

// fleetMachine is a machine of an agentFleet.
type fleetMachine struct {
	*agentFleet

	id, address, dir string
	// program is its ecp-agent, envoy its installed Envoy, and hold a file that keeps that from starting.
	program, envoy, hold string
	host                 *namespace.Host
	agent                *exec.Cmd
}

// add joins a machine with the oldest Envoy and the agent in a directory.
func (f *agentFleet) add(agentDir, joinFlag string) *fleetMachine {
	f.t.Helper()
	n, dir := len(f.machines)+1, f.t.TempDir()
	m := &fleetMachine{
		agentFleet: f, id: fmt.Sprint("edge-", n), address: fmt.Sprint("10.0.0.", n), dir: filepath.Join(dir, "agent"),
		program: filepath.Join(agentDir, "ecp-agent"), envoy: filepath.Join(dir, "envoy"), hold: filepath.Join(dir, "hold"),
	}
	f.machines = append(f.machines, m)
	var err error
	m.host, err = f.bridge.Add(m.id, m.address+"/24", net.HardwareAddr{2, 0, 0, 0, 0, byte(n)})
	f.check(err)
	f.check(m.host.Do(func() error { return os.WriteFile("/proc/sys/net/ipv4/tcp_migrate_req", []byte("1"), 0o600) }))
	m.install(f.oldest, "", "")
	if out, err := m.command("join", f.token, "--id", m.id, joinFlag, "--envoy", m.envoy, "--no-start").CombinedOutput(); err != nil {
		f.t.Fatalf("join: %v\n%s", err, out)
	}
	m.startAgent()
	f.t.Cleanup(func() {
		m.killAgent() // Envoy ends with the test's PID namespace.
		if log, _ := os.ReadFile(m.dir + ".log"); f.t.Failed() {
			f.t.Logf("log of %s:\n%s", m.id, tail(log, 5000))
		}
	})
	return m
}

// install replaces the installed Envoy, as a package manager would. The new one runs a shell command
// before it serves, and has the runtime keys in a YAML mapping.
func (m *fleetMachine) install(envoy envoyBin, before, runtime string) {
	m.t.Helper()
	script := fmt.Sprintf(`#!/bin/sh
case "$*" in *--version* | *'--mode validate'*) ;; *) while [ -e '%s' ]; do sleep 0.2; done; %s ;; esac
exec '%s' --concurrency 1 --config-yaml '{layered_runtime: {layers: [{name: test, static_layer: {%s}}]}}' "$@"
`, m.hold, before, envoy.path, runtime)
	m.check(errors.Join(os.WriteFile(m.envoy+".new", []byte(script), 0o700), os.Rename(m.envoy+".new", m.envoy)))
}

func (m *fleetMachine) command(args ...string) *exec.Cmd {
	return exec.CommandContext(m.t.Context(), m.program, append(args, "--dir", m.dir)...)
}

func (m *fleetMachine) startAgent() {
	m.t.Helper()
	log, err := os.OpenFile(m.dir+".log", os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	m.check(err)
	defer log.Close()
	m.agent = m.command("run")
	m.agent.Stderr = log
	m.check(m.host.Do(m.agent.Start))
}

func (m *fleetMachine) killAgent() {
	_ = m.agent.Process.Kill()
	_ = m.agent.Wait()
}

// restartAgent saves waiting for the agent's next sync.
func (m *fleetMachine) restartAgent() {
	m.killAgent()
	m.startAgent()
}

type machineStatus struct {
	shopStatus

	Order struct{ ID, Step, Detail string }
}

func (m *fleetMachine) await(what string, holds func(machineStatus) bool) (s machineStatus) {
	m.t.Helper()
	testkit.Eventually(m.t, m.id+": "+what, func() error {
		out, _ := m.command("status", "-o", "json").Output()
		if s = (machineStatus{}); json.Unmarshal(out, &s) != nil || s.AgentPID == 0 || !holds(s) {
			return errors.New(string(out))
		}
		return nil
	})
	return s
}

// awaitEnvoy waits until only one Envoy runs, which has the given version.
func (m *fleetMachine) awaitEnvoy(want envoyBin) shopEnvoy {
	m.t.Helper()
	return m.await("only "+want.version+" runs", func(s machineStatus) bool {
		return s.live() && s.envoy("active").Version == want.version
	}).envoy("active")
}

// awaitCandidate waits for a candidate other than the given one.
func (m *fleetMachine) awaitCandidate(previous shopEnvoy) shopEnvoy {
	m.t.Helper()
	return m.await("a new candidate runs", func(s machineStatus) bool {
		return s.envoy("candidate").PID != 0 && s.envoy("candidate").PID != previous.PID
	}).envoy("candidate")
}

// load sends requests to machines, on new and on kept-alive connections, until the returned function
// is called. That returns the failures.
func (f *agentFleet) load(machines ...*fleetMachine) (stop func() []error) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var senders sync.WaitGroup
	var sent atomic.Int64
	failures := make([]error, 2*len(machines))
	for i, m := range machines {
		for j, path := range []string{"/new", "/kept"} {
			client := &http.Client{Timeout: testkit.Patience, Transport: &http.Transport{DisableKeepAlives: path == "/new"}}
			testkit.Eventually(f.t, m.id+" serves", func() error { return m.post(client, path) })
			senders.Go(func() {
				defer client.CloseIdleConnections()
				for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
					sent.Add(1)
					if err := m.post(client, path); err != nil {
						failures[2*i+j] = fmt.Errorf("%s %s: %w", time.Now().Format(time.StampMilli), m.id, err)
					}
				}
			})
		}
	}
	f.t.Cleanup(senders.Wait)
	return func() []error {
		cancel()
		senders.Wait()
		f.t.Logf("sent %d requests", sent.Load())
		return slices.DeleteFunc(failures, func(err error) bool { return err == nil })
	}
}

// post sends a POST, which Go does not repeat once a server may have processed it.
func (m *fleetMachine) post(client *http.Client, path string) error {
	resp, err := client.Post("http://"+m.address+":10000"+path, "text/plain", strings.NewReader("order"))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		return errors.Join(err, errors.New(resp.Status))
	}
	return nil
}
