package explain

import (
	"errors"
	"net/netip"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
)

// connection holds the properties that select a filter chain.
type connection struct {
	// port and ip are the destination. They are zero if unknown.
	port       uint32
	ip         netip.Addr
	serverName string
	transport  string
	// offers has the application protocols of each common kind of client. It is nil if they could be
	// anything.
	offers [][]string
}

type chainMatch = listenerv3.FilterChainMatch

// Ranks of a filter chain for one criterion. More specific matches have higher ranks.
const (
	mismatch      = -1
	unconstrained = 0
)

// selectChain returns the filter chain for the connection, or nil. Like Envoy, it keeps only the most
// specific chains for each criterion in turn, and never backtracks.
func (c connection) selectChain(l *listenerv3.Listener) (*listenerv3.FilterChain, error) {
	chains := l.GetFilterChains()
	for _, chain := range chains {
		m := chain.GetFilterChainMatch()
		if err := understood(m); err != nil {
			return nil, err
		}
		if c.port == 0 && m.GetDestinationPort() != nil || !c.ip.IsValid() && len(m.GetPrefixRanges()) > 0 {
			return nil, errors.New("the filter chain depends on the connection's destination address")
		}
	}
	for _, rank := range []func(*chainMatch) int{c.rankPort, c.rankIP, c.rankServerName, c.rankTransport} {
		chains = mostSpecific(chains, rank)
	}
	chains, err := c.selectByProtocol(chains)
	if err != nil {
		return nil, err
	}
	if len(chains) == 0 {
		return l.GetDefaultFilterChain(), nil
	}
	if len(chains) > 1 || matchesSource(chains[0].GetFilterChainMatch()) {
		return nil, errors.New("the filter chain depends on the client's address")
	}
	return chains[0], nil
}

func matchesSource(m *chainMatch) bool {
	return m.GetSourceType() != listenerv3.FilterChainMatch_ANY ||
		len(m.GetDirectSourcePrefixRanges())+len(m.GetSourcePrefixRanges())+len(m.GetSourcePorts()) > 0
}

// selectByProtocol narrows chains by application protocol, if all kinds of client get the same ones.
func (c connection) selectByProtocol(chains []*listenerv3.FilterChain) ([]*listenerv3.FilterChain, error) {
	if !slices.ContainsFunc(chains, func(chain *listenerv3.FilterChain) bool {
		return len(chain.GetFilterChainMatch().GetApplicationProtocols()) > 0
	}) {
		return chains, nil
	}
	var selected [][]*listenerv3.FilterChain
	for _, offer := range c.offers {
		selected = append(selected, mostSpecific(chains, func(m *chainMatch) int {
			return bestRank(m.GetApplicationProtocols(), func(protocol string) int {
				if i := slices.Index(offer, protocol); i >= 0 {
					return len(offer) - i
				}
				return mismatch
			})
		}))
	}
	if len(slices.CompactFunc(selected, slices.Equal)) != 1 {
		return nil, errors.New("the filter chain depends on the application protocols (ALPN) that the client offers")
	}
	return selected[0], nil
}

func mostSpecific(chains []*listenerv3.FilterChain, rank func(*chainMatch) int) (best []*listenerv3.FilterChain) {
	top := unconstrained
	for _, chain := range chains {
		switch r := rank(chain.GetFilterChainMatch()); {
		case r > top:
			top, best = r, []*listenerv3.FilterChain{chain}
		case r == top:
			best = append(best, chain)
		}
	}
	return best
}

// bestRank returns the highest rank among the alternatives of a criterion.
func bestRank[T any](alternatives []T, rank func(T) int) int {
	if len(alternatives) == 0 {
		return unconstrained
	}
	best := mismatch
	for _, a := range alternatives {
		best = max(best, rank(a))
	}
	return best
}

func rankValue[T comparable](want, got T) int {
	var unset T
	switch want {
	case unset:
		return unconstrained
	case got:
		return 1
	}
	return mismatch
}

func (c connection) rankPort(m *chainMatch) int {
	return rankValue(m.GetDestinationPort().GetValue(), c.port)
}

func (c connection) rankTransport(m *chainMatch) int {
	return rankValue(m.GetTransportProtocol(), c.transport)
}

func (c connection) rankIP(m *chainMatch) int {
	return bestRank(m.GetPrefixRanges(), func(r *corev3.CidrRange) int {
		address, _ := netip.ParseAddr(r.GetAddressPrefix()) // an invalid prefix contains nothing
		if prefix := netip.PrefixFrom(address, int(r.GetPrefixLen().GetValue())); prefix.Contains(c.ip) {
			return prefix.Bits()
		}
		return mismatch
	})
}

func (c connection) rankServerName(m *chainMatch) int {
	return bestRank(m.GetServerNames(), func(name string) int {
		name = lower(name)
		switch suffix, wildcard := strings.CutPrefix(name, "*"); {
		case name == c.serverName:
			return len(name)
		case wildcard && len(c.serverName) > len(suffix) && strings.HasSuffix(c.serverName, suffix):
			return len(suffix)
		}
		return mismatch
	})
}
