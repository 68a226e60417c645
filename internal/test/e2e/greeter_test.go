//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestGRPCApplications: applications with grpc-go and with Python's grpcio follow a change of their routes, reject what they
// cannot use, and get later changes from another node when theirs has ended. No call fails.
func TestGRPCApplications(t *testing.T) {
	t.Parallel()
	one, two := startPythonGreeter(t), startPythonGreeter(t)
	c := newCluster(t, 3, "")
	authorities := c.certify()
	c.start()
	nodes := startDetour(t, c.nodes)
	bootstrap := func(fleet string) (dir string) {
		dir = filepath.Join(t.TempDir(), fleet)
		c.ecpctl(0, "", "bootstrap", fleet+"-1", "--fleet", fleet, "--grpc", "--xds", nodes.address, "--pki", authorities, "--out", dir)
		return dir
	}
	// The names of the fleets. Each function returns the newest answer, or the error of any call that has failed.
	applications := map[string]func() (string, error){"go": nil, "python": nil}
	apply := func(code int, documents, want string) {
		t.Helper()
		for fleet := range applications {
			if out := c.ecpctl(code, documents, "apply", "-f", "-", "--fleet", fleet, "--wait=2m"); !strings.Contains(out, want) {
				t.Errorf("apply does not print %q:\n%s", want, out)
			}
		}
	}
	answers := func(want string) {
		t.Helper()
		for name, newest := range applications {
			testkit.Until(t, want+" answers "+name, func() bool {
				answer, err := newest()
				if err != nil {
					t.Fatalf("%s: %v", name, err)
				}
				return strings.HasSuffix(answer, want)
			})
		}
	}

	apply(0, strings.ReplaceAll(example(t, "grpc/*.yaml"), "50051", portOf(one)), "no proxy")
	applications["go"] = callFromGo(t, bootstrap("go"))
	applications["python"] = callFromPython(t, bootstrap("python"))
	answers(one)

	c.ecpctl(0, "", "endpoints", "put", "second", two)
	route := example(t, "grpc/route.yaml")
	apply(0, strings.ReplaceAll(example(t, "grpc/cluster.yaml"), "name: greeter", "name: second")+
		strings.ReplaceAll(route, "cluster: greeter", "cluster: second"), "1 connected proxy, all synced")
	answers(two)

	for fleet := range applications {
		c.proven(fleet)
	}
	apply(4, strings.ReplaceAll(route, "cluster: greeter", "cluster: nowhere"), "unknown cluster 'nowhere'")
	// The libraries do not know this filter, but Envoy's rules allow it.
	const filter = `http_filters: [{name: b, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.buffer.v3.Buffer, max_request_bytes: 1}}]`
	before, _, _ := strings.Cut(example(t, "grpc/listener.yaml"), "http_filters:")
	apply(4, before+filter, "buffer.v3.Buffer")
	for fleet := range applications {
		if out := c.ecpctl(0, "", "rollout", "status", "--fleet", fleet); !strings.Contains(out, "Degraded") {
			t.Errorf("the rollout goes on:\n%s", out)
		}
	}
	answers(two)

	c.nodes[0].Kill()
	nodes.turn()
	for fleet := range applications {
		c.ecpctl(0, route, "apply", "-f", "-", "--fleet", fleet, "--wait=false")
	}
	answers(one)
}

// startPythonGreeter starts the greeter of the examples and returns its address.
func startPythonGreeter(t *testing.T) string {
	t.Helper()
	address := launch.Loopback(freePorts(t, 1)[0])
	runGreeter(t, t.TempDir(), "serve", address)
	testkit.Eventually(t, "the greeter listens", func() error {
		conn, err := net.Dial("tcp", address)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	return address
}

// runGreeter runs the program of the examples in a folder.
func runGreeter(t *testing.T, dir string, args ...string) *launch.Process {
	t.Helper()
	libraries, err := local.Make(t.Context(), "grpcio")
	if err != nil {
		t.Fatal(err)
	}
	program, err := filepath.Abs("../../../deploy/examples/grpc/greeter.py")
	if err != nil {
		t.Fatal(err)
	}
	p, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: "python3", Args: append([]string{program}, args...), Dir: dir,
		Env: []string{"PYTHONPATH=" + libraries[0], "GRPC_XDS_BOOTSTRAP=portable.json"},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
	return p
}

// callFromPython runs the caller of the examples, in a copy of the folder of its bootstrap.
func callFromPython(t *testing.T, dir string) func() (string, error) {
	t.Helper()
	copied := filepath.Join(t.TempDir(), "copied")
	if err := os.Rename(dir, copied); err != nil {
		t.Fatal(err)
	}
	p := runGreeter(t, copied, "call", "xds:///greeter")
	return func() (string, error) {
		said, err := os.ReadFile(p.LogFile())
		if err != nil || strings.Contains(string(said), "failed:") {
			return "", fmt.Errorf("%w:\n%s", errors.Join(err, errors.New("a call has failed")), said)
		}
		lines := strings.Split(string(said), "\n")
		return lines[max(0, len(lines)-2)], nil
	}
}

// callFromGo calls the greeter with grpc-go.
func callFromGo(t *testing.T, dir string) func() (string, error) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "bootstrap.json"))
	if err != nil {
		t.Fatal(err)
	}
	conn := dialXDS(t, "xds:///greeter", text)
	return func() (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		defer cancel()
		var answer wrapperspb.StringValue
		err := conn.Invoke(ctx, "/Greeter/Greet", wrapperspb.String("go"), &answer)
		return answer.Value, err
	}
}
