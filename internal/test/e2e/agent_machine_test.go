//go:build full

package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// shopMachine is one node and one agent whose fleet, edge, serves the HTTPS example. It runs in the
// test's own namespaces, so it uses the default ports and leaves no Envoy behind.
type shopMachine struct {
	t           *testing.T
	nodeDir     string
	dir         string // the agent's
	env         []string
	api         *client.Client
	node, agent *launch.Process
	// oldest and newest are scripts that run those Envoy versions.
	oldest, newest string
}

// newShopMachine starts the node and applies the example. If it returns nil, the test has already run
// in its namespaces and must return.
func newShopMachine(t *testing.T) *shopMachine {
	t.Helper()
	const oldest, newest = "ECP_OLDEST_ENVOY", "ECP_NEWEST_ENVOY"
	variables := []string{"ECP_BUILT=1"}
	if os.Getenv(oldest) == "" {
		ends := oldestAndNewest(t)
		variables = append(variables, oldest+"="+ends[0].path, newest+"="+ends[1].path)
	}
	if !namespace.Enter(t, func() error { return nil }, variables...) {
		return nil
	}
	m := &shopMachine{t: t, nodeDir: t.TempDir(), dir: t.TempDir()}
	m.oldest, m.newest = envoyScript(t, os.Getenv(oldest), ""), envoyScript(t, os.Getenv(newest), "")
	out, err := m.command("envoy-control-plane", "init", "--dir", m.nodeDir, "--advertise", "127.0.0.1", "-o", "json").Output()
	var admin struct{ Server, Token, CA string }
	if err != nil || json.Unmarshal(out, &admin) != nil {
		t.Fatalf("init: %v\n%s", err, out)
	}
	m.env = []string{"ECP_SERVER=" + admin.Server, "ECP_TOKEN=" + admin.Token, "ECP_CA=" + admin.CA}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readText(t, admin.CA)))
	if m.api, err = client.New(client.Options{Servers: []string{admin.Server}, Token: admin.Token, Authorities: roots}); err != nil {
		t.Fatal(err)
	}
	m.startNode()
	for _, address := range []string{"127.0.0.1:10080", "127.0.0.1:10081"} {
		if _, err := launch.StartUpstream(address, launch.UpstreamHandler("shop")); err != nil {
			t.Fatal(err)
		}
	}
	cert, key := certificate(t, "shop.example.com")
	m.ecpctl("", "create", "fleet", "edge")
	m.ecpctl("", "secrets", "put", "shop", "--cert", cert, "--key", key, "--fleets", "edge")
	m.apply(example(t, "https/*.yaml"))
	return m
}

// envoyScript returns a script that runs an Envoy with more arguments. It is cheaper to copy than
// the binary.
func envoyScript(t testing.TB, envoy, args string) string {
	path := filepath.Join(t.TempDir(), "envoy")
	script := fmt.Sprintf("#!/bin/sh\nexec '%s' %s \"$@\"\n", envoy, args)
	// The script could not run while a child that another test has just forked holds it open.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return path
}

// pinnedEnvoyScript returns a script that runs the pinned Envoy with one worker.
func pinnedEnvoyScript(t testing.TB) string {
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	return envoyScript(t, envoy, "--concurrency 1")
}

func (m *shopMachine) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(m.t.Context(), filepath.Join(bin, program), args...)
	if program == "ecpctl" {
		cmd.Env = append(os.Environ(), m.env...)
	}
	return cmd
}

