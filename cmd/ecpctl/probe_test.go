package main

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/test/pty"
)

const (
	refusedConnection = "shop.test /: 10.0.0.5:8088 refused the connection from proxy edge-1"
	moveShop          = "expose shop.test 10.0.0.5:8088 --no-tls --fleet edge"
)

// probedWrites has one command for each route that probes.
var probedWrites = []string{
	moveShop, "apply -f - --fleet edge", "endpoints put web 10.0.0.5:8088 --add", "delete resource cluster web --fleet edge",
	"revert 1 --fleet edge",
}

// probingNode responds to every write with one finding.
type probingNode struct {
	*canned
	t *testing.T

	mu    sync.Mutex
	modes []string
}

// newProbingNode returns a node that refuses the writes with the given probe modes.
func newProbingNode(t *testing.T, code wire.Code, refused ...string) *probingNode {
	n := &probingNode{canned: newCanned(t), t: t}
	n.onFunc("GET /tenants/default/certificates/shop.test", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeCertificateNotFound)
	})
	finding := wire.FieldError{Code: code, Detail: refusedConnection}
	changed := &wire.Changed{Revision: 2, Notices: []wire.FieldError{finding}}
	for route, result := range map[string]any{
		"PATCH /tenants/default/fleets/edge/sites/shop.test": wire.SiteChanged{Change: changed},
		"POST /tenants/default/apply":                        wire.Applied{Change: changed},
		"POST /tenants/default/fleets/edge/changes":          changed,
		"POST /tenants/default/fleets/edge/revert":           changed,
		"PUT /tenants/default/endpoints/web":                 wire.EndpointsWritten{Service: "web", Notices: changed.Notices},
	} {
		n.onFunc(route, func(w http.ResponseWriter, r *http.Request, _ []byte) {
			mode := r.URL.Query().Get("probe")
			if !r.URL.Query().Has("dry_run") {
				n.mu.Lock()
				defer n.mu.Unlock()
				n.modes = append(n.modes, mode)
			}
			if slices.Contains(refused, mode) {
				problem(w, wire.CodeBackendUnreachable, finding)
				return
			}
			reply(w, http.StatusOK, result)
		})
	}
	return n
}

const oneCluster = `{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "web"}`

func (n *probingNode) run(line string) *result {
	n.t.Helper()
	return ecpctl(n.t, n.url, oneCluster, strings.Fields(line)...)
}

// saw fails the test unless the writes had these modes.
func (n *probingNode) saw(modes ...string) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if !slices.Equal(n.modes, modes) {
		n.t.Errorf("the writes had the modes %q, want %q", n.modes, modes)
	}
}

// findsOnce fails the test unless the finding is printed exactly once, and on standard error.
func (r *result) findsOnce() *result {
	r.t.Helper()
	if strings.Count(r.stderr, refusedConnection) != 1 || strings.Contains(r.out, refusedConnection) {
		r.t.Errorf("the finding is not printed once:\n%s%s", r.out, r.stderr)
	}
	return r
}

func TestFindingsThatRefuseNothing(t *testing.T) {
	t.Parallel()
	for _, line := range append(probedWrites, "apply -f - --fleet edge --strict --fail-on-notice") {
		n := newProbingNode(t, wire.CodeBackendSuspect, wire.ProbeRefuse)
		n.run(line).exits(cli.ExitDone).findsOnce().complains("notice: " + refusedConnection)
		n.run(line + " --no-probe").exits(cli.ExitDone)
		n.saw(wire.ProbeWait, wire.ProbeOff)
	}
	n := newProbingNode(t, wire.CodeProtectionRemoved)
	n.run("apply -f - --fleet edge --dry-run --strict --fail-on-notice").exits(cli.ExitDone).findsOnce()
	n.run(moveShop + " --force").exits(cli.ExitDone)
	n.run(moveShop + " --strategy now").exits(cli.ExitDone)
	n.run(moveShop + " --force --no-probe").exits(cli.ExitDone)
	ecpctl(t, n.url, emptyWeb, "apply", "-f", "-", "--fleet", "edge", "--strategy", "now").exits(cli.ExitDone)
	n.saw("", "", wire.ProbeOff, wire.ProbeOff)
}

