//go:build full

package e2e

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// joinedNode is a machine that is set up with init or join, and --dir.
type joinedNode struct {
	t       *testing.T
	dir     string
	log     string
	ports   []int
	process *launch.Process
}

func newJoinedNode(t *testing.T) *joinedNode {
	dir := t.TempDir()
	n := &joinedNode{t: t, dir: filepath.Join(dir, "it's a node"), log: filepath.Join(dir, "log"), ports: freePorts(t, 5)}
	t.Cleanup(func() {
		n.kill()
		if t.Failed() {
			log, _ := os.ReadFile(n.log)
			t.Logf("%s:\n%s", n.log, tail(log, 4000))
		}
	})
	return n
}

// runProgram returns the standard output of one of the binaries. An error includes standard error.
func runProgram(t *testing.T, env []string, name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), testkit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, filepath.Join(bin, name), args...)
	cmd.Env = append(os.Environ(), env...)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%s %s: %w: %s", name, args[0], err, exit.Stderr)
	}
	return strings.TrimSpace(string(out)), err
}

func (n *joinedNode) setUp(args ...string) (string, error) {
	args = append(args, "--dir", n.dir, "--advertise", "127.0.0.1", "--bind", "127.0.0.1")
	for i, name := range []string{"http", "metrics", "xds", "raft", "gossip"} {
		args = append(args, fmt.Sprintf("--%s-port=%d", name, n.ports[i]))
	}
	return runProgram(n.t, nil, "envoy-control-plane", args...)
}

func (n *joinedNode) must(out string, err error) string {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
	return out
}

func (n *joinedNode) invite(id string) string {
	n.t.Helper()
	return n.must(runProgram(n.t, nil, "envoy-control-plane", "invite", id, "--dir", n.dir))
}

func (n *joinedNode) start() {
	n.t.Helper()
	var err error
	n.process, err = launch.Start(launch.Command{
		Path: filepath.Join(bin, "envoy-control-plane"), Log: n.log,
		Args: []string{"serve", "--config", filepath.Join(n.dir, "config.yaml"), "--log-level", "debug"},
		Env:  []string{shortCheckPeriod},
	})
	n.must("", err)
}

func (n *joinedNode) waitReady() {
	n.t.Helper()
	testkit.Eventually(n.t, "the node is ready", func() error {
		_, err := runProgram(n.t, nil, "envoy-control-plane", "health", "--tls", "--path=/ready", fmt.Sprint("--http-port=", n.ports[0]))
		return err
	})
}

func (n *joinedNode) kill() {
	if n.process != nil {
		n.process.Kill()
	}
}

// certificate returns the key ID of the CA behind the node's certificate, and the certificate's serial number.
func (n *joinedNode) certificate() (issuer, serial string) {
	n.t.Helper()
	conn, err := tls.Dial("tcp", launch.Loopback(n.ports[0]), &tls.Config{InsecureSkipVerify: true})
	n.must("", err)
	defer conn.Close()
	leaf := conn.ConnectionState().PeerCertificates[0]
	return string(leaf.AuthorityKeyId), leaf.SerialNumber.String()
}

func (n *joinedNode) read(name string) string {
	n.t.Helper()
	raw, err := os.ReadFile(filepath.Join(n.dir, name))
	return n.must(string(raw), err)
}

// healthyVoters checks the output of "ecpctl cluster -o json".
func healthyVoters(out string, want int) error {
	var c wire.Cluster
	if err := json.Unmarshal([]byte(out), &c); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	if len(c.Nodes) != want || c.Plan != "" || slices.ContainsFunc(c.Nodes, func(n wire.Node) bool { return !n.Healthy || n.Role != wire.RoleVoter }) {
		return errors.New(out)
	}
	return nil
}