// ecpctl runs the CLI, which must succeed, and returns its standard output.
func (m *shopMachine) ecpctl(stdin string, args ...string) string {
	m.t.Helper()
	var problems strings.Builder
	cmd := m.command("ecpctl", args...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(stdin), &problems
	out, err := cmd.Output()
	if err != nil {
		m.t.Fatalf("ecpctl %q: %v\n%s%s", args, err, out, &problems)
	}
	return string(out)
}

func (m *shopMachine) apply(documents string, flags ...string) {
	m.t.Helper()
	m.ecpctl(documents, append([]string{"apply", "--fleet", "edge", "-f", "-", "--wait=false"}, flags...)...)
}

func (m *shopMachine) awaitRollout(state string) (r wire.Rollout) {
	m.t.Helper()
	testkit.Eventually(m.t, "the rollout is "+state, func() error {
		out, _ := m.command("ecpctl", "rollout", "status", "--fleet", "edge", "-o", "json").Output()
		if json.Unmarshal(out, &r) != nil || r.State != state {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	return r
}

// start starts a server, whose log is printed if the test fails.
func (m *shopMachine) start(program string, args ...string) *launch.Process {
	m.t.Helper()
	p, err := local.StartProgram(m.t.Context(), local.ProgramOptions{Path: filepath.Join(bin, program), Args: args, Dir: m.t.TempDir()})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() {
		p.Kill()
		if log, _ := os.ReadFile(p.LogFile()); m.t.Failed() {
			m.t.Logf("log of %s:\n%s", program, tail(log, 3000))
		}
	})
	return p
}

func (m *shopMachine) startNode() {
	m.t.Helper()
	m.node = m.start("envoy-control-plane", "serve", "--config", filepath.Join(m.nodeDir, "config.yaml"))
	testkit.Eventually(m.t, "the node is ready", func() error {
		return m.command("ecpctl", "get", "fleets").Run()
	})
}

func (m *shopMachine) startAgent() { m.agent = m.start("ecp-agent", "run", "--dir", m.dir) }

// join enrols the machine, starts its agent, and waits until Envoy serves and the revision is cached.
func (m *shopMachine) join(envoy string) shopStatus {
	m.t.Helper()
	token := strings.TrimSpace(m.ecpctl("", "join-tokens", "create", "edge", "--fleet", "edge"))
	m.begin("join", token, "--id", "edge-1", "--envoy", envoy, "--envoy-arg=--concurrency=2", "--no-start").
		wait(0, "no stable revision")
	m.t.Cleanup(func() {
		_ = exec.Command(filepath.Join(bin, "ecp-agent"), "stop", "--dir", m.dir, "--drain-time", "0").Run()
	})
	m.startAgent()
	return m.await("the revision is cached", func(s shopStatus) bool { return s.Facts.Cache != nil && s.live() })
}

// agentCommand is an ecp-agent command that is running.
type agentCommand struct {
	t      *testing.T
	cmd    *exec.Cmd
	output strings.Builder
}

func (m *shopMachine) begin(args ...string) *agentCommand {
	m.t.Helper()
	c := &agentCommand{t: m.t, cmd: m.command("ecp-agent", append(args, "--dir", m.dir)...)}
	c.cmd.Stdout, c.cmd.Stderr = &c.output, &c.output
	if err := c.cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	return c
}

// wait checks the command's exit code, and that its output has all the texts.
func (c *agentCommand) wait(code int, texts ...string) {
	c.t.Helper()
	_ = c.cmd.Wait()
	c.t.Logf("ecp-agent %s:\n%s", c.cmd.Args[1], &c.output)
	for _, text := range texts {
		if got := c.cmd.ProcessState.ExitCode(); got != code || !strings.Contains(c.output.String(), text) {
			c.t.Fatalf("got exit code %d, want %d and %q", got, code, text)
		}
	}
}

// shopStatus is the output of "ecp-agent status".
type shopStatus struct {
	AgentPID  int `json:"agent_pid"`
	Instances []shopEnvoy
	Facts     agentapi.Facts
}

type shopEnvoy struct {
	Role, Version, Log string
	PID                int
	Connected          bool
	AdminSocket        string `json:"admin_socket"`
}

// envoy returns the instance with a role, or one without a PID.
func (s shopStatus) envoy(role string) shopEnvoy {
	for _, e := range s.Instances {
		if e.Role == role {
			return e
		}
	}
	return shopEnvoy{}
}

// live reports whether there is exactly one Envoy, and it serves.
func (s shopStatus) live() bool {
	return len(s.Instances) == 1 && s.Facts.Envoy != nil && s.Facts.Envoy.State == "live"
}

func (m *shopMachine) await(what string, holds func(shopStatus) bool) (s shopStatus) {
	m.t.Helper()
	testkit.Eventually(m.t, what, func() error {
		out, _ := m.command("ecp-agent", "status", "--dir", m.dir, "-o", "json").Output()
		if s = (shopStatus{}); json.Unmarshal(out, &s) != nil || s.AgentPID == 0 || !holds(s) {
			return fmt.Errorf("%s", out)
		}
		return nil
	})
	return s
}

func (e shopEnvoy) signal(t *testing.T, signal syscall.Signal) {
	t.Helper()
	if e.PID <= 0 {
		t.Fatal("no such Envoy is running")
	}
	if err := syscall.Kill(e.PID, signal); err != nil {
		t.Fatal(err)
	}
}

// stat returns the sum of the statistics whose names match a regular expression.
func (e shopEnvoy) stat(t *testing.T, filter string) (sum int) {
	t.Helper()
	// The socket's own path can be too long for an address.
	dir, err := os.Open(filepath.Dir(e.AdminSocket))
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	socket := fmt.Sprintf("/proc/self/fd/%d/%s", dir.Fd(), filepath.Base(e.AdminSocket))
	client := http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(context.Context, string, string) (net.Conn, error) { return net.Dial("unix", socket) },
	}}
	resp, err := client.Get("http://envoy/stats?filter=" + filter)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	if len(body) == 0 {
		t.Fatalf("no statistic matches %s", filter)
	}
	for line := range strings.Lines(string(body)) {
		_, value, _ := strings.Cut(strings.TrimSpace(line), ": ")
		n, _ := strconv.Atoi(value)
		sum += n
	}
	return sum
}

// shopClient returns a client for the site.
func shopClient(http2, keepAlive bool) *http.Client {
	return &http.Client{Timeout: testkit.Patience, Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: http2, DisableKeepAlives: !keepAlive,
	}}
}

