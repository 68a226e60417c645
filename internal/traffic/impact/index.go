package impact

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

// keyed is a list whose items can be paired with those of another revision. Items with the same key
// are paired in their order.
type keyed[T any] struct {
	items []*T
	byKey map[string][]*T
}

func (k *keyed[T]) add(key string, item *T) {
	if k.byKey == nil {
		k.byKey = map[string][]*T{}
	}
	k.items, k.byKey[key] = append(k.items, item), append(k.byKey[key], item)
}

// pair calls visit for each old item and its successor or nil, and then for each added item.
func pair[T any](before, after keyed[T], visit func(old, now *T)) {
	successor, kept := make(map[*T]*T, len(before.items)), make(map[*T]bool, len(before.items))
	for key, items := range before.byKey {
		for i, now := range after.byKey[key] {
			if i < len(items) {
				successor[items[i]], kept[now] = now, true
			}
		}
	}
	for _, old := range before.items {
		visit(old, successor[old])
	}
	for _, now := range after.items {
		if !kept[now] {
			visit(nil, now)
		}
	}
}

// index has the parts of one revision, still encoded.
type index struct {
	*comparison

	revision  *fsm.Revision
	listeners keyed[listener]
	hosts     keyed[host]
	// sites has the sites with rules, and wildcards those of their hosts that others can shadow.
	sites     map[string]bool
	wildcards []*host
	// tables and backends have the names of the route configurations and clusters that sites use.
	tables, backends map[string]bool
	// These are decoded on demand.
	clusters   map[string]*cluster
	extensions map[string]map[string]string
}

type listener struct {
	name      string
	port      uint32
	generated bool
	// settings are all fields but the filter chains.
	settings string
	chains   keyed[chain]
	named    names.ServerNames[bool]
}

type chain struct {
	// manager is nil unless the chain routes HTTP.
	body, manager []byte
	// names are the server names, or "*".
	names   []string
	decoded *decodedChain
}

// table is a route configuration on one listener.
type table struct {
	listener *listener
	// id is the RDS name, or else the match of the filter chain.
	id             string
	body, settings []byte
	// chains has the filter chains that use the table, by server name. "" has the first.
	chains map[string]*chain
}

// host is one domain of a virtual host on one listener.
type host struct {
	*table

	site     string
	encoded  []byte
	clusters [][]byte
}

func (c *comparison) newIndex(revision *fsm.Revision) *index {
	x := &index{
		comparison: c, revision: revision, sites: map[string]bool{}, tables: map[string]bool{}, backends: map[string]bool{},
		clusters: map[string]*cluster{}, extensions: map[string]map[string]string{},
	}
	for res := range revision.Resources(fsm.TypeListener) {
		var settings listenerv3.Listener
		c.decode(without(res.GetBody(), listenerChains, listenerDefaultChain), &settings)
		settings.Name = ""
		socket := settings.GetAddress().GetSocketAddress()
		l := &listener{
			name: res.GetName(), port: socket.GetPortValue(), generated: revision.IsGenerated(res.GetName()), settings: encode(&settings),
			named: names.ServerNames[bool]{},
		}
		key := fmt.Sprint(socket.GetProtocol(), l.port, " ")
		x.listeners.add(key, l)
		for _, t := range x.addChains(l, res.GetBody()) {
			// The HTTP/3 listener of a Gateway only repeats the routes of its TCP listener.
			if (!l.generated || settings.GetUdpListenerConfig() == nil) && c.charge(len(t.body)/scanRatio) {
				x.addHosts(key, t)
			}
		}
	}
	return x
}

// addChains adds a listener's filter chains, and returns their distinct tables.
func (x *index) addChains(l *listener, encoded []byte) (tables []*table) {
	byID, ordinary := map[string]*table{}, all(encoded, listenerChains)
	for i, body := range append(ordinary, all(encoded, listenerDefaultChain)...) {
		ch, key := &chain{body: body}, "\x00"+string(last(body, chainMatch))
		if i == len(ordinary) {
			key = "\x01"
		}
		l.chains.add(key, ch)
		for _, name := range all(body, chainMatch, matchServerNames) {
			ch.names, l.named[string(name)] = append(ch.names, strings.ToLower(string(name))), true
		}
		if ch.names == nil {
			ch.names = []string{"*"}
		}
		config := last(last(body, chainFilters), filterConfig)
		if !bytes.HasSuffix(last(config, anyType), []byte(".v3.HttpConnectionManager")) {
			continue
		}
		ch.manager = last(config, anyValue)
		id, routes := key+string(last(body, chainName)), last(ch.manager, managerTable)
		if res, ok := x.revision.Resource(fsm.TypeRoute, string(last(ch.manager, managerRDS, rdsName))); ok {
			id, routes, x.tables[res.GetName()] = res.GetName(), res.GetBody(), true
		}
		if byID[id] == nil {
			byID[id] = &table{listener: l, id: id, body: routes, chains: map[string]*chain{"": ch}}
			tables = append(tables, byID[id])
		}
		for _, name := range ch.names {
			byID[id].chains[name] = ch
		}
	}
	return tables
}

func tableSettings(body []byte) []byte { return without(body, tableName, tableHosts, tableBodyLimit) }

func (x *index) addHosts(listenerKey string, t *table) {
	t.settings = tableSettings(t.body)
	for _, body := range all(t.body, tableHosts) {
		// A chain without server names also has the hosts of other chains, for clients without SNI.
		_, named := t.listener.named.Find(string(last(body, hostDomains)))
		repeated := t.chains["*"] != nil && named
		if t.listener.generated && (repeated || string(last(body, hostName)) == routepolicy.MisdirectedHost) {
			continue
		}
		clusters := slices.Concat(all(body, hostRoutes, routeAction, actionCluster),
			all(body, hostRoutes, routeAction, actionWeighted, weightedItems, itemName))
		for _, name := range clusters {
			x.backends[string(name)] = true
		}
		// A Gateway has virtual hosts also for listeners without routes, and for certificates' names.
		route := last(body, hostRoutes, routeName)
		serves := !t.listener.generated || route != nil && string(route) != routepolicy.ChallengeRoute
		for _, domain := range all(body, hostDomains) {
			if !x.charge(itemCost + (len(body)+len(t.settings)+len(t.listener.settings)+len(t.id))/scanRatio) {
				return
			}
			h := &host{table: t, site: names.Site(string(domain)), encoded: body, clusters: clusters}
			x.hosts.add(listenerKey+string(domain), h)
			x.sites[h.site] = x.sites[h.site] || serves
			if serves && strings.Contains(h.site, "*") {
				x.wildcards = append(x.wildcards, h)
			}
		}
	}
}

// chain returns the filter chain that clients reach with the site's name.
func (h *host) chain() *chain { return cmp.Or(chainFor(h.chains, h.site), h.chains[""]) }

func chainFor(chains names.ServerNames[*chain], name string) *chain {
	found, _ := chains.Find(name)
	return cmp.Or(found, chains["*"])
}

func (x *index) body(typeURL, name string) []byte {
	res, _ := x.revision.Resource(typeURL, name)
	return res.GetBody()
}
