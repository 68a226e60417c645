package gateway

import (
	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	udpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/udp/udp_proxy/v3"
	networkinputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	hashingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/consistent_hashing/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// datagramBytes is the largest UDP payload. Envoy silently drops larger ones, and its default of
// 1,500 bytes is too small for DNS and for networks with jumbo frames.
const datagramBytes = 9000

func udpSocket() *corev3.UdpSocketConfig {
	return &corev3.UdpSocketConfig{MaxRxDatagramSize: wrapperspb.UInt64(datagramBytes)}
}

func (b *builder) addUDPRoute(id string, object *gatewayv1.UDPRoute) {
	r := b.newRoute(id, object)
	for _, rule := range object.Spec.Rules {
		b.addBackends(r, rule.BackendRefs)
	}
	b.attach(r, object.Spec.ParentRefs, nil)
}

// udpProxy returns the listener filter of a listener with protocol UDP, or nil if it has no backend.
func (g *generator) udpProxy(l *listener, uses *usage) *listenerv3.ListenerFilter {
	r := g.soleRoute(l, anyHost)
	if r == nil || len(r.backends) == 0 {
		return nil
	}
	filter := g.listenerFilter("envoy.filters.udp_listener.udp_proxy", &udpproxyv3.UdpProxyConfig{
		StatPrefix: r.id + "/0", AccessLog: g.accessLog(l.port.gateway, uses), UpstreamSocketConfig: udpSocket(),
		RouteSpecifier: &udpproxyv3.UdpProxyConfig_Matcher{Matcher: g.udpMatcher(g.streamShares(l, r, uses, nil))},
	})
	g.chargeMessage(filter)
	return filter
}

// udpMatcher splits sessions by a hash of their source port, because the UDP proxy has no weighted
// clusters. A hashing predicate holds if the hash modulo the total weight is at least its threshold.
func (g *generator) udpMatcher(shares []share) *xdsmatcherv3.Matcher {
	forward := func(s share) *xdsmatcherv3.Matcher_OnMatch {
		return g.onMatch("route", &udpproxyv3.Route{Cluster: s.cluster})
	}
	last := len(shares) - 1
	matcher := &xdsmatcherv3.Matcher{OnNoMatch: forward(shares[last])}
	if last == 0 {
		return matcher
	}
	var total uint32
	for _, s := range shares {
		total += s.weight
	}
	list, threshold := &xdsmatcherv3.Matcher_MatcherList{}, total
	for _, s := range shares[:last] {
		threshold -= s.weight
		single := &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate{
			Input: g.matcherExtension("source_port", &networkinputsv3.SourcePortInput{}),
			Matcher: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_CustomMatch{
				CustomMatch: g.matcherExtension("hash", &hashingv3.ConsistentHashing{Threshold: threshold, Modulo: total}),
			},
		}
		list.Matchers = append(list.Matchers, &matcherCase{
			Predicate: &predicate{MatchType: &xdsmatcherv3.Matcher_MatcherList_Predicate_SinglePredicate_{SinglePredicate: single}},
			OnMatch:   forward(s),
		})
	}
	matcher.MatcherType = &xdsmatcherv3.Matcher_MatcherList_{MatcherList: list}
	return matcher
}
