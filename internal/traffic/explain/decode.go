package explain

import (
	"errors"
	"fmt"
	"iter"
	"slices"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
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

// Field numbers of RouteConfiguration and VirtualHost.
const fieldVirtualHosts, fieldRoutes = 2, 3

// decodeExcept decodes a message without one of its fields.
func (d *decoder) decodeExcept(body []byte, skip protowire.Number, into proto.Message) error {
	var rest []byte
	for len(body) > 0 {
		number, _, size := protowire.ConsumeField(body)
		if size < 0 {
			return protowire.ParseError(size)
		}
		if number != skip {
			rest = append(rest, body[:size]...)
		}
		body = body[size:]
	}
	return d.decode(rest, into)
}

// items yields the encoded items of a repeated field, in a message that decodeExcept has accepted.
func items(body []byte, field protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for rest := body; len(rest) > 0; {
			number, kind, tag := protowire.ConsumeTag(rest)
			value := rest[tag:]
			rest = value[protowire.ConsumeFieldValue(number, kind, value):]
			if item, _ := protowire.ConsumeBytes(value); number == field && kind == protowire.BytesType && !yield(item) {
				return
			}
		}
	}
}

// routeConfig is a route configuration. If it is a resource of its own, its virtual hosts are only
// in encoded.
type routeConfig struct {
	*routev3.RouteConfiguration

	encoded []byte
}

// virtualHost is like routeConfig, for the routes of a virtual host.
type virtualHost struct {
	*routev3.VirtualHost

	encoded []byte
}

// loadConfig is like load, for a route configuration.
func (e *evaluation) loadConfig(name string) (routeConfig, error) {
	config, err := routeConfig{RouteConfiguration: &routev3.RouteConfiguration{}}, errNotStored
	if res, ok := e.fleet.Revision.Resource(fsm.TypeRoute, name); ok {
		config.encoded = res.GetBody()
		err = e.decodeExcept(config.encoded, fieldVirtualHosts, config.RouteConfiguration)
	}
	if err != nil {
		return routeConfig{}, fmt.Errorf("%s %s: %w", fsm.ShortType(fsm.TypeRoute), name, err)
	}
	return config, nil
}

func (d *decoder) decodeHost(body []byte) (virtualHost, error) {
	host := virtualHost{&routev3.VirtualHost{}, body}
	return host, d.decodeExcept(body, fieldRoutes, host.VirtualHost)
}

// hosts yields the virtual hosts of a configuration. An error ends the sequence, and is left in d.err.
func (d *decoder) hosts(config routeConfig) iter.Seq[virtualHost] {
	return func(yield func(virtualHost) bool) {
		for _, host := range config.GetVirtualHosts() {
			if !yield(virtualHost{VirtualHost: host}) {
				return
			}
		}
		for body := range items(config.encoded, fieldVirtualHosts) {
			var host virtualHost
			if host, d.err = d.decodeHost(body); d.err != nil || !yield(host) {
				return
			}
		}
	}
}

// routes is like hosts, for the routes of a virtual host and their indexes.
func (d *decoder) routes(host virtualHost) iter.Seq2[int, *routev3.Route] {
	if host.encoded == nil {
		return slices.All(host.GetRoutes())
	}
	return func(yield func(int, *routev3.Route) bool) {
		i := 0
		for body := range items(host.encoded, fieldRoutes) {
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
	for range items(h.encoded, fieldRoutes) {
		return true
	}
	return len(h.GetRoutes()) > 0
}
