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
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
)

// entrance describes a [revision.Entrance], or the part of it that one scope or VHDS serves.
type entrance struct {
	listener *listenerv3.Listener
	// source is nil for a listener without filter chains.
	source *revision.Entrance
	// key identifies the entrance within its listener.
	key         string
	protocol    string
	serverNames []string
	notes       []string
	// problems has the TLS problems by server name. The name "" stands for all.
	problems map[string]string
	// err says why the map cannot follow the entrance.
	err error
	// unmatched has the search words that are in none of the server names.
	unmatched []string
	// gates describes each filter chain, and secrets has those of the first. They are set only for Sites.
	gates   map[*revision.Chain]*gate
	secrets []string
}

// entranceKey returns the key of the selected filter chain's entrance.
func (e *evaluation) entranceKey() string {
	isDefault := e.chain == e.listener.GetDefaultFilterChain()
	return revision.NewReader(e.fleet.Revision, nil).EntranceKey(e.chain, isDefault)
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

func (m *mapper) addListener(l *revision.Listener) {
	if len(l.Chains) == 0 {
		m.addListenerWithoutChains(l.Settings)
		return
	}
	for _, source := range m.reader.Entrances(l) {
		if m.isForOtherSites(source) || m.skipsEntrance(source) {
			continue
		}
		in := m.describeChain(source, source.Chains[0])
		for _, chain := range source.Chains[1:] {
			in.merge(m.describeChain(source, chain))
		}
		if m.stopped() {
			return
		}
		m.addEntrance(in)
		m.tally.endEntrance(source)
	}
}

// isForOtherSites reports whether the clients of the queried site cannot reach a generated entrance.
// Each HTTPS site has one of its own, and describing it decodes its filter chains.
func (m *mapper) isForOtherSites(e *revision.Entrance) bool {
	isHostname := m.query.Host != "" && !strings.HasPrefix(m.query.Host, ":")
	return isHostname && e.Listener.Generated && e.ChainFor(m.query.Host) == nil
}

// isOtherSite reports, without decoding a generated host, whether the query leaves it out.
func (m *mapper) isOtherSite(host revision.Host) bool {
	if m.query.Host == "" || !host.Generated {
		return false
	}
	for domain := range host.Domains() {
		if host.Site(string(domain)) == m.query.Host {
			return false
		}
	}
	return true
}

func (m *mapper) addListenerWithoutChains(l *listenerv3.Listener) {
	if l.GetAddress().GetSocketAddress().GetProtocol() == corev3.SocketAddress_UDP {
		e := m.evaluation()
		m.addEnd(&entrance{listener: l, protocol: "udp"}, streamRoute(e, e.proxyUDP(l)))
		return
	}
	m.addEnd(&entrance{listener: l, protocol: "tcp"}, unknownRoute(errors.New("the listener has no filter chains of its own")))
}

// describeChain describes an entrance as if it had only one of its filter chains.
func (m *mapper) describeChain(source *revision.Entrance, chain *revision.Chain) *entrance {
	l := source.Listener.Settings
	settings := m.reader.DecodeChain(chain)
	in := &entrance{
		listener:    l,
		source:      source,
		key:         source.Key,
		protocol:    protocolOf(l, settings),
		serverNames: slices.Clip(chain.ServerNames),
		problems:    map[string]string{},
		err:         chain.Err,
	}
	switch {
	case chain.Default:
		in.notes = []string{"default filter chain"}
	case l.GetFilterChainMatcher() != nil:
		in.notes = []string{"if the filter_chain_matcher selects " + quote(settings.Chain.GetName())}
	default:
		in.notes = describeChainMatch(settings.Chain.GetFilterChainMatch())
	}
	in.describeFilters(chain, settings.Chain.GetFilters())

	e := m.evaluation()
	e.checkSecrets(settings.TLS.GetCommonTlsContext(), "TLS handshakes with clients fail")
	if len(e.out.Warnings) > 0 {
		in.problems[""] = e.out.Warnings[0]
		for _, name := range in.serverNames {
			in.problems[name] = e.out.Warnings[0]
		}
	}
	if m.sites != nil {
		in.gates = map[*revision.Chain]*gate{chain: m.newGate(settings)}
		in.secrets = requestedSecrets(settings.TLS.GetCommonTlsContext())
	}
	return in
}

func protocolOf(l *listenerv3.Listener, settings revision.ChainSettings) string {
	encrypted := settings.TLS != nil || l.GetUdpListenerConfig().GetQuicOptions() != nil
	switch {
	case settings.Manager != nil && encrypted:
		return "https"
	case settings.Manager != nil:
		return "http"
	case encrypted, len(settings.Chain.GetFilterChainMatch().GetServerNames()) > 0:
		return "tls"
	}
	return "tcp"
}

// describeFilters notes the network filters before the last one, and those that the map cannot follow.
func (in *entrance) describeFilters(chain *revision.Chain, filters []*listenerv3.Filter) {
	if len(filters) == 0 {
		return
	}
	last := len(filters) - 1
	for _, f := range filters[:last] {
		switch name := extensionName(f.GetTypedConfig(), "network"); {
		case name == "sni_cluster":
			in.err = errors.New("the TLS server name selects the cluster")
		case !isRequestLog(f) && !isGuard(f):
			in.notes = append(in.notes, "after filter "+cmp.Or(name, f.GetName()))
		}
	}
	if chain.Filter == nil && chain.Extension == "" {
		in.err = fmt.Errorf("the map cannot follow network filter %s", filters[last].GetName())
	}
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
	switch chain := in.source.Chains[0]; {
	case in.err != nil:
		m.addEnd(in, unknownRoute(in.err))
	case chain.Manager != nil:
		m.addTables(in)
	case chain.Filter == nil:
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "no route: Envoy closes the connection"})
	default:
		m.addEnd(in, m.describeLastFilter(chain))
	}
}

