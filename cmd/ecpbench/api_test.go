//go:build full

package main

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	tier "github.com/org/envoy-control-plane/internal/test/short"
)

func TestAPI(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code := run(t.Context(), []string{
		"api", "--proxies", "20", "--clusters", "2", "--for", "1ms", "--metrics-interval", "1s",
		"--events", "2000", "--phases", strings.Join(apiPhaseNames(), ","), "--proxy-nice", "1", "--round-robin",
		"--serve-args", "--drain-time=100ms,--proxy-grace=100ms",
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json",
	}, strings.NewReader(""), &out, t.Output())
	r := &result{}
	if err := json.Unmarshal(out.Bytes(), r); err != nil || len(r.Servers) != 1 {
		t.Fatalf("exit code %d, result %q: %v", code, &out, err)
	}
	archiveFailed := slices.ContainsFunc(r.Violations, func(v violation) bool { return strings.HasPrefix(v.Detail, "2000 events") })
	if archiveFailed || r.Servers[0].figure("2000 events, history, p50") == nil {
		t.Errorf("the archive was not measured: %v", r.Violations)
	}
	for _, phase := range apiPhases() {
		if f := r.Servers[0].figure("20 proxies, " + phase.name + ": GET routes, p99"); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", phase.name, f)
		}
	}
	for _, name := range []string{
		"rest: a fleet's status, p99", "rest: other GET routes, p99",
		"churn: until the last proxy has a change, p50", "small-fleet: until the last proxy has a change, p50",
		"busy-fleet: a revision, p50",
	} {
		if f := r.Servers[0].figure("20 proxies, " + name); f == nil || f.Value <= 0 {
			t.Errorf("%s: %+v", name, f)
		}
	}
	if f := r.Servers[0].figure("20 proxies, rest: failed requests"); f == nil || f.Value > 0 {
		t.Errorf("requests failed at rest: %v", r.Violations)
	}
}

func TestAPIWithLoopingProxies(t *testing.T) {
	tier.Soak(t)
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	code := run(t.Context(), []string{
		"api", "--proxies", "20", "--clusters", "2", "--for", "5s", "--phases", "churn,busy-fleet",
		"--looping", "10", "--loop-uptime", "1s",
		"--bin", filepath.Join(bin, "envoy-control-plane"), "--dir", t.TempDir(), "-o", "json",
	}, strings.NewReader(""), &out, t.Output())
	r := &result{}
	if err := json.Unmarshal(out.Bytes(), r); err != nil || len(r.Servers) != 2 {
		t.Fatalf("exit code %d, result %q: %v", code, &out, err)
	}
	const restarts = "20 proxies, busy-fleet: restarts of looping proxies"
	steady, looping := r.Servers[0], r.Servers[1]
	if f := looping.figure(restarts); f == nil || f.Value == 0 || steady.figure(restarts) != nil {
		t.Errorf("restarts: %+v with loops, %+v without", f, steady.figure(restarts))
	}
	if f := looping.figure("20 proxies, churn: GET routes, p50"); f == nil || f.Ratio == nil {
		t.Errorf("the runs were not compared: %+v", f)
	}
}

func TestEachFleetHasLoopingProxies(t *testing.T) {
	o := &apiOptions{scaleOptions: scaleOptions{load: options{streams: 1000, fleets: 4}}, loopingPercent: 2}
	o.load.loops = o.loopsFor(o.load.streams)
	perFleet := make([]int, o.load.fleets)
	for proxy := range o.load.streams {
		if o.load.isLooping(proxy) {
			perFleet[proxy%o.load.fleets]++
		}
	}
	if !slices.Equal(perFleet, []int{5, 5, 5, 5}) || o.load.steadyProxies() != 245 {
		t.Errorf("%v proxies loop, and %d per fleet do not", perFleet, o.load.steadyProxies())
	}
}

func TestOnlyAReleaseMayLackRoutes(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.Error(w, `{"code":"`+r.URL.Path[1:]+`"}`, http.StatusNotFound)
	}))
	defer node.Close()
	for _, c := range []struct {
		kind string
		code wire.Code
		want bool
	}{{release, wire.CodeUnknownPath, true}, {release, wire.CodeFleetNotFound, false}, {"ecp", wire.CodeUnknownPath, false}} {
		r := &scaleRun{scaleCluster: scaleCluster{kind: c.kind}}
		err := newBalancer(nil).send(t.Context(), node.URL, apiRequest{method: http.MethodGet, path: "/" + string(c.code)}, 0)
		if got := r.lacksRoute(apiTiming{err: err}); got != c.want {
			t.Errorf("%s, %s: got %t", c.kind, c.code, got)
		}
	}
}

func TestShareOfTimelyRequests(t *testing.T) {
	timings := []apiTiming{
		{apiRequest{class: classHealth}, "a", time.Millisecond, nil},
		{apiRequest{class: classRead}, "a", 99 * time.Millisecond, nil},
		{apiRequest{class: classRead}, "a", time.Millisecond, io.EOF},
		{apiRequest{class: classWrite}, "a", 100 * time.Millisecond, nil},
		{apiRequest{class: classWrite}, "a", time.Second, nil},
	}
	if got := percentOnTime(timings); got != 25 {
		t.Errorf("got %v%%, want 25%%", got)
	}
}

func TestAPITargets(t *testing.T) {
	r := &scaleRun{phase: "p", killed: "a"}
	timings := []apiTiming{
		{apiRequest{class: classHealth}, "a", time.Second, io.EOF},
		{apiRequest{class: classRead}, "b", 99 * time.Millisecond, io.EOF},
		{apiRequest{class: classWrite}, "a", 100 * time.Millisecond, errResponse},
	}
	r.addLatencies(timings, true)
	r.addFailures(timings)
	want := []violation{
		{violatedLatency, "0 proxies, p: the p99 of writes is 100 ms; the target is 100ms"},
		{violatedAvailability, "0 proxies, p: 2 of 3 requests failed; the first: EOF"},
	}
	if !slices.Equal(r.violations, want) {
		t.Errorf("violations %v, want %v", r.violations, want)
	}
}
