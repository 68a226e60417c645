//go:build full

package scripts_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/deploy/examples"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// stage is two clusters with one archive, and a real Envoy behind a load balancer
// that the script switches. Requests go through the Envoy all the time.
type stage struct {
	t           *testing.T
	blue, green *local.Cluster
	front       *front
	listener    int
	failed      atomic.Int64
	sent        atomic.Int64
	post        string
	// environment is the file in which the command of --start saves its variables.
	environment string
	// forgetsBackup makes that command start green without --restore.
	forgetsBackup bool
}

func newStage(t *testing.T) *stage {
	s := &stage{t: t, environment: filepath.Join(t.TempDir(), "environment")}
	database := local.TestDatabase(t)
	s.blue = startCluster(t, "blue", database, nil)
	var err error
	if s.green, err = local.NewCluster(local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 3, Name: "green", Dir: t.TempDir(), DatabaseURL: database,
	}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.green.Stop)
	s.front = startFront(t, s.blue.XDS())
	s.startTraffic()
	// Envoy can serve before the cluster has recorded its connection, which the script counts.
	testkit.Until(t, "blue lists the proxy", func() bool { return s.connected(s.blue) == 1 })
	s.post = commands(t, func(what string, q url.Values) error {
		switch what {
		case "start":
			return s.startGreen(q.Get("snapshot"), q.Get("from"))
		case "blue":
			s.front.turn(s.blue.XDS())
		case "green":
			s.front.turn(s.green.XDS())
		default:
			return errors.New("unknown path: " + what)
		}
		return nil
	})
	return s
}

// startGreen gives the nodes the variables that they would inherit on the script's machine.
func (s *stage) startGreen(snapshot, from string) error {
	if _, err := os.Stat(snapshot); err != nil {
		return err
	}
	saved, err := os.ReadFile(s.environment)
	if err != nil {
		return err
	}
	inherited := strings.Split(strings.TrimSuffix(string(saved), "\x00"), "\x00")
	if !slices.Contains(inherited, "SNAPSHOT="+snapshot) || !slices.Contains(inherited, "FROM_CLUSTER="+from) {
		return errors.New("a script that the command runs would not get SNAPSHOT and FROM_CLUSTER")
	}
	for i := range s.green.Options {
		o := &s.green.Options[i]
		o.Env = append(slices.Clone(inherited), "DATABASE_URL="+o.DatabaseURL)
	}
	if !s.forgetsBackup {
		s.green.Options[1].Args = []string{"--restore", snapshot, "--from-cluster", from}
	}
	return s.green.Start(context.Background())
}

// startTraffic configures the fleet, starts its Envoy and sends requests through
// it until the test ends.
func (s *stage) startTraffic() {
	t := s.t
	upstream, err := launch.StartUpstream("127.0.0.1:0", launch.UpstreamHandler("up"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = upstream.Stop(context.Background()) })
	ports, err := launch.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	s.listener = ports[0]
	_, port, _ := strings.Cut(upstream.Addr, ":")
	sample, err := examples.Quickstart()
	if err != nil {
		t.Fatal(err)
	}
	text := strings.NewReplacer("10000", strconv.Itoa(s.listener), "10080", port).Replace(string(sample))
	ecpctl(t, s.blue, text, "apply", "-f", "-", "--fleet", "edge")
	boot, err := bootstrap.Envoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge", XDS: []string{s.front.address}})
	if err != nil {
		t.Fatal(err)
	}
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: boot, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(envoy.Kill)
	testkit.Eventually(t, "routing", s.request)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			if s.sent.Add(1); s.request() != nil {
				s.failed.Add(1)
			}
			time.Sleep(5 * time.Millisecond)
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
		if failed := s.failed.Load(); failed > 0 {
			t.Errorf("%d of %d requests through Envoy failed", failed, s.sent.Load())
		}
	})
}

func (s *stage) request() error {
	resp, err := http.Get("http://" + launch.Loopback(s.listener) + "/")
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s, %w", resp.Status, err)
	}
	return nil
}

func (s *stage) script(action, state string, more ...string) script {
	start := "env -0 >" + wire.ShellWord(s.environment) + " && " +
		strings.TrimSuffix(s.post, "/") + `/start?snapshot=$SNAPSHOT\&from=$FROM_CLUSTER`
	return script{name: "blue-green-deploy.sh", args: append([]string{
		action, "--blue", servers(s.blue), "--green", servers(s.green), "--state", state, "--watch", "4",
		"--start", start, "--switch", s.post + "$TO",
	}, more...)}
}

