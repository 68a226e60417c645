package outbound

import (
	"fmt"
	"net"

	"github.com/miekg/dns"
)

// OwnResolvers returns the addresses of the node's own DNS servers. The operator of the nodes has chosen them, so no Guard is needed.
func OwnResolvers() (servers []string, err error) {
	own, err := dns.ClientConfigFromFile("/etc/resolv.conf")
	if err != nil {
		return nil, fmt.Errorf("find the node's DNS servers: %w", err)
	}
	for _, server := range own.Servers {
		servers = append(servers, net.JoinHostPort(server, own.Port))
	}
	return servers, nil
}
