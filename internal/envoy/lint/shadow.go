package lint

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// typesWithRoutes are the resource types that can contain HTTP routes.
var typesWithRoutes = []string{fsm.TypeRoute, fsm.TypeVirtualHost, fsm.TypeListener, fsm.TypeScopedRoute, fsm.TypeExtension}

// routeTable is an ordered list of routes, of which Envoy uses the first that matches.
type routeTable struct {
	path   string // of the list, relative to the resource, with a leading dot
	host   string // name of the virtual host
	routes []*routev3.Route
}

// shadowedRoutes returns a notice for each route that a change makes unreachable, because an earlier
// route matches all of its requests.
func shadowedRoutes(ctx context.Context, before *fsm.Revision, edits []edit) (out []wire.FieldError) {
	for _, e := range edits {
		var old *fsmpb.Resource
		if !e.added {
			if old, _ = before.Resource(e.res.GetTypeUrl(), e.res.GetName()); old == nil {
				continue // without the previous version, there is no telling what is new
			}
		}
		for _, s := range newShadows(ctx, old, e.res) {
			detail := fmt.Sprintf("%s of virtual host %q is unreachable, because %s matches all of its requests first; "+
				"move the unreachable route up, or remove it", s.table.describe(s.route), s.table.host, s.table.describe(s.by))
			out = append(out, wire.FieldError{Path: fmt.Sprintf("%s%s[%d]", e.path, s.table.path, s.route), Detail: detail})
			if len(out) == maxNotices {
				return out
			}
		}
	}
	return out
}

// shadow is an unreachable route, and the first route that hides it, as indexes into the table.
type shadow struct {
	table     *routeTable
	route, by int
}

// newShadows returns the unreachable routes of res, except those that were unreachable in old, its
// previous version. old may be nil.
func newShadows(ctx context.Context, old, res *fsmpb.Resource) []shadow {
	tables := routeTables(res)
	found := shadows(ctx, tables)
	if len(found) == 0 {
		return nil
	}
	// Indexes shift, so a route is identified by its virtual host and its match. Virtual hosts that
	// exist in only one version share the empty name, so that renaming one introduces nothing.
	oldTables := routeTables(old)
	oldHosts, hosts := hostNames(oldTables), hostNames(tables)
	identify := func(s shadow) [2]string {
		id := [2]string{"", fingerprint(s.table.routes[s.route].GetMatch())}
		if oldHosts[s.table.host] && hosts[s.table.host] {
			id[0] = s.table.host
		}
		return id
	}
	known := map[[2]string]int{}
	for _, s := range shadows(ctx, oldTables) {
		known[identify(s)]++
	}
	if ctx.Err() != nil {
		return nil // known is incomplete
	}
	return slices.DeleteFunc(found, func(s shadow) bool {
		id := identify(s)
		known[id]--
		return known[id] >= 0
	})
}

func hostNames(tables []*routeTable) map[string]bool {
	names := make(map[string]bool, len(tables))
	for _, t := range tables {
		names[t.host] = true
	}
	return names
}

// shadows returns the unreachable routes in the tables.
func shadows(ctx context.Context, tables []*routeTable) (out []shadow) {
	for _, t := range tables {
		earlier := newRouteIndex()
		for i, route := range t.routes {
			if ctx.Err() != nil {
				return out
			}
			m := newRouteMatch(i, route.GetMatch())
			if by := earlier.firstCovering(m); by != nil {
				out = append(out, shadow{t, i, by.index})
			} else if !mayDecline(route) {
				earlier.add(m)
			}
		}
	}
	return out
}

// mayDecline reports whether Envoy may skip a route that matches a request and try the next one.
// Runtime values and plugins are not known here.
func mayDecline(r *routev3.Route) bool {
	action := r.GetRoute()
	return r.GetMatch().GetRuntimeFraction() != nil || len(r.GetRouteSpecifiers()) > 0 ||
		action.GetClusterSpecifierPlugin() != "" || action.GetInlineClusterSpecifierPlugin() != nil ||
		action.GetWeightedClusters().GetRuntimeKeyPrefix() != ""
}

// describe names a route for a message: routes[1] ("api", prefix "/api").
func (t *routeTable) describe(i int) string {
	var parts []string
	if name := t.routes[i].GetName(); name != "" {
		parts = append(parts, fmt.Sprintf("%.100q", name))
	}
	match := t.routes[i].GetMatch()
	m := match.ProtoReflect()
	switch field := m.WhichOneof(m.Descriptor().Oneofs().ByName("path_specifier")); {
	case field == nil:
	case field.Kind() == protoreflect.StringKind:
		parts = append(parts, fmt.Sprintf("%s %.100q", field.Name(), m.Get(field).String()))
	case match.GetSafeRegex() != nil:
		parts = append(parts, fmt.Sprintf("%s %.100q", field.Name(), match.GetSafeRegex().GetRegex()))
	default:
		parts = append(parts, string(field.Name()))
	}
	return fmt.Sprintf("routes[%d] (%s)", i, strings.Join(parts, ", "))
}

// routeTables returns the route tables anywhere in a resource, which may be nil.
func routeTables(res *fsmpb.Resource) []*routeTable {
	if !slices.Contains(typesWithRoutes, res.GetTypeUrl()) {
		return nil
	}
	return appendTables(nil, "", "", &anypb.Any{TypeUrl: res.GetTypeUrl(), Value: res.GetBody()})
}

// appendTables appends the route tables in a message and in the messages below it.
func appendTables(out []*routeTable, path, host string, message proto.Message) []*routeTable {
	switch m := message.(type) {
	case *anypb.Any:
		if inner, err := m.UnmarshalNew(); err == nil {
			return appendTables(out, path, host, inner)
		}
		return out // an extension that this build does not know
	case *routev3.Route:
		return out
	case interface {
		GetRouteSpecifiers() []*corev3.TypedExtensionConfig
	}:
		if len(m.GetRouteSpecifiers()) > 0 {
			return out // these plugins may decline any route below
		}
	}
	if m, ok := message.(*routev3.VirtualHost); ok {
		host = m.GetName()
	}
	if m, ok := message.(interface{ GetRoutes() []*routev3.Route }); ok { // also a matcher's RouteList
		out = append(out, &routeTable{path + ".routes", host, m.GetRoutes()})
	}
	m := message.ProtoReflect()
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		field := fields.Get(i)
		if field.Message() == nil || !m.Has(field) {
			continue
		}
		switch at, value := path+"."+field.TextName(), m.Get(field); {
		case field.IsList():
			for j := range value.List().Len() {
				out = appendTables(out, fmt.Sprintf("%s[%d]", at, j), host, value.List().Get(j).Message().Interface())
			}
		case !field.IsMap():
			out = appendTables(out, at, host, value.Message().Interface())
		case field.MapValue().Message() != nil:
			entries := map[string]proto.Message{}
			for key, entry := range value.Map().Range {
				entries[key.String()] = entry.Message().Interface()
			}
			for _, key := range slices.Sorted(maps.Keys(entries)) {
				out = appendTables(out, fmt.Sprintf("%s[%q]", at, key), host, entries[key])
			}
		}
	}
	return out
}
