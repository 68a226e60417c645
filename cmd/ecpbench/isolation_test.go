//go:build full

package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

func TestIsolation(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	common := []string{
		"isolation", "--large", "50000", "--for", "400ms", "--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json",
	}
	profiles := t.TempDir()
	// The loads that are left out differ from these only in size and in the number of clients.
	for load, more := range map[string][]string{"resources": {"--profile", profiles}, "documents": nil, "reads": nil, "medium": nil} {
		r := measured(t, slices.Concat(common, more, []string{"--loads", load})...)
		if r.Baseline != besideLoops || len(r.Servers) != 3 || r.Servers[2].Server != besideTenant {
			t.Fatalf("result: %+v", *r)
		}
		if f := r.Servers[2].figure(load + ": quiet writes, p99"); f == nil || f.Value <= 0 || f.Ratio == nil {
			t.Errorf("%s: p99 %+v", load, f)
		}
		if f := r.Servers[2].figure(load + ": failed quiet writes"); f == nil || f.Value != 0 {
			t.Errorf("%s: failed writes %+v", load, f)
		}
	}
	if files, err := os.ReadDir(profiles); err != nil || len(files) != threenodes.Members {
		t.Errorf("profiles: %v, %v", files, err)
	}
	for _, args := range [][]string{{"--loads", "unknown"}, {"--loads", ""}, {"--rate", "0"}, {"--large", "20000000"}} {
		ecpbench(t, exitUsage, slices.Concat(common, args)...)
	}
}
