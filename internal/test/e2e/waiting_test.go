package e2e

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestAChangeWaitsForItsCertificate: a listener changes to a certificate that is not stored yet. No
// handshake fails, and the change goes on when the certificate is there.
func TestAChangeWaitsForItsCertificate(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	put := func(name string) {
		cert, private := certificate(t, name)
		c.ecpctl(0, "", "secrets", "put", name, "--cert", cert, "--key", private)
	}
	put("edge-tls")
	ports := freePorts(t, 2)
	fleets := []string{"delta", "sotw"}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var clients sync.WaitGroup
	for i, fleet := range fleets {
		c.ecpctl(0, fmt.Sprintf(tlsListener, ports[i]), "apply", "-f", "-", "--fleet", fleet)
		c.startEnvoy(bootstrap.Options{Proxy: fleet, Fleet: fleet, SotW: fleet == "sotw"})
		testkit.Eventually(t, "the certificate", func() error { return shows(ports[i], "edge-tls") })
		c.proven(fleet)
		clients.Go(func() {
			for ctx.Err() == nil {
				if err := shows(ports[i], "edge-tls"); err != nil && shows(ports[i], "next") != nil {
					t.Errorf("%s: %v", fleet, err)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	for i, fleet := range fleets {
		change := strings.Replace(fmt.Sprintf(tlsListener, ports[i]), "name: edge-tls", "name: next", 1)
		for _, strategy := range []string{"prove", "now"} {
			out := c.ecpctl(0, strings.Replace(change, "stat_prefix: tls", "stat_prefix: "+strategy, 1), "apply", "-f", "-", "--fleet", fleet, "--strategy", strategy)
			if !strings.Contains(out, "ecpctl secrets put 'next'") {
				t.Errorf("apply does not say how to store the secret:\n%s", out)
			}
		}
		testkit.Eventually(t, "the reason", func() error {
			if out := c.ecpctl(0, "", "rollout", "status", "--fleet", fleet); !strings.Contains(out, "Paused") || !strings.Contains(out, `waits for secret "next"`) {
				return fmt.Errorf("%s", out)
			}
			return nil
		})
	}
	put("next")
	for i := range fleets {
		testkit.Eventually(t, "the next certificate", func() error { return shows(ports[i], "next") })
	}
	cancel()
	clients.Wait()
}
