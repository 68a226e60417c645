package explain

import (
	"errors"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tcpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/tcp_proxy/v3"
	udpproxyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/udp/udp_proxy/v3"
	inputsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/common_inputs/network/v3"
	hashingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/matching/input_matchers/consistent_hashing/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
)

// proxyTCP evaluates a tcp_proxy filter.
func (e *evaluation) proxyTCP(config *anypb.Any) error {
	var proxy tcpproxyv3.TcpProxy
	if err := unpack(config, &proxy); err != nil {
		return err
	}
	e.setRoute(proxy.GetStatPrefix())
	var backends []wire.ExplainedBackend
	for _, c := range proxy.GetWeightedClusters().GetClusters() {
		if err := understood(c); err != nil {
			return err
		}
		backends = append(backends, wire.ExplainedBackend{Cluster: c.GetName(), Weight: c.GetWeight()})
	}
	if backends == nil {
		backends = only(proxy.GetCluster())
	}
	return e.forward(backends, "closes the connection", "closes the connection")
}

// proxyUDP evaluates a UDP listener.
func (e *evaluation) proxyUDP(l *listenerv3.Listener) error {
	filters := l.GetListenerFilters()
	if len(filters) != 1 || len(l.GetFilterChains()) > 0 {
		return errors.New("explain evaluates only UDP listeners whose only filter is udp_proxy")
	}
	var proxy udpproxyv3.UdpProxyConfig
	if err := unpack(filters[0].GetTypedConfig(), &proxy); err != nil {
		return err
	}
	e.setRoute(proxy.GetStatPrefix())
	backends := only(proxy.GetCluster()) //nolint:staticcheck // deprecated, but Envoy still reads it
	if proxy.GetMatcher() != nil {
		var err error
		if backends, err = e.splitUDP(proxy.GetMatcher()); err != nil {
			return err
		}
	}
	if len(backends) == 0 {
		e.conclude(wire.ExplainNoRoute, "Envoy drops the datagram: the listener has no route")
		return nil
	}
	return e.forward(backends, "drops the datagram", "drops the datagram")
}

// splitUDP returns the backends of a matcher that splits traffic by a hash of the source port. Each
// entry takes the hashes from its threshold upwards that earlier entries have left.
func (e *evaluation) splitUDP(matcher *xdsmatcherv3.Matcher) ([]wire.ExplainedBackend, error) {
	if err := understood(matcher); err != nil {
		return nil, err
	}
	var backends []wire.ExplainedBackend
	add := func(action *xdsmatcherv3.Matcher_OnMatch, weight uint32) error {
		if err := understood(action); err != nil {
			return err
		}
		var route udpproxyv3.Route
		err := unpack(action.GetAction().GetTypedConfig(), &route)
		backends = append(backends, wire.ExplainedBackend{Cluster: route.GetCluster(), Weight: weight})
		return err
	}
	var first *hashingv3.ConsistentHashing
	left := uint32(1)
	for _, entry := range matcher.GetMatcherList().GetMatchers() {
		predicate, hash := entry.GetPredicate().GetSinglePredicate(), &hashingv3.ConsistentHashing{}
		err := unpack(predicate.GetCustomMatch().GetTypedConfig(), hash)
		if first == nil {
			first, left = hash, hash.GetModulo()
		}
		if err != nil || !predicate.GetInput().GetTypedConfig().MessageIs(&inputsv3.SourcePortInput{}) ||
			hash.GetModulo() != first.GetModulo() || hash.GetSeed() != first.GetSeed() {
			return nil, errors.New("explain evaluates only UDP matchers that split traffic by a hash of the source port")
		}
		weight := left - min(left, hash.GetThreshold())
		if err := add(entry.GetOnMatch(), weight); err != nil {
			return nil, err
		}
		left -= weight
	}
	if matcher.GetOnNoMatch() != nil {
		err := add(matcher.GetOnNoMatch(), left)
		return backends, err
	}
	if first != nil && left > 0 {
		e.warn("Envoy drops the datagrams of %.4g%% of clients, for which the matcher has no route",
			100*float64(left)/float64(first.GetModulo()))
	}
	return backends, nil
}