// readOnly reports whether a cluster is read-only.
func (s *stage) readOnly(c *local.Cluster) bool {
	s.t.Helper()
	var is wire.ReadOnly
	if err := json.Unmarshal([]byte(ecpctl(s.t, c, "", "cluster", "read-only", "-o", "json")), &is); err != nil {
		s.t.Fatal(err)
	}
	return is.ReadOnly
}

// pushed returns how many responses with resources the nodes of a cluster have
// sent. When a settled stream moves to another cluster, it must not receive again
// what the proxy already has.
func (s *stage) pushed(c *local.Cluster) (responses float64) {
	s.t.Helper()
	for _, o := range c.Options {
		resp, err := http.Get("http://" + launch.Loopback(o.Ports.Metrics) + "/metrics")
		if err != nil {
			s.t.Fatal(err)
		}
		parser := expfmt.NewTextParser(model.LegacyValidation)
		families, err := parser.TextToMetricFamilies(resp.Body)
		_ = resp.Body.Close()
		if err != nil {
			s.t.Fatal(err)
		}
		for _, m := range families["ecp_xds_pushes_total"].GetMetric() {
			responses += m.GetCounter().GetValue()
		}
	}
	return responses
}

// connected returns the number of streams that a cluster has.
func (s *stage) connected(c *local.Cluster) int {
	s.t.Helper()
	var list wire.List[wire.Proxy]
	if err := json.Unmarshal([]byte(ecpctl(s.t, c, "", "proxies", "--status", "connected", "-o", "json")), &list); err != nil {
		s.t.Fatal(err)
	}
	return len(list.Items)
}

// TestBlueGreen: all proxies move to green, nothing is sent again and no request
// fails. During the switch all writes are refused; afterwards only green accepts
// them.
func TestBlueGreen(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	state := filepath.Join(t.TempDir(), "state")
	s.script("deploy", state, "--dry-run").must(t)
	if s.readOnly(s.blue) || s.connected(s.blue) != 1 {
		t.Fatal("a dry run changed something")
	}
	t.Log(s.script("deploy", state).must(t))
	if n := s.connected(s.green); n != 1 {
		t.Errorf("%d proxies are connected to green", n)
	}
	if n := s.pushed(s.green); n != 0 {
		t.Errorf("green sent %v responses to a proxy that had everything", n)
	}
	if !s.readOnly(s.blue) || s.readOnly(s.green) {
		t.Errorf("read-only: blue %v, green %v", s.readOnly(s.blue), s.readOnly(s.green))
	}
	ecpctl(t, s.green, "", "create", "fleet", "new")
	if out := s.script("deploy", state).must(t); !strings.Contains(out, "already complete") {
		t.Errorf("the second run: %s", out)
	}
	if code, out := s.script("rollback", state).run(t); code == 0 || !strings.Contains(out, "swapped") {
		t.Errorf("rollback after writes: %d\n%s", code, out)
	}
}

// TestBlueGreenNeedsTheBackup: no proxy moves to a green that has started empty.
func TestBlueGreenNeedsTheBackup(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	s.forgetsBackup = true
	code, out := s.script("deploy", filepath.Join(t.TempDir(), "state")).run(t)
	if code != 1 || !strings.Contains(out, "green has none of blue's fleets") {
		t.Errorf("exit code %d\n%s", code, out)
	}
	if s.readOnly(s.blue) || s.connected(s.blue) != 1 {
		t.Error("blue does not serve as before")
	}
}

// TestBlueGreenGoesBack: if green fails after the switch, everything moves back
// to blue, which accepts writes again.
func TestBlueGreenGoesBack(t *testing.T) {
	t.Parallel()
	s := newStage(t)
	output := filepath.Join(t.TempDir(), "output")
	log, err := os.Create(output)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	deploy := s.script("deploy", filepath.Join(t.TempDir(), "state"), "--watch", "300").command(t)
	deploy.Stderr = log
	if err := deploy.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- deploy.Wait() }()
	said := func() string {
		text, err := os.ReadFile(output)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	// The script's dozens of ecpctl calls can outlast testkit.Patience.
	deadline := time.After(3 * testkit.Patience)
	for !strings.Contains(said(), "watching for") {
		select {
		case err := <-ended:
			t.Fatalf("the script ended before green stopped: %v\n%s", err, said())
		case <-deadline:
			t.Fatalf("the script does not watch green:\n%s", said())
		case <-time.After(100 * time.Millisecond):
		}
	}
	s.green.Stop()
	if err := <-ended; deploy.ProcessState.ExitCode() != 1 || !strings.Contains(said(), "rolled back to blue") {
		t.Errorf("the script: %v\n%s", err, said())
	}
	testkit.Until(t, "the proxy is with blue", func() bool { return s.connected(s.blue) == 1 })
	ecpctl(t, s.blue, "", "create", "fleet", "new")
}
