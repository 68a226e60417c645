//go:build full

package main

import (
	"path/filepath"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

func TestRoutesInKubernetes(t *testing.T) {
	tier.Soak(t)
	if !namespace.Enter(t, func() error {
		if _, err := local.Binaries(t.Context()); err != nil {
			return err
		}
		_, err := findKubernetesTools(t.Context(), false)
		return err
	}, isolatedVariable+"=1", "ECP_BUILT=1") {
		return
	}
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := measured(t, "routes", "--kubernetes", "--servers", "ecp", "--routes", "6", "--samples", "2",
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json")
	for _, name := range []string{
		"sampled routes: until served, p50", "all routes: until served, mean", "peak memory, controller", "requests to existing routes",
	} {
		if f := r.Servers[0].figure(name); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
	for _, name := range []string{"failed requests to existing routes", "failed requests to new routes, except 404"} {
		if f := r.Servers[0].figure(name); f == nil || f.Value != 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

func TestSampleBatches(t *testing.T) {
	for _, c := range []struct {
		routes, samples int
		want            []batch // the last ones
	}{
		{3000, 200, []batch{{2681, 2700}, {2981, 3000}}},
		{6, 2, []batch{{3, 3}, {6, 6}}},
		{15, 15, []batch{{13, 13}, {14, 15}}},
	} {
		got, sampled := (&httpRoutesOptions{routes: c.routes, samples: c.samples}).batches(), 0
		for _, b := range got {
			sampled += b.last - b.first + 1
		}
		if sampled != c.samples || !slices.Equal(got[len(got)-2:], c.want) {
			t.Errorf("%d samples of %d routes: %v", c.samples, c.routes, got)
		}
	}
}
