package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// The requests that write a bundle, and a change set alone.
const (
	applyRequest  = "POST /tenants/default/apply"
	changeRequest = "POST /tenants/default/fleets/edge/changes"
)

// fleetEdge answers apply's requests about an existing fleet.
func fleetEdge(s *canned) {
	s.on("GET /tenants/default/fleets/edge", 200, wire.Fleet{Name: "edge", Revision: 12})
	s.on(applyRequest, 201, wire.Applied{Change: addedWeb()})
	s.onFunc("GET /tenants/default/fleets/edge/rollout", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeNoRollout)
	})
}

// separateWrites is like fleetEdge, but refuses every bundle as too large.
func separateWrites(s *canned) {
	fleetEdge(s)
	s.onFunc(applyRequest, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(w, wire.CodeBodyTooLarge)
	})
	s.on("POST /tenants/default/diff", 200, wire.Applied{})
	s.on("GET /tenants/default/sources", 200, wire.List[wire.Source]{})
	s.on(changeRequest, 201, addedWeb())
}

func addedWeb() *wire.Changed {
	return &wire.Changed{Revision: 13, Index: 40, Changed: []wire.Change{{Op: wire.OpAdded, Type: "cluster", Name: "web"}}}
}

// changeSetOf returns the change set in the last request of a kind, such as applyRequest.
func changeSetOf(t *testing.T, s *canned, request string) (set struct {
	wire.ChangeSet
	Names []string
},
) {
	t.Helper()
	body := s.body(request)
	if err := json.Unmarshal([]byte(body), &set.ChangeSet); err != nil {
		t.Fatalf("%v in %s", err, body)
	}
	for _, raw := range set.Upsert {
		var m struct{ Name string }
		if err := json.Unmarshal(raw, &m); err != nil {
			t.Fatal(err)
		}
		set.Names = append(set.Names, m.Name)
	}
	return set
}

func TestApplySendsEverythingWhereItBelongs(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	separateWrites(s)
	created := false
	s.onFunc("GET /tenants/default/fleets/edge", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		if !created {
			problem(w, wire.CodeFleetNotFound)
			return
		}
		reply(w, 200, wire.Fleet{Name: "edge"})
	})
	s.onFunc("PUT /tenants/default/fleets/edge", func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		created = true
		reply(w, 201, wire.FleetWritten{Name: "edge"})
	})
	s.on("PUT /tenants/default/endpoints/a%2Fb", 201, wire.EndpointsWritten{Service: "a/b"})
	dir := write(t, map[string]string{
		"b.yaml": "# only a comment\n---\n\"@type\": " + envoyfile.TypeCluster + "\nname: b1\n---\n---\n" +
			"- {\"@type\": " + envoyfile.TypeCluster + ", name: b2}\n- {\"@type\": " + envoyfile.TypeCluster + ", name: b3}\n",
		"a.json":         `{"@type": "` + envoyfile.TypeCluster + `", "name": "a1"}` + "\n" + `[{"@type": "` + envoyfile.TypeCluster + `", "name": "a2"}]`,
		"c.yml":          "items:\n- {\"@type\": " + envoyfile.TypeEndpoints + ", cluster_name: a/b}\n",
		"notes.txt":      "not read",
		".hidden.yaml":   "not: read",
		"sub/inner.yaml": "not: read",
	})
	extra := `{"@type": "` + envoyfile.TypeCluster + `", "name": "in"}`
	r := ecpctl(t, s.url, extra, "apply", "-f", dir, "-f", "-", "--fleet", "edge", "-m", "why", "--expect-revision", "0").exits(cli.ExitDone)
	r.prints("fleet edge created\n", "endpoints a/b put\n", "fleet edge: revision 13, 1 change\n", "  added  cluster  web\n")
	want := strings.Join([]string{
		applyRequest, "POST /tenants/default/diff", "POST /tenants/default/diff", // the preview, whole and in parts
		applyRequest,
		"GET /tenants/default/sources", // a source may follow the service
		"GET /tenants/default/fleets/edge",
		changeRequest, // the dry run
		"PUT /tenants/default/fleets/edge",
		"PUT /tenants/default/endpoints/a%2Fb", changeRequest,
		"GET /tenants/default/fleets/edge", // it has no proxies to watch
	}, "\n")
	if s.order() != want {
		t.Errorf("asked\n%s\nwant\n%s", s.order(), want)
	}
	set := changeSetOf(t, s, changeRequest)
	if got := strings.Join(set.Names, " "); got != "a1 a2 b1 b2 b3 in" {
		t.Errorf("sent %s", got)
	}
	if set.Message != "why" || set.ExpectRevision == nil || *set.ExpectRevision != 0 || set.Mode != "" {
		t.Errorf("sent %+v", set.ChangeSet)
	}
	if got := s.body("PUT /tenants/default/endpoints/a%2Fb"); !strings.Contains(got, `"cluster_name":"a/b"`) {
		t.Errorf("sent the endpoints %s", got)
	}
}

