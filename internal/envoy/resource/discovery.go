package resource

import (
	"cmp"
	"fmt"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/org/envoy-control-plane/fsm"
)

// discovery is a message that makes a proxy ask for a resource, or without a name for all of a type.
type discovery struct {
	source, name protoreflect.Name // its fields
	typeURL      string            // of what it asks for
}

// discoveries are the messages with a configuration source, except those for a filter's configuration and
// for a cluster's endpoints. Those that Envoy does not obey yet are not here.
var discoveries = map[protoreflect.FullName]discovery{
	"envoy.config.endpoint.v3.LedsClusterLocalityConfig":                               {"leds_config", "", fsm.TypePrefix + "envoy.config.endpoint.v3.LbEndpoint"},
	"envoy.config.route.v3.Vhds":                                                       {"config_source", "", fsm.TypeVirtualHost},
	"envoy.extensions.access_loggers.filters.process_ratelimit.v3.DynamicTokenBucket":  {"config_source", "resource_name", fsm.TypePrefix + "envoy.type.v3.TokenBucket"},
	"envoy.extensions.filters.network.dubbo_proxy.v3.Drds":                             {"config_source", "route_config_name", fsm.TypePrefix + "envoy.extensions.filters.network.dubbo_proxy.v3.MultipleRouteConfiguration"},
	"envoy.extensions.filters.network.generic_proxy.v3.GenericRds":                     {"config_source", "route_config_name", fsm.TypePrefix + "envoy.extensions.filters.network.generic_proxy.v3.RouteConfiguration"},
	"envoy.extensions.filters.network.http_connection_manager.v3.Rds":                  {"config_source", "route_config_name", fsm.TypeRoute},
	"envoy.extensions.filters.network.http_connection_manager.v3.ScopedRds":            {"scoped_rds_config_source", "", fsm.TypeScopedRoute},
	"envoy.extensions.filters.network.thrift_proxy.v3.Trds":                            {"config_source", "route_config_name", fsm.TypePrefix + "envoy.extensions.filters.network.thrift_proxy.v3.RouteConfiguration"},
	"envoy.extensions.transport_sockets.tls.cert_selectors.on_demand_secret.v3.Config": {"config_source", "", fsm.TypeSecret},
	"envoy.extensions.transport_sockets.tls.v3.SdsSecretConfig":                        {"sds_config", "name", fsm.TypeSecret},
}

// Discovers calls found for each resource that a stored message makes a proxy ask for: with its type, its
// name, and the file if the proxy reads it from one. Without a name, the message asks for all of the type.
func (d *Decoder) Discovers(typeURL string, body []byte, found func(typeURL, name, file string)) error {
	mt, known := d.types.known(typeURL)
	if !known {
		return fmt.Errorf("type %q is unknown to this build", cut(typeURL))
	}
	m := mt.New()
	if err := proto.Unmarshal(body, m.Interface()); err != nil {
		return fmt.Errorf("read %s: %w", typeURL, err)
	}
	d.types.visit(&path{}, m, func(m protoreflect.Message) {
		discoveriesOf(m, func(x discovered) { found(x.typeURL, x.name, fileOf(x.source)) })
	})
	return nil
}

// Discovered reports whether a proxy may ask for resources of a type. Most of Envoy's messages are only
// parts of such resources. Types that are not Envoy's have clients of their own.
func (d *Decoder) Discovered(typeURL string) bool {
	switch typeURL {
	case fsm.TypeCluster, fsm.TypeListener, fsm.TypeEndpoints, fsm.TypeExtension, fsm.TypeRuntime:
		return true
	}
	for _, x := range discoveries {
		if x.typeURL == typeURL {
			return true
		}
	}
	return !strings.HasPrefix(typeURL, fsm.TypePrefix+"envoy.") || strings.HasSuffix(typeURL, "Collection")
}

// discovered is a resource that a message makes a proxy ask for.
type discovered struct {
	typeURL, name string
	field         string // of the message, which has the name
	source        *corev3.ConfigSource
}

// discoveriesOf is like Discovers for one message, without those below it.
func discoveriesOf(m protoreflect.Message, found func(discovered)) {
	if c, ok := m.Interface().(*clusterv3.Cluster); ok {
		eds := c.GetEdsClusterConfig()
		switch {
		case c.GetType() != clusterv3.Cluster_EDS:
		case eds.GetServiceName() != "":
			found(discovered{fsm.TypeEndpoints, eds.GetServiceName(), "eds_cluster_config.service_name", eds.GetEdsConfig()})
		default:
			found(discovered{fsm.TypeEndpoints, c.GetName(), "name", eds.GetEdsConfig()})
		}
		return
	}
	fields := m.Descriptor().Fields()
	if f := fields.ByName("config_discovery"); f != nil && m.Has(f) {
		source, ok := m.Get(f).Message().Interface().(*corev3.ExtensionConfigSource)
		if name := fields.ByName("name"); ok && name != nil {
			found(discovered{fsm.TypeExtension, m.Get(name).String(), "config_discovery", source.GetConfigSource()})
		}
	}
	x, ok := discoveries[m.Descriptor().FullName()]
	if !ok || !m.Has(fields.ByName(x.source)) { // without a source, a secret is one of the bootstrap
		return
	}
	name := ""
	if x.name != "" {
		name = m.Get(fields.ByName(x.name)).String()
	}
	if source, ok := m.Get(fields.ByName(x.source)).Message().Interface().(*corev3.ConfigSource); ok {
		found(discovered{x.typeURL, name, string(x.name), source})
	}
}

// fileOf returns the file of a configuration source, empty for a server.
func fileOf(s *corev3.ConfigSource) string {
	old := s.GetPath() //nolint:staticcheck // Envoy still reads it
	return cmp.Or(s.GetPathConfigSource().GetPath(), old)
}
