package main

import (
	"encoding/json"
	"fmt"
	"net"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// versionHeader is the response header by which a change to a route is recognized.
const versionHeader = "x-version"

// sites is the configuration for the routes command: hostnames with one route each, and one backend.
type sites struct {
	count int
	// documents selects Gateway API documents instead of raw Envoy resources.
	documents bool
	// statistics turns the route statistics of documents on.
	statistics bool
	port       int
	// httpsPort, if set, serves every site except the changing one, and each change adds a site.
	httpsPort int
	backends  []string
}

func siteName(i int) string { return fmt.Sprintf("site-%d.example.com", i) }

// changing returns the site whose route changes.
func (s *sites) changing() int { return s.count / 2 }

// all returns the whole configuration, with version 0 of the changing route.
func (s *sites) all() wire.ChangeSet {
	set := s.change(0)
	if !s.documents {
		var endpoints []string
		for _, address := range s.backends {
			host, port, _ := net.SplitHostPort(address)
			endpoints = append(endpoints, fmt.Sprintf(rawEndpoint, host, port))
		}
		set.Upsert = append(set.Upsert, fmt.Appendf(nil, rawListener, s.port), fmt.Appendf(nil, rawCluster, strings.Join(endpoints, ",")))
		return set
	}
	set.Documents = append(set.Documents, fmt.Appendf(nil, gatewayDocument, s.statistics, s.port), fmt.Appendf(nil, serviceDocument, strings.Join(s.backends, ",")))
	for i := range s.count {
		switch {
		case i == s.changing():
		case s.httpsPort != 0:
			set.Documents = append(set.Documents, s.httpsSite(i)...)
		default:
			set.Documents = append(set.Documents, fmt.Appendf(nil, routeDocument, siteName(i), ""))
		}
	}
	return set
}

// change returns the smallest change set that gives the changing route another version.
func (s *sites) change(version int) wire.ChangeSet {
	if s.documents {
		filter := fmt.Sprintf(`{"type":"ResponseHeaderModifier","responseHeaderModifier":{"set":[{"name":%q,"value":"%d"}]}}`, versionHeader, version)
		documents := []json.RawMessage{fmt.Appendf(nil, routeDocument, siteName(s.changing()), filter)}
		if s.httpsPort != 0 {
			documents = append(documents, s.httpsSite(s.count+version)...)
		}
		return wire.ChangeSet{Documents: documents}
	}
	hosts := make([]string, s.count)
	for i := range hosts {
		headers := ""
		if i == s.changing() {
			headers = fmt.Sprintf(`,"response_headers_to_add":[{"header":{"key":%q,"value":"%d"}}]`, versionHeader, version)
		}
		hosts[i] = fmt.Sprintf(rawHost, siteName(i), headers)
	}
	return wire.ChangeSet{Upsert: []json.RawMessage{fmt.Appendf(nil, rawRoutes, strings.Join(hosts, ","))}}
}

const (
	gatewayDocument = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"Gateway",
		"metadata":{"name":"sites","annotations":{"ecp.internal/bind":"127.0.0.1","ecp.internal/route-metrics":"%t"}},
		"spec":{"gatewayClassName":"envoy","allowedListeners":{"namespaces":{"from":"Same"}},
			"listeners":[{"name":"http","protocol":"HTTP","port":%d}]}}`
	serviceDocument = `{"apiVersion":"v1","kind":"Service","metadata":{"name":"web","annotations":{"ecp.internal/addresses":%q}}}`
	routeDocument   = `{"apiVersion":"gateway.networking.k8s.io/v1","kind":"HTTPRoute","metadata":{"name":%[1]q},
		"spec":{"parentRefs":[{"name":"sites"}],"hostnames":[%[1]q],"rules":[{"filters":[%s],"backendRefs":[{"name":"web","port":80}]}]}}`

	rawListener = `{"@type":"type.googleapis.com/envoy.config.listener.v3.Listener","name":"sites",
		"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}},
		"filter_chains":[{"filters":[{"name":"http","typed_config":{
			"@type":"type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
			"stat_prefix":"sites","rds":{"route_config_name":"sites","config_source":{"ads":{}}},
			"http_filters":[{"name":"router","typed_config":{"@type":"type.googleapis.com/envoy.extensions.filters.http.router.v3.Router"}}]}}]}]}`
	rawCluster = `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"web","load_assignment":{"cluster_name":"web",
		"endpoints":[{"lb_endpoints":[%s]}]}}`
	rawEndpoint = `{"endpoint":{"address":{"socket_address":{"address":%q,"port_value":%s}}}}`
	rawRoutes   = `{"@type":"type.googleapis.com/envoy.config.route.v3.RouteConfiguration","name":"sites","virtual_hosts":[%s]}`
	rawHost     = `{"name":%[1]q,"domains":[%[1]q],"routes":[{"name":%[1]q,"match":{"prefix":"/"},"route":{"cluster":"web"}%s}]}`
)
