//go:build full

package e2e

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Envoy keeps a listener with a time to live while the control plane runs, and removes it
// after the control plane has stopped. It keeps a listener without one.
func TestListenerOutlivesNotItsTime(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "")
	type fleet struct {
		name         string
		brief, stays int // ports
	}
	// Heartbeats are sent at half of the TTL, so the other half must outlast a stall of the node.
	const ttl = 8 * time.Second
	var fleets []fleet
	for _, sotw := range []bool{false, true} {
		ports := freePorts(t, 2)
		f := fleet{map[bool]string{false: "delta", true: "sotw"}[sotw], ports[0], ports[1]}
		listener := func(name string, port int) string {
			return fmt.Sprintf(`{"@type": type.googleapis.com/envoy.config.listener.v3.Listener, name: %s,
  address: {socket_address: {address: 127.0.0.1, port_value: %d}},
  filter_chains: [{filters: [{name: say, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.direct_response.v3.Config,
    response: {inline_string: here}}}]}]}`, name, port)
		}
		c.ecpctl(0, fmt.Sprintf("\"@type\": type.googleapis.com/envoy.service.discovery.v3.Resource\nname: brief\nttl: %v\nresource: %s\n---\n%s\n",
			ttl, listener("brief", f.brief), listener("stays", f.stays)), "apply", "-f", "-", "--fleet", f.name)
		c.startEnvoy(bootstrap.Options{Proxy: f.name, Fleet: f.name, SotW: sotw})
		fleets = append(fleets, f)
	}
	for _, f := range fleets {
		testkit.Eventually(t, f.name+" listens", func() error { return errors.Join(said(f.brief, "here"), said(f.stays, "here")) })
	}
	for began := time.Now(); time.Since(began) < 2*ttl; time.Sleep(100 * time.Millisecond) {
		for _, f := range fleets {
			if err := said(f.brief, "here"); err != nil {
				t.Fatalf("%s lost the listener while the control plane was running: %v", f.name, err)
			}
		}
	}
	c.kill(0)
	for _, f := range fleets {
		testkit.Eventually(t, f.name+" removes the expired listener", func() error {
			if said(f.brief, "here") == nil {
				return errors.New("the listener still answers")
			}
			return nil
		})
		if err := said(f.stays, "here"); err != nil {
			t.Errorf("%s also lost the listener without a time to live: %v", f.name, err)
		}
	}
}