func TestApplyLeavesEndpointsAloneWhenTheRestIsRefused(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	separateWrites(s)
	s.onFunc(changeRequest, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.URL.Query().Get("dry_run") != "true" {
			t.Error("it was not tried first")
		}
		problem(w, wire.CodeInvalidResource, wire.FieldError{Path: "upsert[0].name", Detail: "too short"})
	})
	in := "{\"@type\": " + envoyfile.TypeEndpoints + ", cluster_name: web}\n---\n{\"@type\": " + envoyfile.TypeCluster + "}\n"
	ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitFailed).complains("stdin:3: name: too short")
	if strings.Contains(s.order(), "endpoints") {
		t.Errorf("asked\n%s", s.order())
	}
}

func TestMistakesAreFoundInTheFiles(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	s.onFunc(applyRequest, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		problem(
			w, wire.CodeInvalid,
			wire.FieldError{Path: "upsert[2].filter_chains[0].name", Detail: "unknown field"},
			wire.FieldError{Path: "upsert[0]", Detail: "no name"},
			wire.FieldError{Path: "upsert[1].x", Detail: "bad"},
			wire.FieldError{Path: "message", Detail: "too long"},
			wire.FieldError{Path: "upsert[99].x", Detail: "who knows"},
		)
	})
	dir := write(t, map[string]string{
		"a.yaml":        "[{\"@type\": one}, {\"@type\": two}]\n",
		"listener.yaml": "---\n\"@type\": z\n",
	})
	file := filepath.Join(dir, "listener.yaml")
	list := filepath.Join(dir, "a.yaml")
	ecpctl(t, s.url, "", "apply", "-f", dir, "--fleet", "edge").exits(cli.ExitFailed).complains(
		"ecpctl: invalid_argument: the body has a mistake; "+file+":2: filter_chains[0].name: unknown field\n",
		"\n  "+file+":2: filter_chains[0].name: unknown field\n",
		"\n  "+list+":1: no name\n",
		"\n  "+list+":1: x: bad\n",
		"\n  message: too long\n",
		"\n  upsert[99].x: who knows\n",
	)
}

func TestEveryFileThatCannotBeReadIsNamed(t *testing.T) {
	t.Parallel()
	dir := write(t, map[string]string{
		"a.yaml":       "\"@type\": x\n---\nname: [\n",
		"b.json":       "{\"@type\": \"x\"}\n{\"@type\"\n",
		"c.yaml":       "name: no type\n",
		"d.yaml":       "just words\n",
		"e.yaml":       "a: 1\na: 2\n",
		"g.yaml":       "admin: {}\nstatic_resources: {listeners: []}\n",
		"h.json":       "{\"configs\": []}",
		"empty/x.txt":  "",
		"f/inner.yaml": "\"@type\": " + envoyfile.TypeEndpoints + "\n",
	})
	r := ecpctl(t, deadServer(t), "", "apply", "-f", dir, "-f", filepath.Join(dir, "empty"),
		"-f", filepath.Join(dir, "gone"), "--fleet", "edge").exits(cli.ExitFailed)
	r.complains(
		"a.yaml:3: ", "b.json:2:8: the input ends before the { on line 2 is closed",
		"c.yaml:1: @type is missing", "d.yaml:1: expected an object",
		"e.yaml:2: duplicate key \"a\"", "empty", "gone: no such file",
		"g.yaml:1: this is a complete bootstrap file: send each listener and cluster", "h.json:1: this is a /config_dump: send",
	)
	ecpctl(t, deadServer(t), "", "apply", "-R", "-f", filepath.Join(dir, "f"), "--fleet", "edge").
		exits(cli.ExitFailed).complains("inner.yaml:1: the ClusterLoadAssignment has no cluster_name")
	ecpctl(t, deadServer(t), "# nothing\n---\n", "apply", "-f", "-", "--fleet", "edge").
		exits(cli.ExitFailed).complains("no document in -")
	twice := strings.Repeat("---\n{\"@type\": "+envoyfile.TypeEndpoints+", clusterName: web}\n", 2)
	ecpctl(t, deadServer(t), twice, "apply", "-f", "-").
		exits(cli.ExitFailed).complains(`stdin:4: stdin:2 already defines the endpoints of "web"`)
	ecpctl(t, deadServer(t), "\"@type\": x\n", "apply", "-f", "-").
		exits(cli.ExitUsage).complains("--fleet is required: stdin (document 1) belongs to a fleet")
}

