package node

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
)

func TestPublicAddresses(t *testing.T) {
	c := &config.Config{XDSPort: 18000}
	c.Identity.PublicHosts = []string{"cp.example.com:443", "2001:db8::1"}
	if got := strings.Join((&server{cfg: c}).publicAddresses(), " "); got != "cp.example.com:443 [2001:db8::1]:18000" {
		t.Errorf("public addresses: %s", got)
	}
}
