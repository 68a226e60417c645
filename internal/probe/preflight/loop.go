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
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

// loopRisk says whether a backend's address leads back to its own rule.
type loopRisk uint8

const (
	noLoop loopRisk = iota
	// possibleLoop is for the address from which a proxy connects to the nodes. Behind NAT, as in a
	// container, that is another machine's, which may well have a backend on the listener's port.
	possibleLoop
	certainLoop
)

// loopThrough checks whether an address is a listener of the fleet itself, where the request would
// reach the same rule again. A probe cannot show that: the proxy still has the previous, working rule.
// Passing through the proxy to another site is legitimate.
func (b *backend) loopThrough(a address) loopRisk {
	socket := a.endpoint.GetEndpoint().GetAddress().GetSocketAddress()
	if b.rule == nil || socket == nil {
		return noLoop
	}
	risk := b.rule.config.riskOf(socket)
	if risk == noLoop || !b.returnsFrom(socket) {
		return noLoop
	}
	return risk
}

// returnsFrom reports whether the rule gets its own requests back from one of the fleet's listeners.
func (b *backend) returnsFrom(socket *corev3.SocketAddress) bool {
	c, own := b.rule.config, b.rule.host
	path := b.rule.examplePath() // nothing is sent, so it may be a protected one
	forwardedPath := cmp.Or(c.explain(own.hasTLS(), b.host, own.port(), path).Path, path)
	again := c.explain(b.settings.GetTransportSocket() != nil, b.forwardedHost(socket), socket.GetPortValue(), forwardedPath)
	switch again.Outcome {
	case wire.ExplainForward:
		sameRoute := again.Route == b.rule.LogName || b.rule.LogName == "" && explain.IsUnnamed(again.Route)
		sameCluster := slices.ContainsFunc(again.Backends, func(x wire.ExplainedBackend) bool { return x.Cluster == b.name })
		return sameRoute && sameCluster
	case wire.ExplainRedirect: // such as the site's own redirect to HTTPS, which visitors would follow forever
		target, err := url.Parse(again.Location)
		return err == nil && names.Site(target.Host) == b.host && target.Path == path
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

// riskOf returns how likely a listener of the fleet is to get the connections to an address. The nodes
// resolve no names, so only localhost and its subdomains count.
func (c *config) riskOf(target *corev3.SocketAddress) loopRisk {
	ip, err := netip.ParseAddr(target.GetAddress())
	if strings.HasSuffix("."+strings.ToLower(target.GetAddress()), ".localhost") {
		ip = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	} else if err != nil {
		return noLoop
	}
	risk := noLoop
	for _, socket := range c.sockets[target.GetPortValue()] {
		bound, _ := netip.ParseAddr(socket.GetAddress())
		sameFamily := bound.Is4() == ip.Is4() || socket.GetIpv4Compat()
		acceptsAny := bound.IsUnspecified() && sameFamily
		isLocal := ip.IsLoopback() || ip.IsUnspecified()
		switch {
		case bound == ip, acceptsAny && isLocal:
			return certainLoop
		case acceptsAny && c.isProxyAddress(ip):
			risk = possibleLoop
		}
	}
	return risk
}

// addSockets records the TCP addresses of a listener.
func (c *config) addSockets(l *revision.Listener) {
	addresses := []*corev3.Address{l.Settings.GetAddress()}
	for _, more := range l.Settings.GetAdditionalAddresses() {
		addresses = append(addresses, more.GetAddress())
	}
	for _, a := range addresses {
		if socket := a.GetSocketAddress(); socket != nil && socket.GetProtocol() == corev3.SocketAddress_TCP {
			c.sockets[socket.GetPortValue()] = append(c.sockets[socket.GetPortValue()], socket)
		}
	}
}

// isProxyAddress reports whether one of the fleet's proxies connects to the nodes from an address.
func (c *config) isProxyAddress(ip netip.Addr) bool {
	if c.proxyAddresses == nil {
		c.proxyAddresses = map[netip.Addr]bool{}
		for proxy := range c.State.ProxiesOf(c.Tenant, c.Name) {
			for _, stream := range proxy.GetStreams() {
				peer, _ := netip.ParseAddrPort(stream.GetPeer()) // a Unix socket has no address
				c.proxyAddresses[peer.Addr().Unmap()] = true
			}
		}
	}
	return c.proxyAddresses[ip]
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
