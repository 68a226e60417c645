//go:build full

package main

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

// smallCluster runs the cluster benchmark with a few proxies.
func smallCluster(t *testing.T, args ...string) *result {
	t.Helper()
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code := run(t.Context(), append([]string{
		"cluster", "--proxies", "40", "--fleets", "2", "--baseline", "20", "--processes", "2", "--clusters", "2",
		"--rest", "10ms", "--bake", "100ms", "--serve-args", "--drain-time=100ms,--proxy-grace=100ms",
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json",
	}, args...), strings.NewReader(""), &out, t.Output())
	r := &result{}
	if err := json.Unmarshal(out.Bytes(), r); err != nil || len(r.Servers) != 2 {
		t.Fatalf("exit code %d, result %q: %v", code, &out, err)
	}
	if (code == exitFailed) != (len(r.Violations) > 0) {
		t.Errorf("exit code %d with the violations %v", code, r.Violations)
	}
	return r
}

func TestCluster(t *testing.T) {
	tier.Soak(t)
	r := smallCluster(t)
	for _, v := range r.Violations {
		// The others depend on the speed of the machine.
		if slices.Contains([]string{violatedConvergence, violatedRollback, violatedArchive}, v.Kind) {
			t.Errorf("violation: %+v", v)
		}
	}
	for _, name := range []string{"connect: time", "reads: a fleet's status, p50", "restart: " + nodeCPU, "archive: events"} {
		if f := r.Servers[1].figure(name); f == nil || f.Value <= 0 || f.Ratio == nil {
			t.Errorf("%s: %+v", name, f)
		}
	}
	if f := r.Servers[1].figure("restart: reconnections"); f == nil || f.Value < 40 {
		t.Errorf("every proxy must reconnect during a rolling restart: %+v", f)
	}
}

func TestClusterReportsAPhaseThatDoesNotConverge(t *testing.T) {
	tier.Soak(t)
	r := smallCluster(t, "--phase-timeout", "1ns")
	for _, size := range []string{"20", "40"} {
		if !slices.ContainsFunc(r.Violations, func(v violation) bool {
			return v.Kind == violatedConvergence && strings.HasPrefix(v.Detail, size+" proxies, connect: ")
		}) {
			t.Errorf("no violation for %s proxies in %v", size, r.Violations)
		}
	}
}

func TestClusterChecksRatios(t *testing.T) {
	r := &result{}
	for i, values := range [][]float64{{10, 10, 10, 10, 10, 10}, {12, 13, 13, 20, 21, 99}} {
		var s scaleSample
		for j, name := range []string{
			"connect: " + nodeCPU, "kill: " + nodeCPU, "rest: " + nodeMemory, readPrefix + "fast", readPrefix + "slow", "kill: time",
		} {
			s.Figures = append(s.Figures, figure{Name: name, Value: values[j]})
		}
		r.addSize([]string{"1", "10"}[i], []scaleSample{s})
	}
	r.compare("1")
	r.checkRatios()
	want := []violation{
		{violatedCost, "10 proxies, kill: node CPU per proxy: 1.30 times the baseline; the target is 1.2"},
		{violatedCost, "10 proxies, rest: node memory per proxy: 1.30 times the baseline; the target is 1.2"},
		{violatedReads, "10 proxies, reads: slow: 2.10 times the baseline; the target is 2.0"},
	}
	if !slices.Equal(r.Violations, want) {
		t.Errorf("violations %v, want %v", r.Violations, want)
	}
}
