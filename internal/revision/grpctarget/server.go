package grpctarget

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// serverPrefix begins the name that our bootstrap gives the listener of an xDS-enabled server. Only the
// name distinguishes such a listener from one for Envoy.
const serverPrefix = "grpc/server?"

// server returns the paths through the filter chains of an xDS-enabled server (gRFC A36).
func (w *walker) server(resource *fsmpb.Resource) *paths {
	listener := &listenerv3.Listener{}
	if proto.Unmarshal(resource.GetBody(), listener) != nil {
		return &paths{open: true}
	}
	if fault := w.addressFault(resource.GetName(), listener); fault != nil {
		return &paths{fault: fault}
	}
	chains := slices.DeleteFunc(slices.Clone(listener.GetFilterChains()), matchesNoConnection)
	if listener.GetDefaultFilterChain() != nil {
		chains = append(chains, listener.GetDefaultFilterChain())
	}
	if len(chains) == 0 && len(listener.GetFilterChains()) > 0 {
		const predicate = "has no filter chain that a connection can match: gRPC never matches destination_port, " +
			`server_names, application_protocols, or a transport_protocol other than "raw_buffer"`
		return &paths{fault: faultOf(fsm.TypeListener, resource.GetName(), predicate)}
	}
	all := &paths{}
	for _, chain := range chains {
		for _, filter := range chain.GetFilters() {
			all.add(w.manager(resource.GetName(), filter.GetTypedConfig().GetValue(), serverPaths))
		}
	}
	return all
}

// addressFault compares a listener's address with the one in its name, on which the server listens. A
// server refuses all connections if they differ. Some versions of other libraries do not compare them.
func (w *walker) addressFault(name string, listener *listenerv3.Listener) *Fault {
	_, listening, _ := strings.Cut(name, "listening_address=")
	want, err := netip.ParseAddrPort(listening)
	socket := listener.GetAddress().GetSocketAddress()
	if err != nil || socket == nil || w.library == proxyless.AnyLibrary {
		return nil
	}
	ip, _ := netip.ParseAddr(socket.GetAddress())
	sameHost := ip.Unmap() == want.Addr().Unmap()
	if w.library == proxyless.Go { // It compares the text.
		sameHost = socket.GetAddress() == want.Addr().String()
	}
	port := socket.GetPortValue()
	samePort := port == uint32(want.Port()) || port == 0 // 0 matches any port.
	if sameHost && samePort {
		return nil
	}
	got := net.JoinHostPort(socket.GetAddress(), strconv.FormatUint(uint64(port), 10))
	predicate := fmt.Sprintf("has the address %q, but a gRPC server requires the one in its name", got)
	return faultOf(fsm.TypeListener, name, predicate)
}

// matchesNoConnection reports whether a chain depends on listener filters, which gRPC does not have.
func matchesNoConnection(chain *listenerv3.FilterChain) bool {
	match := chain.GetFilterChainMatch()
	needsPort := match.GetDestinationPort().GetValue() != 0
	needsHandshake := len(match.GetServerNames()) > 0 || len(match.GetApplicationProtocols()) > 0
	needsTransport := match.GetTransportProtocol() != "" && match.GetTransportProtocol() != "raw_buffer"
	return needsPort || needsHandshake || needsTransport
}

// serverPaths considers all virtual hosts, because the caller chooses the authority.
func serverPaths(t *table) *paths {
	if t.fault != nil {
		return &paths{fault: t.fault}
	}
	serves := func(route *routev3.Route) bool { return route.GetNonForwardingAction() != nil }
	for _, host := range t.config.GetVirtualHosts() {
		if slices.ContainsFunc(reachableRoutes(host), serves) {
			return &paths{open: true}
		}
	}
	const predicate = `has no reachable route with "non_forwarding_action", the only action that gRPC servers support`
	return &paths{fault: faultOf(t.typeURL, t.name, predicate)}
}
