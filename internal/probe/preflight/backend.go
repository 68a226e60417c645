package preflight

import (
	"slices"

	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/probe"
)

// maxAddresses is the number of addresses that are probed for one backend. The others are assumed to
// respond likewise.
const maxAddresses = 3

// backend is a cluster together with the request that a rule would send to it.
type backend struct {
	*cluster

	// rule is nil for an authorization server.
	rule       *rule
	host, path string
	route      *routev3.Route
	// share is the backend's part of the rule's requests.
	share float64
}

// requestKey is equal for the requests that a server cannot tell apart.
type requestKey struct {
	host, path, rewrites, connection, address string
}

// weightedClusters returns the clusters of an action. A single one has the weight 1.
func weightedClusters(action *routev3.RouteAction) []*routev3.WeightedCluster_ClusterWeight {
	if name := action.GetCluster(); name != "" {
		return []*routev3.WeightedCluster_ClusterWeight{{Name: name, Weight: wrapperspb.UInt32(1)}}
	}
	return action.GetWeightedClusters().GetClusters()
}

func (b *backend) requestKey(a address) requestKey {
	return requestKey{host: b.host, path: b.path, rewrites: b.rewrites(), connection: b.connection, address: a.label}
}

// rewrites encodes the changes to a request's path and host.
func (b *backend) rewrites() string {
	action := b.route.GetRoute()
	text := string(encoded.Marshal(&routev3.RouteAction{
		PrefixRewrite:        action.GetPrefixRewrite(),
		RegexRewrite:         action.GetRegexRewrite(),
		PathRewritePolicy:    action.GetPathRewritePolicy(),
		PathRewrite:          action.GetPathRewrite(),
		HostRewriteSpecifier: action.GetHostRewriteSpecifier(),
	}))
	if action.GetPrefixRewrite() != "" { // its effect depends on the prefix that it replaces
		text += b.route.GetMatch().GetPrefix() + b.route.GetMatch().GetPathSeparatedPrefix()
	}
	return text
}

// isAmong reports whether one of the previous backends already got the same requests, and at least as
// many of them.
func (b *backend) isAmong(previous []*backend) bool {
	return slices.ContainsFunc(previous, func(old *backend) bool {
		sameRequests := old.requestKey(address{}) == b.requestKey(address{})
		return sameRequests && b.share <= old.share && b.addressDigest == old.addressDigest
	})
}

// isEmptied reports whether the change removes the last endpoints of the rule's own service. That is
// an explicit statement, unlike a move to a service that has none.
func (b *backend) isEmptied(previous []*backend) bool {
	hadEndpoints := func(old *backend) bool { return old.service == b.service && len(old.addresses) > 0 }
	return len(b.addresses) == 0 && slices.ContainsFunc(previous, hadEndpoints)
}

// sample returns the addresses to probe. They include one that the other side of the change has too,
// if there is any, so that three new ones among a hundred do not stand for the whole backend.
func (b *backend) sample(others []*backend, size int) []address {
	var kept, own []address
	for _, a := range b.addresses {
		if slices.ContainsFunc(others, func(other *backend) bool { return other != nil && other.labels[a.label] }) {
			kept = append(kept, a)
		} else {
			own = append(own, a)
		}
	}
	first := min(len(kept), 1)
	ordered := slices.Concat(kept[:first], own, kept[first:])
	return ordered[:min(len(ordered), size)]
}

func (b *backend) request(a address) probe.Request {
	cluster := proto.CloneOf(b.settings)
	cluster.LoadAssignment = &endpointv3.ClusterLoadAssignment{
		ClusterName: b.name,
		Endpoints:   []*endpointv3.LocalityLbEndpoints{{LbEndpoints: []*endpointv3.LbEndpoint{a.endpoint}}},
	}
	route := proto.CloneOf(b.route)
	if b.rule != nil {
		proto.Merge(route, b.rule.host.headers)
	}
	return probe.Request{Host: b.host, Path: b.path, Route: route, Cluster: cluster}
}
