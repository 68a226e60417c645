package api

import (
	"net"
	"net/netip"
	"strings"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// checkBrowser refuses what a web page of somebody else makes a browser send here. It costs
// other clients nothing: they send neither Origin nor Sec-Fetch-Site.
//
// Such a page can even read answers, if its owner lets the name of the page lead to this node (DNS rebinding).
// So without authentication a node answers only to names that are its own. With authentication the page lacks
// the token.
func (s *Server) checkBrowser(c *rest.Call) error {
	if c.Route.Scope == rest.ScopeOpen { // probes and load balancers use any name
		return nil
	}
	if err := s.crossOrigin.Check(c.Request); err != nil {
		return problem.New(wire.CodeForbidden, "cross-origin requests from browsers are not allowed: %v", err)
	}
	if s.open() && !s.isOwnHost(c.Request.Host) {
		return problem.New(wire.CodeForbidden, "the Host header %q is not localhost, %q or an IP address: "+
			"without authentication, other names are rejected to prevent DNS rebinding attacks", c.Request.Host, s.cfg.Advertise)
	}
	return nil
}

// open reports whether there is no authentication.
func (s *Server) open() bool {
	_, is := s.auth.(anonymous)
	return is
}

// isOwnHost reports whether a Host header is an IP address, which no DNS server can redirect,
// or a name that this node has.
func (s *Server) isOwnHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || host == "" { // HTTP/1.0 has no Host, and no browser speaks it
		return true
	}
	host = strings.TrimSuffix(host, ".")
	return strings.EqualFold(host, "localhost") || strings.EqualFold(host, strings.TrimSuffix(s.cfg.Advertise, "."))
}
