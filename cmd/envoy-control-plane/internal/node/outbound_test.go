package node

import (
	"net/netip"
	"testing"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// TestGuard: the leader connects to no node for a tenant, whatever the networks are.
func TestGuard(t *testing.T) {
	t.Parallel()
	networks, err := outbound.ParseNetworks([]string{"0.0.0.0/0"})
	if err != nil {
		t.Fatal(err)
	}
	g := newGuard(&config.Config{Networks: networks, HTTPPort: 8080, RaftPort: 7000}, func() []netip.Addr {
		return []netip.Addr{netip.MustParseAddr("192.0.2.7")}
	})
	for to, allowed := range map[string]bool{
		"127.0.0.1:8080": false, "127.0.0.1:80": true, "192.0.2.7:7000": false, "192.0.2.7:80": true, "192.0.2.8:7000": true,
	} {
		if err := g.Check(netip.MustParseAddrPort(to)); (err == nil) != allowed {
			t.Errorf("%s: %v", to, err)
		}
	}
}
