package explain

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

// entrance is a way into a listener: one filter chain, or all the chains that share their routes.
// Without that merging, 1,000 certificates in front of 1,000 hosts would make a million hosts.
type entrance struct {
	listener *listenerv3.Listener
	// key identifies the entrance within its listener.
	key         string
	protocol    string
	serverNames []string
	notes       []string
	// problems has the TLS problems by server name. The name "" stands for all.
	problems map[string]string
	// filter is the configuration of the last network filter. manager is set if that routes HTTP.
	filter  *anypb.Any
	manager *hcmv3.HttpConnectionManager
	// err says why the map cannot follow the entrance.
	err error
	// unmatched has the search words that are in none of the server names.
	unmatched []string
	// named has the server names of the listener's other chains, for a generated chain that has none.
	named names.ServerNames[bool]
	// gates has the filter chains by server name. Both fields are set only for Sites.
	gates     names.ServerNames[*gate]
	firstGate *gate
}

// entranceKey identifies the routes of a filter chain. manager may be nil. Envoy requires that the
// chains of a listener differ in their matches or names.
func entranceKey(l *listenerv3.Listener, chain *listenerv3.FilterChain, manager *hcmv3.HttpConnectionManager) string {
	socket := chain.GetTransportSocket().GetTypedConfig().GetTypeUrl()
	switch rds, scoped := manager.GetRds(), manager.GetScopedRoutes(); {
	case fromUs(rds.GetConfigSource()):
		return "rds\x00" + socket + "\x00" + rds.GetRouteConfigName()
	case fromUs(scoped.GetScopedRds().GetScopedRdsConfigSource()):
		return "scoped\x00" + socket + "\x00" + scoped.GetName()
	case chain == l.GetDefaultFilterChain():
		return "default"
	}
	match, _ := proto.MarshalOptions{Deterministic: true}.Marshal(chain.GetFilterChainMatch()) // it was just decoded
	return "chain\x00" + chain.GetName() + "\x00" + string(match)
}

// hostID identifies a host in the map. host is nil for a filter chain without virtual hosts. Names of
// virtual hosts may repeat, but domains may not.
func hostID(listener, key string, host *routev3.VirtualHost) string {
	domain := ""
	if domains := host.GetDomains(); len(domains) > 0 {
		domain = domains[0]
	}
	sum := sha256.Sum256([]byte(listener + "\x00" + key + "\x00" + domain))
	return hex.EncodeToString(sum[:8])
}

func routeID(host string, index int) string { return host + "." + strconv.Itoa(index) }

// markEnd records the place in the map of an entrance that has no virtual hosts.
func (e *evaluation) markEnd(key string) {
	id := hostID(e.out.Listener, key, nil)
	e.out.RouteMapIDs = []string{id, routeID(id, 0)}
}

func (m *mapper) addListener(l *listenerv3.Listener) {
	chains := l.GetFilterChains()
	if chain := l.GetDefaultFilterChain(); chain != nil {
		chains = append(chains, chain)
	}
	if config := l.GetApiListener().GetApiListener(); config != nil {
		chains = append(chains, &listenerv3.FilterChain{
			Filters: []*listenerv3.Filter{{ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: config}}},
		})
	}
	if len(chains) == 0 {
		in, e := &entrance{listener: l, protocol: "tcp"}, m.evaluation()
		if l.GetAddress().GetSocketAddress().GetProtocol() == corev3.SocketAddress_UDP {
			in.protocol = "udp"
			m.addEnd(in, streamRoute(e, e.proxyUDP(l)))
			return
		}
		m.addEnd(in, unknownRoute(errors.New("the listener has no filter chains of its own")))
		return
	}
	var entrances []*entrance
	byKey := map[string]*entrance{}
	for _, chain := range chains {
		in := m.entranceOf(l, chain)
		if first := byKey[in.key]; first != nil {
			first.merge(in)
			continue
		}
		entrances, byKey[in.key] = append(entrances, in), in
	}
	for _, in := range entrances {
		if in.serverNames == nil && m.fleet.Revision.IsGenerated(l.GetName()) {
			in.named = names.ServerNames[bool]{}
			for _, other := range entrances {
				for _, name := range other.serverNames {
					in.named[name] = true
				}
			}
		}
		m.addEntrance(in)
	}
}

