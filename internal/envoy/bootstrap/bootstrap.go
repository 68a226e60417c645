// Package bootstrap generates the bootstrap configuration for Envoy and for proxyless gRPC
// applications, which contains the client's identity and the address of the control plane. It is
// used by ecpctl, the dev command and the end-to-end tests.
package bootstrap

import (
	"errors"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// Options describe the bootstrap of one Envoy.
type Options struct {
	// Proxy is the Envoy's id, Fleet its fleet. Both are required.
	Proxy, Fleet string
	// Tenant is the owner of the fleet; empty: the default tenant.
	Tenant string
	// Region, Zone and SubZone are the Envoy's locality. Empty parts are left out.
	Region, Zone, SubZone string
	// Labels of the proxy, sent as metadata "labels".
	Labels map[string]string
	// XDS are the addresses of the nodes, host:port. If an Envoy loses its node, it
	// tries another one.
	XDS []string
	// OwnAddresses: XDS has the addresses of the nodes themselves, not a name that will lead to other nodes later. The
	// proxy then tells the nodes which ones it knows.
	OwnAddresses bool
	// SotW requests the state of the world instead of deltas.
	SotW bool
	// Services uses a separate stream for each discovery service, instead of one
	// aggregated stream.
	Services bool
	// Admin is the host and port of the admin interface; empty: a free port on
	// 127.0.0.1.
	Admin string
	// InitialFetchTimeout is how long the Envoy waits at its start for its listeners
	// and clusters. After that, it continues without them. 0 means no limit: the
	// Envoy never serves with half a configuration.
	InitialFetchTimeout time.Duration
	// MetricsInterval is how often the Envoy sends its metrics to the nodes, at
	// least a millisecond. 0: never.
	MetricsInterval time.Duration
	// KeepStats means that MetricsInterval is only a default, which must not change how Own sends
	// statistics to other servers.
	KeepStats bool
	// LiveMetricsOnly keeps the metrics out of the archive.
	LiveMetricsOnly bool
	// Own is the bootstrap that the Envoy has now, as an object of JSON. What is not in its fleet stays.
	Own map[string]any
	// Sources are clusters in Own by which resources of the fleet get a part of their configuration from elsewhere.
	Sources []string
	// TLS proves to the nodes who the Envoy is; nil: the connection is plain.
	TLS *TLS
	// EnvoyVersion is the oldest version that must work with the bootstrap, such as "1.37". If it is
	// empty, the bootstrap suits every supported version.
	EnvoyVersion string
	// DrainsImmediately means that Envoy runs with --drain-strategy immediate. The bootstrap then omits
	// the runtime flag with the same effect, for which versions before 1.40 log a stack trace.
	DrainsImmediately bool
}

type object = map[string]any

// Envoy returns the bootstrap of an Envoy, as YAML.
func Envoy(o Options) ([]byte, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	cluster, err := controlPlane(o.XDS)
	if err != nil {
		return nil, err
	}
	if o.TLS != nil {
		cluster["transport_socket"] = o.TLS.transportSocket()
	}
	givenAdmin := o.Admin != ""
	if !givenAdmin {
		o.Admin = "127.0.0.1:0"
	}
	admin, err := socketAddress(o.Admin)
	if err != nil {
		return nil, fmt.Errorf("admin address: %w", err)
	}
	self := node(o)
	out := object{
		"node":              self,
		"admin":             object{"address": admin},
		"dynamic_resources": dynamicResources(o),
		"static_resources":  object{"clusters": []object{cluster}},
	}
	if o.MetricsInterval > 0 {
		out["stats_flush_interval"], out["stats_sinks"] = seconds(o.MetricsInterval), []object{metricsSink()}
	}
	if o.Own != nil {
		var detected []string
		if o.OwnAddresses {
			detected = o.XDS
		}
		merged := merge(out, self, cluster, o.Own, detected, o.Sources)
		if o.KeepStats {
			keepStats(merged, snake(o.Own))
		}
		if givenAdmin {
			merged["admin"] = out["admin"]
		}
		out = merged
	}
	if o.LiveMetricsOnly {
		skipStorage(out)
	}
	addRuntime(out, o.DrainsImmediately)
	addResolver(out, o.EnvoyVersion)
	return marshal(out)
}

func (o *Options) check() error {
	if o.Proxy == "" || o.Fleet == "" || len(o.XDS) == 0 {
		return errors.New("a bootstrap requires a proxy ID, a fleet and at least one xDS address")
	}
	return nil
}

// metricsSink sends metrics in the form that the nodes expect: counters as totals
// (the default), tags as labels instead of parts of the name, and each histogram
// once.
func metricsSink() object {
	return object{
		"name": "envoy.stat_sinks.metrics_service",
		"typed_config": object{
			"@type":                 "type.googleapis.com/envoy.config.metrics.v3.MetricsServiceConfig",
			"transport_api_version": "V3",
			"grpc_service":          object{"envoy_grpc": object{"cluster_name": xdscluster.Name}},
			"emit_tags_as_labels":   true,
			"histogram_emit_mode":   "HISTOGRAM",
		},
	}
}

func node(o Options) object {
	n := object{
		"id": o.Proxy, "cluster": o.Fleet,
		// Envoy supports both features, but does not announce them itself.
		"client_features": []string{"xds.config.supports-resource-ttl", "xds.config.resource-in-sotw"},
	}
	metadata := object{}
	if o.Tenant != "" {
		metadata["tenant"] = o.Tenant
	}
	if len(o.Labels) > 0 {
		metadata["labels"] = o.Labels
	}
	if o.OwnAddresses {
		metadata["nodes"] = o.XDS
	}
	if len(metadata) > 0 {
		n["metadata"] = metadata
	}
	locality := object{}
	for name, value := range map[string]string{"region": o.Region, "zone": o.Zone, "sub_zone": o.SubZone} {
		if value != "" {
			locality[name] = value
		}
	}
	if len(locality) > 0 {
		n["locality"] = locality
	}
	return n
}

// dynamicResources always sets ads_config, because resources may name ADS as
// their source, whatever the two sources here are. Without it, Envoy rejects such
// resources, and exits if a cluster takes its certificate from ADS.
func dynamicResources(o Options) object {
	source := object{"resource_api_version": "V3", "initial_fetch_timeout": seconds(o.InitialFetchTimeout)}
	if o.Services {
		source["api_config_source"] = apiConfig(o.SotW)
	} else {
		source["ads"] = object{}
	}
	return object{"ads_config": apiConfig(o.SotW), "cds_config": source, "lds_config": source}
}

func apiConfig(sotw bool) object {
	api := "DELTA_GRPC"
	if sotw {
		api = "GRPC"
	}
	return object{
		"api_type": api, "transport_api_version": "V3", "set_node_on_first_message_only": true,
		"grpc_services": []object{{
			"envoy_grpc": object{
				"cluster_name": xdscluster.Name,
				// Envoy leaves a lost node within seconds. By default, the wait between
				// attempts can grow to half a minute.
				"retry_policy": object{"retry_back_off": object{"base_interval": "0.2s", "max_interval": "5s"}},
			},
		}},
	}
}

// controlPlane returns the cluster of the nodes. Keepalives detect a connection
// whose other end has disappeared.
func controlPlane(nodes []string) (object, error) {
	kind, endpoints := "STATIC", []object{}
	for _, at := range nodes {
		address, err := socketAddress(at)
		if err != nil {
			return nil, fmt.Errorf("xDS address: %w", err)
		}
		if host, _, _ := net.SplitHostPort(at); net.ParseIP(host) == nil {
			kind = "STRICT_DNS"
		}
		endpoints = append(endpoints, object{"endpoint": object{"address": address}})
	}
	http2 := object{"connection_keepalive": object{"interval": "10s", "timeout": "5s"}}
	return object{
		"name": xdscluster.Name, "type": kind, "connect_timeout": "1s", "lb_policy": "ROUND_ROBIN",
		"typed_extension_protocol_options": object{
			"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": object{
				"@type":                "type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions",
				"explicit_http_config": object{"http2_protocol_options": http2},
			},
		},
		"load_assignment": object{
			"cluster_name": xdscluster.Name,
			"endpoints":    []object{{"lb_endpoints": endpoints}},
		},
	}, nil
}

func socketAddress(hostPort string) (object, error) {
	host, port, err := net.SplitHostPort(hostPort)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || host == "" {
		return nil, fmt.Errorf("%q is not a host:port address", hostPort)
	}
	return object{"socket_address": object{"address": host, "port_value": number}}, nil
}

func seconds(d time.Duration) string {
	return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) + "s"
}
