//go:build full

package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

var keyFileNames = []string{"nodes.crt", "nodes.key", "proxies.crt", "proxies.key", "jwt-secret", "gossip-key", "secrets-key"}

// joinedCluster is a cluster that is set up with init and join.
type joinedCluster struct {
	t     *testing.T
	nodes []*joinedNode
	env   []string // for ecpctl
	must  func(string, error) string
}

// newJoinedCluster starts nodes with additional lines in config.yaml.
func newJoinedCluster(t *testing.T, nodes int, settings string) *joinedCluster {
	first := newJoinedNode(t)
	c := &joinedCluster{t: t, nodes: []*joinedNode{first}, must: first.must}
	c.export(c.must(first.setUp("init", "--node-id", "cp-0")))
	first.write("config.yaml", first.read("config.yaml")+settings)
	first.start()
	first.waitReady()
	for i := 1; i < nodes; i++ {
		n := newJoinedNode(t)
		c.must(n.setUp("join", first.invite(fmt.Sprint("cp-", i))))
		n.start()
		c.nodes = append(c.nodes, n)
	}
	c.awaitVoters()
	return c
}

func (n *joinedNode) write(name, content string) {
	n.t.Helper()
	n.must("", errors.Join(os.MkdirAll(filepath.Dir(filepath.Join(n.dir, name)), 0o700),
		os.WriteFile(filepath.Join(n.dir, name), []byte(content), 0o600)))
}

// export runs the line that a command has printed for ecpctl.
func (c *joinedCluster) export(line string) {
	values, err := exec.Command("sh", "-c", line+"; env | grep -E '^ECP_(SERVERS?|CA|TOKEN)='").Output()
	c.env = strings.Split(strings.TrimSpace(c.must(string(values), err)), "\n")
}

func (c *joinedCluster) ecpctl(args ...string) (string, error) {
	return runProgram(c.t, c.env, "ecpctl", args...)
}

func (c *joinedCluster) awaitVoters() {
	c.t.Helper()
	testkit.Eventually(c.t, "all nodes are healthy voters", func() error {
		out, err := c.ecpctl("cluster", "-o", "json")
		return errors.Join(err, healthyVoters(out, len(c.nodes)))
	})
}

// awaitNeeds waits until exactly the given users, by the start of their descriptions, need keys of a kind.
func (c *joinedCluster) awaitNeeds(kind string, want ...string) (status wire.ClusterKeys) {
	c.t.Helper()
	testkit.Eventually(c.t, fmt.Sprintf("only %q need a %s", want, kind), func() error {
		out, err := c.ecpctl("cluster", "keys", "-o", "json")
		status = wire.ClusterKeys{}
		if err := errors.Join(err, json.Unmarshal([]byte(out), &status)); err != nil {
			return err
		}
		var got []string
		for _, k := range status.Keys {
			if k.Kind == kind {
				got = append(got, k.NeededBy...)
			}
		}
		if len(status.Missing) > 0 || !slices.EqualFunc(got, want, strings.HasPrefix) {
			return fmt.Errorf("got %q without %v", got, status.Missing)
		}
		return nil
	})
	return status
}

// oldCredentials tries each kind of credential in a copy of a node's directory against a node.
func oldCredentials(old, n *joinedNode, token string) map[string]error {
	handshake := func(ca string, who spiffe.Name, port int) error {
		authority, err := pki.Open(old.dir, ca)
		n.must("", err)
		issued, err := authority.Issue(pki.Request{Who: who, For: time.Hour})
		n.must("", err)
		pair, err := tls.X509KeyPair(issued.Certificate, issued.Key)
		n.must("", err)
		conn, err := tls.Dial("tcp", launch.Loopback(port), &tls.Config{
			InsecureSkipVerify: true, NextProtos: []string{"h2"},
			GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil },
		})
		if err != nil {
			return err
		}
		defer conn.Close()
		// In TLS 1.3, the verdict arrives after the handshake: an alert, or else data or a clean end.
		_ = conn.CloseWrite()
		if _, err = conn.Read(make([]byte, 1)); err != nil && strings.Contains(err.Error(), "remote error") {
			return err
		}
		return nil
	}
	settings := memberlist.DefaultLocalConfig()
	settings.Name, settings.BindAddr, settings.BindPort, settings.LogOutput = rand.Text(), "127.0.0.1", 0, io.Discard
	// It sends with the old key and can read the node's response, so that the node gets to decide.
	oldKey, _ := base64.StdEncoding.DecodeString(strings.Fields(old.read("gossip-key"))[0])
	newKey, _ := base64.StdEncoding.DecodeString(strings.Fields(n.read("gossip-key"))[0])
	settings.Keyring, _ = memberlist.NewKeyring([][]byte{newKey}, oldKey)
	settings.TCPTimeout = testkit.Patience
	list, err := memberlist.Create(settings)
	n.must("", err)
	defer func() { _ = list.Shutdown() }()
	_, gossip := list.Join([]string{launch.Loopback(n.ports[4])})
	_, api := runProgram(n.t, []string{token, "ECP_CA=" + filepath.Join(n.dir, "nodes.crt")}, "ecpctl", "whoami", "--server", "https://"+launch.Loopback(n.ports[0]))
	return map[string]error{
		"gossip key": gossip, "API token": api,
		"node certificate":  handshake(pki.Nodes, spiffe.Name{Node: "cp-9"}, n.ports[3]),
		"proxy certificate": handshake(pki.Proxies, spiffe.Name{Tenant: "default", Fleet: "edge"}, n.ports[2]),
	}
}