// TestInitInviteJoin takes a cluster from init through the loss of one node and then of all nodes.
func TestInitInviteJoin(t *testing.T) {
	t.Parallel()
	nodes := []*joinedNode{newJoinedNode(t), newJoinedNode(t), newJoinedNode(t)}
	first, must := nodes[0], nodes[0].must
	refused := func(want string) func(string, error) {
		return func(_ string, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error about %q", err, want)
			}
		}
	}
	export := must(first.setUp("init", "--node-id", "cp-0"))
	values, err := exec.Command("sh", "-c", export+"; env | grep -E '^ECP_(SERVERS?|CA|TOKEN)='").Output()
	env := strings.Split(strings.TrimSpace(must(string(values), err)), "\n")
	ecpctl := func(args ...string) (string, error) { return runProgram(t, env, "ecpctl", args...) }
	voters := func(want int) {
		t.Helper()
		testkit.Eventually(t, "all nodes are healthy voters", func() error {
			out, err := ecpctl("cluster", "-o", "json")
			return errors.Join(err, healthyVoters(out, want))
		})
	}
	first.start()
	first.waitReady()
	cert, key := certificate(t, "edge")
	must(ecpctl("secrets", "put", "edge-tls", "--cert", cert, "--key", key))
	confidential := []string{export[strings.LastIndex(export, "=")+1:], must(ecpctl("join-tokens", "create", "edge", "--fleet", "edge"))}

	t.Log("three voters without copying files; each invitation admits one machine")
	for i, n := range nodes[1:] {
		token := nodes[i].invite(fmt.Sprint("cp-", i+1))
		confidential = append(confidential, token)
		must(n.setUp("join", token))
		n.start()
		n.waitReady()
		refused("already used")(newJoinedNode(t).setUp("join", token))
	}
	voters(3)
	testkit.Until(t, "a repeated init prints all nodes", func() bool {
		line := must(runProgram(t, nil, "envoy-control-plane", "init", "--dir", first.dir))
		values, err := exec.Command("sh", "-c", line+`; echo "$ECP_SERVER $ECP_SERVERS"`).Output()
		server, servers, _ := strings.Cut(must(string(values), err), " ")
		if strings.Contains(server, ",") {
			t.Fatalf("ECP_SERVER is %s, which curl cannot use", server)
		}
		return strings.HasPrefix(servers, server+",") && strings.Count(servers, "https://") == 3
	})

	t.Log("a restart of all nodes needs no valid certificate from before")
	_, serial := first.certificate()
	for _, n := range nodes {
		n.kill()
	}
	for _, n := range nodes {
		n.start()
	}
	voters(3)
	if _, now := first.certificate(); now == serial {
		t.Error("the node has kept its certificate")
	}

	t.Log("the first node loses its disk")
	first.kill()
	must("", os.RemoveAll(filepath.Join(first.dir, "data")))
	refused("never creates a second cluster")(first.setUp("init"))
	must("", os.RemoveAll(first.dir))
	again := nodes[2].invite("cp-0")
	testkit.Eventually(t, "the first node rejoins", func() error { // The others may still be electing a leader.
		_, err := first.setUp("join", again)
		return err
	})
	first.start()
	voters(3)

	t.Log("a restore voids invitations")
	backup := filepath.Join(t.TempDir(), "backup")
	must(ecpctl("backup", backup))
	early := first.invite("cp-3")
	must(ecpctl("restore", backup, "--yes"))
	refused("restored")(newJoinedNode(t).setUp("join", early))

	t.Log("all nodes are lost")
	early = first.invite("cp-3")
	for _, n := range nodes {
		n.kill()
	}
	must("", os.RemoveAll(first.dir))
	refused("saved keys")(first.setUp("init", "--restore", backup))
	for _, name := range []string{"nodes.crt", "nodes.key", "proxies.crt", "proxies.key", "jwt-secret", "gossip-key", "secrets-key"} {
		content := nodes[1].read(name)
		must("", os.WriteFile(filepath.Join(first.dir, name), []byte(content), 0o644))
		if filepath.Ext(name) != ".crt" {
			confidential = append(confidential, slices.MaxFunc(strings.Split(content, "\n"), func(a, b string) int { return len(a) - len(b) }))
		}
	}
	refused("not a snapshot")(first.setUp("init", "--restore", cert))
	for range 2 {
		var printed struct{ Server, Token, CA string }
		must("", json.Unmarshal([]byte(must(first.setUp("init", "--restore", backup, "--node-id", "cp-0", "-o", "json"))), &printed))
		env = []string{"ECP_SERVER=" + printed.Server, "ECP_TOKEN=" + printed.Token, "ECP_CA=" + printed.CA}
	}
	if strings.Contains(first.read("config.yaml"), "restore") {
		t.Error("the configuration would restore again")
	}
	first.start()
	voters(1)
	must("", says("edge-tls")(must(ecpctl("secrets", "list"))))
	refused("restored")(newJoinedNode(t).setUp("join", early))
	refused("has the data of cluster")(nodes[1].setUp("join", first.invite("cp-1")))

	for _, n := range nodes {
		log, err := os.ReadFile(n.log)
		must("", err)
		if i := slices.IndexFunc(confidential, func(text string) bool { return bytes.Contains(log, []byte(text)) }); i >= 0 {
			t.Errorf("a node has logged credential %d", i)
		}
	}
}