// describeLastFilter describes the end of a filter chain that does not route HTTP.
func (m *mapper) describeLastFilter(chain *revision.Chain) wire.MappedRoute {
	config := &anypb.Any{}
	if err := m.decode(chain.Filter, config); err != nil {
		return unknownRoute(err)
	}
	name := extensionName(config, "network")
	if name != "tcp_proxy" {
		return unknownRoute(fmt.Errorf("the map cannot follow network filter %s", cmp.Or(name, typeName(config))))
	}
	e := m.evaluation()
	return streamRoute(e, e.proxyTCP(config))
}

func (m *mapper) addTables(in *entrance) {
	found := false
	for table := range m.reader.Tables(in.source) {
		if m.stopped() {
			return
		}
		found = true
		switch within := in.inScope(table.Scope); {
		case errors.Is(table.Err, revision.ErrNotStored):
			m.addEnd(within, wire.MappedRoute{
				Outcome: wire.ExplainNoRoute, Detail: "404, no route configuration", Problem: table.Err.Error(),
			})
		case table.Err != nil:
			m.addEnd(within, unknownRoute(table.Err))
		default:
			m.addTable(within, table)
		}
	}
	if !found {
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "404, no routing scopes"})
	}
}

// inScope returns the part of the entrance that a scope serves, or all of it for nil.
func (in *entrance) inScope(scope *revision.Scope) *entrance {
	if scope == nil {
		return in
	}
	var key []string
	for _, fragment := range scope.Key {
		key = append(key, quote(fragment))
	}
	return in.part("scope "+scope.Name, "scope key "+list(key))
}

// part returns a copy of the entrance for some of its requests.
func (in *entrance) part(key, note string) *entrance {
	part := *in
	part.key = in.key + "\x00" + key
	part.notes = append(slices.Clip(in.notes), note)
	return &part
}

func (m *mapper) addTable(in *entrance, table *revision.Table) {
	var config routeConfig
	if config, m.err = m.decodeConfig(table.Body); m.err != nil {
		return
	}
	var onDemand *entrance
	if table.HasVHDS() {
		onDemand = in.part("vhds", "on demand (VHDS)")
	}
	found := false
	for host := range m.reader.Hosts(table) {
		if m.stopped() {
			return
		}
		found = true
		switch {
		case m.isOtherSite(host):
		case m.ordinary.hasHost(host):
			m.addOrdinaryHost(in, config, host)
		case host.Resource != "":
			m.addVirtualHost(onDemand, config, host)
		default:
			m.addVirtualHost(in, config, host)
		}
	}
	switch {
	case table.OnDemandErr != nil:
		m.addEnd(onDemand, unknownRoute(table.OnDemandErr))
	case !found:
		m.addEnd(in, wire.MappedRoute{Outcome: wire.ExplainNoRoute, Detail: "404, no virtual hosts"})
	}
}

func (m *mapper) addVirtualHost(in *entrance, config routeConfig, source revision.Host) {
	var v virtualHost
	if v, m.err = m.decodeHost(source.Body); m.err != nil {
		return
	}
	h := m.host(in, v.VirtualHost, v.GetDomains())
	h.portSite = source.PortSite()
	m.tally.addHost(in, source)
	// Listing repetitions would show every hostname twice.
	if source.IsRepetition() && h.ID != m.pinnedHost {
		return
	}
	if m.sites != nil {
		if source.IsSite() {
			m.addSites(in, config, v, source)
		}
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
	var matches []*routev3.RouteMatch
	for i, route := range m.routes(v) {
		routes, previous = append(routes, m.describeRoute(previous, route, i, generated.PoliciesOf(route.GetMetadata()))), route
		routes[i].Metrics = routeMetrics(v, route)
		matches = append(matches, route.GetMatch())
	}
	if m.query.Describe && source.Generated {
		describeGenerated(routes, matches)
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
	if m.stopped() {
		return
	}
	h := m.host(in, nil, in.serverNames)
	if m.sites != nil {
		m.addStream(in, h, route)
		m.tally.addEnd()
	}
	m.add(h, []wire.MappedRoute{route})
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
