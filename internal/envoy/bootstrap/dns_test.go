package bootstrap_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
)

func TestResolver(t *testing.T) {
	for _, c := range []struct {
		version, own     string
		timeouts, reload bool
	}{
		{"", "", true, false},
		{"1.9.1", "", false, false},
		{"1.32.4", "", false, false},
		{"1.36.4", "", true, false},
		{"1.37.0", "", true, true},
		{"1.41.0-dev", "", true, true},
		{"1.40", "admin", true, true},
		{"1.40", "typedDnsResolverConfig", false, false},
		{"1.40", "dns_resolution_config", false, false},
	} {
		o := bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{"10.0.0.1:18000"}, EnvoyVersion: c.version}
		if c.own != "" {
			o.Own = map[string]any{c.own: map[string]any{}}
		}
		text, err := bootstrap.Envoy(o)
		if err != nil || strings.Contains(string(text), "query_tries") != c.timeouts ||
			strings.Contains(string(text), "max_udp_channel_duration") != c.reload {
			t.Errorf("%+v: got %v and\n%s", c, err, text)
		}
	}
}
