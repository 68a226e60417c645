package revision

import (
	"iter"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// This file is for callers that look up requests which proxies have already served. Such a request may
// have come through a listener in the proxy's bootstrap, so no reference is followed. Each resource is
// scanned once, which needs no limit.

// HostTypes returns the types of the resources that can contain virtual hosts.
func HostTypes() []string {
	return []string{fsm.TypeVirtualHost, fsm.TypeScopedRoute, fsm.TypeListener, fsm.TypeExtension, fsm.TypeRoute}
}

// StoredHosts returns the virtual hosts within a resource, whether or not a listener reaches them.
func StoredHosts(res *fsmpb.Resource) (hosts []Host) {
	addTable := func(table []byte, isGenerated bool) {
		for body := range encoded.Values(table, encoded.TableHosts) {
			hosts = append(hosts, Host{Body: body, Generated: isGenerated})
		}
	}
	addFilter := func(config []byte) {
		manager := managerIn(config)
		addTable(encoded.Last(manager, encoded.ManagerTable), false)
		for scope := range encoded.Values(manager, encoded.ManagerScopes, encoded.ScopesList, encoded.ListScopes) {
			addTable(encoded.Last(scope, encoded.ScopeTable), false)
		}
	}

	switch body := res.GetBody(); res.GetTypeUrl() {
	case fsm.TypeVirtualHost:
		hosts = append(hosts, Host{Body: body, Resource: res.GetName()})
	case fsm.TypeRoute:
		addTable(body, strings.HasPrefix(encoded.Text(body, encoded.TableName), fsm.GeneratedPrefix))
	case fsm.TypeScopedRoute:
		addTable(encoded.Last(body, encoded.ScopeTable), false)
	case fsm.TypeExtension:
		addFilter(encoded.Last(body, encoded.ExtensionConfig))
	case fsm.TypeListener:
		for chain := range encoded.Values(body, encoded.ListenerChains) {
			addFilter(encoded.Last(chain, encoded.ChainFilters, encoded.FilterConfig))
		}
		addFilter(encoded.Last(body, encoded.ListenerDefaultChain, encoded.ChainFilters, encoded.FilterConfig))
		addFilter(encoded.Last(body, encoded.ListenerAPI, encoded.APIConfig))
	}
	return hosts
}

// IsPlaceholder reports whether the host only responds with 404 to the names that no other one has.
func (h Host) IsPlaceholder() bool {
	if string(encoded.Last(h.Body, encoded.HostDomains)) != "*" {
		return false
	}
	return encoded.Last(h.Body, encoded.HostRoutes) == nil && encoded.Last(h.Body, encoded.HostMatcher) == nil
}

// RouteSummary is the part of a route that explains a response from the proxy itself.
type RouteSummary struct {
	Name string
	// Status is that of a direct response, or 0.
	Status uint32
	// Fixed is set if the route's kind is [FixedResponse].
	Fixed bool
	// Metadata is encoded, or nil. See [PoliciesIn].
	Metadata []byte
}

// Summaries yields a summary of each route. That is much faster than [Reader.Rules].
func (h Host) Summaries() iter.Seq[RouteSummary] {
	return func(yield func(RouteSummary) bool) {
		for route := range encoded.Values(h.Body, encoded.HostRoutes) {
			s := RouteSummary{Name: encoded.Text(route, encoded.RouteName), Metadata: encoded.Last(route, encoded.RouteMetadata)}
			if response := encoded.Last(route, encoded.RouteResponse); response != nil {
				s.Status = uint32(encoded.Uint(response, encoded.ResponseStatus))
				hasBody := encoded.Last(response, encoded.ResponseBody) != nil
				s.Fixed = responseKind(s.Status, hasBody, h.Generated) == FixedResponse && !isUnavailable(route, s.Status)
			}
			if !yield(s) {
				return
			}
		}
	}
}

// isUnavailable reports whether an encoded route, whose direct response has the given status, only
// refuses the connections that lack its rule's filters.
func isUnavailable(route []byte, status uint32) bool {
	return generated.IsUnavailableStatus(status) && PoliciesIn(encoded.Last(route, encoded.RouteMetadata)).Unavailable
}

// PoliciesIn decodes the Metadata of a [RouteSummary].
func PoliciesIn(body []byte) generated.RoutePolicies {
	var metadata corev3.Metadata
	_ = proto.Unmarshal(body, &metadata) // stored resources are valid
	return generated.PoliciesOf(&metadata)
}
