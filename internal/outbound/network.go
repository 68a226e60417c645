package outbound

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
)

// Network is a range of addresses with ports that may be connected to.
type Network struct {
	prefix   netip.Prefix
	from, to uint16 // ports; 0: all
}

// ParseNetworks reads networks as people write them: 10.0.0.0/8, 10.1.2.3, 192.168.1.5/32:8500, fd00::/8:8500-8503.
func ParseNetworks(texts []string) ([]Network, error) {
	out := make([]Network, 0, len(texts))
	for _, text := range texts {
		n, err := parseNetwork(strings.TrimSpace(text))
		if err != nil {
			return nil, err
		}
		out = append(out, n)
	}
	return out, nil
}

func parseNetwork(text string) (Network, error) {
	wrong := fmt.Errorf("%q is not a CIDR with an optional port, such as 10.0.0.0/8 or 192.168.1.5/32:8500", text)
	address, ports := text, ""
	switch slash := strings.IndexByte(text, '/'); {
	case slash >= 0:
		if colon := strings.IndexByte(text[slash:], ':'); colon >= 0 {
			address, ports = text[:slash+colon], text[slash+colon+1:]
		}
	case strings.HasPrefix(text, "["):
		address, ports, _ = strings.Cut(text[1:], "]")
		if ports != "" && !strings.HasPrefix(ports, ":") {
			return Network{}, wrong
		}
		ports = strings.TrimPrefix(ports, ":")
	case strings.Count(text, ":") == 1:
		address, ports, _ = strings.Cut(text, ":")
	}
	if strings.HasSuffix(text, ":") && !strings.HasSuffix(address, ":") {
		return Network{}, wrong
	}
	if !strings.Contains(address, "/") {
		single, err := netip.ParseAddr(address)
		if err != nil || single.Zone() != "" {
			return Network{}, wrong
		}
		address += "/" + strconv.Itoa(single.BitLen())
	}
	prefix, err := netip.ParsePrefix(address)
	if err != nil || prefix.Addr().Is4In6() {
		return Network{}, wrong
	}
	n := Network{prefix: prefix.Masked()}
	if ports == "" {
		return n, nil
	}
	first, last, several := strings.Cut(ports, "-")
	if !several {
		last = first
	}
	from, err := strconv.ParseUint(first, 10, 16)
	to, wrongEnd := strconv.ParseUint(last, 10, 16)
	if err != nil || wrongEnd != nil || from == 0 || to < from {
		return Network{}, wrong
	}
	n.from, n.to = uint16(from), uint16(to)
	return n, nil
}

// has reports whether an address and port lie in the network.
func (n Network) has(to netip.AddrPort) bool {
	return n.prefix.Contains(to.Addr()) && (n.from == 0 || n.from <= to.Port() && to.Port() <= n.to)
}
