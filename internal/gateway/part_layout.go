package gateway

import (
	"context"
	"hash/crc32"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxParts is the number of parts into which groups are hashed. Each costs about as much as one more site.
const maxParts = 256

// maxReaders is the number of documents that a Service, Backend, ConfigMap or HTTPRouteFilter joins into one
// group by being named in them. With more, it is shared instead.
const maxReaders = 64

// layout assigns the documents of a fleet to its parts. It refers to them by their index in the input, and is
// immutable.
type layout struct {
	// shared are in the root and in every part.
	shared []int
	// root and parts have the other documents, each of them once.
	root  []int
	parts [maxParts][]int
	// homes has the number of each document's part, or inRoot.
	homes []int
	// positions has the index of each document by its ID.
	positions map[string]int
	// crowdedPorts are the TLS ports that parts use. Each should have more than [maxListedListeners].
	crowdedPorts map[portKey]bool
	hasPolicies  bool
}

// inRoot is the home of the root's documents, which include the shared ones.
const inRoot = maxParts

// homeOf returns inRoot for an unknown ID, and for a layout that is nil.
func (l *layout) homeOf(id string) int {
	if l != nil {
		if i, exists := l.positions[id]; exists {
			return l.homes[i]
		}
	}
	return inRoot
}

func (l *layout) shares(id string) bool {
	i, exists := l.positions[id]
	_, isShared := slices.BinarySearch(l.shared, i)
	return exists && isShared
}

// pick returns the documents at some indexes.
func pick(all []*document.Document, lists ...[]int) (docs []*document.Document) {
	for _, i := range slices.Concat(lists...) {
		docs = append(docs, all[i])
	}
	return docs
}

// grouping finds the documents that depend on each other. It refers to them by their index.
type grouping struct {
	layout
	in    Input
	links []*links
	// targets has the documents that each one names or selects.
	targets  [][]int
	isShared []bool
	// leaders is a forest in which each tree is a group. Its last item stands for the root.
	leaders []int
}

// newLayout returns nil if the fleet must be translated whole, or would gain nothing unless always is set.
func newLayout(ctx context.Context, in Input, links []*links, always bool) *layout {
	g := &grouping{in: in, links: links, isShared: make([]bool, len(links))}
	if !g.isDivisible() || !g.findTargets(ctx) || !g.findShared() {
		return nil
	}
	g.leaders = make([]int, len(in.Documents)+1)
	for i := range g.leaders {
		g.leaders[i] = i
	}
	g.joinTargets()
	g.joinHostnames()
	g.joinPorts()
	g.assign()
	if !always && !g.isWorthwhile() {
		return nil
	}
	return new(g.layout) // a copy does not keep the rest in memory
}

func (g *grouping) any(condition func(*links) bool) bool {
	return slices.ContainsFunc(g.links, condition)
}

func (g *grouping) hasHTTP3() bool { return g.any(func(x *links) bool { return x.enablesHTTP3 }) }

// isDivisible is false for the fleets whose documents can affect each other without sharing a name or a port.
func (g *grouping) isDivisible() bool {
	gateways := 0
	for _, x := range g.links {
		if x.kind == "Gateway" {
			gateways++
		}
	}
	isUDP := func(l listenerLink) bool { return l.protocol == gatewayv1.UDPProtocolType }
	mayShareUDPPort := g.hasHTTP3() && g.any(func(x *links) bool { return slices.ContainsFunc(x.listeners, isUDP) })
	mayShareBoundPort := gateways > 1 && g.any(func(x *links) bool { return x.hasPortOffset })
	hasIngresses := g.any(func(x *links) bool { return x.isForIngresses })
	return !mayShareUDPPort && !mayShareBoundPort && !hasIngresses
}

// findTargets resolves all references and selectors. It returns false if the selectors exceed their limit.
func (g *grouping) findTargets(ctx context.Context) bool {
	docs := g.in.Documents
	g.positions = make(map[string]int, len(docs))
	for i, doc := range docs {
		g.positions[doc.ID] = i
	}
	// A BackendTLSPolicy also applies to a Service that has no document, so it stands in for that.
	for i, x := range g.links {
		for _, id := range x.references {
			if x.kind != "BackendTLSPolicy" {
				break
			}
			if _, exists := g.positions[id]; !exists {
				g.positions[id] = i
			}
		}
	}

	selector := &builder{ctx: ctx, byKind: map[string][]*document.Document{}, labelled: map[labelKey][]*document.Document{}}
	if g.any(func(x *links) bool { return len(x.selectors) > 0 }) {
		for i, x := range g.links {
			selector.byKind[x.kind] = append(selector.byKind[x.kind], docs[i])
		}
	}
	g.targets = make([][]int, len(docs))
	all := make([]int, 0, 2*len(docs))
	for i, x := range g.links {
		start := len(all)
		for _, id := range x.references {
			if j, exists := g.positions[id]; exists {
				all = append(all, j)
			}
		}
		for _, spec := range x.selectors {
			from := &policy{referrer: referrer{x.kind, docs[i].Object.GetNamespace()}}
			for _, id := range selector.selectTargets(from, Location{}, spec) {
				all = append(all, g.positions[id])
			}
			if selector.checkLimits() != nil {
				return false
			}
		}
		g.targets[i] = all[start:]
	}
	return true
}

// isPolicyKind reports whether the documents of a kind become a [policy].
func isPolicyKind(kind string) bool {
	return kind == policyapi.KindSecurityPolicy || kind == policyapi.KindBackendTrafficPolicy ||
		kind == policyapi.KindClientTrafficPolicy
}

// isOnlyRead reports whether the documents of a kind are unaffected by those that name them.
func isOnlyRead(kind string) bool {
	return kind == "Service" || kind == policyapi.KindBackend || kind == "ConfigMap" || kind == policyapi.KindHTTPRouteFilter
}

// findShared marks the documents that every part needs. It returns false if one of them cannot be copied.
func (g *grouping) findShared() bool {
	readers := make([]int, len(g.links))
	hasTLSPolicy := map[int]bool{}
	for i, x := range g.links {
		for _, j := range g.targets[i] {
			readers[j]++
			// The policy's status depends on all routes that use its target.
			if x.kind == "BackendTLSPolicy" && g.links[j].kind != "ConfigMap" {
				hasTLSPolicy[j] = true
			}
		}
	}

	var pending []int
	for i, x := range g.links {
		isPolicy := isPolicyKind(x.kind)
		g.hasPolicies = g.hasPolicies || isPolicy
		isGlobal := x.kind == "Gateway" || x.kind == "Namespace" || x.kind == "ReferenceGrant"
		isPopular := readers[i] > maxReaders && isOnlyRead(x.kind) && !hasTLSPolicy[i]
		if isGlobal || isPopular || isPolicy && slices.ContainsFunc(g.targets[i], g.isGateway) {
			g.isShared[i] = true
			pending = append(pending, i)
		}
	}
	for ; len(pending) > 0; pending = pending[1:] {
		// A health check takes its Host header from the first route that uses the backend.
		if g.links[pending[0]].checksHealth {
			return false
		}
		for _, j := range g.targets[pending[0]] {
			if g.isShared[j] {
				continue
			}
			if !isOnlyRead(g.links[j].kind) || hasTLSPolicy[j] {
				return false
			}
			g.isShared[j] = true
			pending = append(pending, j)
		}
	}
	return true
}

func (g *grouping) isGateway(i int) bool { return g.links[i].kind == "Gateway" }

func (g *grouping) rootIndex() int { return len(g.links) }

// leaderOf returns the index that stands for the group of a document.
func (g *grouping) leaderOf(i int) int {
	for g.leaders[i] != i {
		g.leaders[i] = g.leaders[g.leaders[i]]
		i = g.leaders[i]
	}
	return i
}

// join merges two groups. The leader is the root, or else the document with the least ID, so that it does
// not depend on the order of the documents.
func (g *grouping) join(i, j int) {
	i, j = g.leaderOf(i), g.leaderOf(j)
	if j == g.rootIndex() || i != g.rootIndex() && g.in.Documents[j].ID < g.in.Documents[i].ID {
		i, j = j, i
	}
	g.leaders[j] = i
}

// joinTargets groups each document with those that it names or selects.
func (g *grouping) joinTargets() {
	for i, x := range g.links {
		if g.isShared[i] {
			g.join(i, g.rootIndex()) // for the hostnames of a Gateway's listeners
			continue
		}
		for _, j := range g.targets[i] {
			attachesToGateway := g.isGateway(j) && x.kind != "ListenerSet"
			if !g.isShared[j] {
				g.join(i, j)
			} else if attachesToGateway {
				g.join(i, g.rootIndex())
			}
		}
	}
}

// joinHostnames groups the documents whose hostnames intersect, on any port. The names in ACME challenges
// count too. With HTTP/3, so do certificates; see [quicGroups].
func (g *grouping) joinHostnames() {
	owners := make(map[string]int, len(g.links)/2)
	hasWildcards := false
	claim := func(i int, name string) {
		if j, claimed := owners[name]; claimed {
			g.join(i, j)
		} else {
			owners[name] = i
		}
	}
	hasHTTP3 := g.hasHTTP3()
	for i, x := range g.links {
		for _, hostname := range x.hostnames {
			suffix, isWildcard := strings.CutPrefix(hostname, "*")
			hasWildcards = hasWildcards || isWildcard
			claim(i, suffix) // no hostname starts with a dot
		}
		for _, secret := range x.certificates {
			for _, name := range g.in.Environment.ChallengeNames(secret) {
				claim(i, strings.ToLower(name))
			}
			if hasHTTP3 {
				claim(i, "Secret/"+secret)
			}
		}
	}
	if !hasWildcards {
		return
	}
	for name, i := range owners {
		for dot := 1; dot < len(name); dot++ {
			if name[dot] != '.' {
				continue
			}
			if j, claimed := owners[name[dot:]]; claimed {
				g.join(i, j)
			}
		}
	}
}

// portUse summarizes the listeners that name one port.
type portUse struct {
	gateway string
	// http counts the listeners with plain HTTP, tls those with TLS and a hostname, and all every listener.
	http, tls, all int
	isOnGateway    bool
	isContested    bool
}

// joinPorts moves the listeners to the root whose ports cannot be put together from parts. An HTTP port needs
// a listener of the Gateway, with which the root builds its filter chain. A TLS port must have no listener
// that lists the hostnames of the others, and its managers must have been chosen.
func (g *grouping) joinPorts() {
	ports := map[portKey]*portUse{}
	for _, x := range g.links {
		for _, l := range x.listeners {
			if ports[l.port] == nil {
				ports[l.port] = &portUse{gateway: x.gateway}
			}
			ports[l.port].add(x, l)
		}
	}
	g.crowdedPorts = map[portKey]bool{}
	for i, x := range g.links {
		for _, l := range x.listeners {
			use := ports[l.port]
			isHTTP := use.http == use.all && use.isOnGateway
			isCrowded := use.tls == use.all && use.all > maxListedListeners && !choosesInlineSites(g.in)
			if l.isDefault || use.isContested || !isHTTP && !isCrowded {
				g.join(i, g.rootIndex())
			} else if isCrowded {
				g.crowdedPorts[l.port] = true
			}
		}
	}
}

func (use *portUse) add(x *links, l listenerLink) {
	use.all++
	use.isOnGateway = use.isOnGateway || x.kind == "Gateway"
	use.isContested = use.isContested || x.gateway != use.gateway
	usesTLS := l.protocol == gatewayv1.HTTPSProtocolType || l.protocol == gatewayv1.TLSProtocolType
	if l.protocol == gatewayv1.HTTPProtocolType {
		use.http++
	} else if usesTLS && !l.isDefault {
		use.tls++
	}
}

// choosesInlineSites reports whether a translation may add to the recorded [inlineSites].
func choosesInlineSites(in Input) bool {
	return slices.Contains(in.Features, wire.FeatureDiscoveredManagers) && len(in.InlineSites) < maxInlineSites
}

// assign distributes the groups by the IDs of their leaders.
func (g *grouping) assign() {
	g.homes = make([]int, len(g.links))
	for i := range g.links {
		g.homes[i] = inRoot
		switch leader := g.leaderOf(i); {
		case g.isShared[i]:
			g.shared = append(g.shared, i)
		case leader == g.rootIndex():
			g.root = append(g.root, i)
		default:
			g.homes[i] = int(crc32.ChecksumIEEE([]byte(g.in.Documents[leader].ID)) % maxParts)
			g.parts[g.homes[i]] = append(g.parts[g.homes[i]], i)
		}
	}
}

// isWorthwhile is false if a change could translate most of the fleet anyway, which is faster as a whole, or
// if the copies of the shared documents would outweigh the rest.
func (g *grouping) isWorthwhile() bool {
	var largest, copies, total int
	sharedBytes := g.bytesOf(g.shared)
	for _, docs := range g.parts {
		if len(docs) > 0 {
			size := g.bytesOf(docs)
			largest = max(largest, size)
			copies += sharedBytes
			total += size
		}
	}
	changed := g.bytesOf(g.root) + largest
	return changed < total-largest && copies < total
}

func (g *grouping) bytesOf(indexes []int) (size int) {
	for _, i := range indexes {
		size += g.links[i].size
	}
	return size
}
