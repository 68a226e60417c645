package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc/resolver"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// bin is the folder with the binaries under test.
var bin string

func TestMain(m *testing.M) {
	resolver.Register(addressList{}) // not safe once tests run
	os.Exit(local.RunTests(m, func(ctx context.Context, _ string) (err error) {
		bin, err = local.Binaries(ctx)
		return err
	}))
}

// cluster is a cluster of real node processes.
type cluster struct {
	t        testing.TB
	dir      string
	options  []launch.NodeOptions
	nodes    []*launch.Node
	urls     []string // of the nodes' APIs, through the proxy that checked starts
	database string
	// drainSeconds, if set, is the drain time of the Envoys that launch starts.
	drainSeconds int
}

// startCluster starts nodes with additional arguments, and waits until they are ready. If
// the test fails, it prints the nodes' logs.
func startCluster(t testing.TB, nodes int, database string, args ...string) *cluster {
	t.Helper()
	c := newCluster(t, nodes, database, args...)
	c.start()
	return c
}

// newCluster is like startCluster, but does not start the nodes.
func newCluster(t testing.TB, nodes int, database string, args ...string) *cluster {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir(), database: database}
	ports := freePorts(t, 5*nodes)
	var join []string
	for i := range nodes {
		p := ports[5*i : 5*i+5]
		c.options = append(c.options, launch.NodeOptions{
			Bin: filepath.Join(bin, "envoy-control-plane"), ID: fmt.Sprintf("node-%d", i),
			Dir:         filepath.Join(c.dir, fmt.Sprintf("node-%d", i)),
			Ports:       launch.Ports{HTTP: p[0], Metrics: p[1], XDS: p[2], Raft: p[3], Gossip: p[4]},
			DatabaseURL: database, Args: args,
		})
		c.urls = append(c.urls, checked(t, "http://127.0.0.1:"+strconv.Itoa(p[0])))
		join = append(join, "127.0.0.1:"+strconv.Itoa(p[4]))
	}
	c.nodes = make([]*launch.Node, nodes)
	for i := range c.options {
		if nodes > 1 {
			c.options[i].Join, c.options[i].Expect = join, nodes
		}
	}
	t.Cleanup(c.stop)
	return c
}

// start starts every node that does not run, and waits until all nodes are ready.
func (c *cluster) start() {
	c.t.Helper()
	for i, o := range c.options {
		if c.nodes[i] != nil {
			select {
			case <-c.nodes[i].Done():
			default:
				continue
			}
		}
		node, err := launch.StartNode(o)
		if err != nil {
			c.t.Fatal(err)
		}
		c.nodes[i] = node
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.WaitReady(ctx); err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *cluster) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
	defer cancel()
	var group sync.WaitGroup
	for _, n := range c.nodes {
		if n == nil {
			continue
		}
		group.Go(func() {
			if err := n.Stop(ctx); err != nil && !killed(err) {
				c.t.Errorf("stop %s: %v", n.ID, err)
			}
		})
	}
	group.Wait()
	if c.t.Failed() {
		for _, o := range c.options {
			log, _ := os.ReadFile(filepath.Join(o.Dir, "node.log"))
			c.t.Logf("log of %s:\n%s", o.ID, tail(log, 6000))
		}
	}
}

// killed reports whether a process ended by SIGKILL.
func killed(err error) bool { return strings.Contains(err.Error(), "signal: killed") }

func tail(b []byte, n int) []byte { return b[max(0, len(b)-n):] }

func (c *cluster) servers() string {
	return strings.Join(c.urls, ",")
}

// leader waits until there is a leader, and returns its index in nodes.
func (c *cluster) leader() int {
	c.t.Helper()
	found := -1
	testkit.Eventually(c.t, "a leader", func() error {
		for _, url := range c.urls {
			var answer struct{ Leader string }
			if get(url+"/api/v1/cluster", &answer) != nil {
				continue
			}
			for i, n := range c.nodes {
				if n.ID == answer.Leader {
					found = i
					return nil
				}
			}
		}
		return errors.New("there is no leader yet")
	})
	return found
}