func (m *mapper) entranceOf(l *listenerv3.Listener, chain *listenerv3.FilterChain) *entrance {
	match := chain.GetFilterChainMatch()
	in := &entrance{
		listener: l, protocol: "tcp", serverNames: match.GetServerNames(), notes: describeChain(match), problems: map[string]string{},
	}
	switch {
	case chain == l.GetDefaultFilterChain():
		in.notes = []string{"default filter chain"}
	case l.GetFilterChainMatcher() != nil:
		in.notes = []string{"if the filter_chain_matcher selects " + quote(chain.GetName())}
	}
	for i, f := range chain.GetFilters() {
		if i == len(chain.GetFilters())-1 {
			in.filter, in.err = m.networkFilterConfig(f, in.err)
		} else if name := extensionName(f.GetTypedConfig(), "network"); name == "sni_cluster" {
			in.err = errors.New("the TLS server name selects the cluster")
		} else if !isRequestLog(f) && !isGuard(f) {
			in.notes = append(in.notes, "after filter "+cmp.Or(name, f.GetName()))
		}
	}
	var tls tlsv3.DownstreamTlsContext
	encrypted := chain.GetTransportSocket().GetTypedConfig().UnmarshalTo(&tls) == nil ||
		l.GetUdpListenerConfig().GetQuicOptions() != nil
	if in.filter.MessageIs(in.manager) {
		in.manager, in.protocol = &hcmv3.HttpConnectionManager{}, "http"
		in.err = cmp.Or(in.err, in.filter.UnmarshalTo(in.manager))
		if encrypted {
			in.protocol = "https"
		}
	} else if encrypted || len(in.serverNames) > 0 {
		in.protocol = "tls"
	}
	e := m.evaluation()
	if e.checkSecrets(tls.GetCommonTlsContext(), "TLS handshakes with clients fail"); len(e.out.Warnings) > 0 {
		in.problems[""] = e.out.Warnings[0]
		for _, name := range in.serverNames {
			in.problems[name] = e.out.Warnings[0]
		}
	}
	if m.sites != nil {
		m.addGate(in, chain, &tls)
	}
	in.key = entranceKey(l, chain, in.manager)
	return in
}

// networkFilterConfig returns a filter's configuration, which may be a resource of its own, unless
// there already is an error.
func (m *mapper) networkFilterConfig(f *listenerv3.Filter, err error) (*anypb.Any, error) {
	discovery := f.GetConfigDiscovery()
	switch {
	case discovery == nil && f.GetTypedConfig() == nil:
		return nil, fmt.Errorf("the map cannot follow network filter %s", f.GetName())
	case discovery == nil || err != nil:
		return f.GetTypedConfig(), err
	case !fromUs(discovery.GetConfigSource()):
		return nil, fmt.Errorf("the configuration of filter %s does not come from this control plane", f.GetName())
	}
	var extension corev3.TypedExtensionConfig
	err = m.evaluation().load(fsm.TypeExtension, f.GetName(), &extension)
	return extension.GetTypedConfig(), err
}

// merge adds a filter chain with the same routes. Only what holds for both chains remains.
func (in *entrance) merge(other *entrance) {
	if in.serverNames == nil || other.serverNames == nil {
		in.serverNames = nil
	} else {
		in.serverNames = append(in.serverNames, other.serverNames...)
	}
	in.notes = slices.DeleteFunc(in.notes, func(note string) bool { return !slices.Contains(other.notes, note) })
	for name, problem := range other.problems {
		if name != "" {
			in.problems[name] = problem
		}
	}
	maps.Copy(in.gates, other.gates)
	if other.problems[""] == "" {
		delete(in.problems, "")
	}
}

func (m *mapper) addEntrance(in *entrance) {
	in.unmatched = without(m.words, in.serverNames...)
	switch e := m.evaluation(); {
	case in.err != nil:
		m.addEnd(in, unknownRoute(in.err))
	case in.manager.GetScopedRoutes() != nil:
		m.addScopes(in, in.manager.GetScopedRoutes())
	case in.manager.GetRds() != nil:
		m.addRDS(in, in.manager.GetRds().GetRouteConfigName(), in.manager.GetRds().GetConfigSource())
	case in.manager != nil:
		m.addConfig(in, routeConfig{RouteConfiguration: in.manager.GetRouteConfig()})
	case in.filter == nil:
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "no route: Envoy closes the connection"})
	case extensionName(in.filter, "network") == "tcp_proxy":
		m.addEnd(in, streamRoute(e, e.proxyTCP(in.filter)))
	default:
		m.addEnd(in, unknownRoute(fmt.Errorf("the map cannot follow network filter %s",
			cmp.Or(extensionName(in.filter, "network"), typeName(in.filter)))))
	}
}

func (m *mapper) addScopes(in *entrance, scoped *hcmv3.ScopedRoutes) {
	scopes := scoped.GetScopedRouteConfigurationsList().GetScopedRouteConfigurations()
	if discovery := scoped.GetScopedRds(); discovery != nil {
		if !fromUs(discovery.GetScopedRdsConfigSource()) {
			m.addEnd(in, unknownRoute(errors.New("the scoped routes do not come from this control plane")))
			return
		}
		for res := range m.fleet.Revision.Resources(fsm.TypeScopedRoute) {
			scope := &routev3.ScopedRouteConfiguration{}
			if m.err = m.decode(res.GetBody(), scope); m.err != nil {
				return
			}
			scopes = append(scopes, scope)
		}
	}
	if len(scopes) == 0 {
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "404, no routing scopes"})
	}
	for _, scope := range scopes {
		var key []string
		for _, fragment := range scope.GetKey().GetFragments() {
			key = append(key, quote(fragment.GetStringKey()))
		}
		within := in.part("scope "+scope.GetName(), "scope key "+list(key))
		if config := scope.GetRouteConfiguration(); config != nil {
			m.addConfig(within, routeConfig{RouteConfiguration: config})
		} else {
			m.addRDS(within, scope.GetRouteConfigurationName(), scoped.GetRdsConfigSource())
		}
	}
}

