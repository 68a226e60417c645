//go:build full

package gateway

import "testing"

// TestRedirectFromPort80 needs root, because Envoy must bind the default port itself.
func TestRedirectFromPort80(t *testing.T) {
	f := newFleet(t, "edge", edge)
	f.offset = 0
	f.change(t, f.replacement(scenario{documents: httpGateway + `metadata: {annotations: {ecp.internal/port-offset: "0"}}` + redirectToHTTPS}))
	f.check(t, forwardedPortCalls()...)
	f.check(t, call{url: "http://a.test/", host: "x.wild.test:80", want: "302", gotHeader: headers{"Location: https://x.wild.test/"}})
}
