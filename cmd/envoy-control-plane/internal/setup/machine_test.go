package setup

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/pki"
)

// testHost is a machine with the package installed. Its file system is a temporary directory, and
// its systemd runs the node in this process.
type testHost struct {
	t     *testing.T
	root  string
	flags []string // loopback and free ports
	unit  string
	calls []string // the verbs that changed the service
	stop  func()   // nil while the node is not running
}

func newTestHost(t *testing.T) *testHost {
	h := &testHost{t: t, root: t.TempDir(), flags: []string{"--advertise=127.0.0.1", "--bind=127.0.0.1"}}
	ports, err := launch.FreePorts(5)
	noError(t, err)
	for i, name := range []string{"http", "metrics", "xds", "raft", "gossip"} {
		h.flags = append(h.flags, fmt.Sprintf("--%s-port=%d", name, ports[i]))
	}
	noError(t, errors.Join(os.MkdirAll(h.path(""), 0o755), os.MkdirAll(filepath.Join(h.root, "etc/systemd/system"), 0o755)))
	h.write(configFileName, readText(t, "../../../../deploy/packages/config.yaml"))
	h.unit = readText(t, "../../../../deploy/packages/envoy-control-plane.service")
	t.Cleanup(func() { _, _ = h.systemctl(t.Context(), "stop") })
	return h
}

func readText(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	noError(t, err)
	return string(raw)
}

func (h *testHost) path(name string) string { return filepath.Join(h.root, "etc", serviceName, name) }

func (h *testHost) data() string { return filepath.Join(h.root, "var/lib", serviceName) }

func (h *testHost) write(name, text string) {
	noError(h.t, os.WriteFile(h.path(name), []byte(text), 0o600))
}

// files returns the content of all files under /etc.
func (h *testHost) files() map[string]string {
	all := map[string]string{}
	noError(h.t, filepath.WalkDir(filepath.Join(h.root, "etc"), func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			all[d.Name()] = readText(h.t, path)
		}
		return err
	}))
	return all
}

func (h *testHost) systemctl(_ context.Context, args ...string) (string, error) {
	switch verb := args[0]; {
	case verb == "cat":
		return h.unit, nil
	case verb == "is-active" && h.stop == nil, verb == "is-enabled" && !slices.Contains(h.calls, "enable"):
		return "", errors.New("no")
	case verb == "enable":
		h.calls = append(h.calls, verb)
	case verb == "stop", verb == "start", verb == "restart":
		h.calls = append(h.calls, verb)
		if h.stop != nil {
			h.stop()
			h.stop = nil
		}
		if verb != "stop" {
			ctx, cancel := context.WithCancel(context.Background())
			done := make(chan struct{})
			go func() {
				defer close(done)
				_ = h.serve(ctx) // as with systemd, a failure shows as a node that does not respond
			}()
			h.stop = func() { cancel(); <-done }
		}
	}
	return "", nil
}

// RunNode is node.Run. Package node imports this one, so TestMain sets it from outside.
var RunNode func(context.Context, *config.Config, io.Writer) error

func (h *testHost) serve(ctx context.Context) error {
	c, err := parseFlags("--config", h.path(configFileName))
	if err != nil {
		return err
	}
	return RunNode(ctx, c, io.Discard)
}

func parseFlags(args ...string) (*config.Config, error) {
	c := &config.Config{}
	flags := config.ServeFlags(c)
	return c, errors.Join(flags.Parse(args), c.Load(flags, func(string) string { return "" }))
}

func (h *testHost) machine(args ...string) (*machine, *strings.Builder) {
	cmd, out := &cobra.Command{}, &strings.Builder{}
	m := newMachine(cmd, "public-host", "trust-domain", "voter")
	noError(h.t, cmd.ParseFlags(slices.Concat(h.flags, args)))
	m.root, m.systemctl, m.out = h.root, h.systemctl, out
	m.lookPath = h.lookPath
	return m, out
}

func (h *testHost) init(args ...string) (string, error) {
	m, out := h.machine(args...)
	_, err := m.initialize(h.t.Context(), "")
	return out.String(), err
}

func (h *testHost) join(token string, args ...string) error {
	m, _ := h.machine(args...)
	return m.join(h.t.Context(), token)
}