func (in *entrance) hasOwnChain(domain string) bool {
	_, found := in.named.Find(domain)
	return found
}

// part returns a copy of the entrance for some of its requests.
func (in *entrance) part(key, note string) *entrance {
	part := *in
	part.key, part.notes = in.key+"\x00"+key, append(slices.Clip(in.notes), note)
	return &part
}

func (m *mapper) addRDS(in *entrance, name string, source *corev3.ConfigSource) {
	if !fromUs(source) {
		m.addEnd(in, unknownRoute(fmt.Errorf("route configuration %s does not come from this control plane", name)))
		return
	}
	if m.stopped() {
		return
	}
	config, err := m.evaluation().loadConfig(name)
	if err != nil {
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "404, no route configuration", Problem: err.Error()})
		return
	}
	m.addConfig(in, config)
}

func (m *mapper) addConfig(in *entrance, config routeConfig) {
	found := false
	for host := range m.hosts(config) {
		found = true
		if m.stopped() {
			return
		}
		m.addVirtualHost(in, config, host)
	}
	if vhds := config.GetVhds(); vhds != nil {
		onDemand := in.part("vhds", "on demand (VHDS)")
		if !fromUs(vhds.GetConfigSource()) {
			m.addEnd(onDemand, unknownRoute(errors.New("the virtual hosts do not come from this control plane")))
			return
		}
		for res := range m.fleet.Revision.Resources(fsm.TypeVirtualHost) {
			if strings.HasPrefix(res.GetName(), config.GetName()+"/") && !m.stopped() {
				var host virtualHost
				if host, m.err = m.decodeHost(res.GetBody()); m.err == nil {
					m.addVirtualHost(onDemand, config, host)
				}
				found = true
			}
		}
	}
	if !found {
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "404, no virtual hosts"})
	}
}

func (m *mapper) addVirtualHost(in *entrance, config routeConfig, v virtualHost) {
	h := m.host(in, v.VirtualHost, v.GetDomains())
	// Each HTTPS listener of a Gateway has a host that rejects the other listeners' names, or serves
	// them for clients without SNI. Listing them would show every hostname twice.
	if (v.GetName() == routepolicy.MisdirectedHost || slices.ContainsFunc(v.GetDomains(), in.hasOwnChain)) && h.ID != m.pinnedHost {
		return
	}
	if m.sites != nil {
		m.addSites(in, config, v)
		return
	}
	if len(in.serverNames) > 0 && !slices.Contains(in.serverNames, h.Hostnames[0]) {
		h.Notes, h.words = append(h.Notes, "server name "+list(in.serverNames)), in.unmatched
	}
	if v.GetRequireTls() != routev3.VirtualHost_NONE && in.protocol == "http" {
		h.Notes = append(h.Notes, "redirects to HTTPS (require_tls)")
	}
	var routes []wire.MappedRoute
	var previous *routev3.Route
	for i, route := range m.routes(v) {
		routes, previous = append(routes, m.describeRoute(previous, route, i, routepolicy.Of(route.GetMetadata()))), route
		routes[i].Metrics = routeMetrics(v, route)
	}
	switch {
	case v.GetMatcher() != nil:
		routes = []wire.MappedRoute{unknownRoute(errors.New("the map cannot follow a matcher tree"))}
	case routes == nil:
		routes = []wire.MappedRoute{{Outcome: wire.ExplainNoRoute, Detail: "404, no routes"}}
	}
	m.add(h, routes)
}

// addEnd adds an entrance that has no virtual hosts, but a single outcome.
func (m *mapper) addEnd(in *entrance, route wire.MappedRoute) {
	if !m.stopped() {
		m.add(m.host(in, nil, in.serverNames), []wire.MappedRoute{route})
	}
}

func (m *mapper) host(in *entrance, v *routev3.VirtualHost, names []string) *mappedHost {
	if len(names) == 0 {
		names = []string{"*"}
	}
	h := &mappedHost{listener: in.listener.GetName(), address: describeAddress(in.listener), words: m.words, MappedHost: wire.MappedHost{
		ID: hostID(in.listener.GetName(), in.key, v), Protocol: in.protocol, Hostnames: names,
		Notes: slices.Clip(in.notes), Problem: in.problems[""],
	}}
	// The work for each host includes these parts of its listener. An error makes add skip the host.
	_ = m.charge(len(in.key) + len(in.serverNames)/16 + 32*len(in.listener.GetAdditionalAddresses()))
	for _, name := range names {
		h.Problem = cmp.Or(h.Problem, in.problems[name])
	}
	return h
}
