package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// TestStrict: with a warning of any kind nothing is stored, of any document.
func TestStrict(t *testing.T) {
	t.Parallel()
	s, l := startAPI(t, "")
	good := quickstart(t)
	const password = "\n---\n\"@type\": " + envoyfile.TypeSecret + "\nname: password\ngeneric_secret: {secret: {inline_string: hunter2}}\n"
	before := l.State().Index()
	for name, c := range map[string]struct{ in, want string }{
		"a route that nobody names": {
			strings.Replace(good, "route_config_name: edge", "route_config_name: egde", 1), `route "edge": not referenced by any listener. Did you mean "egde"?`,
		},
		"endpoints of another name": {strings.Replace(good, "cluster_name: web", "cluster_name: wbe", 1), `service "web" has no endpoints in tenant "default". Did you mean "wbe"?`},
		"endpoints with a strange field": {
			good + "\n---\n\"@type\": " + envoyfile.TypeEndpoints + "\ncluster_name: x\nendpoints: [{lb_endpoints: [{metadata: {typed_filter_metadata: {a: {\"@type\": a/acme.X, b: 1}}}}]}]\n",
			"acme.X",
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.in == good {
				t.Fatal("nothing is wrong")
			}
			for _, more := range []string{"--dry-run", "--message=x"} {
				r := ecpctl(t, s, c.in+password, "apply", "-f", "-", "--fleet", "edge", "--strict", more).exits(cli.ExitFailed).
					complains("warning: stdin:", c.want, "nothing was written: there ", "--strict treats warnings as errors")
				if strings.Count(r.stderr, c.want) != 1 {
					t.Errorf("it warns more than once:\n%s", r.stderr)
				}
			}
		})
	}
	if now := l.State().Index(); now != before {
		t.Errorf("refused files took the log from %d to %d", before, now)
	}
	r := ecpctl(t, s, good+password, "apply", "-f", "-", "--fleet", "edge", "--strict").exits(cli.ExitDone).prints("fleet edge: revision 1, 3 changes", "secret password put")
	if r.stderr != "" {
		t.Errorf("complains: %s", r.stderr)
	}
	moved := strings.NewReplacer("connect_timeout: 1s", "connect_timeout: 2s", "port_value: 10080", "port_value: 10081").Replace(good)
	ecpctl(t, s, moved, "apply", "-f", "-", "--fleet", "edge", "--strict").exits(cli.ExitFailed).complains("new endpoints of web immediately", "there is 1 warning")
	ecpctl(t, s, moved, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).complains("new endpoints of web immediately")
}

// TestExamplesGiveNoWarning: what is named properly is no mistake before the first proxy is there.
func TestExamplesGiveNoWarning(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	for _, args := range [][]string{
		{"-f", "../../deploy/examples/quickstart"},
		{"-f", "../../deploy/examples/canary.yaml"},
		{"-R", "-f", "../../deploy/examples/corpus", "--force"},
	} {
		r := ecpctl(t, s, "", append([]string{"apply", "--fleet", "edge"}, args...)...).exits(cli.ExitDone)
		for line := range strings.Lines(r.stderr) {
			if !strings.Contains(line, "this secret is stored and shown") { // one example has no other way
				t.Errorf("apply %s: %s", strings.Join(args, " "), line)
			}
		}
	}
}

// TestAllSyncedSaysWhatNobodyUses: "all synced" is no praise for what no proxy asks for.
func TestAllSyncedSaysWhatNobodyUses(t *testing.T) {
	t.Parallel()
	unused := make([]wire.UnusedResource, 5)
	for i := range unused {
		unused[i] = wire.UnusedResource{Type: "route", Name: "r" + string(rune('0'+i))}
	}
	for n, want := range map[int]string{
		0: "revision 13: 1 connected proxy, all synced\n",
		1: "revision 13: 1 connected proxy, all synced; no proxy asks for route r0\n",
		5: "all synced; no proxy asks for route r0, route r1, route r2 and 2 more\n",
	} {
		s := newCanned(t)
		fleetEdge(s)
		s.on("GET /tenants/default/fleets/edge/status", 200, wire.FleetStatus{
			Revision: 13, Proxies: wire.ProxyCounts{Connected: 1, Synced: 1}, Converged: true, Unused: unused[:n],
		})
		in := `{"@type": "` + envoyfile.TypeCluster + `", "name": "web"}`
		ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--wait").exits(cli.ExitDone).prints(want)
	}
}
