package xds

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/internal/pki"
)

// checkGateway refuses a certificate that was issued for another Gateway than the one that has its
// fleet now. c may be nil.
func (c *provenConn) checkGateway() error {
	if c == nil || c.gateway == "" {
		return nil
	}
	state := c.server.reporter.state.Load()
	if state == nil {
		return nil
	}
	fleet, _ := state.Fleet(c.who.Tenant, c.who.Fleet)
	if owner := fleet.GetLabels()[pki.LabelGatewayUID]; owner == "" || owner == c.gateway {
		return nil
	}
	return status.Errorf(codes.Unauthenticated,
		"the certificate was issued for the Gateway with the UID %s, but fleet %q belongs to another one; use the current Gateway's Secret",
		c.gateway, c.who.Fleet)
}

// endPredecessors ends the streams of deleted Gateways' proxies before changes are served. The
// periodic check, which closes their connections, could come after the successor's secrets.
func (s *Server) endPredecessors(c changes) {
	var streams []*stream
	if c.all {
		streams = s.hub.streams("", "")
	}
	for key := range c.fleets {
		if fleet, _ := c.state.Fleet(key.tenant, key.fleet); fleet.GetLabels()[pki.LabelGatewayUID] != "" {
			streams = append(streams, s.hub.streams(key.tenant, key.fleet)...)
		}
	}
	for _, st := range streams {
		if err := st.proven.checkGateway(); err != nil {
			st.end(err)
		}
	}
}
