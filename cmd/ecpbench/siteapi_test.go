//go:build full

package main

import (
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

// TestSiteAPI needs 40 sites, because those have every kind of option.
func TestSiteAPI(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name          string
		args, figures []string
	}{
		{"mixed", []string{"--sites", "40", "--for", "1ms"}, []string{
			"40 sites: a changed backend, response", "40 sites: no change, response", "40 sites: one more site, response",
			"40 sites: a deleted site, response", "40 sites: a probed backend, response", "40 sites: memory of the node",
		}},
		{"wildcard", []string{"--sites", "12,13", "--fleet", "wildcard", "--cases", "reads"}, []string{
			"13 to 12 sites: reads: /sites?limit=50, after a write",
		}},
		{"workers", []string{"--sites", "12", "--cases", "workers"}, []string{"12 sites: workers, CPU of all nodes per site"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			args := []string{"site-api", "--changes", "1", "--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json"}
			ours := measured(t, append(args, test.args...)...).Servers[0]
			for _, name := range test.figures {
				if f := ours.figure(name); f == nil || f.Value <= 0 {
					t.Errorf("%s: %+v", name, f)
				}
			}
		})
	}
}