func TestScriptsWaitForABackend(t *testing.T) {
	t.Parallel()
	for _, line := range probedWrites {
		t.Run(line, func(t *testing.T) {
			t.Parallel()
			n := newProbingNode(t, wire.CodeBackendUnreachable, wire.ProbeWait)
			n.run(line).exits(cli.ExitDone).complains(refusedConnection, "waiting up to 1m0s")
			n.saw(wire.ProbeWait, wire.ProbeRecheck)
		})
	}
}

func TestFleetThatRefusesScripts(t *testing.T) {
	t.Parallel()
	for _, line := range append(probedWrites, moveShop+" --wait=healthy") { // waiting cannot help a suspect backend
		n := newProbingNode(t, wire.CodeBackendSuspect, wire.ProbeReport, wire.ProbeWait)
		n.run(line).exits(cli.ExitFailed).findsOnce().complains("backend_unreachable", "not applied", "--no-probe")
	}
}

func TestWaitForABackendTimesOut(t *testing.T) {
	t.Parallel()
	n := newProbingNode(t, wire.CodeBackendUnreachable, wire.ProbeWait, wire.ProbeRecheck)
	n.run("apply -f - --fleet edge --atomic --wait=100ms").exits(cli.ExitRejected).findsOnce().
		complains("waiting up to 100ms", "still down after 100ms", "Nothing was written.")
	n.run(moveShop+" --wait=100ms").exits(cli.ExitRejected).findsOnce().complains("Nothing was written.", "--no-probe")
}

func TestPersonIsAsked(t *testing.T) {
	t.Setenv("CI", "")
	for _, c := range []struct {
		typed, says string
		code        int
		modes       []string
	}{
		{"\n", "Nothing was written.", cli.ExitFailed, []string{wire.ProbeRefuse}},
		{"y\n", "[y/N] y", cli.ExitDone, []string{wire.ProbeRefuse, wire.ProbeOff}},
		{"\x04", "nobody confirmed it", cli.ExitFailed, []string{wire.ProbeRefuse}},
	} {
		n := newProbingNode(t, wire.CodeBackendUnreachable, wire.ProbeRefuse)
		tty := pty.Open(t)
		codes := make(chan int, 1)
		go func() {
			codes <- run(t.Context(), strings.Fields(moveShop+" --server "+n.url), tty.File, io.Discard, tty.File)
		}()
		tty.Await("Apply anyway? [y/N] ")
		tty.Type(c.typed)
		r := &result{t: t, code: <-codes}
		r.stderr = tty.Screen()
		r.exits(c.code).findsOnce().complains(c.says)
		n.saw(c.modes...)
	}
}

func TestPersonWhoWaitsIsAskedAboutOtherFindings(t *testing.T) {
	t.Setenv("CI", "")
	for code, modes := range map[wire.Code][]string{
		wire.CodeBackendUnreachable: {wire.ProbeRefuse, wire.ProbeWait, wire.ProbeRecheck},
		wire.CodeProtectionRemoved:  {wire.ProbeRefuse},
	} {
		n := newProbingNode(t, code, wire.ProbeRefuse, wire.ProbeWait, wire.ProbeRecheck)
		tty := pty.Open(t)
		codes := make(chan int, 1)
		line := "apply -f " + write(t, map[string]string{"web.json": oneCluster}) + " --fleet edge --atomic --wait=100ms --server " + n.url
		go func() { codes <- run(t.Context(), strings.Fields(line), tty.File, io.Discard, tty.File) }()
		want := cli.ExitRejected
		if code == wire.CodeProtectionRemoved {
			tty.Await("Apply anyway? [y/N] ")
			tty.Type("n\n")
			want = cli.ExitFailed
		}
		r := &result{t: t, code: <-codes}
		r.stderr = tty.Screen()
		r.exits(want).findsOnce()
		n.modes = slices.Compact(n.modes)
		n.saw(modes...)
	}
}