// redeemOldInvitation sends a node an invitation from a copy of an old directory. The client
// trusts the node's current CAs, so that the node gets to decide.
func redeemOldInvitation(old, n *joinedNode) error {
	token, err := agentapi.ParseInvitation(old.invite("cp-9"))
	n.must("", err)
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	n.must("", err)
	client, err := agentapi.NewClient(agentapi.Config{
		Key: key, Addresses: []string{launch.Loopback(n.ports[2])},
		Cluster: agentapi.Cluster{TrustDomain: token.TrustDomain, CA: n.read("nodes.crt")},
	})
	n.must("", err)
	_, err = client.JoinNode(n.t.Context(), agentapi.JoinNodeRequest{NodeID: token.NodeID, Secret: token.Secret})
	return err
}

// TestKeyRotation follows docs/security/keys.md under load, with a crash in each step.
func TestKeyRotation(t *testing.T) {
	t.Parallel()
	ports, files := freePorts(t, 2), t.TempDir()
	const accountKey = "zWNDZM6eQGHWpSRTPal5eIUYFTu7EajVIoguysqZ9wG44nMEtx3MUAsUDkMTQ12W"
	authority, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: ports[0], Accounts: map[string]string{"company": accountKey}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authority.Kill)
	c := newJoinedCluster(t, 3, "acme-directories: "+authority.Directory+"\n")
	first, must := c.nodes[0], c.must
	file := func(name, content string) string {
		must("", os.WriteFile(filepath.Join(files, name), []byte(content), 0o600))
		return filepath.Join(files, name)
	}
	must(c.ecpctl("issuers", "put", "test", "--directory", authority.Directory, "--directory-ca", authority.CA, "--accept-terms",
		"--eab-kid", "company", "--eab-key-file", file("eab", accountKey)))
	must(c.ecpctl("issuers", "put", "home", "--local", "lab"))
	must(c.ecpctl("certificates", "put", "shop", "--names", "shop.example.com"))
	site := strings.NewReplacer("10080", strconv.Itoa(ports[0]), "10443", strconv.Itoa(ports[1])).Replace(siteYAML)
	must(c.ecpctl("apply", "-f", file("site.yaml", site), "--fleet", "edge"))
	must(c.ecpctl("certificates", "route", "--fleet", "edge", "--apply"))

	// edge-1 serves the site, the agent of edge-2 never runs, and manual-1 has no agent.
	machine, token := t.TempDir(), must(c.ecpctl("join-tokens", "create", "edge", "--fleet", "edge", "--uses", "2"))
	for id, dir := range map[string]string{"edge-1": machine, "edge-2": t.TempDir()} {
		must(runProgram(t, nil, "ecp-agent", "join", token, "--dir", dir, "--id", id, "--envoy", pinnedEnvoyScript(t)))
	}
	start := func(name, path string, args ...string) *launch.Process {
		p, err := launch.Start(launch.Command{Path: path, Args: args, Log: filepath.Join(files, name+".log")})
		must("", err)
		t.Cleanup(p.Kill)
		return p
	}
	t.Cleanup(func() { _, _ = runProgram(t, nil, "ecp-agent", "stop", "--dir", machine, "--drain-time", "0") })
	var agent *launch.Process
	syncNow := func() { // an agent syncs when it starts
		if agent != nil {
			agent.Kill()
		}
		agent = start("agent", filepath.Join(bin, "ecp-agent"), "run", "--dir", machine)
	}
	syncNow()
	must(c.ecpctl("create", "fleet", "manual"))
	bootstrap := func() {
		must(c.ecpctl("bootstrap", "manual-1", "--fleet", "manual", "--pki", first.dir, "--out", filepath.Join(files, "manual"),
			"--xds", launch.Loopback(first.ports[2])))
	}
	bootstrap()
	start("envoy", pinnedEnvoyScript(t), "-c", filepath.Join(files, "manual", "bootstrap.yaml"), "--disable-hot-restart")

	served := func() (*x509.Certificate, error) {
		resp, err := shopClient(false, false).Get("https://" + launch.Loopback(ports[1]))
		if err != nil {
			return nil, err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return resp.TLS.PeerCertificates[0], errors.Join(err, says("shop")(string(body)))
	}
	issued := func(before *x509.Certificate) (leaf *x509.Certificate) {
		t.Helper()
		testkit.Eventually(t, "Envoy serves a new certificate", func() (err error) {
			if leaf, err = served(); err == nil && (leaf.Equal(before) || !strings.Contains(leaf.Issuer.CommonName, "Pebble")) {
				err = fmt.Errorf("it is %v from %s", leaf.SerialNumber, leaf.Issuer)
			}
			return err
		})
		return leaf
	}
	leaf := issued(nil)
	var load sync.WaitGroup
	end := make(chan struct{})
	stopLoad := sync.OnceFunc(func() { close(end); load.Wait() })
	defer stopLoad()
	load.Go(func() {
		for sent := 0; ; sent++ {
			select {
			case <-end:
				t.Logf("%d requests succeeded", sent)
				return
			case <-time.After(20 * time.Millisecond):
			}
			if _, err := served(); err != nil {
				t.Errorf("a request failed: %v", err)
				return
			}
		}
	})

	oldBackup, newBackup := filepath.Join(files, "old.snapshot"), filepath.Join(files, "new.snapshot")
	must(c.ecpctl("backup", oldBackup))
	old := newJoinedNode(t)
	oldToken := c.env[slices.IndexFunc(c.env, func(s string) bool { return strings.HasPrefix(s, "ECP_TOKEN=") })]
	for _, name := range append([]string{"config.yaml", "data/node.json"}, keyFileNames...) {
		old.write(name, strings.ReplaceAll(first.read(name), filepath.Dir(first.dir), filepath.Dir(old.dir)))
	}
	keys := file("next.keys", must(runProgram(t, nil, "envoy-control-plane", "keys", "new", "--dir", first.dir)))
	rotate := func(n *joinedNode, args ...string) (string, error) {
		return runProgram(t, nil, "envoy-control-plane", append([]string{"keys", "rotate", keys, "--dir", n.dir}, args...)...)
	}
	restart := func(n *joinedNode) {
		n.kill()
		n.start()
		n.waitReady()
	}
	contents := func(n *joinedNode) (all []string) {
		for _, name := range keyFileNames {
			all = append(all, n.read(name))
		}
		return all
	}
	unchanged := func(n *joinedNode, wantError string, args ...string) {
		t.Helper()
		before := contents(n)
		testkit.Eventually(t, "the command changes nothing", func() error { // An election may cause another error first.
			_, err := rotate(n, args...)
			if !slices.Equal(before, contents(n)) {
				t.Fatalf("the files have changed: %v", err)
			}
			if wantError == "" {
				return err
			}
			return says(wantError)(fmt.Sprint(err))
		})
	}
	rejected := func(n *joinedNode, want agentapi.Code) {
		t.Helper()
		testkit.Eventually(t, "the node rejects an invitation from the old directory", func() error {
			err := redeemOldInvitation(old, n)
			if err == nil {
				t.Fatal("the old directory has obtained the keys")
			}
			if agentapi.CodeOf(err) == want {
				return nil
			}
			return err
		})
	}
	// round takes a step on all nodes. One of them loses power before it has written the last file.
	round := func(crashing int, refusal agentapi.Code, args ...string) {
		t.Helper()
		for i, n := range c.nodes {
			before := n.read("secrets-key")
			var export string
			testkit.Eventually(t, "the node takes its step", func() (err error) {
				export, err = rotate(n, args...)
				return err
			})
			if export != "" && i == 0 {
				c.export(export)
			}
			if i == crashing {
				n.kill()
				n.write("secrets-key", before)
				restart(n)
				testkit.Eventually(t, "the node repeats its step", func() error { _, err := rotate(n, args...); return err })
			}
			unchanged(n, "") // it has not restarted
			restart(n)
			rejected(n, refusal)
			if i == 0 {
				unchanged(n, "") // it is ahead
			}
			if i == 0 && crashing == 1 { // Sign has begun, and the next node is still at Trust.
				rejected(c.nodes[1], agentapi.CodeRefused)
			}
		}
	}

	t.Log("Trust")
	c.nodes[2].kill()
	unchanged(first, "node cp-2", "--wait=0", "--force")
	restart(c.nodes[2])
	round(0, agentapi.CodeRefused)
	syncNow()
	bootstrap()
	status := c.awaitNeeds(wire.KeyNodeCA, "agent default/edge-2", "proxy default/manual-1 has no agent and may not trust")
	if all := fmt.Sprint(status); !status.Rotating || status.NodeCA != first.read("nodes.crt") || !strings.Contains(all, "ACME account key") {
		t.Errorf("the status is %s", all)
	}
	unchanged(first, "agent default/edge-2", "--wait=0")

	t.Log("Sign")
	round(1, agentapi.CodeTokenUnknown, "--force", "--wait=0")
	syncNow()
	must(c.ecpctl("agents", "remove", "edge-2"))
	c.awaitNeeds(wire.KeyProxyCA, "proxy default/manual-1 has no agent and uses a certificate")
	bootstrap()
	restart(first) // Envoy uses its new certificate for the next connection.
	syncNow()
	c.awaitNeeds(wire.KeyProxyCA)
	for name, err := range oldCredentials(old, first, oldToken) {
		if err != nil {
			t.Errorf("the old %s fails before Retire: %v", name, err)
		}
	}

	t.Log("Retire")
	round(2, agentapi.CodeTokenUnknown)
	for _, n := range c.nodes {
		for name, err := range oldCredentials(old, n, oldToken) {
			if err == nil {
				t.Errorf("the old %s still works", name)
			}
		}
	}
	if status := c.awaitNeeds(wire.KeySecrets); status.Rotating || len(status.Keys) != 5 {
		t.Errorf("the status is %v", status)
	}
	must(c.ecpctl("certificates", "renew", "shop"))
	issued(leaf)
	must(c.ecpctl("certificates", "put", "nas", "--names", "nas.lab", "--wait")) // the local CA's key is still readable
	stopLoad()

	t.Log("both backups restore, the old one only with the retired key")
	awaitAgreement(t, func() (status wire.Cluster, err error) {
		out, err := c.ecpctl("cluster", "-o", "json")
		err = errors.Join(err, json.Unmarshal([]byte(out), &status))
		return status, err
	})
	must(c.ecpctl("backup", newBackup))
	for _, n := range c.nodes {
		n.kill()
	}
	for _, backup := range []string{newBackup, oldBackup} {
		n := newJoinedNode(t)
		for _, name := range keyFileNames {
			n.write(name, first.read(name))
		}
		if backup == oldBackup {
			if _, err := n.setUp("init", "--restore", backup); !strings.Contains(fmt.Sprint(err), "retired/secrets-key") {
				t.Errorf("without the retired key: %v", err)
			}
			n.write("secrets-key", n.read("secrets-key")+first.read("retired/secrets-key"))
		}
		c.export(must(n.setUp("init", "--restore", backup)))
		n.start()
		n.waitReady()
		c.awaitNeeds(wire.KeySecrets) // Only values that can be decrypted are encrypted again.
		must("", says("shop")(must(c.ecpctl("secrets", "list"))))
		n.kill()
	}
}

