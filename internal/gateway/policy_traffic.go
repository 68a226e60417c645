package gateway

import (
	"math"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	upstreamhttpv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// This file has what the features of a BackendTrafficPolicy share.

// positiveDuration returns 0 if the duration is not set, and rejects the policy if it is set to 0.
func (b *builder) positiveDuration(p *policy, at Location, d policyapi.Duration) time.Duration {
	if d != "" && d.Value() == 0 {
		b.rejectField(p, at, "the duration must be longer than 0s")
	}
	return d.Value()
}

// bufferSize rejects the policy unless Envoy can have a buffer of the size.
func (b *builder) bufferSize(p *policy, at Location, size policyapi.Quantity) *wrapperspb.UInt32Value {
	n := size.Bytes()
	if n == 0 || n > math.MaxUint32 {
		b.rejectField(p, at, "the size must be at least one byte, and less than 4Gi")
	}
	return wrapperspb.UInt32(uint32(n))
}

// fixedFilter returns a setting's hook that gives a filter the same configuration in every table.
func fixedFilter(name string, config proto.Message) func(*generator, *routeTable) map[string]proto.Message {
	return func(*generator, *routeTable) map[string]proto.Message { return map[string]proto.Message{name: config} }
}

// forwarding returns a setting's hook that edits only the routes that forward requests.
func forwarding(edit func(*generator, *routev3.RouteAction, *rule)) func(*generator, *routev3.Route, *rule) {
	return func(g *generator, e *routev3.Route, x *rule) {
		if action := e.GetRoute(); action != nil {
			edit(g, action, x)
		}
	}
}

// editHTTPOptions does nothing unless the cluster speaks HTTP.
func (g *generator) editHTTPOptions(c *clusterv3.Cluster, edit func(*upstreamhttpv3.HttpProtocolOptions)) {
	options := &upstreamhttpv3.HttpProtocolOptions{}
	name := string(proto.MessageName(options))
	if c.TypedExtensionProtocolOptions[name].UnmarshalTo(options) == nil {
		edit(options)
		c.TypedExtensionProtocolOptions[name] = g.pack(options)
	}
}
