package resource_test

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
)

func discovered(t *testing.T, raw string) (all []string) {
	t.Helper()
	r := decode(t, raw)
	if err := resource.New().Discovers(r.TypeUrl, r.Body, func(typeURL, name, file string) {
		all = append(all, fmt.Sprintf("%s %q %q", fsm.ShortType(typeURL), name, file))
	}); err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	return all
}

func TestDiscovers(t *testing.T) {
	const ads, file = `{"ads": {}}`, `{"path_config_source": {"path": "/x"}}`
	network := func(name, fields string) string {
		return extension(fmt.Sprintf(`{"@type": "type.googleapis.com/envoy.extensions.%s", %s}`, name, fields))
	}
	for name, tc := range map[string]struct {
		raw  string
		want []string
	}{
		"routes and a filter": {
			listener(`"rds": {"route_config_name": "r", "config_source": `+file+`}`,
				`{"name": "late", "config_discovery": {"config_source": `+ads+`, "type_urls": ["a/b.C"]}},`),
			[]string{`extension "late" ""`, `route "r" "/x"`},
		},
		"the old form of a file": {listener(`"rds": {"route_config_name": "r", "config_source": {"path": "/old"}}`, ""), []string{`route "r" "/old"`}},
		"its own routes":         {listener(routes(`"route": {"cluster": "x"}`), ""), nil},
		"scoped routes": {
			listener(`"scoped_routes": {"name": "s", "rds_config_source": `+ads+`, "scope_key_builder": {"fragments": [{"header_value_extractor": {"name": "h", "index": 0}}]},
				"scoped_rds": {"scoped_rds_config_source": `+ads+`}}`, ""),
			[]string{`scoped_route "" ""`},
		},
		"virtual hosts": {
			fmt.Sprintf(`{"@type": %q, "name": "r", "vhds": {"config_source": `+ads+`}}`, fsm.TypeRoute), []string{`virtual_host "" ""`},
		},
		"endpoints":                  {cluster(`, "type": "EDS", "eds_cluster_config": {"service_name": "s", "eds_config": ` + ads + `}`), []string{`endpoints "s" ""`}},
		"endpoints of its own name":  {cluster(`, "type": "EDS", "eds_cluster_config": {"eds_config": ` + file + `}`), []string{`endpoints "web" "/x"`}},
		"a cluster with a load list": {cluster(`, "type": "STATIC"`), nil},
		"secrets": {
			cluster(`, "transport_socket": {"name": "tls", "typed_config": {"@type": "type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext",
				"common_tls_context": {"tls_certificate_sds_secret_configs": [{"name": "own", "sds_config": ` + file + `}, {"name": "static"}]}}}`),
			[]string{`secret "own" "/x"`},
		},
		"Thrift": {
			network("filters.network.thrift_proxy.v3.ThriftProxy", `"stat_prefix": "x", "trds": {"route_config_name": "t", "config_source": {"ads": {}}}`),
			[]string{`envoy.extensions.filters.network.thrift_proxy.v3.RouteConfiguration "t" ""`},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if got := discovered(t, tc.raw); !slices.Equal(got, tc.want) {
				t.Errorf("got  %q\nwant %q", got, tc.want)
			}
		})
	}
}

// TestDiscoversEverySource finds the messages of new versions of Envoy that name a configuration source.
func TestDiscoversEverySource(t *testing.T) {
	// They ask for no resource of a fleet, or Envoy does not obey them yet.
	others := []protoreflect.FullName{
		"envoy.config.bootstrap.v3.Bootstrap", "envoy.config.bootstrap.v3.Bootstrap.DynamicResources", "envoy.config.bootstrap.v3.RuntimeLayer.RtdsLayer",
		"envoy.config.cluster.v3.Cluster", "envoy.config.cluster.v3.Cluster.EdsClusterConfig", "envoy.config.core.v3.ExtensionConfigSource",
		"envoy.config.listener.v3.Listener.FcdsConfig", "envoy.extensions.clusters.aggregate.v3.AggregateClusterResource",
		"envoy.extensions.filters.http.on_demand.v3.OnDemandCds", "envoy.extensions.filters.network.http_connection_manager.v3.ScopedRoutes",
		"envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy.OnDemand", "istio.workload.BootstrapExtension",
	}
	protoregistry.GlobalTypes.RangeMessages(func(mt protoreflect.MessageType) bool {
		fields := mt.Descriptor().Fields()
		for i := range fields.Len() {
			source := fields.Get(i)
			if source.Message() == nil || source.Message().FullName() != "envoy.config.core.v3.ConfigSource" || slices.Contains(others, mt.Descriptor().FullName()) {
				continue
			}
			m, asks := mt.New(), false
			m.Mutable(source)
			body, err := proto.Marshal(m.Interface())
			if err != nil {
				t.Fatal(err)
			}
			err = resource.New().Discovers(fsm.TypePrefix+string(mt.Descriptor().FullName()), body, func(string, string, string) { asks = true })
			if err != nil || !asks {
				t.Errorf("%s has a configuration source: what does it ask for? %v", mt.Descriptor().FullName(), err)
			}
		}
		return true
	})
}
