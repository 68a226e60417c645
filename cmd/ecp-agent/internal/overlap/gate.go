// Package overlap has the checks for replacing an Envoy with a second one that shares its ports
// through SO_REUSEPORT: whether the two can run side by side, and whether the new one, the
// candidate, is ready for traffic.
//
// Envoy's own hot restart is not used because it cannot be undone: a candidate that rejects its
// listeners still takes over, and the old process cannot resume if the candidate dies.
package overlap

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// GateName names the gate's listener, cluster and route configuration.
const GateName = "ecp_agent_gate"

// Admin is an Envoy's admin interface.
type Admin interface {
	// Stream passes the body of a successful response to read.
	Stream(ctx context.Context, method, path string, read func(io.Reader) error) error
	// Stats returns the counters and gauges whose names match a regular expression.
	Stats(ctx context.Context, filter string) (map[string]uint64, error)
}

// listenerUpdates counts the LDS responses that Envoy has accepted.
const listenerUpdates = "listener_manager.lds.update_success"

type object = map[string]any

// Gate returns a static listener and cluster that keep Envoy from accepting connections. Envoy loads
// its real configuration, but starts no listener until all of them are initialized, and this one
// waits for GateRoute from the Unix socket. It opens no port itself.
//
// The gate has its own stream. On the ADS stream, the rejection of any route would end the wait.
func Gate(socket string) (listener, cluster map[string]any) {
	const prefix = "type.googleapis.com/envoy.extensions."
	source := object{"resource_api_version": "V3", "initial_fetch_timeout": "0s", "api_config_source": object{
		"api_type": "DELTA_GRPC", "transport_api_version": "V3", "set_node_on_first_message_only": true,
		"grpc_services": []any{object{"envoy_grpc": object{
			"cluster_name": GateName,
			"retry_policy": object{"retry_back_off": object{"base_interval": "0.2s", "max_interval": "5s"}},
		}}},
	}}
	listener = object{
		"name": GateName, "stat_prefix": GateName, "bind_to_port": false,
		"address": object{"socket_address": object{"address": "127.0.0.1", "port_value": 0}},
		"filter_chains": []any{object{"filters": []any{object{
			"name": "envoy.filters.network.http_connection_manager",
			"typed_config": object{
				"@type":       prefix + "filters.network.http_connection_manager.v3.HttpConnectionManager",
				"stat_prefix": GateName, "rds": object{"route_config_name": GateName, "config_source": source},
			},
		}}}},
	}
	cluster = object{
		"name": GateName, "connect_timeout": "1s",
		"typed_extension_protocol_options": object{"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": object{
			"@type":                prefix + "upstreams.http.v3.HttpProtocolOptions",
			"explicit_http_config": object{"http2_protocol_options": object{}},
		}},
		"load_assignment": object{"cluster_name": GateName, "endpoints": []any{object{"lb_endpoints": []any{
			object{"endpoint": object{"address": object{"pipe": object{"path": socket}}}},
		}}}},
	}
	return listener, cluster
}

// GateRoute returns the empty route configuration that opens the gate.
func GateRoute() agentapi.Resource {
	const nameField = 1
	return agentapi.Resource{
		TypeURL: "type.googleapis.com/envoy.config.route.v3.RouteConfiguration", Name: GateName, Version: "open",
		Body: protowire.AppendString(protowire.AppendTag(nil, nameField, protowire.BytesType), GateName),
	}
}

// Baseline describes the Envoy that is being replaced. The candidate must have at least as much.
type Baseline struct {
	// Listeners are the names of its dynamic listeners.
	Listeners []string `json:"listeners,omitempty"`
	// Missing are the resources that it lacks, such as a certificate that has not been issued yet.
	Missing []string `json:"missing,omitempty"`
}

// ErrHiddenStats reports that the checks cannot work with the candidate's bootstrap.
var ErrHiddenStats = errors.New("the stats_matcher in --merge hides " + listenerUpdates +
	"; a restart needs Envoy's update_success, update_rejected and init_fetch_timeout counters")

// Rejected returns the subscriptions in which Envoy has rejected an update, by their stat prefix.
func Rejected(ctx context.Context, envoy Admin) ([]string, error) {
	stats, err := envoy.Stats(ctx, `\.update_rejected$`)
	var rejected []string
	for name, count := range stats {
		if count > 0 {
			rejected = append(rejected, strings.TrimSuffix(name, ".update_rejected"))
		}
	}
	slices.Sort(rejected)
	return rejected, err
}

// Pending returns what a gated candidate is still waiting for. A rejection also ends a wait, so the
// candidate is ready only if Rejected, called afterwards, is empty too.
func Pending(ctx context.Context, candidate Admin, old Baseline) ([]string, error) {
	stats, err := candidate.Stats(ctx, "^"+listenerUpdates+"$")
	if err != nil {
		return nil, err
	}
	if len(stats) == 0 {
		return nil, ErrHiddenStats
	}
	// Envoy requests listeners once its clusters are initialized.
	if stats[listenerUpdates] == 0 {
		return []string{"its clusters and listeners"}, nil
	}
	var unready struct {
		Dumps []struct {
			Targets []string `json:"target_names"`
		} `json:"unready_targets_dumps"`
	}
	var present struct {
		Listeners []struct{ Name string } `json:"listener_statuses"`
	}
	if err := errors.Join(
		getJSON(ctx, candidate, "/init_dump", &unready), getJSON(ctx, candidate, "/listeners?format=json", &present),
	); err != nil {
		return nil, err
	}
	pending, err := missing(ctx, candidate)
	pending = slices.DeleteFunc(pending, func(name string) bool { return slices.Contains(old.Missing, name) })
	for _, dump := range unready.Dumps {
		for _, target := range dump.Targets {
			if !strings.HasSuffix(target, " "+GateName) {
				pending = append(pending, strings.TrimPrefix(strings.TrimPrefix(target, "shared "), "target "))
			}
		}
	}
	for _, name := range old.Listeners {
		if !slices.Contains(present.Listeners, struct{ Name string }{name}) {
			pending = append(pending, "listener "+name)
		}
	}
	slices.Sort(pending)
	return slices.Compact(pending), err
}

// missing returns the resources that Envoy lacks. /init_dump omits those whose initial fetch has
// timed out, because Envoy would start without them.
func missing(ctx context.Context, envoy Admin) ([]string, error) {
	stats, err := envoy.Stats(ctx, `\.(init_fetch_timeout|update_success)$`)
	var names []string
	for name, count := range stats {
		if prefix, ok := strings.CutSuffix(name, ".init_fetch_timeout"); ok && count > 0 && stats[prefix+".update_success"] == 0 {
			names = append(names, prefix)
		}
	}
	var warming struct{ Configs []struct{ Name string } }
	err = errors.Join(err, getJSON(ctx, envoy, "/config_dump?resource=dynamic_warming_secrets&mask=name", &warming))
	for _, secret := range warming.Configs {
		names = append(names, "secret "+secret.Name)
	}
	return names, err
}

func getJSON(ctx context.Context, envoy Admin, path string, into any) error {
	return envoy.Stream(ctx, http.MethodGet, path, func(body io.Reader) error {
		if err := json.NewDecoder(body).Decode(into); err != nil {
			return fmt.Errorf("decode %s: %w", path, err)
		}
		return nil
	})
}