func (h *testHost) invite(id string, at time.Time) string {
	m, _ := h.machine()
	token, err := m.invite(id, at)
	noError(h.t, err)
	return token
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got the error %v, want %q", err, want)
	}
}

func TestInitIsRepeatable(t *testing.T) {
	t.Parallel()
	h := newTestHost(t)
	noError(t, pki.Init(h.path(""), "example.org"))
	noError(t, os.Chmod(h.path(nodeKeyFile), 0o644))
	ca := readText(t, h.path(nodeKeyFile))
	out, err := h.init("--node-id=007")
	noError(t, err)
	first := h.files()
	for _, want := range []string{"Updated " + h.path(configFileName), "Created " + h.path(secretsKeyFile), "credentials.conf", "0600", "007 is ready"} {
		if !strings.Contains(out, want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if config := first[configFileName]; first[nodeKeyFile] != ca || !strings.Contains(config, "bootstrap-expect: 0\n") ||
		!strings.Contains(config, "trust-domain: example.org\n") {
		t.Errorf("the CA was replaced, or the configuration is wrong:\n%s", config)
	}
	for _, name := range keyFiles {
		if !strings.Contains(first["credentials.conf"], "LoadCredential="+name+":"+h.path(name)+"\n") {
			t.Errorf("the drop-in does not load %s", name)
		}
	}

	_, err = h.init()
	noError(t, err)
	if !maps.Equal(h.files(), first) || !slices.Equal(h.calls, []string{"enable", "restart"}) {
		t.Errorf("repeating init changed files or restarted the node: %v", h.calls)
	}

	const mine = "# Ours.\nlog-level: warn\n"
	h.write(configFileName, "\ufeff"+strings.ReplaceAll(first[configFileName]+mine, "\n", "\r\n"))
	_, err = h.init("--zone=a")
	noError(t, err)
	if config := h.files()[configFileName]; !strings.Contains(config, "# Ours.\n") || !strings.Contains(config, "log-level: warn\nzone: a\n") || len(h.calls) != 3 {
		t.Errorf("after %v, the configuration is\n%s", h.calls, config)
	}
	_, err = h.init("--node-id=other")
	wantError(t, err, `has the data of node "007"`)

	_, _ = h.systemctl(t.Context(), "stop")
	noError(t, os.RemoveAll(h.data()))
	_, err = h.init()
	wantError(t, err, "never creates a second cluster")
}

func TestExportLineHasOneURLInServer(t *testing.T) {
	t.Parallel()
	for want, servers := range map[string][]string{
		"export ECP_SERVER=https://a:1 ECP_CA=ca ECP_SERVERS=https://a:1 ECP_TOKEN=t\n":             {"https://a:1"},
		"export ECP_SERVER=https://a:1 ECP_CA=ca ECP_SERVERS=https://a:1,https://b:1 ECP_TOKEN=t\n": {"https://a:1", "https://b:1"},
	} {
		var line strings.Builder
		a := access{Server: servers[0], Servers: servers, CA: "ca", Token: "t"}
		noError(t, a.export(&line))
		if got := strings.ReplaceAll(line.String(), "'", ""); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestExpiredAdminTokenNamesInit(t *testing.T) {
	t.Parallel()
	h := newTestHost(t)
	m, _ := h.machine("--node-id=cp-0")
	a, err := m.initialize(t.Context(), "")
	noError(t, err)
	c, err := m.load()
	noError(t, err)
	var expired string
	synctest.Test(t, func(t *testing.T) { // in the year 2000
		expired, err = adminToken(&c.Identity, adminTokenLife)
		noError(t, err)
	})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readText(t, a.CA)))
	api, err := client.New(client.Options{Servers: []string{a.Server}, Token: expired, Authorities: roots})
	noError(t, err)
	defer api.Close()
	_, err = api.Whoami(t.Context())
	wantError(t, err, "token is expired")
	wantError(t, err, "; if init printed it, run `sudo envoy-control-plane init`")
}

func TestFailedInitChangesNothing(t *testing.T) {
	t.Parallel()
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	noError(t, err)
	defer busy.Close()
	for want, prepare := range map[string]func(*testHost){
		"not written by init or join": func(h *testHost) { h.write(configFileName, "bind: 127.0.0.1\n") },
		"node.env sets JOIN":          func(h *testHost) { h.write("node.env", "JOIN=\"a\"\r\n") },
		"manually issued":             func(h *testHost) { h.unit += readText(t, "../../../../deploy/packages/identity.conf") },
		"nodes.key is missing":        func(h *testHost) { h.write(nodeCAFile, "") },
		"an interrupted join": func(h *testHost) {
			noError(t, pki.Init(h.path(""), pki.DefaultTrustDomain))
			h.write(joinKeyFile, "")
		},
		"must be 32 bytes":        func(h *testHost) { h.write(gossipKeyFile, "short") },
		"--advertise is required": func(h *testHost) { h.flags = h.flags[1:] },
		"without a port":          func(h *testHost) { h.flags[0] += ":7000" },
		"--node-id: must be":      func(h *testHost) { h.flags = append(h.flags, "--node-id=a/b") },
		"change --xds-port": func(h *testHost) {
			h.flags = append(h.flags, "--xds-port="+strconv.Itoa(busy.Addr().(*net.TCPAddr).Port))
		},
	} {
		h := newTestHost(t)
		prepare(h)
		before := h.files()
		_, err := h.init()
		wantError(t, err, want)
		if after := h.files(); !maps.Equal(after, before) || exists(h.data()) {
			t.Errorf("%s: the machine has changed: %v", want, slices.Sorted(maps.Keys(after)))
		}
	}
}

// The package's loopback node becomes the first node of a real cluster.
func TestInitKeepsExistingData(t *testing.T) {
	t.Parallel()
	h := newTestHost(t)
	c, err := parseFlags("--bind=127.0.0.1", "--node-id=old", "--data-dir", h.data())
	noError(t, err)
	noError(t, cluster.Create(t.Context(), config.ClusterConfig(c), cluster.Deps{Log: slog.New(slog.DiscardHandler)}))
	id := cluster.StoredIdentity(h.data()).GetClusterId()
	out, err := h.init()
	noError(t, err)
	if !strings.Contains(out, "Kept the data of cluster "+id) || !strings.Contains(out, "old is ready") {
		t.Error(out)
	}
}

// After the loss of a region, the new machine is likely to be in another one.
func TestRestoreNamesTheSavedRegion(t *testing.T) {
	t.Parallel()
	const warning = `keeps the saved region "us"`
	create := &fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "old", Epoch: "e1"}, FeatureLevel: fsm.SupportedLevel,
	}}}
	state, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Stamp: 1, Commands: []*fsmpb.Command{create}})
	for flag, wantWarning := range map[string]bool{"--zone=a": true, "--region=eu": false, "--region=us": false} {
		h := newTestHost(t)
		_, err := h.init("--no-start", "--region=us")
		noError(t, err)
		noError(t, os.RemoveAll(h.data()))
		c, err := parseFlags("--config", h.path(configFileName))
		noError(t, err)
		var content bytes.Buffer
		noError(t, state.WriteBackup(&content, c.Keys))
		backup := filepath.Join(t.TempDir(), "backup")
		noError(t, os.WriteFile(backup, content.Bytes(), 0o600))

		m, out := h.machine("--no-start", flag)
		_, err = m.initialize(t.Context(), backup)
		noError(t, err)
		if strings.Contains(out.String(), warning) != wantWarning {
			t.Errorf("%s: the output is\n%s", flag, out)
		}
	}
}