// TestChangeAddresses moves every node, including the first one, which has no join setting.
func TestChangeAddresses(t *testing.T) {
	t.Parallel()
	c := newJoinedCluster(t, 3, "")
	for i, n := range c.nodes {
		host := fmt.Sprint("127.0.0.", 10+i)
		testkit.Eventually(t, "the node has saved the addresses of the others", func() error { return savedAddresses(c, n) })
		n.kill()
		c.export(c.must(runProgram(t, nil, "envoy-control-plane", "init", "--dir", n.dir, "--advertise", host, "--bind", host)))
		n.start()
		c.awaitVoters()
		c.must("", says(net.JoinHostPort(host, strconv.Itoa(n.ports[3])))(c.must(c.ecpctl("cluster"))))
	}
	testkit.Eventually(t, "a node has saved the new addresses", func() error { return savedAddresses(c, c.nodes[0]) })
	for _, n := range c.nodes {
		n.kill()
	}
	for _, n := range c.nodes {
		n.start()
	}
	c.awaitVoters()
}

func savedAddresses(c *joinedCluster, n *joinedNode) (err error) {
	saved, _ := os.ReadFile(filepath.Join(n.dir, "data", "addresses.json"))
	for _, other := range c.nodes {
		_, host, _ := strings.Cut(other.read("config.yaml"), "advertise: ")
		if other != n {
			err = errors.Join(err, says(fmt.Sprintf("%s:%d", strings.Fields(host)[0], other.ports[4]))(string(saved)))
		}
	}
	return err
}