// TestRotateCAs follows "Rotate keys manually" in docs/security/keys.md with an enrolled Envoy.
func TestRotateCAs(t *testing.T) {
	t.Parallel()
	n, next, machine := newJoinedNode(t), newJoinedNode(t), t.TempDir()
	var printed struct{ Server, Token, CA string }
	n.must("", json.Unmarshal([]byte(n.must(n.setUp("init", "-o", "json"))), &printed))
	env := []string{"ECP_SERVER=" + printed.Server, "ECP_TOKEN=" + printed.Token, "ECP_CA=" + printed.CA}
	n.start()
	n.waitReady()
	token := n.must(runProgram(t, env, "ecpctl", "join-tokens", "create", "edge", "--fleet", "edge"))
	n.must(runProgram(t, nil, "ecp-agent", "join", token, "--dir", machine, "--id", "edge-1", "--envoy", pinnedEnvoyScript(t)))
	t.Cleanup(func() { _, _ = runProgram(t, nil, "ecp-agent", "stop", "--dir", machine, "--drain-time", "0") })

	// step waits until the agent has synced, which it does at startup, and Envoy has reconnected.
	step := func(logged string) {
		t.Helper()
		n.kill()
		n.start()
		n.waitReady()
		log := filepath.Join(t.TempDir(), "log")
		agent, err := launch.Start(launch.Command{Path: filepath.Join(bin, "ecp-agent"), Args: []string{"run", "--dir", machine}, Log: log})
		n.must("", err)
		defer agent.Kill()
		testkit.Eventually(t, "the agent and Envoy are connected", func() error {
			var c wire.Cluster
			out, err := runProgram(t, env, "ecpctl", "cluster", "-o", "json")
			if err := errors.Join(err, json.Unmarshal([]byte(out), &c)); err != nil || c.Nodes[0].Streams == 0 {
				return fmt.Errorf("no stream: %w", err)
			}
			status, _ := runProgram(t, nil, "ecp-agent", "status", "--dir", machine, "-o", "json")
			text, _ := os.ReadFile(log)
			return errors.Join(says(`"sync"`)(status), says(logged)(string(text)))
		})
	}
	replace := func(extension string, content func(name string) string) {
		for _, name := range []string{"nodes" + extension, "proxies" + extension} {
			n.must("", os.WriteFile(filepath.Join(n.dir, name), []byte(content(name)), 0o600))
		}
	}
	step("")
	old, _ := n.certificate()
	n.must(runProgram(t, nil, "envoy-control-plane", "ca", "init", "--dir", next.dir))
	replace(".crt", func(name string) string { return n.read(name) + next.read(name) })
	step("")
	replace(".key", next.read)
	step("installed a new certificate")
	replace(".crt", next.read)
	step("")
	if issuer, _ := n.certificate(); issuer == old {
		t.Error("the node still uses the old CA")
	}
}
