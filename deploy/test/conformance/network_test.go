package conformance

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/deploy/namespace"
)

// The pod network is one bridge, 10.244.0.0/16. No address is used twice.
const (
	// hostAddress belongs to the test, the nodes and the kubelet.
	hostAddress = "10.244.0.1"
	// firstPodAddress starts the range of the pods.
	firstPodAddress = "10.244.1.1"
	// loadBalancerRange has the addresses of LoadBalancer Services. staticAddress is only assigned
	// on request.
	loadBalancerRange = "10.244.128.0/17"
	staticAddress     = "10.244.255.1"
)

// The priorities of routing rules; the kernel tries lower numbers first.
const openPriority, closedPriority = 100, 200

// network connects pods, each in its own network namespace, and routes load balancer addresses.
type network struct {
	bridge *namespace.Bridge
	// pods counts the pods so far. Only the kubelet adds pods.
	pods int
}

func newNetwork(t *testing.T) *network {
	bridge, err := namespace.NewBridge("pods", hostAddress+"/16")
	require.NoError(t, err)
	closed := netlink.NewRule()
	closed.Priority, closed.Type = closedPriority, unix.RTN_UNREACHABLE
	_, closed.Dst, _ = net.ParseCIDR(loadBalancerRange)
	require.NoError(t, netlink.RuleAdd(closed))
	return &network{bridge: bridge}
}

// addPod creates the network namespace of a pod and returns it with its address.
func (n *network) addPod() (*namespace.Host, string, error) {
	i := n.pods
	n.pods++
	ip := offset(netip.MustParseAddr(firstPodAddress), i)
	host, err := n.bridge.Add(fmt.Sprint("pod", i), ip+"/16", net.HardwareAddr{0x02, 0, 0, 0, byte(i >> 8), byte(i)})
	return host, ip, err
}

// route delivers the packets for a load balancer address to a pod, without translating them.
func (n *network) route(ip string, pod *namespace.Host) error {
	err := pod.Do(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		return netlink.AddrReplace(link, &netlink.Addr{IPNet: netlink.NewIPNet(net.ParseIP(ip).To4())})
	})
	return errors.Join(err, n.bridge.Tell(ip, pod.MAC))
}

// socket is one port of a load balancer address.
type socket struct {
	ip       string
	port     int32
	protocol corev1.Protocol
}

// rule returns the routing rule that makes the socket reachable.
func (s socket) rule() *netlink.Rule {
	rule := netlink.NewRule()
	rule.Priority, rule.Table = openPriority, unix.RT_TABLE_MAIN
	rule.Dst = netlink.NewIPNet(net.ParseIP(s.ip).To4())
	rule.Dport = netlink.NewRulePortRange(uint16(s.port), uint16(s.port))
	rule.IPProto = unix.IPPROTO_TCP
	if s.protocol == corev1.ProtocolUDP {
		rule.IPProto = unix.IPPROTO_UDP
	}
	return rule
}

// offset returns the nth address after base.
func offset(base netip.Addr, n int) string {
	for range n {
		base = base.Next()
	}
	return base.String()
}
