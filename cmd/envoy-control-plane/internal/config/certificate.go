package config

import (
	"fmt"
	"net"
	"slices"
)

// CertificateProblem says why no HTTPS client can accept the certificate of the REST API, and which command makes a right
// one; empty if some can. Any name counts that may be one of the node or of a load balancer.
func (c *Config) CertificateProblem() string {
	if c.Identity.HTTP == nil {
		return ""
	}
	cert, local := c.Identity.HTTP.Leaf(), c.OnLoopback()
	if cert.VerifyHostname(c.Advertise) == nil ||
		slices.ContainsFunc(cert.DNSNames, func(name string) bool { return local || name != "localhost" }) ||
		slices.ContainsFunc(cert.IPAddresses, func(ip net.IP) bool { return !ip.IsUnspecified() && (local || !ip.IsLoopback()) }) {
		return ""
	}
	return fmt.Sprintf("--http-cert: the certificate has no DNS name or IP address that clients can use to "+
		"reach this node; issue one that does: envoy-control-plane ca issue --dir pki --node %s --host %s --out %s", c.NodeID, c.Advertise, c.NodeID)
}