func TestSitesProbe(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	const route = "POST /tenants/default/fleets/edge/sites/shop.test/probe"
	probe := func(flags ...string) *result {
		return ecpctl(t, s.url, "", append([]string{"sites", "probe", "https://shop.test/"}, flags...)...)
	}
	works := wire.ProbeResult{Rule: "/", Backend: "10.0.0.5:8080", Status: 200, Detail: "responds with 200"}
	fails := wire.ProbeResult{Rule: "/api", Backend: "10.0.0.5:8088", Failed: true, Detail: "refused the connection"}

	s.on("GET /tenants/default/sites", 200, wire.Sites{})
	probe().exits(cli.ExitFailed).complains("there is no site shop.test")
	s.on("GET /tenants/default/sites", 200, wire.Sites{Items: []wire.Site{{Fleet: "edge"}}})
	s.on(route, 200, wire.SiteProbe{Proxy: "edge-1", Results: []wire.ProbeResult{works}})
	probe().exits(cli.ExitDone).prints("edge-1", "responds with 200")

	s.on("GET /tenants/default/sites", 200, wire.Sites{Items: []wire.Site{{Fleet: "edge"}, {Fleet: "staging"}}})
	probe().exits(cli.ExitUsage).complains("--fleet is required", "edge, staging")
	s.on(route, 200, wire.SiteProbe{Proxy: "edge-1", Results: []wire.ProbeResult{works, fails}})
	r := probe("--fleet", "edge", "-o", "json").exits(cli.ExitFailed).complains("1 of 2 probes failed")
	if got := decode[wire.SiteProbe](r); len(got.Results) != 2 {
		t.Errorf("the output is %+v", got)
	}
}

func TestStrayValuesAreNoServices(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.writesNothing("", "expose shop.test --no-tls true").exits(cli.ExitUsage).complains("use --no-tls=true")
	p.run("", moveShop).exits(cli.ExitDone)
	for flags, want := range map[string]string{
		"--compress --wait healthy":             "--wait=healthy",
		"--compress true":                       "--compress=true",
		"--compress false --print":              "--compress=false",
		"10.0.0.5:8080 --no-tls --wait healthy": "--wait=healthy",
	} {
		p.writesNothing("", "expose shop.test "+flags).exits(cli.ExitUsage).complains("use " + want)
	}
	p.writesNothing("", "apply -f - --wait healthy").exits(cli.ExitUsage).complains("use --wait=healthy")

	p.run("", "expose shop.test --no-tls healthy").exits(cli.ExitDone).prints("service healthy") // not a value of that flag
	p.run("", "expose shop.test true --no-tls").exits(cli.ExitDone).prints("service true")
	p.run("", "endpoints put true 10.0.0.5:8080").exits(cli.ExitDone)
	p.run("", "expose shop.test --no-tls true").exits(cli.ExitDone).prints("service true")
	service := `{apiVersion: v1, kind: Service, metadata: {name: "false"}, spec: {ports: [{port: 80}]}}`
	p.run(service, applyToEdge).exits(cli.ExitDone)
	p.run("", "expose shop.test --no-tls false").exits(cli.ExitDone).prints("service false")
}

func TestFindingsSuggestARevert(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	status := func(lastGood uint64) *result {
		s.on("GET /tenants/default/fleets/edge/rollout", 200, wire.Rollout{
			From: 4, To: 5, SiteCheck: &wire.SiteCheck{Result: wire.SiteCheckBroken, LastGood: lastGood},
		})
		return ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone)
	}
	status(4).complains("ecpctl revert 5 --fleet edge")
	status(3).complains("rollout undo --fleet edge --to 3").keepsQuiet("ecpctl revert")
}

