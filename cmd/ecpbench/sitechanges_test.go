//go:build full

package main

import (
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

func measuredSites(t *testing.T, args ...string) *result {
	t.Helper()
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	common := []string{"sites", "--sites", "5", "--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json"}
	return measured(t, append(common, args...)...)
}

func TestSitesWithOrders(t *testing.T) {
	tier.Soak(t)
	ours := measuredSites(t, "--orders", "--broken", "3", "--changes", "1").Servers[0]
	for _, name := range []string{
		"until all certificates are served", "a renewal meanwhile, until served", "one more site meanwhile, until its certificate",
	} {
		if f := ours.figure("5 sites: " + name); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
	for _, name := range []string{"revisions after the last expose", "listener updates after the last expose"} {
		if f := ours.figure("5 sites: " + name); f == nil || f.Value != 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

// TestSites includes Caddy, whose reloads close connections, to show that the benchmark notices that.
func TestSites(t *testing.T) {
	tier.Soak(t)
	r := measuredSites(t, "--servers", "caddy,ecp", "--changes", "1", "--rest", "100ms")
	for i, survives := range []float64{0, 1} {
		server := r.Servers[i]
		for _, change := range []string{oneMoreSite, changedBackend, renewedCertificate} {
			prefix := "5 sites: " + change
			if f := server.figure(prefix + ", until served"); f == nil || f.Value <= 0 {
				t.Errorf("%s, %s: %+v", server.Server, change, f)
			}
			for _, name := range []string{", idle connection survives", ", WebSocket survives"} {
				if f := server.figure(prefix + name); f == nil || f.Value != survives {
					t.Errorf("%s, %s%s: %+v, want %v", server.Server, change, name, f, survives)
				}
			}
		}
	}
	for _, name := range []string{"memory of the node", "memory of Envoy", "expose --dry-run to expose", "sites get to expose"} {
		if f := r.Servers[1].figure("5 sites: " + name); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
}
