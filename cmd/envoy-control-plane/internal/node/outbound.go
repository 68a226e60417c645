package node

import (
	"net"
	"net/netip"
	"slices"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/internal/outbound"
)

// newGuard decides where the leader may connect to for tenants: in --source-networks, but never to a node of the control plane.
func newGuard(c *config.Config, hosts func() []netip.Addr) *outbound.Guard {
	ports := []int{c.HTTPPort, c.MetricsPort, c.XDSPort, c.RaftPort, c.GossipPort}
	return outbound.New(c.Networks, func(to netip.AddrPort) bool {
		return slices.Contains(ports, int(to.Port())) && (onThisMachine(to.Addr()) || slices.Contains(hosts(), to.Addr()))
	})
}

// onThisMachine reports whether this machine has an address. If it cannot find out, it reports true.
func onThisMachine(ip netip.Addr) bool {
	all, err := net.InterfaceAddrs()
	if err != nil || ip.IsLoopback() {
		return true
	}
	return slices.ContainsFunc(all, func(a net.Addr) bool {
		n, ok := a.(*net.IPNet)
		return ok && n.IP.Equal(ip.AsSlice())
	})
}
