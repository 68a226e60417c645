//go:build full

package faults

import (
	"fmt"
	"net"
	"sync"

	"github.com/org/envoy-control-plane/internal/test/namespace"
)

const (
	subnet = "10.99.0."
	// hubIP is the address of the test itself.
	hubIP = subnet + "254"
)

// network is a bridge with one host per node. Each host has permanent entries for
// the link addresses of the others. To cut one direction, the test points an
// entry at an address that does not exist. That needs no packet filter, and the
// packets vanish without an error, as in a real network.
type network struct {
	bridge *namespace.Bridge

	mu    sync.Mutex
	hosts []*host
	// cuts[a][b] means that nothing gets from a to b.
	cuts [][]bool
}

// host is the machine that a node runs on.
type host struct {
	*namespace.Host
	ip string
}

func newNetwork(hosts int) (*network, error) {
	bridge, err := namespace.NewBridge("br0", hubIP+"/24")
	if err != nil {
		return nil, err
	}
	n := &network{bridge: bridge}
	for i := range hosts {
		h := &host{ip: fmt.Sprint(subnet, i+1)}
		h.Host, err = bridge.Add(fmt.Sprint("node", i), h.ip+"/24", net.HardwareAddr{0x02, 0, 0, 0, 0, byte(i + 1)})
		if err != nil {
			return nil, err
		}
		n.hosts = append(n.hosts, h)
		n.cuts = append(n.cuts, make([]bool, hosts))
	}
	return n, n.tell()
}

// on runs f on a thread of host i. Processes that f starts run on this host.
func (n *network) on(i int, f func() error) error { return n.hosts[i].Do(f) }

// ip of a host.
func (n *network) ip(i int) string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.hosts[i].ip
}

// tell writes the link-address entries of all hosts, as cuts says.
func (n *network) tell() error {
	for a, from := range n.hosts {
		for b, to := range n.hosts {
			if a == b {
				continue
			}
			mac := to.MAC
			if n.cuts[a][b] {
				mac = namespace.Nowhere
			}
			if err := from.Tell(to.ip, mac); err != nil {
				return fmt.Errorf("set the entry on host %d for host %d: %w", a, b, err)
			}
		}
	}
	return nil
}

// cut blocks traffic from a to b where broken(a, b) is true, and allows all other
// traffic. The test itself can always reach every host.
func (n *network) cut(broken func(a, b int) bool) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	for a := range n.hosts {
		for b := range n.hosts {
			n.cuts[a][b] = a != b && broken(a, b)
		}
	}
	return n.tell()
}

// heal removes all cuts.
func (n *network) heal() error {
	return n.cut(func(int, int) bool { return false })
}

// move gives a host another IP.
func (n *network) move(i int, ip string) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[i]
	if err := h.Move(h.ip+"/24", ip+"/24"); err != nil {
		return fmt.Errorf("host %d: %w", i, err)
	}
	h.ip = ip
	return n.tell()
}

func (n *network) close() {
	for _, h := range n.hosts {
		h.Close()
	}
	_ = n.bridge.Close()
}
