//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/xds"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// serverCase is a change to the documents of serverListener, in which PORT is the server's port.
type serverCase struct {
	old, replacement string
	// cause is a part of the problem's cause, or empty if calls succeed.
	cause string
}

const (
	firstChain   = "  - filters:"
	otherAddress = "requires the one in its name"
)

func chainMatching(match string) string {
	return "  - filter_chain_match: {" + match + "}\n    filters:"
}

// The problem is listed if, and only if, a grpc-go server serves no call.
func TestStatusAgreesWithGRPCServer(t *testing.T) {
	t.Parallel()
	checkServers(t, startGoServer, map[string]serverCase{
		"any-port":    {"port_value: PORT", "port_value: 0", ""},
		"other-port":  {"port_value: PORT", "port_value: 1", otherAddress},
		"other-host":  {"address: 127.0.0.1", "address: 0.0.0.0", otherAddress},
		"raw-buffer":  {firstChain, chainMatching("transport_protocol: raw_buffer"), ""},
		"default":     {"filter_chains:\n" + firstChain, "default_filter_chain:\n    filters:", ""},
		"rest-prefix": {`prefix: ""`, "prefix: /api/v1/", "has no reachable route"},
	})
}

// Python's library accepts a listener without a usable filter chain, which grpc-go rejects.
func TestStatusAgreesWithPythonServer(t *testing.T) {
	t.Parallel()
	const noChain = "has no filter chain that a connection can match"
	checkServers(t, startPythonServer, map[string]serverCase{
		"any-port":     {"port_value: PORT", "port_value: 0", ""},
		"other-port":   {"port_value: PORT", "port_value: 1", otherAddress},
		"other-host":   {"address: 127.0.0.1", "address: 0.0.0.0", otherAddress},
		"server-names": {firstChain, chainMatching("server_names: [a.example.com]"), noChain},
		"port-match":   {firstChain, chainMatching("destination_port: PORT"), noChain},
		"alpn":         {firstChain, chainMatching("application_protocols: [h2]"), noChain},
		"tls":          {firstChain, chainMatching("transport_protocol: tls"), noChain},
		"raw-buffer":   {firstChain, chainMatching("transport_protocol: raw_buffer"), ""},
	})
}

// checkServers compares the status with the calls to a real server. Each case has its own fleet.
func checkServers(t *testing.T, start func(t *testing.T, address, bootstrap string), cases map[string]serverCase) {
	t.Helper()
	c := startCluster(t, 1, "")
	for fleet, test := range cases {
		t.Run(fleet, func(t *testing.T) {
			c := c.in(t)
			address := launch.Loopback(freePorts(t, 1)[0])
			withPort := strings.NewReplacer("PORT", portOf(address)).Replace
			documents := strings.Replace(serverListener(address), withPort(test.old), withPort(test.replacement), 1)
			c.ecpctl(0, documents, "apply", "-f", "-", "--fleet", fleet)
			start(t, address, c.ecpctl(0, "", "bootstrap", fleet, "--fleet", fleet, "--grpc"))

			testkit.Eventually(t, "the server has accepted its listener", func() error {
				if out := c.ecpctl(0, "", "proxies", "list", "--fleet", fleet); !strings.Contains(out, "synced") {
					return errors.New(out)
				}
				return nil
			})
			conn := dialGreeter(t, address)
			testkit.Eventually(t, "the calls match the cause", func() error {
				if err := greets(conn, address); (err != nil) != (test.cause != "") {
					return fmt.Errorf("the result of a call is %w", err)
				}
				return nil
			})
			if got := c.grpcProblem(fleet).Cause; (got == "") != (test.cause == "") || !strings.Contains(got, test.cause) {
				t.Errorf("the cause is %q, want %q", got, test.cause)
			}
		})
	}
}

func startGoServer(t *testing.T, address, bootstrap string) {
	t.Helper()
	ln, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server, err := xds.NewGRPCServer(xds.BootstrapContentsForTesting([]byte(bootstrap)))
	if err != nil {
		t.Fatal(err)
	}
	serveGreeter(t, server, ln)
}

// pythonServer responds to health checks with the encoded status SERVING.
const pythonServer = `
import sys
from concurrent import futures
import grpc

server = grpc.server(futures.ThreadPoolExecutor(), xds=True)
check = grpc.unary_unary_rpc_method_handler(lambda *_: b"\x08\x01")
server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler("grpc.health.v1.Health", {"Check": check})])
server.add_insecure_port(sys.argv[1])
server.start()
server.wait_for_termination()
`

func startPythonServer(t *testing.T, address, bootstrap string) {
	t.Helper()
	libraries, err := local.Make(t.Context(), "grpcio")
	if err != nil {
		t.Fatal(err)
	}
	p, err := local.StartProgram(t.Context(), local.ProgramOptions{
		Path: "python3", Args: []string{"-c", pythonServer, address}, Dir: t.TempDir(),
		Env: []string{"PYTHONPATH=" + libraries[0], "GRPC_XDS_BOOTSTRAP_CONFIG=" + bootstrap},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Kill)
}
