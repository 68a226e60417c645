package gateway

import (
	"slices"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

func TestPreflightRoute(t *testing.T) {
	const method, headers = "access-control-request-method", "access-control-request-headers"
	for _, c := range []struct {
		allowed       gatewayv1.HTTPHeaderName
		matched, want []string
	}{
		{"*", nil, nil},
		{"*", []string{":authority", "origin"}, nil},
		{"X-Key", []string{"x-other"}, nil},
		{"X-Key", []string{"x-key"}, []string{headers}},
		{"X-Key", []string{"x-other", ":method"}, []string{"x-other", method}},
		{"*", []string{"x-other", ":authority"}, []string{headers, ":authority"}},
	} {
		e := &routev3.Route{Match: prefixMatch("/")}
		for _, name := range c.matched {
			e.Match.Headers = append(e.Match.Headers, headerMatcher(name, exactString("PUT")))
		}
		var got []string
		for _, preflight := range withPreflight(e, &gatewayv1.HTTPCORSFilter{AllowHeaders: []gatewayv1.HTTPHeaderName{c.allowed}})[1:] {
			for _, h := range preflight.Match.Headers {
				got = append(got, h.Name)
			}
		}
		if c.want != nil {
			c.want = append([]string{":method", "origin", method}, c.want...)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%v with %s allowed: the preflight route matches %v, want %v", c.matched, c.allowed, got, c.want)
		}
	}
}
