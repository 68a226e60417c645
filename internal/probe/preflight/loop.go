package preflight

import (
	"cmp"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// loopsThrough reports whether an address is a listener of the fleet itself, where the request would
// reach the same rule again. A probe cannot show that: the proxy still has the previous, working rule.
// Passing through the proxy to another site is legitimate.
func (b *backend) loopsThrough(a address) bool {
	socket := a.endpoint.GetEndpoint().GetAddress().GetSocketAddress()
	if b.rule == nil || socket == nil {
		return false
	}
	c := b.rule.config
	if !c.listensOn(socket) {
		return false
	}

	own := b.rule.host
	path := cmp.Or(c.explain(own.hasTLS(), b.host, own.port(), b.path).Path, b.path)
	host := b.forwardedHost(socket)
	again := c.explain(b.settings.GetTransportSocket() != nil, host, socket.GetPortValue(), path)
	switch again.Outcome {
	case wire.ExplainForward:
		sameRoute := again.Route == b.rule.LogName || b.rule.LogName == "" && explain.IsUnnamed(again.Route)
		sameCluster := slices.ContainsFunc(again.Backends, func(x wire.ExplainedBackend) bool { return x.Cluster == b.name })
		return sameRoute && sameCluster
	case wire.ExplainRedirect: // such as the site's own redirect to HTTPS, which visitors would follow forever
		target, err := url.Parse(again.Location)
		return err == nil && names.Site(target.Host) == b.host && target.Path == b.path
	}
	return false
}

// forwardedHost returns the name in the Host header that the backend receives.
func (b *backend) forwardedHost(socket *corev3.SocketAddress) string {
	action := b.route.GetRoute()
	if action.GetAutoHostRewrite().GetValue() {
		return socket.GetAddress()
	}
	return names.Site(cmp.Or(action.GetHostRewriteLiteral(), b.host))
}

// listensOn reports whether a listener of the fleet accepts connections to an address. The nodes
// resolve no names, so the only one that counts is localhost.
func (c *config) listensOn(target *corev3.SocketAddress) bool {
	ip, err := netip.ParseAddr(target.GetAddress())
	if strings.EqualFold(target.GetAddress(), "localhost") {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	} else if err != nil {
		return false
	}
	for _, l := range c.listeners {
		sockets := []*corev3.SocketAddress{l.Settings.GetAddress().GetSocketAddress()}
		for _, more := range l.Settings.GetAdditionalAddresses() {
			sockets = append(sockets, more.GetAddress().GetSocketAddress())
		}
		for _, socket := range sockets {
			if socket.GetPortValue() == target.GetPortValue() && c.accepts(socket, ip) {
				return true
			}
		}
	}
	return false
}

// accepts reports whether a listener's socket gets the TCP connections to an IP address.
func (c *config) accepts(socket *corev3.SocketAddress, ip netip.Addr) bool {
	if socket.GetProtocol() != corev3.SocketAddress_TCP {
		return false
	}
	bound, _ := netip.ParseAddr(socket.GetAddress())
	if !bound.IsUnspecified() {
		return bound == ip
	}
	sameFamily := bound.Is4() == ip.Is4() || socket.GetIpv4Compat()
	return sameFamily && c.isProxyAddress(ip)
}

// isProxyAddress reports whether an address belongs to one of the fleet's proxies.
func (c *config) isProxyAddress(ip netip.Addr) bool {
	if ip.IsLoopback() || ip.IsUnspecified() {
		return true
	}
	for proxy := range c.State.ProxiesOf(c.Tenant, c.Name) {
		for _, stream := range proxy.GetStreams() {
			if peer, err := netip.ParseAddrPort(stream.GetPeer()); err == nil && peer.Addr().Unmap() == ip {
				return true
			}
		}
	}
	return false
}

// explain evaluates a request. The outcome is empty or unknown if that is not possible.
func (c *config) explain(hasTLS bool, host string, port uint32, path string) wire.Explanation {
	scheme := "http"
	if hasTLS {
		scheme = "https"
	}
	authority := net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(int(port)))
	request, _ := explain.ParseRequest(wire.ExplainRequest{URL: scheme + "://" + authority + path})
	if request == nil {
		return wire.Explanation{}
	}
	hasSecret := func(string) bool { return true } // a missing one only delays the loop
	fleet := explain.Fleet{Revision: c.Revision, Endpoints: c.endpoints, HasSecret: hasSecret, Reserve: c.charge}
	return explain.Explain(fleet, request)
}
