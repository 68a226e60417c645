package grpctarget

import (
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
)

// walker follows the references of a revision. It decodes each resource at most once.
type walker struct {
	revision *fsm.Revision
	library  proxyless.Library
	tables   map[string]*table
	clusters map[string]*paths
}

func newWalker(revision *fsm.Revision, library proxyless.Library) *walker {
	return &walker{revision: revision, library: library, tables: map[string]*table{}, clusters: map[string]*paths{}}
}

// add adds the paths of an alternative.
func (p *paths) add(other *paths) {
	p.open = p.open || other.open
	p.services = append(p.services, other.services...)
	if p.fault == nil {
		p.fault = other.fault
	}
}

// compact removes repeated services, whose number would otherwise multiply with each level of aggregates.
func (p *paths) compact() *paths {
	slices.Sort(p.services)
	p.services = slices.Compact(p.services)
	return p
}

// table is a route configuration. typeURL and name identify the resource that contains it.
type table struct {
	typeURL, name string
	config        *routev3.RouteConfiguration
	hosts         names.Domains[*routev3.VirtualHost]
	walked        map[*routev3.VirtualHost]*paths
	// fault is set if the library accepts the table, but uses none of its virtual hosts.
	fault *Fault
}

func (w *walker) newTable(typeURL, name string, config *routev3.RouteConfiguration) *table {
	t := &table{typeURL: typeURL, name: name, config: config, walked: map[*routev3.VirtualHost]*paths{}}
	addDomains := func(without string) {
		for _, host := range config.GetVirtualHosts() {
			for _, domain := range host.GetDomains() {
				t.hosts.Add(strings.Trim(strings.ToLower(domain), without), host)
			}
		}
	}
	addDomains("")
	if w.library != proxyless.CCore {
		addDomains("*") // In grpc-go, a wildcard also matches the empty string.
	}
	// Other libraries may reject such a domain or skip it.
	if domain, found := invalidDomain(config); found && w.library == proxyless.Go {
		t.fault = faultOf(typeURL, name, fmt.Sprintf("has the domain %q, which makes grpc-go ignore all virtual hosts", domain))
	}
	return t
}

// invalidDomain finds a domain that is empty, or has a wildcard only in its middle.
func invalidDomain(config *routev3.RouteConfiguration) (domain string, found bool) {
	for _, host := range config.GetVirtualHosts() {
		for _, domain := range host.GetDomains() {
			isWildcard := strings.HasPrefix(domain, "*") || strings.HasSuffix(domain, "*")
			if domain == "" || strings.Contains(domain, "*") && !isWildcard {
				return domain, true
			}
		}
	}
	return "", false
}

func (w *walker) listener(listener *fsmpb.Resource) *paths {
	name := listener.GetName()
	manager := encoded.Last(listener.GetBody(), encoded.ListenerAPI, encoded.APIConfig, encoded.AnyValue)
	if manager == nil && strings.HasPrefix(name, serverPrefix) {
		return w.server(listener)
	}
	return w.manager(name, manager, func(t *table) *paths { return w.target(t, name) })
}

// manager returns the paths through an encoded HttpConnectionManager of a listener. through returns
// those of its route configuration.
func (w *walker) manager(listener string, body []byte, through func(*table) *paths) *paths {
	manager := &hcmv3.HttpConnectionManager{}
	if proto.Unmarshal(body, manager) != nil {
		return &paths{open: true}
	}
	if inline := manager.GetRouteConfig(); inline != nil {
		return through(w.newTable(fsm.TypeListener, listener, inline))
	}
	if manager.GetRds() == nil { // This includes the empty body of a listener for Envoy.
		return &paths{open: true}
	}
	routes := manager.GetRds().GetRouteConfigName()
	if w.tables[routes] == nil {
		resource, exists := w.revision.Resource(fsm.TypeRoute, routes)
		if !exists {
			return refersToMissing(fsm.TypeListener, listener, fsm.TypeRoute, routes)
		}
		config := &routev3.RouteConfiguration{}
		if proto.Unmarshal(resource.GetBody(), config) != nil {
			return &paths{open: true}
		}
		w.tables[routes] = w.newTable(fsm.TypeRoute, routes, config)
	}
	return through(w.tables[routes])
}

func refersToMissing(typeURL, name, missingType, missing string) *paths {
	predicate := fmt.Sprintf("refers to %s %q, which does not exist", fsm.ShortType(missingType), missing)
	return &paths{fault: faultOf(typeURL, name, predicate), missing: true}
}