func TestApplyOfEndpointsAloneNeedsNoFleet(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on(applyRequest, 200, wire.Applied{Endpoints: []wire.EndpointsWritten{{
		Service: "web", Unchanged: true, Warnings: []wire.FieldError{{Path: "endpoints[0]", Detail: "odd"}},
	}}})
	in := "{\"@type\": " + envoyfile.TypeEndpoints + ", cluster_name: web}"
	ecpctl(t, s.url, in, "apply", "-f", "-", "--wait").exits(cli.ExitDone).
		prints("endpoints web: no difference").
		complains("warning: stdin:1: endpoints[0]: odd", "nothing to wait for")
}

func TestPruneReplaces(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n"
	ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--prune").exits(cli.ExitDone)
	if set := changeSetOf(t, s, applyRequest); set.Mode != wire.ModeReplace || set.ExpectRevision != nil {
		t.Errorf("sent %+v", set.ChangeSet)
	}
	s.onFunc(applyRequest, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if r.URL.Query().Get("force") == "true" {
			reply(w, 200, wire.Applied{Change: &wire.Changed{Revision: 13}})
			return
		}
		problem(w, wire.CodeWouldEmpty)
	})
	ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--prune").exits(cli.ExitFailed).complains("would_empty", "--force")
	ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--prune", "--force").exits(cli.ExitDone).
		prints("no difference, revision 13 stays")
}

func TestApplyAsJSON(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n"
	r := ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "-o", "json").exits(cli.ExitDone)
	if got := decode[change.Result](r); got.Change.Revision != 13 || got.Fleet != "edge" || got.Tenant != "default" {
		t.Errorf("printed %s", r.out)
	}
	// -o json also prints what was written before a refusal.
	separateWrites(s)
	s.on("PUT /tenants/default/endpoints/web", 201, wire.EndpointsWritten{Service: "web"})
	n := 0
	s.onFunc(changeRequest, func(w http.ResponseWriter, _ *http.Request, _ []byte) {
		if n++; n == 1 {
			reply(w, 200, wire.Changed{DryRun: true})
			return
		}
		problem(w, wire.CodeRevisionConflict)
	})
	r = ecpctl(t, s.url, in+"---\n{\"@type\": "+envoyfile.TypeEndpoints+", cluster_name: web}\n",
		"apply", "-f", "-", "--fleet", "edge", "-o", "json").exits(cli.ExitFailed).complains("revision_conflict")
	if got := decode[change.Result](r); len(got.Endpoints) != 1 || got.Change != nil {
		t.Errorf("printed %s", r.out)
	}
}