func TestJoin(t *testing.T) {
	t.Parallel()
	first, second, third := newTestHost(t), newTestHost(t), newTestHost(t)
	first.write("node.env", "LOG_LEVEL=error\n")
	_, err := first.init("--node-id=cp-0", "--public-host=cp.example.com", "--zone=a", "--region=eu", "--prefer-leader")
	noError(t, err)
	if config := first.files()[configFileName]; !strings.Contains(config, "region: eu\n") ||
		!strings.Contains(config, "prefer-leader: true\n") {
		t.Errorf("the configuration is\n%s", config)
	}
	token := first.invite("cp-1", time.Now())

	foreign := newTestHost(t)
	_, err = foreign.init("--no-start")
	noError(t, err)
	wantError(t, foreign.join(token), "has the data of node")
	change := func(f func(*agentapi.Token)) string {
		parsed, err := agentapi.ParseInvitation(token)
		noError(t, err)
		f(&parsed)
		return parsed.Encode()
	}
	for want, bad := range map[string]string{
		"truncated":           token[:len(token)-10],
		"expired at":          first.invite("cp-1", time.Now().Add(-InvitationLife-time.Second)),
		"another cluster":     change(func(k *agentapi.Token) { k.Pin = make([]byte, sha256.Size) }),
		"was changed":         change(func(k *agentapi.Token) { k.NodeID = "cp-9" }),
		"for a proxy machine": change(func(k *agentapi.Token) { k.NodeID = "" }),
	} {
		wantError(t, second.join(bad), want)
	}
	wantError(t, second.join(token, "--node-id=cp-9"), `is for node "cp-1"`)
	if files := second.files(); len(files) != 2 { // config.yaml and join.key
		t.Errorf("failed attempts have left %v", slices.Sorted(maps.Keys(files)))
	}

	noError(t, second.join(token, "--no-start", "--voter=false"))
	wantError(t, third.join(token), "already used")
	// Fixing the cause of a failed start can take longer than the invitation lasts.
	noError(t, os.Chmod(second.path(nodeKeyFile), 0o644))
	noError(t, second.join(first.invite("cp-1", time.Now().Add(-time.Hour)), "--no-start"))
	if info, err := os.Stat(second.path(nodeKeyFile)); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("other users can read %s (%v)", nodeKeyFile, err)
	}
	noError(t, second.join(token))
	joined := second.files()
	for _, name := range keyFiles {
		if joined[name] != first.files()[name] {
			t.Errorf("%s differs between the nodes", name)
		}
	}
	if config := joined[configFileName]; !strings.Contains(config, "public-host: cp.example.com\n") ||
		!strings.Contains(config, "bootstrap-expect: 0\n") || regexp.MustCompile(`zone|region|prefer-leader`).MatchString(config) {
		t.Errorf("the configuration is\n%s", config)
	}
	noError(t, second.join(first.invite("cp-1", time.Now().Add(-time.Hour)))) // a member needs no invitation
	if !maps.Equal(second.files(), joined) || !slices.Equal(second.calls, []string{"enable", "restart"}) {
		t.Errorf("repeating join changed files or restarted the node: %v", second.calls)
	}
	wantError(t, third.join(second.invite("cp-0", time.Now())), "cp-0 is a running member")
	noError(t, pki.Init(third.path(""), pki.DefaultTrustDomain))
	wantError(t, third.join(first.invite("cp-2", time.Now())), "has the keys of another cluster")
}