func TestRevertedRolloutSaysThatLaterChangesStay(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	for by, want := range map[uint64]string{
		6: "rolled back to revision 4, which reverts revision 5",
		7: "revision 7 reverts revision 5, and keeps the later changes",
	} {
		s.on("GET /tenants/default/fleets/edge/rollout", 200, wire.Rollout{To: 5, Restored: 4, Reverted: []uint64{5}, RevertedBy: by})
		ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge").exits(cli.ExitDone).prints(want)
	}
}

func TestProbeSetting(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	for _, step := range [][2]string{
		{"a", ""},
		{"a --probe refuse", "refuse"},
		{"a --strategy canary", "refuse"},
		{"a --replace", "refuse"},
		{"a --replace --probe report", "report"},
		{"b --probe off", "off"},
	} {
		written := decode[wire.FleetWritten](p.run("", "create fleet -o json "+step[0]).exits(cli.ExitDone))
		stored := decode[wire.Fleet](p.run("", "get fleets -o json "+written.Name))
		if written.Settings.Probe != step[1] || stored.Settings.Probe != step[1] {
			t.Errorf("%q: the response has %+v, and the fleet %+v", step, written.Settings, stored.Settings)
		}
	}
	p.writesNothing("", "create fleet a --probe wait").exits(cli.ExitUsage)
}

// recordingProbes returns a pipeline that lists the probe modes of a command's requests. It refuses those
// whose path has the suffix dead, if their mode asks for that.
func (p pipeline) recordingProbes(dead string) (_ pipeline, modes func() string) {
	var mu sync.Mutex
	var seen []string
	recording := p.behind(func(r *http.Request) wire.Code {
		mode := r.URL.Query().Get("probe")
		if mode == "" {
			return ""
		}
		mu.Lock()
		defer mu.Unlock()
		seen = append(seen, mode)
		if mode == wire.ProbeWait && strings.HasSuffix(r.URL.Path, dead) {
			return wire.CodeBackendUnreachable
		}
		return ""
	})
	return recording, func() string {
		mu.Lock()
		defer mu.Unlock()
		return strings.Join(seen, " ")
	}
}

func TestOnlyDryRunsProbeWithoutWriting(t *testing.T) {
	t.Parallel()
	p, _, next := stableSite(t)
	p.run("", "expose a.test 127.0.0.1:80 --no-tls --fleet edge").exits(cli.ExitDone)
	const sites = "sites: {a.test: {targets: '127.0.0.1:81', no-tls: true}}"
	for _, c := range []struct{ stdin, line, want string }{
		{next, "apply -f - --dry-run", wire.ProbeReport},
		{sites, "sites apply -f - --dry-run", wire.ProbeReport},
		{"", "expose a.test 127.0.0.1:81 --dry-run", wire.ProbeReport},
		{"", "revert 2 --dry-run --force", wire.ProbeReport},
		{next, "apply -f - --dry-run --no-probe", ""},
		{next, "diff -f -", ""},
		{sites, "sites diff -f -", ""},
	} {
		recording, modes := p.recordingProbes("none")
		recording.writesNothing(c.stdin, c.line+" --fleet edge").exits(cli.ExitDone)
		if got := modes(); got != c.want {
			t.Errorf("%s: the modes are %q, want %q", c.line, got, c.want)
		}
	}
}

func TestEachPartOfALargeInputCanBeRefused(t *testing.T) {
	t.Parallel()
	for dead, want := range map[string]string{"/endpoints/web": "wait", "/changes": "wait wait"} {
		p, _, next := stableSite(t)
		recording, modes := p.recordingProbes(dead)
		recording.behind(tooLarge).run(next, applyToEdge).exits(cli.ExitFailed).
			complains("not applied", "--no-probe").omits("revision 2").omits("Nothing was written")
		if got := modes(); got != want {
			t.Errorf("%s: the modes are %q, want %q", dead, got, want)
		}
		recording.behind(tooLarge).run(next, applyToEdge+" --no-probe").exits(cli.ExitDone).prints("revision 2")
	}
}