func TestWait(t *testing.T) {
	t.Parallel()
	tests := []struct {
		name   string
		status wire.FleetStatus
		code   int
		prints []string
	}{
		{
			"all synced",
			wire.FleetStatus{Revision: 13, Converged: true, Proxies: wire.ProxyCounts{Connected: 2, Synced: 2}},
			cli.ExitDone,
			[]string{"revision 13: 2 connected proxies, all synced"},
		},
		{
			"nobody there",
			wire.FleetStatus{Revision: 13, Converged: true},
			cli.ExitDone,
			[]string{"revision 13: no proxy is connected"},
		},
		{
			"rejected",
			wire.FleetStatus{
				Revision: 13, Proxies: wire.ProxyCounts{Connected: 2, Synced: 1, Rejected: 1},
				Rejections: []wire.Rejection{{Proxy: "edge-1", Type: "listener", Detail: "no such\nfilter"}},
			},
			cli.ExitRejected,
			[]string{"1 of 2 connected proxies synced, 1 rejected, 0 pending", "edge-1  rejected  listener  no such filter"},
		},
		{
			"late",
			wire.FleetStatus{
				Revision: 13, Proxies: wire.ProxyCounts{Connected: 3, Pending: 3},
				Pending: []wire.PendingProxy{{Proxy: "edge-2", Revision: 11, WaitingFor: "route"}},
				Missing: []wire.MissingNode{{Node: "cp-2", Reason: "no answer"}},
			},
			cli.ExitWait,
			[]string{
				"edge-2  pending  -     has revision 11, waiting for route", "and 2 more pending",
				"node cp-2 does not report its proxies: no answer",
			},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newCanned(t)
			fleetEdge(s)
			s.onFunc("GET /tenants/default/fleets/edge/status", func(w http.ResponseWriter, r *http.Request, _ []byte) {
				if q := r.URL.Query(); q.Get("revision") != "13" {
					t.Errorf("asked for %v", q)
				}
				reply(w, 200, tt.status)
			})
			in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n"
			r := ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--wait=300ms").exits(tt.code)
			r.prints(tt.prints...)
			r = ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--wait=1ms", "-o", "json").exits(tt.code)
			if got := decode[change.Result](r); got.Status == nil || got.Status.Proxies != tt.status.Proxies {
				t.Errorf("printed %s", r.out)
			}
		})
	}
}

// TestWaitKeepsAsking checks that --wait polls until the proxies have converged, and lets the node
// hold each request.
func TestWaitKeepsAsking(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	const convergesAt = 3
	var asked atomic.Int64
	s.onFunc("GET /tenants/default/fleets/edge/status", func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if wait := r.URL.Query().Get("wait"); wait != "15s" {
			t.Errorf("wait is %q, want 15s", wait)
		}
		status := wire.FleetStatus{Revision: 13, Proxies: wire.ProxyCounts{Connected: 1, Pending: 1}}
		if asked.Add(1) >= convergesAt {
			status.Converged, status.Proxies = true, wire.ProxyCounts{Connected: 1, Synced: 1}
		}
		reply(w, 200, status)
	})
	in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n"
	ecpctl(t, s.url, in, "apply", "-f", "-", "--fleet", "edge", "--wait=1h").exits(cli.ExitDone).prints("all synced")
	if n := asked.Load(); n != convergesAt {
		t.Errorf("asked for the status %d times, want %d", n, convergesAt)
	}
}

