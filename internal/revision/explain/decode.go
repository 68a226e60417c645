package explain

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/revision"
)

// maxDecodedBytes is the amount of configuration and endpoints that one explanation or route map reads.
// With more, the outcome is unknown, or the map is marked as truncated; split the fleet.
//
// A resource counts each time it is used, because many listeners or clusters can share one.
const maxDecodedBytes = 64 << 20

var errTooLarge = errors.New("the configuration is too large to evaluate; split the fleet, " +
	"or let fewer listeners and clusters share large route configurations and services")

// decoder accounts for the work of one explanation or map. Decoded messages are ten times as large as
// encoded ones, so it decodes virtual hosts and routes one at a time.
type decoder struct {
	reserve func(bytes int) error // may be nil
	bytes   int
	// err is the reason why no more work may be done.
	err error
}

// charge announces the work of reading some bytes.
func (d *decoder) charge(bytes int) error {
	switch d.bytes += bytes; {
	case d.err != nil:
	case d.bytes > maxDecodedBytes:
		d.err = errTooLarge
	case d.reserve != nil:
		d.err = d.reserve(bytes)
	}
	return d.err
}

func (d *decoder) decode(body []byte, into proto.Message) error {
	const overhead = 16 // even an empty message is a large struct
	if err := d.charge(overhead + len(body)); err != nil {
		return err
	}
	return proto.Unmarshal(body, into)
}

// routeConfig is a route configuration. Unless it was decoded as part of a listener, its virtual hosts
// are only in body.
type routeConfig struct {
	*routev3.RouteConfiguration

	body []byte
}

// virtualHost is like routeConfig, for the routes of a virtual host.
type virtualHost struct {
	*routev3.VirtualHost

	body []byte
}

// loadConfig is like load, for a route configuration.
func (e *evaluation) loadConfig(name string) (config routeConfig, err error) {
	err = revision.ErrNotStored
	if res, ok := e.fleet.Revision.Resource(fsm.TypeRoute, name); ok {
		config, err = e.decodeConfig(res.GetBody())
	}
	if err != nil {
		return routeConfig{}, fmt.Errorf("%s %s: %w", fsm.ShortType(fsm.TypeRoute), name, err)
	}
	return config, nil
}

func (d *decoder) decodeConfig(body []byte) (routeConfig, error) {
	config := routeConfig{&routev3.RouteConfiguration{}, body}
	return config, d.decode(encoded.Without(body, encoded.TableHosts), config.RouteConfiguration)
}

func (d *decoder) decodeHost(body []byte) (virtualHost, error) {
	host := virtualHost{&routev3.VirtualHost{}, body}
	return host, d.decode(encoded.Without(body, encoded.HostRoutes), host.VirtualHost)
}

// hosts yields the virtual hosts of a configuration. An error ends the sequence, and is left in d.err.
func (d *decoder) hosts(config routeConfig) iter.Seq[virtualHost] {
	return func(yield func(virtualHost) bool) {
		for _, host := range config.GetVirtualHosts() {
			if !yield(virtualHost{VirtualHost: host}) {
				return
			}
		}
		for body := range encoded.Values(config.body, encoded.TableHosts) {
			var host virtualHost
			if host, d.err = d.decodeHost(body); d.err != nil || !yield(host) {
				return
			}
		}
	}
}

// routes is like hosts, for the routes of a virtual host and their indexes.
func (d *decoder) routes(host virtualHost) iter.Seq2[int, *routev3.Route] {
	if host.body == nil {
		isSkipped := func(route *routev3.Route) bool { return !assumeNewConnection(route) }
		return slices.All(slices.DeleteFunc(slices.Clone(host.GetRoutes()), isSkipped))
	}
	return func(yield func(int, *routev3.Route) bool) {
		i := 0
		for body := range encoded.Values(host.body, encoded.HostRoutes) {
			route := &routev3.Route{}
			if d.err = d.decode(body, route); d.err != nil {
				return
			}
			if !assumeNewConnection(route) {
				continue
			}
			if !yield(i, route) {
				return
			}
			i++
		}
	}
}

func (h virtualHost) hasRoutes() bool {
	return len(h.GetRoutes()) > 0 || encoded.Last(h.body, encoded.HostRoutes) != nil
}
