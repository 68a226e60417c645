//go:build linux

package namespace

import (
	"errors"
	"fmt"
	"net"
	"runtime"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Nowhere is a MAC address that no host has. Packets sent to it are silently dropped, as in a
// network partition.
var Nowhere = net.HardwareAddr{0x02, 0xde, 0xad, 0, 0, 0} //nolint:gochecknoglobals // never changes

// Bridge connects hosts to each other and to the namespace that created it.
type Bridge struct{ link *netlink.Bridge }

// NewBridge creates a bridge and gives the current namespace an address on it, such as
// "10.0.0.254/24".
func NewBridge(name, address string) (*Bridge, error) {
	attrs := netlink.NewLinkAttrs()
	// Without a fixed address, the bridge would take the lowest address of its
	// current hosts.
	attrs.Name, attrs.HardwareAddr = name, net.HardwareAddr{0x02, 0xbb, 0, 0, 0, 0xfe}
	link := &netlink.Bridge{LinkAttrs: attrs}
	if err := netlink.LinkAdd(link); err != nil {
		return nil, fmt.Errorf("add a bridge: %w", err)
	}
	addr, err := netlink.ParseAddr(address)
	if err == nil {
		err = errors.Join(netlink.AddrAdd(link, addr), netlink.LinkSetUp(link))
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("add a bridge: %w", err), netlink.LinkDel(link))
	}
	return &Bridge{link}, nil
}

// Tell sets the MAC address for an IP address in the current namespace's neighbour (ARP) table.
func (b *Bridge) Tell(ip string, mac net.HardwareAddr) error {
	return netlink.NeighSet(neighbour(b.link.Index, ip, mac))
}

// Close removes the bridge. Close its hosts first.
func (b *Bridge) Close() error { return netlink.LinkDel(b.link) }

// Host is a network namespace with loopback and one interface, eth0, on a bridge.
type Host struct {
	MAC  net.HardwareAddr
	ns   netns.NsHandle
	nl   *netlink.Handle
	veth *netlink.Veth // its end on the bridge
	eth0 netlink.Link
}

// Add creates a host, whose interface on the bridge has the given name. The address is in CIDR
// notation, such as "10.0.0.1/24".
func (b *Bridge) Add(name, address string, mac net.HardwareAddr) (*Host, error) {
	h := &Host{MAC: mac}
	if err := apartFrom(func() (err error) { h.ns, err = netns.New(); return err }); err != nil {
		return nil, fmt.Errorf("add host %s: %w", name, err)
	}
	if err := h.connect(b, name, address); err != nil {
		h.Close()
		return nil, fmt.Errorf("add host %s: %w", name, err)
	}
	return h, nil
}

// NewHost creates a host that has only loopback. It supports Do and Close.
func NewHost() (*Host, error) {
	h := &Host{}
	if err := apartFrom(func() (err error) { h.ns, err = netns.New(); return err }); err != nil {
		return nil, fmt.Errorf("create a host: %w", err)
	}
	if err := h.Do(loopbackUp); err != nil {
		h.Close()
		return nil, err
	}
	return h, nil
}

func (h *Host) connect(b *Bridge, name, address string) (err error) {
	attrs := netlink.NewLinkAttrs()
	attrs.Name, attrs.MasterIndex, attrs.Flags = name, b.link.Index, net.FlagUp
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerHardwareAddr, veth.PeerNamespace = "eth0", h.MAC, netlink.NsFd(h.ns)
	if err := netlink.LinkAdd(veth); err != nil {
		return err
	}
	h.veth = veth
	if err := netlink.LinkSetUp(veth); err != nil {
		return err
	}
	if h.nl, err = netlink.NewHandleAt(h.ns); err != nil {
		return err
	}
	lo, err := h.nl.LinkByName("lo")
	if err != nil {
		return err
	}
	if h.eth0, err = h.nl.LinkByName("eth0"); err != nil {
		return err
	}
	addr, err := netlink.ParseAddr(address)
	if err != nil {
		return err
	}
	return errors.Join(h.nl.AddrAdd(h.eth0, addr), h.nl.LinkSetUp(lo), h.nl.LinkSetUp(h.eth0))
}

// Do runs f on a thread in the host's network namespace. Processes that f starts inherit the
// namespace.
func (h *Host) Do(f func() error) error {
	return apartFrom(func() error {
		if err := netns.Set(h.ns); err != nil {
			return fmt.Errorf("enter a host: %w", err)
		}
		return f()
	})
}

// Tell sets the MAC address for an IP address in the host's neighbour (ARP) table.
func (h *Host) Tell(ip string, mac net.HardwareAddr) error {
	return h.nl.NeighSet(neighbour(h.eth0.Attrs().Index, ip, mac))
}

// Move changes the address of the host.
func (h *Host) Move(from, to string) error {
	old, err := netlink.ParseAddr(from)
	if err != nil {
		return err
	}
	addr, err := netlink.ParseAddr(to)
	if err != nil {
		return err
	}
	if err := h.nl.AddrDel(h.eth0, old); err != nil {
		return fmt.Errorf("take %s from a host: %w", from, err)
	}
	if err := h.nl.AddrAdd(h.eth0, addr); err != nil {
		return fmt.Errorf("give a host %s: %w", to, err)
	}
	return nil
}

// Close disconnects the host from the bridge. Its namespace is removed when the last process in it
// exits.
func (h *Host) Close() {
	if h.veth != nil {
		_ = netlink.LinkDel(h.veth) // works at once; the namespace may live longer
	}
	if h.nl != nil {
		h.nl.Close()
	}
	_ = h.ns.Close()
}

func neighbour(link int, ip string, mac net.HardwareAddr) *netlink.Neigh {
	return &netlink.Neigh{
		LinkIndex: link, Family: unix.AF_INET, State: netlink.NUD_PERMANENT, IP: net.ParseIP(ip), HardwareAddr: mac,
	}
}

// apartFrom runs f on its own thread, which then ends.
func apartFrom(f func() error) error {
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
		done <- f()
	}()
	return <-done
}