func TestDryRunShowsTheDifferences(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	fleetEdge(s)
	preview := func(w http.ResponseWriter, r *http.Request, _ []byte) {
		q := r.URL.Query()
		isDryRun := q.Get("dry_run") == "true" || strings.HasSuffix(r.URL.Path, "/diff")
		if !isDryRun || q.Get("content") != "true" {
			t.Errorf("asked with %v", q)
		}
		changed := &wire.Changed{
			Revision: 12, DryRun: true, Affected: &wire.Affected{Connected: 1},
			ImpactTotal: 5, Impact: []wire.Impact{
				{Site: "a.test", Rule: "/api", Detail: "login removed", RequestsPerSecond: new(41.0)},
				{Site: "b.test", Rule: "/", Detail: "no longer served", RequestsPerSecond: new(0.0)},
				{Site: "c.test", Rule: "/", Detail: "timeout added"},
			},
			Changed: []wire.Change{
				{
					Op: wire.OpUpdated, Type: "cluster", Name: "web",
					Before: json.RawMessage(`{"name":"web","connect_timeout":"1s"}`),
					After:  json.RawMessage(`{"name":"web","connect_timeout":"2s"}`),
				},
				{Op: wire.OpRemoved, Type: "route", Name: "old", Before: json.RawMessage(`{"name":"old"}`)},
			},
			Warnings: []wire.FieldError{{Path: "upsert[0].name", Detail: "odd"}},
		}
		reply(w, 200, wire.Applied{Change: changed, Endpoints: []wire.EndpointsWritten{{Service: "web"}}})
	}
	s.onFunc(applyRequest, preview)
	s.onFunc("POST /tenants/default/diff", preview)
	in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\n---\n{\"@type\": " + envoyfile.TypeEndpoints + ", cluster_name: web}\n"
	for _, args := range [][]string{{"apply", "--dry-run"}, {"diff"}} {
		r := ecpctl(t, s.url, in, append(args, "-f", "-", "--fleet", "edge")...).exits(cli.ExitDone)
		r.prints("endpoints web would be put\n", "fleet edge: 2 changes to revision 12, for 1 connected proxy\n"+
			"updated cluster web\n  @@ -1,2 +1,2 @@\n  -connect_timeout: 1s\n  +connect_timeout: 2s\n   name: web\n"+
			"removed route old\n  @@ -1 +0,0 @@\n  -name: old\n")
		r.prints("a.test  /api  41 req/s  login removed\nb.test  /     idle      no longer served\n" +
			"c.test  /     -         timeout added\nand 2 more rules\n")
		r.complains("warning: stdin:2: name: odd")
	}
	if strings.Contains(s.order(), "PUT") {
		t.Errorf("a dry run wrote:\n%s", s.order())
	}
	r := ecpctl(t, s.url, in, "diff", "-f", "-", "--fleet", "edge", "-o", "json").exits(cli.ExitDone)
	if got := decode[change.DryRunResult](r); len(got.Change.Changed) != 2 || len(got.Endpoints) != 1 {
		t.Errorf("printed %s", r.out)
	}
}

// Nothing is stored when a change to a new fleet is refused.
func TestARefusedChangeLeavesNoFleet(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	separateWrites(s)
	s.onFunc("GET /tenants/default/fleets/edge", func(w http.ResponseWriter, _ *http.Request, _ []byte) { problem(w, wire.CodeFleetNotFound) })
	s.onFunc(changeRequest, func(w http.ResponseWriter, r *http.Request, _ []byte) {
		if q := r.URL.Query(); q.Get("dry_run") != "true" || q.Get("create") != "true" {
			t.Errorf("asked with %v", q)
		}
		problem(w, wire.CodeInvalidResource, wire.FieldError{Path: "upsert[0].name", Detail: "too short"})
	})
	ecpctl(t, s.url, "{\"@type\": "+envoyfile.TypeCluster+"}\n", "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitFailed).complains("name: too short")
	if strings.Contains(s.order(), "PUT") {
		t.Errorf("asked\n%s", s.order())
	}
}

// TestApplyToALargeFleet checks that the work of apply is linear in the number of changes. It is not
// parallel, because allocations are counted for the whole process.
func TestApplyToALargeFleet(t *testing.T) {
	allocations := func(clusters int) float64 {
		s := newCanned(t)
		fleetEdge(s)
		answer := wire.Changed{Revision: 13, Changed: make([]wire.Change, clusters)}
		var in strings.Builder
		for i := range clusters {
			name := fmt.Sprint("c", i)
			fmt.Fprintf(&in, "{\"@type\": %q, \"name\": %q}\n", envoyfile.TypeCluster, name)
			answer.Changed[i] = wire.Change{Op: wire.OpUpdated, Type: "cluster", Name: name}
		}
		s.on(applyRequest, 201, wire.Applied{Change: &answer})
		return testing.AllocsPerRun(1, func() {
			ecpctl(t, s.url, in.String(), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).
				prints(fmt.Sprintf("fleet edge: revision 13, %d changes\n", clusters))
		})
	}
	// Ten times the clusters cost at most 10 times as much if the work is linear, and about 100 times
	// if it is quadratic.
	if small, large := allocations(100), allocations(1000); large > 20*small {
		t.Errorf("%.0f allocations for 100 clusters, but %.0f for 1000", small, large)
	}
}