// postToShop sends a POST, which Go does not repeat once a server may have processed it.
func postToShop(client *http.Client) error {
	req, err := http.NewRequest(http.MethodPost, "https://127.0.0.1:10443/", strings.NewReader("order"))
	if err != nil {
		return err
	}
	req.Host = "shop.example.com"
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d, %q, %w", resp.StatusCode, body, err)
	}
	return nil
}

func (m *shopMachine) awaitShop() {
	m.t.Helper()
	testkit.Eventually(m.t, "the site responds", func() error { return postToShop(shopClient(false, false)) })
}

// withoutFailures runs f under HTTP/1.1 and HTTP/2 load, and fails the test if a request fails.
func (m *shopMachine) withoutFailures(f func()) {
	m.t.Helper()
	m.awaitShop()
	ctx, cancel := context.WithCancel(m.t.Context())
	var senders sync.WaitGroup
	var sent atomic.Int64
	for _, client := range []*http.Client{shopClient(false, false), shopClient(false, true), shopClient(true, true)} {
		senders.Go(func() {
			defer client.CloseIdleConnections()
			for ; ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
				if err := postToShop(client); err != nil {
					m.t.Errorf("a request failed: %v", err)
					return
				}
				sent.Add(1)
			}
		})
	}
	defer func() {
		cancel()
		senders.Wait()
		m.t.Logf("%d requests succeeded", sent.Load())
	}()
	f()
}

// emptyCluster returns a harmless change to a fleet.
func emptyCluster(name string) string {
	return fmt.Sprintf(`{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": %q, "type": "STATIC"}`, name)
}

// applyUnstable applies a change that stays unstable until it is promoted.
func (m *shopMachine) applyUnstable(documents string) {
	m.t.Helper()
	slow := &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, Timeout: "1h", Bake: "24h"}
	if _, err := m.api.PutFleet(m.t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: slow}}); err != nil {
		m.t.Fatal(err)
	}
	m.apply(documents)
}

// addSetting adds a line to the agent's configuration file.
func (m *shopMachine) addSetting(line string) {
	path := filepath.Join(m.dir, "config.yaml")
	if err := os.WriteFile(path, []byte(readText(m.t, path)+line+"\n"), 0o600); err != nil {
		m.t.Fatal(err)
	}
}
