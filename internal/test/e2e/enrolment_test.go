//go:build full && linux

package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/envoy/sdsfile"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEnrolment enables enrolment on a running cluster. It then takes one machine from a join token to
// HTTPS, through an agent crash, an expired certificate and its removal, and back into the fleet.
// Envoy must keep its PID throughout.
func TestEnrolment(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, "", "--secrets-key-file", secretsKey(t))
	cas := enableEnrolment(t, c)
	port := freePorts(t, 1)[0]
	cert, key := certificate(t, "shop")
	c.ecpctl(0, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", key)
	c.ecpctl(0, fmt.Sprintf(tlsListener, port), "apply", "-f", "-", "--fleet", "edge")

	token := c.newJoinToken("first")
	m := raceForToken(c, token)
	agent := m.run()
	testkit.Eventually(t, "HTTPS", func() error { return shows(port, "shop") })
	pid := m.awaitConnected(true)
	stillServes := func(connected bool) {
		t.Helper()
		if now := m.awaitConnected(connected); now != pid || shows(port, "shop") != nil {
			t.Fatalf("Envoy has PID %d instead of %d, or does not serve: %v", now, pid, shows(port, "shop"))
		}
	}

	t.Log("Envoy survives the agent, and gets a new certificate after expiry and without a quorum.")
	_ = agent.Process.Kill()
	_ = agent.Wait()
	m.expireCertificate(cas)
	var proxy wire.Proxy
	testkit.Eventually(t, "the proxy's stream", func() error {
		if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/"+m.id, &proxy); err != nil || len(proxy.Streams) != 1 {
			return fmt.Errorf("%+v: %w", proxy, err)
		}
		return nil
	})
	for i, n := range c.nodes {
		if n.ID == proxy.Streams[0].Node {
			c.nodes[(i+1)%3].Kill()
			n.Kill()
		}
	}
	stillServes(false)
	m.run()
	stillServes(true)
	c.start()

	t.Log("Removal disconnects Envoy, and survives a restore.")
	backup := filepath.Join(t.TempDir(), "backup")
	c.ecpctl(0, "", "backup", backup)
	c.ecpctl(0, "", "agents", "remove", m.id, "-m", "test")
	stillServes(false)
	c.ecpctl(0, "", "restore", backup, "--yes")
	m.expect(1, "token_used", "join", token)
	if out := c.ecpctl(0, "", "agents", "list"); strings.Contains(out, m.id) {
		t.Errorf("the restore brought the agent back:\n%s", out)
	}
	stillServes(false)
	m.expect(0, "is connected", "join", c.newJoinToken("second"))
	stillServes(true)

	t.Log("A crash is reported and repaired, and leave removes everything.")
	_ = syscall.Kill(pid, syscall.SIGSEGV)
	testkit.Eventually(t, "the crash and a new Envoy", func() error {
		return errors.Join(says("SIGSEGV")(c.ecpctl(0, "", "agents", "get", m.id)), shows(port, "shop"))
	})
	m.expect(0, "Removed "+m.id, "leave")
	if out := c.ecpctl(0, "", "agents", "list", "--strong"); strings.Contains(out, m.id) || shows(port, "shop") == nil {
		t.Errorf("the machine is still enrolled or serving:\n%s", out)
	}
	logs := []string{m.log}
	for _, o := range c.options {
		logs = append(logs, filepath.Join(o.Dir, "node.log"))
	}
	for _, path := range logs {
		if log, err := os.ReadFile(path); err != nil || strings.Contains(string(log), token[20:]) || strings.Contains(string(log), "PRIVATE KEY") {
			t.Errorf("%s is unreadable, or contains a token or a key: %v", path, err)
		}
	}
}

// enableEnrolment starts a cluster with manually issued certificates, and follows "Enable enrolment" in
// docs/security/mtls.md while it takes writes and an Envoy serves requests. It returns the new pki-dir.
func enableEnrolment(t *testing.T, c *cluster) string {
	offline, dir, port := c.certify(), t.TempDir(), freePorts(t, 1)[0]
	c.start()
	fleet := fleetYAML(t, port, startUpstream(t, "up"))
	c.ecpctl(0, fleet, "apply", "-f", "-", "--fleet", "manual")
	c.ecpctl(0, "", "bootstrap", "manual-1", "--fleet", "manual", "--pki", offline, "--out", filepath.Join(dir, "manual-1"))
	envoy := c.startFrom(filepath.Join(dir, "manual-1"))
	testkit.Eventually(t, "requests go through", func() error { return routed(port, "/", "up") })
	outputHas(t, c.ecpctl(1, "", "join-tokens", "create", "early", "--fleet", "manual"), "enrolment_disabled", "--pki-dir")

	_, section, _ := strings.Cut(readText(t, "../../../docs/security/mtls.md"), "\n## Enable enrolment\n")
	cmd := exec.CommandContext(t.Context(), "bash", "-euc", `ln -s "$0" pki; PATH="$1:$PATH"`+fence.Split(section, 3)[1], offline, bin)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	cas := filepath.Join(dir, "agents")
	if _, err := os.Stat(filepath.Join(cas, "nodes.key")); err == nil {
		t.Error("the nodes would get the key of the node CA")
	}

	stopLoad := startLoad(t, port)
	written := c.write(func() {
		for i := range c.options {
			c.options[i].Env = append(c.options[i].Env, "PKI_DIR="+cas)
			c.runs(i, c.options[i].Bin)
		}
	})
	// Every node has restarted, so the Envoy needs its old certificate to be accepted again.
	c.ecpctl(0, strings.ReplaceAll(fleet, "timeout: 15s", "timeout: 16s"), "apply", "-f", "-", "--fleet", "manual")
	testkit.Eventually(t, "the Envoy without an agent is updated", func() error { return c.synced("manual-1", 2) })
	if requests, failed := stopLoad(); len(failed) > 0 || requests == 0 || written == 0 {
		t.Errorf("%d writes; %d of %d requests failed: %s", written, len(failed), requests, failed[:min(len(failed), 5)])
	}
	envoy.Kill()
	return cas
}

