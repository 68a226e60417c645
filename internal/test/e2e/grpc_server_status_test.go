//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"google.golang.org/grpc/xds"

	"github.com/org/envoy-control-plane/deploy/testkit"
)

// The problem is listed if, and only if, a grpc-go server serves no call. Each case has its own fleet.
func TestStatusAgreesWithGRPCServer(t *testing.T) {
	t.Parallel()
	const (
		differs = "requires the one in its name"
		noChain = "has no filter chain that a connection can match"
		chain   = "  - filters:"
	)
	matching := func(match string) string { return "  - filter_chain_match: {" + match + "}\n    filters:" }
	c := startCluster(t, 1, "")
	for fleet, test := range map[string]struct{ old, replacement, cause string }{
		"any-port":     {"port_value: PORT", "port_value: 0", ""},
		"other-port":   {"port_value: PORT", "port_value: 1", differs},
		"other-host":   {"address: 127.0.0.1", "address: 0.0.0.0", differs},
		"server-names": {chain, matching("server_names: [a.example.com]"), noChain},
		"port-match":   {chain, matching("destination_port: PORT"), noChain},
		"alpn":         {chain, matching("application_protocols: [h2]"), noChain},
		"tls":          {chain, matching("transport_protocol: tls"), noChain},
		"raw-buffer":   {chain, matching("transport_protocol: raw_buffer"), ""},
		"default":      {"filter_chains:\n" + chain, "default_filter_chain:\n    filters:", ""},
		"rest-prefix":  {`prefix: ""`, "prefix: /api/v1/", "has no reachable route"},
	} {
		t.Run(fleet, func(t *testing.T) {
			c := c.in(t)
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			address := ln.Addr().String()
			withPort := strings.NewReplacer("PORT", portOf(address)).Replace
			documents := strings.Replace(serverListener(address), withPort(test.old), withPort(test.replacement), 1)
			c.ecpctl(0, documents, "apply", "-f", "-", "--fleet", fleet)
			bootstrap := c.ecpctl(0, "", "bootstrap", fleet, "--fleet", fleet, "--grpc")
			server, err := xds.NewGRPCServer(xds.BootstrapContentsForTesting([]byte(bootstrap)))
			if err != nil {
				t.Fatal(err)
			}
			serveGreeter(t, server, ln)

			testkit.Eventually(t, "the server has responded to its listener", func() error {
				out := c.ecpctl(0, "", "proxies", "list", "--fleet", fleet)
				if !strings.Contains(out, "synced") && !strings.Contains(out, "rejected") {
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
