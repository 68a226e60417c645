//go:build full

package faults

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/org/envoy-control-plane/internal/wait"
)

// path describes the way from one host to another.
type path struct {
	delay time.Duration
	// loss is the probability that a packet is dropped.
	loss float64
}

// wan carries the IP packets between the hosts of a network, with delay and loss. The kernel may
// lack netem, so each host routes them into a TUN device, and the test writes them to the device of
// their destination. The network's cuts apply. The test's own packets still use the bridge, without
// delay.
type wan struct {
	net     *network
	devices []*os.File
	// links[a][b] carries the packets from host a to host b.
	links [][]*link

	stop    context.CancelFunc
	running sync.WaitGroup
}

// link is one direction between two hosts.
type link struct {
	path
	inFlight chan packet
	// bytes counts the packets that were sent, including their IP headers.
	bytes atomic.Int64
}

type packet struct {
	data    []byte
	arrival time.Time
}

// maxInFlight is the capacity of a link. Further packets are dropped, as by a router.
const maxInFlight = 4096

// startWAN takes over the traffic between all hosts, whose addresses must not change afterwards.
func startWAN(n *network, seed uint64, between func(a, b int) path) (*wan, error) {
	ctx, stop := context.WithCancel(context.Background())
	w := &wan{net: n, stop: stop}
	for a := range n.hosts {
		if err := n.on(a, func() error { return w.addDevice(a) }); err != nil {
			w.close()
			return nil, fmt.Errorf("add a TUN device to host %d: %w", a, err)
		}
	}
	for a := range n.hosts {
		var links []*link
		for b := range n.hosts {
			l := &link{path: between(a, b), inFlight: make(chan packet, maxInFlight)}
			links = append(links, l)
			w.running.Go(func() { l.deliver(ctx, w.devices[b]) })
		}
		w.links = append(w.links, links)
		w.running.Go(func() { w.forward(a, links, rand.New(rand.NewPCG(seed, uint64(a)))) })
	}
	return w, nil
}

// addDevice creates the device of a host and the routes to the other hosts. It runs on that host.
func (w *wan) addDevice(host int) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "wan0"
	device := &netlink.Tuntap{
		LinkAttrs: attrs, Mode: netlink.TUNTAP_MODE_TUN, Flags: netlink.TUNTAP_NO_PI, Queues: 1, NonPersist: true,
	}
	if err := netlink.LinkAdd(device); err != nil {
		return err
	}
	w.devices = append(w.devices, device.Fds[0])
	err := netlink.LinkSetUp(device)
	for other := range w.net.hosts {
		if other == host {
			continue
		}
		err = errors.Join(err, netlink.RouteAdd(&netlink.Route{
			LinkIndex: device.Index, Scope: netlink.SCOPE_LINK,
			Src: net.ParseIP(w.net.ip(host)), Dst: netlink.NewIPNet(net.ParseIP(w.net.ip(other))),
		}))
	}
	return err
}

// forward puts the packets that a host sends on its links, until its device is closed.
func (w *wan) forward(from int, links []*link, random *rand.Rand) {
	buffer := make([]byte, 1<<16)
	for {
		n, err := w.devices[from].Read(buffer)
		if err != nil {
			return
		}
		to, ok := w.destination(from, buffer[:n])
		if !ok {
			continue
		}
		l := links[to]
		l.bytes.Add(int64(n))
		if random.Float64() < l.loss {
			continue
		}
		select {
		case l.inFlight <- packet{data: slices.Clone(buffer[:n]), arrival: time.Now().Add(l.delay)}:
		default:
		}
	}
}

// destination returns the host that an IPv4 packet is for, unless the path to it is cut.
func (w *wan) destination(from int, data []byte) (to int, ok bool) {
	const headerBytes, destinationOffset = 20, 16
	if len(data) < headerBytes || data[0]>>4 != 4 {
		return 0, false
	}
	ip := net.IP(data[destinationOffset:headerBytes]).String()
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	to = slices.IndexFunc(w.net.hosts, func(h *host) bool { return h.ip == ip })
	return to, to >= 0 && !w.net.cuts[from][to]
}

// deliver writes each packet to a device at its time of arrival.
func (l *link) deliver(ctx context.Context, device *os.File) {
	for {
		select {
		case <-ctx.Done():
			return
		case p := <-l.inFlight:
			if wait.Sleep(ctx, time.Until(p.arrival)) {
				_, _ = device.Write(p.data) // a network may lose packets
			}
		}
	}
}

func (w *wan) close() {
	w.stop()
	for _, d := range w.devices {
		_ = d.Close()
	}
	w.running.Wait()
}