// ecpctl runs the CLI with the URLs of all nodes and returns its output. The test fails if
// the exit code is not want.
func (c *cluster) ecpctl(want int, stdin string, args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), filepath.Join(bin, "ecpctl"), append([]string{"--server", c.servers()}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	var exit *exec.ExitError
	code := 0
	if errors.As(err, &exit) {
		code = exit.ExitCode()
	} else if err != nil {
		c.t.Fatal(err)
	}
	if code != want {
		c.t.Fatalf("ecpctl %s: exit code %d, want %d\n%s", strings.Join(args, " "), code, want, out)
	}
	return withoutStaleWarnings(string(out))
}

// withoutStaleWarnings removes ecpctl's warnings about lagging nodes. Any node can lag on a busy
// machine, and tests parse the output.
func withoutStaleWarnings(out string) string {
	return regexp.MustCompile(`warning: the node at .* may be out of date\n`).ReplaceAllString(out, "")
}

// hasNotice reports whether ecpctl has printed a notice, other than that of a probe without a result.
// Any probe can run out of time on a busy machine.
func hasNotice(out string) bool {
	unchecked := regexp.MustCompile(`notice: the new backends of fleet \S+ are unchecked, because .*`)
	return strings.Contains(unchecked.ReplaceAllString(out, ""), "notice")
}

// proven waits until a fleet has a revision to fall back on. Before, a change reaches all proxies at once and waits for nothing.
func (c *cluster) proven(fleet string) {
	c.t.Helper()
	testkit.Eventually(c.t, "fleet "+fleet+" has a stable revision", func() error {
		var f wire.Fleet
		if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/"+fleet, &f); err != nil || f.Stable == 0 {
			return fmt.Errorf("%+v, %w", f, err)
		}
		return nil
	})
}

// startEnvoy starts an Envoy that can connect to any node.
func (c *cluster) startEnvoy(o bootstrap.Options) *launch.Envoy {
	c.t.Helper()
	return c.launch(c.t, "", o, nil)
}

// stopEnvoy stops an Envoy at the end of the test. If the test has failed, it prints the
// Envoy's log.
func stopEnvoy(t testing.TB, envoy *launch.Envoy, name string) {
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		_ = envoy.Stop(ctx)
		if t.Failed() {
			log, _ := os.ReadFile(envoy.LogFile())
			t.Logf("log of Envoy %s:\n%s", name, tail(log, 4000))
		}
	})
}

// startUpstream starts an upstream server with a name and returns its port.
func startUpstream(t testing.TB, name string) int {
	t.Helper()
	u, err := launch.StartUpstream("127.0.0.1:0", launch.UpstreamHandler(name))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), testkit.Patience)
		defer cancel()
		_ = u.Stop(ctx)
	})
	_, port, _ := net.SplitHostPort(u.Addr)
	n, _ := strconv.Atoi(port)
	return n
}

// freePorts returns ports that no process uses at the moment.
func freePorts(t testing.TB, n int) []int {
	t.Helper()
	ports, err := launch.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

// fleetYAML returns the quickstart example with other ports: one listener, one route, one
// EDS cluster and its endpoints.
func fleetYAML(t testing.TB, listener, upstream int) string {
	t.Helper()
	return strings.NewReplacer("10000", strconv.Itoa(listener), "10080", strconv.Itoa(upstream)).Replace(example(t, "quickstart/*.yaml"))
}

// example returns the documents in files of deploy/examples.
func example(t testing.TB, pattern string) string {
	t.Helper()
	var out bytes.Buffer
	files, err := filepath.Glob("../../../deploy/examples/" + pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("the files %s of the examples are missing: %v", pattern, err)
	}
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(&out, "---\n%s\n", text)
	}
	return out.String()
}

// request returns the status and body of a GET through an Envoy.
func request(port int, path string) (int, string, error) {
	req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", port, path), http.NoBody)
	if err != nil {
		return 0, "", err
	}
	return do(req)
}

// do sends a request and returns the status and body of the response.
func do(req *http.Request) (int, string, error) {
	client := http.Client{Timeout: testkit.Patience}
	resp, err := client.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}

// routed returns nil if an Envoy answers a request with status 200 and a body that contains
// want.
func routed(port int, path, want string) error {
	status, body, err := request(port, path)
	if err != nil {
		return err
	}
	if status != http.StatusOK || !strings.Contains(body, want) {
		return fmt.Errorf("%d: %s", status, body)
	}
	return nil
}

// get sends a GET request and decodes the JSON response.
func get(url string, into any) error {
	client := http.Client{Timeout: time.Minute}
	resp, err := client.Get(url)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", resp.Status, body)
	}
	return json.Unmarshal(body, into)
}