func TestPackagedConfigIsRecognized(t *testing.T) {
	if sum := fmt.Sprintf("%x", sha256.Sum256([]byte(readText(t, "../../../../deploy/packages/config.yaml")))); !slices.Contains(packagedConfigs, sum) {
		t.Errorf("add %s to packagedConfigs", sum)
	}
}

func TestPathsAreNotShared(t *testing.T) {
	for _, s := range config.Settings {
		if regexp.MustCompile(`-(file|dir|cert|key|ca|port)$`).MatchString(s.Flag) && isShared(s.Flag) {
			t.Errorf("add %s to nodeSettings or fileSettings", s.Flag)
		}
	}
}

func FuzzInvitation(f *testing.F) {
	dir := f.TempDir()
	if err := pki.Init(dir, "here"); err != nil {
		f.Fatal(err)
	}
	cas, err := pki.OpenDirectory(dir, "here")
	if err != nil {
		f.Fatal(err)
	}
	ca := cas.Current().Nodes
	secret, err := signInvitation(ca, "cp-1", "cluster", time.Unix(1, 0))
	if err != nil || VerifyInvitation(ca, "cp-1", secret) == nil {
		f.Fatalf("a new invitation is invalid: %v", err)
	}
	f.Add("cp-1", secret)
	f.Add("cp-2", secret)
	f.Add("cp-1", secret[:20])
	f.Fuzz(func(t *testing.T, nodeID string, secret []byte) {
		v := VerifyInvitation(ca, nodeID, secret)
		if v != nil && (v.NodeID != "cp-1" || v.ClusterID != "cluster" || v.Issued.Unix() != 1) {
			t.Errorf("accepted %+v", v)
		}
	})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
