//go:build full

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// bootstrapWithOneName writes the bootstrap of an application of the fleet "mesh", and returns its
// directory. Its only server has the addresses of all nodes, in their order. Without pki, it uses no TLS.
func (c *cluster) bootstrapWithOneName(id, pki string) string {
	c.t.Helper()
	const placeholder = "nodes.test:18000"
	dir := filepath.Join(c.t.TempDir(), id)
	args := []string{"bootstrap", id, "--fleet", "mesh", "--grpc", "--xds", placeholder}
	var text []byte
	var err error
	if pki == "" {
		text = []byte(c.ecpctl(0, "", args...))
		err = os.Mkdir(dir, 0o750)
	} else {
		c.ecpctl(0, "", append(args, "--pki", pki, "--out", dir)...)
		text, err = os.ReadFile(filepath.Join(dir, "bootstrap.json"))
	}
	if err != nil || !json.Valid(text) {
		c.t.Fatalf("%v: %s", err, text)
	}
	var addresses []string
	for _, node := range c.nodes {
		addresses = append(addresses, node.XDS())
	}
	text = []byte(strings.Replace(string(text), placeholder, "ipv4:"+strings.Join(addresses, ","), 1))
	for _, name := range []string{"bootstrap.json", "portable.json"} {
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			c.t.Fatal(err)
		}
	}
	return dir
}

// gRPC uses the first address that completes the HTTP/2 handshake, even if that node refuses every stream.
func TestGRPCApplicationsLeaveADrainedNode(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		start func(*testing.T, string) func() (string, error)
		tls   bool
	}{
		"Go":          {start: callFromGo},
		"Go with TLS": {start: callFromGo, tls: true},
		"Python":      {start: callFromPython},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, 2, "")
			pki := ""
			if test.tls {
				pki = c.certify()
			}
			c.start()
			one, two := startPythonGreeter(t), startPythonGreeter(t)
			c.ecpctl(0, strings.ReplaceAll(example(t, "grpc/*.yaml"), "50051", portOf(one)), "apply", "-f", "-", "--fleet", "mesh")
			reaches := func(id string, call func() (string, error), greeter string) {
				t.Helper()
				testkit.Eventually(t, id+" calls "+greeter, func() error {
					answer, err := call()
					if err == nil && !strings.HasSuffix(answer, greeter) {
						return fmt.Errorf("the response is %q", answer)
					}
					return err
				})
			}
			first, second := c.nodes[0].ID, c.nodes[1].ID

			running := test.start(t, c.bootstrapWithOneName("running", pki))
			reaches("running", running, one)
			// A slow first node may have lost the application to the second one.
			c.ecpctl(0, "", "cluster", "drain", second, "--within", "1s", "--wait")
			c.ecpctl(0, "", "cluster", "undrain", second)
			testkit.Eventually(t, "the application is registered", func() error { return c.synced("running", 1) })

			c.ecpctl(0, "", "cluster", "drain", first, "--within", "1s", "--wait")
			c.ecpctl(0, "", "endpoints", "put", "greeter", two)
			reaches("running", running, two)
			started := test.start(t, c.bootstrapWithOneName("started", pki))
			reaches("started", started, two)

			c.ecpctl(0, "", "cluster", "undrain", first)
			c.ecpctl(0, "", "cluster", "drain", second, "--within", "1s", "--wait")
			c.ecpctl(0, "", "endpoints", "put", "greeter", one)
			reaches("running", running, one)
			reaches("started", started, one)
		})
	}
}

// A drained node that closed Envoy's connections would have the fewest, and so get all of them from a
// load balancer that counts connections.
func TestDrainedNodeKeepsEnvoysConnection(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, "")
	c.ecpctl(0, "", "cluster", "drain", c.nodes[0].ID, "--within", "1s", "--wait")
	admin := c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{c.nodes[0].XDS()}}).Admin
	testkit.Until(t, "Envoy repeats its request on the same connection", func() bool {
		requests := envoyStat(t, admin, xdsAttempts)
		return requests >= envoyStat(t, admin, "cluster.envoy_control_plane.upstream_cx_total")+2
	})
}
