package lint

import (
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Drains reports whether Envoy drains any connections when one version of a listener replaces
// another. If either version is nil or cannot be decoded, it assumes so.
//
// Envoy updates a listener in place if only its filter chains or their matcher differ, and then
// drains just the chains that were changed or removed. Any other difference replaces the listener.
func Drains(before, after *fsmpb.Resource) bool {
	var old, now listenerv3.Listener
	if before == nil || after == nil ||
		proto.Unmarshal(before.GetBody(), &old) != nil || proto.Unmarshal(after.GetBody(), &now) != nil {
		return true
	}
	if proto.Equal(&old, &now) { // only the TTL or the aliases differ
		return false
	}
	if len(now.GetFilterChains()) == 0 || usesProxyProtocol(&old) != usesProxyProtocol(&now) {
		return true // Envoy never makes these updates in place
	}
	kept := make(map[string]bool, len(now.GetFilterChains()))
	for _, chain := range now.GetFilterChains() {
		kept[fingerprint(chain)] = true
	}
	for _, chain := range old.GetFilterChains() {
		if !kept[fingerprint(chain)] {
			return true
		}
	}
	if old.DefaultFilterChain != nil && !proto.Equal(old.DefaultFilterChain, now.DefaultFilterChain) {
		return true
	}
	old.FilterChains, old.DefaultFilterChain, old.FilterChainMatcher = nil, nil, nil
	now.FilterChains, now.DefaultFilterChain, now.FilterChainMatcher = nil, nil, nil
	return !proto.Equal(&old, &now)
}

// usesProxyProtocol reports whether the first filter chain enables the PROXY protocol, which
// applies to the whole listener.
func usesProxyProtocol(l *listenerv3.Listener) bool {
	chain := l.GetDefaultFilterChain()
	if len(l.GetFilterChains()) > 0 {
		chain = l.GetFilterChains()[0]
	}
	return chain.GetUseProxyProto().GetValue() //nolint:staticcheck // deprecated, but Envoy still honours it
}

// fingerprint returns a map key that is equal for equal messages of one type.
func fingerprint(m proto.Message) string {
	raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m) // m was just decoded
	return string(raw)
}