// target returns the paths through a table for the clients of a listener.
func (w *walker) target(t *table, listener string) *paths {
	if t.fault != nil {
		return &paths{fault: t.fault}
	}
	whole, last := authoritiesOf(listener)
	if whole == last {
		return w.host(t, whole)
	}
	all := &paths{}
	all.add(w.host(t, whole))
	all.add(w.host(t, last))
	return all.compact()
}

// authoritiesOf returns the names with which the clients of a listener may select a virtual host. They
// differ if the listener's name has several segments: gRPC escapes the slashes of a target, but the
// leading segments may also come from the bootstrap's template (gRFC A47).
func authoritiesOf(listener string) (whole, last string) {
	if parsed, err := url.Parse(listener); err == nil && parsed.Scheme == "xdstp" {
		_, listener, _ = strings.Cut(strings.TrimPrefix(parsed.Path, "/"), "/") // The first segment is the type.
	}
	return strings.ReplaceAll(listener, "/", "%2F"), path.Base(listener)
}

// host returns the paths through the virtual host for an authority.
func (w *walker) host(t *table, authority string) *paths {
	host, found := t.hosts.Find(strings.ToLower(authority))
	if !found {
		return &paths{fault: faultOf(t.typeURL, t.name, fmt.Sprintf("has no virtual host for %q", authority))}
	}
	if known := t.walked[host]; known != nil {
		return known
	}
	all := &paths{}
	for _, route := range reachableRoutes(host) {
		all.add(w.route(t, route))
	}
	if all.fault == nil && len(all.services) == 0 {
		predicate := fmt.Sprintf("has no route in virtual host %q that gRPC supports and a call can match", host.GetName())
		all.fault = faultOf(t.typeURL, t.name, predicate)
	}
	t.walked[host] = all.compact()
	return all
}

// reachableRoutes returns the routes that gRPC uses and a call can match.
func reachableRoutes(host *routev3.VirtualHost) (routes []*routev3.Route) {
	for _, route := range host.GetRoutes() {
		if isIgnored(route) || matchesNoCall(route.GetMatch()) {
			continue
		}
		routes = append(routes, route)
		if matchesEveryCall(route.GetMatch()) {
			break
		}
	}
	return routes
}

// isIgnored reports whether gRPC skips a route, so that later routes get its calls.
func isIgnored(route *routev3.Route) bool {
	return len(route.GetMatch().GetQueryParameters()) > 0 || route.GetRoute().GetClusterHeader() != ""
}

// matchesNoCall relies on the form of a call's path, which is /SERVICE/METHOD.
func matchesNoCall(match *routev3.RouteMatch) bool {
	if fraction := match.GetRuntimeFraction(); fraction != nil && fraction.GetDefaultValue().GetNumerator() == 0 {
		return true
	}
	switch specifier := match.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Prefix:
		return !beginsCallPath(specifier.Prefix)
	case *routev3.RouteMatch_Path:
		hasMethod := strings.Count(specifier.Path, "/") == 2 && !strings.HasSuffix(specifier.Path, "/")
		return !beginsCallPath(specifier.Path) || !hasMethod
	}
	return false
}

// beginsCallPath reports whether the path of some call starts with a prefix.
func beginsCallPath(prefix string) bool {
	rest, isAbsolute := strings.CutPrefix(prefix, "/")
	if !isAbsolute {
		return prefix == ""
	}
	return !strings.HasPrefix(rest, "/") && strings.Count(rest, "/") <= 1
}

func matchesEveryCall(match *routev3.RouteMatch) bool {
	_, isPrefix := match.GetPathSpecifier().(*routev3.RouteMatch_Prefix)
	everyPath := isPrefix && (match.GetPrefix() == "" || match.GetPrefix() == "/")
	return everyPath && len(match.GetHeaders()) == 0 && match.GetRuntimeFraction() == nil
}

func (w *walker) route(t *table, route *routev3.Route) *paths {
	action := route.GetRoute()
	if action == nil {
		return &paths{fault: faultOf(t.typeURL, t.name, `has a route whose action is not "route", the only one that gRPC clients support`)}
	}
	if action.GetCluster() != "" {
		return w.cluster(t.typeURL, t.name, action.GetCluster())
	}
	all := &paths{}
	weighted := false
	for _, item := range action.GetWeightedClusters().GetClusters() {
		if item.GetWeight().GetValue() > 0 {
			weighted = true
			all.add(w.cluster(t.typeURL, t.name, item.GetName()))
		}
	}
	all.open = all.open || !weighted // For example, a plugin selects the cluster.
	return all
}
