//go:build full

package main

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

// measuredClusters runs write or failover. write also measures etcd, if that is
// installed.
func measuredClusters(t *testing.T, args ...string) *result {
	t.Helper()
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	servers := threenodes.ECP
	if _, err := exec.LookPath("etcd"); err == nil && args[0] == "write" {
		servers = threenodes.Etcd + "," + threenodes.EtcdJSON + "," + servers
	} else {
		t.Log("etcd is not measured")
	}
	return measured(t, append(args, "--servers", servers, "--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "--rounds", "1", "--timeout", "4m", "-o", "json")...)
}

// wantFigures checks that figures of our cluster are above 0, and have ratios if
// etcd was measured too.
func wantFigures(t *testing.T, r *result, names ...string) {
	t.Helper()
	ours := r.Servers[len(r.Servers)-1]
	if ours.Server != threenodes.ECP || r.ClusterSetup == nil || r.ClusterSetup.SyncMicros <= 0 {
		t.Fatalf("result %+v", *r)
	}
	for _, name := range names {
		f := ours.figure(name)
		if f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		} else if (f.Ratio != nil) != (len(r.Servers) > 1) {
			t.Errorf("%s has the ratio %v beside %d others", name, f.Ratio, len(r.Servers)-1)
		}
	}
}

func TestWrite(t *testing.T) {
	tier.Soak(t)
	r := measuredClusters(t, "write", "--clients", "6", "--for", "500ms")
	wantFigures(t, r, "writes per second", "writes: time, p50", "writes: time, max")
	for _, o := range r.Servers {
		if f := o.figure("failed writes"); f == nil || f.Value != 0 {
			t.Errorf("%s: %+v", o.Server, f)
		}
		if f := o.figure("fdatasync and fsync per 1,000 writes"); f != nil && f.Value <= 0 {
			t.Errorf("%s: %+v", o.Server, f)
		}
	}
}

func TestWriteAtARate(t *testing.T) {
	tier.Soak(t)
	r := measuredClusters(t, "write", "--clients", "3", "--rate", "60", "--for", "1s", "--busy", "1", "--syncs=false")
	wantFigures(t, r, "writes per second")
	if f := r.Servers[len(r.Servers)-1].figure("writes per second"); f != nil && f.Value > 90 {
		t.Errorf("%.0f writes a second, 60 were wanted", f.Value)
	}
}

func TestFailover(t *testing.T) {
	tier.Soak(t)
	for _, args := range [][]string{{"--kills", "1"}, {"--kills", "2", "--orderly"}, {"--kills", "1", "--pause", "300ms"}} {
		r := measuredClusters(t, append([]string{"failover", "--clients", "2"}, args...)...)
		wantFigures(t, r, "until the next acknowledged write, p50", "until the next acknowledged write, max")
	}
}

func TestStrategy(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range []protocol{delta, stateOfTheWorld} {
		r := measured(t, append(small("fanout", p), "--strategy", "prove", "--changes", "5", "--bin", filepath.Join(bin, "envoy-control-plane"))...)
		if r.Baseline != atOnce || len(r.Servers) != 2 || r.Servers[1].Server != "prove" {
			t.Fatalf("result: %+v", *r)
		}
		last := r.Servers[1].figure("time until the last proxy has it, p50")
		if want := uint64(2 * 5 * 50); r.Servers[1].Updates != want || r.Servers[1].Extra != 0 || last.Ratio == nil {
			t.Errorf("%s: %d updates and %d responses beyond them, %+v", p, r.Servers[1].Updates, r.Servers[1].Extra, last)
		}
	}
}

func TestFanoutBesideRequestLogs(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := measured(t, append(small("fanout", delta), "--request-log", "--changes", "5", "--rounds", "1",
		"--bin", filepath.Join(bin, "envoy-control-plane"))...)
	if len(r.Servers) != 2 || r.Servers[1].Server != flooded || r.Servers[1].Updates != 5*50 {
		t.Errorf("result: %+v", *r)
	}
}

func TestClusterMisuse(t *testing.T) {
	tier.Soak(t)
	bin, err := exec.LookPath("true")
	if err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"write", "--clients", "0"},
		{"write", "--rate", "-1"},
		{"write", "--busy", "-1"},
		{"write", "--for", "0s"},
		{"write", "--rounds", "0"},
		{"write", "--servers", "b0"},
		{"write", "--servers", "ecp,ecp"},
		{"write", "-o", "xml"},
		{"write", "--bin", "/does/not/exist"},
		{"failover", "--kills", "0"},
	} {
		if !slices.Contains(args, "--bin") {
			args = append(args, "--bin", bin)
		}
		if !slices.Contains(args, "--servers") {
			args = append(args, "--servers", "ecp")
		}
		if stdout, stderr := ecpbench(t, exitUsage, args...); stdout != "" || !strings.HasPrefix(stderr, "ecpbench: ") {
			t.Errorf("ecpbench %v wrote %q and said %q", args, stdout, stderr)
		}
	}
}

func TestSources(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := measured(t, "sources", "--services", "300", "--endpoints", "5", "--rate", "50", "--for", "1s", "--streams", "20", "--changes", "2", "--kills", "1",
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "--timeout", "4m", "-o", "json")
	if len(r.Servers) != 2 || r.Servers[1].Server != "source" {
		t.Fatalf("result: %+v", *r)
	}
	for _, name := range []string{"until the last proxy has a change, p50", "leader killed, until proxies have a change, p50", "other writes: time, p99"} {
		if f := r.Servers[1].figure(name); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
	if f := r.Servers[1].figure("unexplained updates meanwhile"); f == nil || f.Value != 0 {
		t.Errorf("a new leader sends what nobody has changed: %+v", f)
	}
}

func TestRoutes(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := measured(t, "routes", "--hostnames", "3", "--changes", "2", "--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json")
	if f := r.Servers[1].figure("3 hostnames: until Envoy serves a change, p50"); f == nil || f.Value <= 0 || f.Ratio == nil {
		t.Errorf("%s: %+v", r.Servers[1].Server, f)
	}
	if f := r.Servers[1].figure("3 hostnames: revisions kept"); f == nil || f.Value != 3 {
		t.Errorf("revisions kept: %+v", f)
	}
}

func TestRoutesWithCertificatesInSeveralFleets(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r := measured(t, "routes", "--hostnames", "3", "--changes", "2", "--https", "--fleets", "2", "--release", bin,
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json")
	if f := r.Servers[1].figure("3 hostnames: revisions kept"); f == nil || f.Value != 3 {
		t.Errorf("revisions kept: %+v", f)
	}
}

func TestRequests(t *testing.T) {
	tier.Soak(t)
	r := measuredClusters(t, "requests", "--requests", "2000", "--neighbor")
	wantFigures(t, r, "CPU per request")
}

func TestRelease(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range []*result{
		measured(t, "fanout", "--release", bin, "--streams", "5", "--clusters", "2", "--changes", "2", "--rounds", "1", "-o", "json"),
		measuredClusters(t, "failover", "--release", bin, "--clients", "1", "--kills", "1"),
	} {
		if r.Baseline != release || len(r.Servers) != 2 || r.Servers[1].Server != threenodes.ECP {
			t.Errorf("%s compares %+v with %q", r.Benchmark, r.Servers, r.Baseline)
		}
	}
}