// raceForToken has two machines compete for a token's only use, and returns the winner.
func raceForToken(c *cluster, token string) *joinedMachine {
	machines := []*joinedMachine{newJoinedMachine(c.t, "edge-1"), newJoinedMachine(c.t, "edge-2")}
	foreign, err := agentapi.ParseJoinToken(token)
	if err != nil {
		c.t.Fatal(err)
	}
	// If the secret reached a node, this attempt would use up the token.
	foreign.Pin[0]++
	machines[0].expect(1, "another cluster", machines[0].join(foreign.Encode())...)

	var outputs [2][]byte
	var errs [2]error
	var race sync.WaitGroup
	for i, m := range machines {
		race.Go(func() { outputs[i], errs[i] = m.command(c.t.Context(), m.join(token)...).CombinedOutput() })
	}
	race.Wait()
	winner := 0
	if errs[0] != nil {
		winner = 1
	}
	if errs[winner] != nil || !strings.Contains(string(outputs[1-winner]), "token_used") {
		c.t.Fatalf("want one machine to join and the other to get token_used:\n%s\n%s", outputs[0], outputs[1])
	}

	// If the response is lost, the machine has only its key.
	m := machines[winner]
	for _, name := range []string{"config.yaml", "data/private/enrolment.json", "data/private/state.json", "data/tls"} {
		if err := os.RemoveAll(filepath.Join(m.dir, name)); err != nil {
			c.t.Fatal(err)
		}
	}
	m.expect(0, "Joined fleet edge as "+m.id, m.join(token)...)
	return m
}

// newJoinToken returns a single-use token for the fleet edge.
func (c *cluster) newJoinToken(name string) string {
	c.t.Helper()
	for word := range strings.FieldsSeq(c.ecpctl(0, "", "join-tokens", "create", name, "--fleet", "edge")) {
		if _, err := agentapi.ParseJoinToken(word); err == nil {
			return word
		}
	}
	c.t.Fatal("join-tokens create printed no token")
	return ""
}

// joinedMachine runs ecp-agent with --dir.
type joinedMachine struct {
	t                   testing.TB
	id, dir, log, envoy string
}

func newJoinedMachine(t testing.TB, id string) *joinedMachine {
	m := &joinedMachine{t: t, id: id, dir: t.TempDir(), log: filepath.Join(t.TempDir(), "agent.log")}
	m.envoy = pinnedEnvoyScript(t)
	t.Cleanup(func() {
		_ = m.command(context.WithoutCancel(t.Context()), "stop", "--drain-time", "0").Run()
		if log, _ := os.ReadFile(m.log); t.Failed() {
			t.Logf("log of the agent %s:\n%s", id, tail(log, 6000))
		}
	})
	return m
}

func (m *joinedMachine) command(ctx context.Context, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(bin, "ecp-agent"), append(args, "--dir", m.dir)...)
}

// join returns the arguments for the first join.
func (m *joinedMachine) join(token string) []string {
	return []string{"join", token, "--id", m.id, "--envoy", m.envoy}
}

// expect runs a command, and checks its exit code and that its output has the given text.
func (m *joinedMachine) expect(code int, text string, args ...string) {
	m.t.Helper()
	cmd := m.command(m.t.Context(), args...)
	if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) {
		m.t.Fatalf("ecp-agent %s: %v; want exit code %d and %q:\n%s", args[0], err, code, text, out)
	}
}

// run starts the agent, which is killed when the test ends.
func (m *joinedMachine) run() *exec.Cmd {
	m.t.Helper()
	log, err := os.OpenFile(m.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		m.t.Fatal(err)
	}
	defer log.Close()
	cmd := m.command(m.t.Context(), "run")
	cmd.Stdout, cmd.Stderr = log, log
	if err := cmd.Start(); err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(func() { _ = cmd.Wait() })
	return cmd
}

// awaitConnected waits until exactly one Envoy runs and has, or does not have, an xDS stream. It
// returns Envoy's PID.
func (m *joinedMachine) awaitConnected(want bool) (pid int) {
	m.t.Helper()
	testkit.Eventually(m.t, fmt.Sprint("connected is ", want), func() error {
		var status struct {
			Instances []struct {
				PID       int
				Connected bool
			}
		}
		out, _ := m.command(m.t.Context(), "status", "-o", "json").Output() // It also reports without an agent.
		if json.Unmarshal(out, &status) != nil || len(status.Instances) != 1 || status.Instances[0].Connected != want {
			return errors.New(string(out))
		}
		pid = status.Instances[0].PID
		return nil
	})
	return pid
}

// expireCertificate gives Envoy a certificate that has expired.
func (m *joinedMachine) expireCertificate(cas string) {
	m.t.Helper()
	material, err := pki.ForProxy(cas, "default", "edge", m.id, -time.Minute)
	if err != nil {
		m.t.Fatal(err)
	}
	content, err := sdsfile.Certificate(material.Certificate, material.Key)
	if err := errors.Join(err, atomicfile.Write(filepath.Join(m.dir, "data/tls/certificate.yaml"), content, 0o600)); err != nil {
		m.t.Fatal(err)
	}
}
