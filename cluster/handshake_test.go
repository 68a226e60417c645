package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cluster/transport"
)

func TestReportShowsHandshakeErrors(t *testing.T) {
	simulated(t, func(t *testing.T) {
		ca := newAuthority(t)
		sites := newSites(t, 3, func(_ int, c *Config, d *Deps) { d.PeerTLS = ca.node(c.NodeID, true, true) })
		upAll(sites)
		awaitReady(t, sites...)
		good := sites[2].deps.PeerTLS
		// This node can still call the others, like one behind a firewall.
		oneWay := *good
		oneWay.Server = newAuthority(t).node("n3", true, true).Server

		for _, c := range []struct {
			name string
			tls  *transport.TLS
			want string
		}{
			{"no TLS", nil, "--peer-tls"},
			{"only incoming connections fail", &oneWay, "certificate signed by unknown authority"},
			{"repaired", good, ""},
			{"another node's certificate", ca.node("n4", true, true), "the certificate of a different node, n4"},
		} {
			sites[2].kill()
			sites[2].deps.PeerTLS = c.tls
			sites[2].up()
			time.Sleep(checkVotersEvery + 3*time.Second)
			for _, s := range sites[:2] {
				if reason := reasonOf(t, s, "n3"); !strings.Contains(reason, c.want) || (reason == "") != (c.want == "") {
					t.Errorf("%s: %s reports %q, want %q", c.name, s.cfg.NodeID, reason, c.want)
				}
			}
		}
		sites[2].kill()
		time.Sleep(2 * time.Second)
		if reason := reasonOf(t, sites[0], "n3"); reason != "it does not answer" {
			t.Errorf("the stopped node is reported with %q", reason)
		}
	})
}
