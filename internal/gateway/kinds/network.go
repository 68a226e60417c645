package kinds

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// maxTrustedProxies is the number of ranges in --trusted-proxies or the annotation trusted-proxies, which
// each HTTPS listener repeats. A longer list is invalid; merge adjacent ranges.
const maxTrustedProxies = 1000

// ParseTrustedProxies returns addresses and ranges as a sorted list of distinct CIDRs.
func ParseTrustedProxies(items []string) ([]string, error) {
	if len(items) > maxTrustedProxies {
		return nil, fmt.Errorf("must have at most %d items, not %d", maxTrustedProxies, len(items))
	}
	var cidrs []string
	for _, item := range items {
		network, ok := parseNetwork(strings.TrimSpace(item))
		if !ok {
			return nil, fmt.Errorf("must be an IP address or a range such as 10.0.0.0/8, not %.60q", item)
		}
		cidrs = append(cidrs, network.String())
	}
	slices.Sort(cidrs)
	return slices.Compact(cidrs), nil
}

// parseNetwork converts IPv4-mapped ranges, because Envoy reports such peers with their IPv4 address.
func parseNetwork(text string) (_ netip.Prefix, ok bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		text = fmt.Sprintf("%s/%d", ip, ip.BitLen())
	}
	network, err := netip.ParsePrefix(text)
	if err != nil {
		return network, false
	}
	network = network.Masked()
	if ip := network.Addr(); ip.Is4In6() {
		const mappingBits = 96
		network = netip.PrefixFrom(ip.Unmap(), network.Bits()-mappingBits)
	}
	return network, true
}

// parseTrustedProxies runs after TrustedHops has been parsed.
func (s *GatewaySettings) parseTrustedProxies(value string) (err error) {
	items := splitList(value)
	if len(items) > 0 && s.TrustedHops > 0 {
		return errors.New("cannot be combined with " + AnnotationTrustedHops + ", which trusts every peer; remove one of them")
	}
	s.TrustedProxies, err = ParseTrustedProxies(items)
	return err
}
