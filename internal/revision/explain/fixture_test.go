package explain

import (
	"fmt"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

// typed returns the YAML of an extension's configuration.
func typed(name, fields string) string {
	return fmt.Sprintf(`{"@type": type.googleapis.com/envoy.%s, %s}`, name, fields)
}

func filter(name, kind, fields string) string {
	return fmt.Sprintf(`{name: %s, typed_config: %s}`, name, typed("extensions.filters."+kind, fields))
}

var (
	router       = filter("router", "http.router.v3.Router", "")
	cors         = filter("cors", "http.cors.v3.Cors", "")
	tlsInspector = "listener_filters: [" + filter("tls", "listener.tls_inspector.v3.TlsInspector", "") + "], "
	terminateTLS = "transport_socket: {name: tls, typed_config: " + typed("extensions.transport_sockets.tls.v3.DownstreamTlsContext",
		"common_tls_context: {tls_certificate_sds_secret_configs: [{name: cert, sds_config: {ads: {}}}]}") + "}, "
)

// manager returns the filters of an HTTP filter chain. The router is added unless fields has filters.
func manager(fields string) string {
	if !strings.Contains(fields, "http_filters") {
		fields = "http_filters: [" + router + "], " + fields
	}
	return "filters: [" + filter("http", "network.http_connection_manager.v3.HttpConnectionManager", "stat_prefix: http, "+fields) + "]"
}

func tcpProxy(fields string) string {
	return "filters: [" + filter("tcp", "network.tcp_proxy.v3.TcpProxy", "stat_prefix: tcp, "+fields) + "]"
}

func listenerAt(name, ip string, port int, fields string) string {
	return typed("config.listener.v3.Listener",
		fmt.Sprintf(`name: %s, address: {socket_address: {address: "%s", port_value: %d}}, %s`, name, ip, port, fields))
}

func edsCluster(name string) string {
	return typed("config.cluster.v3.Cluster", "name: "+name+", type: EDS, eds_cluster_config: {eds_config: {ads: {}}}")
}

func decodeResources(t testing.TB, texts ...string) (resources []*fsmpb.Resource) {
	t.Helper()
	for _, text := range texts {
		raw, err := yaml.YAMLToJSON([]byte(text))
		if err != nil {
			t.Fatalf("%v in %s", err, text)
		}
		res, errs := resource.New().Decode(t.Context(), "", raw)
		if res == nil {
			t.Fatalf("%v in %s", errs, text)
		}
		resources = append(resources, res)
	}
	return resources
}

// fleetOf returns a fleet with the secret "cert", in which every service but "empty" has an endpoint.
func fleetOf(t testing.TB, resources []*fsmpb.Resource) Fleet {
	t.Helper()
	endpoints, _, errs := resource.New().DecodeEndpoints(t.Context(), "any",
		[]byte(`{"endpoints": [{"lb_endpoints": [{"endpoint": {"address": {"socket_address": {"address": "10.0.0.5", "port_value": 8080}}}}]}]}`))
	if endpoints == nil {
		t.Fatal(errs)
	}
	return Fleet{
		Revision:  fsm.NewRevision(&fsmpb.Revision{Revision: 7}, resources),
		HasSecret: func(name string) bool { return name == "cert" },
		Endpoints: func(service string) []byte {
			if service == "empty" {
				return nil
			}
			return endpoints
		},
	}
}

func explainURL(t testing.TB, fleet Fleet, in wire.ExplainRequest) wire.Explanation {
	t.Helper()
	req, errs := ParseRequest(in)
	if req == nil {
		t.Fatalf("%+v: %v", in, errs)
	}
	return Explain(fleet, req)
}
