package impact

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// bystanders returns sites that no test edits. With fewer HTTPS sites, a new one changes the route tables
// of all others. Some share their backends with the edited sites, and so are their peers.
func bystanders() (sites []string) {
	for i := range 33 {
		host := fmt.Sprintf("s%d.%s", i, []string{"invalid", "invalid", "a.test"}[i%3])
		options := []string{"", "", "", "", ", allow: [10.0.0.0/8]"}[i%5]
		sites = append(sites, fmt.Sprintf(`%s targets: ["10.0.0.%d:80"]`, host, 5+i%3)+secure+options)
	}
	return append(sites, `plain.invalid targets: ["10.0.0.5:80"]`+plain)
}

// editedFleet is a fleet of bystanders and a few sites that change at random.
type editedFleet struct {
	random *rand.Rand
	// steps has the current step for each host or document.
	steps map[string]string
}

func (f *editedFleet) pick(options ...string) string { return options[f.random.IntN(len(options))] }

func (f *editedFleet) edit() {
	host := f.pick("a.test", "b.test", "x.a.test", "y.a.test", "c.example", "d.example", "*.a.test", "*.example", "raw", "other")
	switch {
	case f.steps[host] != "" && f.random.IntN(3) == 0:
		delete(f.steps, host)
	case host == "raw":
		f.steps[host] = typed("config.cluster.v3.Cluster", "name: raw, connect_timeout: "+f.pick("1s", "2s"))
	case host == "other": // one route for two names, or for a bystander's
		f.steps[host] = object("HTTPRoute", "other", fmt.Sprintf(
			`parentRefs: [{name: expose}], hostnames: [%s], rules: [{matches: [{path: {value: %s}}], backendRefs: [{name: web, port: 80}]}]`,
			f.pick("e.example, f.example", "e.example", "plain.invalid"), f.pick("/a", "/b")))
	case strings.Contains(f.steps[host], "10.0.0.5") && f.random.IntN(2) == 0:
		f.steps[host] = strings.Replace(f.steps[host], "10.0.0.5", "10.0.0.6", 1)
	default:
		f.steps[host] = host + ` targets: ["10.0.0.5:80"]` + f.pick(plain, secure, secure) + f.pick(
			"", "", ", allow: [10.0.0.0/8]", `, path: ["/a=10.0.0.7:80"]`, ", rate_limit: 10/s", `, forward_auth: "http://10.0.0.9:80/check"`)
	}
}

// A focus must change no result. This compares each of its users with the long way.
func TestFocusChangesNoResult(t *testing.T) {
	for i, name := range []string{"discovered managers", "inline managers"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies, wire.FeatureRequests}[i:]}
			f := &editedFleet{random: rand.New(rand.NewPCG(testkit.Seed(t), uint64(i))), steps: map[string]string{}}
			base := newFleet().with(t, bystanders()...)
			before := base.revision(t, in)
			const rounds = 16
			focused := 0
			for range rounds {
				old := slices.Sorted(maps.Values(f.steps))
				for range 1 + f.random.IntN(2) {
					f.edit()
				}
				now := slices.Sorted(maps.Values(f.steps))
				after := base.with(t, now...).revision(t, in)
				if revision.FocusOnRouting(before, after) != nil {
					focused++
					checkFocus(t, before, after)
					checkFocus(t, after, before)
				}
				if t.Failed() {
					t.Fatalf("from %q to %q", old, now)
				}
				before = after
			}
			t.Logf("%d of %d changes had a focus", focused, rounds)
			if focused < rounds/6 {
				t.Error("too few changes had a focus")
			}
		})
	}
}

func checkFocus(t *testing.T, before, after *fsm.Revision) {
	t.Helper()
	same := func(what string, got, want any) {
		t.Helper()
		if !reflect.DeepEqual(got, want) {
			gotText, _ := json.Marshal(got)
			wantText, _ := json.Marshal(want)
			t.Errorf("%s:\n got %.3000s\nwant %.3000s", what, gotText, wantText)
		}
	}
	whole := compare(before, after, changesBetween(before, after), nil)
	whole.addPeers()
	same("Compare", Compare(before, after), whole.result())
	same("ChangedRoutes", renamings(ChangedRoutes(before, after)), renamings(slices.Concat(whole.Changes, whole.Renamed)))
	losses := whole.losses()
	same("LostProtections", LostProtections(before, after), losses)
	removes := losses.Items != nil || slices.ContainsFunc(whole.Changes, func(c Change) bool { return c.New == nil })
	if removes && !MayRemove(before, after) {
		t.Error("MayRemove misses a removal")
	}
	same("RemovedSites", RemovedSites(before, after), whole.removedSites())

	fleetOf := func(rev *fsm.Revision) explain.Fleet {
		return explain.Fleet{Revision: rev, HasSecret: environment{}.HasSecret, Endpoints: func(string) []byte { return nil }}
	}
	known, err := explain.Sites(t.Context(), fleetOf(before))
	must(t, err)
	want, err := explain.Sites(t.Context(), fleetOf(after))
	must(t, err)
	got, err := explain.SitesAfter(t.Context(), fleetOf(after), before, known)
	must(t, err)
	if ratio := float64(got.Bytes) / float64(want.Bytes); ratio < 0.8 || ratio > 1.25 {
		t.Errorf("SitesAfter estimates %d bytes, and Sites %d", got.Bytes, want.Bytes)
	}
	got.Bytes = want.Bytes
	same("SitesAfter", got, want)
	checkPage(t, fleetOf(after), got, explain.MapQuery{Offset: 2, Limit: 5})

	// Probe planning and the certificate guard rely only on these promises.
	checkPromises(t, before, after, revision.FocusOn(before, after), true)
	checkPromises(t, before, after, revision.FocusOnRouting(before, after), false)
}

// renamings describes the changes after which a rule reports under other names.
func renamings(changes []Change) (out []string) {
	for _, c := range changes {
		if !reflect.DeepEqual(c.Old, c.New) {
			out = append(out, fmt.Sprint(c.Site, c.Rule, c.Old, c.New))
		}
	}
	slices.Sort(out)
	return out
}

func checkPromises(t *testing.T, before, after *fsm.Revision, focus *revision.Focus, withClusters bool) {
	t.Helper()
	old, now := servingOf(before, nil, withClusters), servingOf(after, nil, withClusters)
	for _, sites := range []map[string][]string{old, now} {
		for site := range sites {
			if focus.Omits(site) && !slices.Equal(old[site], now[site]) {
				t.Errorf("%s is omitted, but has changed", site)
			}
		}
	}
	maps.DeleteFunc(now, func(site string, _ []string) bool { return focus.Omits(site) })
	if !reflect.DeepEqual(servingOf(after, focus, withClusters), now) {
		t.Error("the reader yields other sites than those that the focus keeps")
	}
}

// servingOf returns, for each site, the encoded virtual hosts, chains and clusters that serve it.
func servingOf(rev *fsm.Revision, focus *revision.Focus, withClusters bool) map[string][]string {
	sites := map[string][]string{}
	x := newComparison(nil, focus).newIndex(rev)
	for _, h := range x.hosts.items {
		sites[h.site] = append(sites[h.site], h.listener.settings, string(h.chain().Body), string(h.table.settings), string(h.Body))
		if !withClusters {
			continue
		}
		for _, name := range h.clusters {
			sites[h.site] = append(sites[h.site], string(x.body(fsm.TypeCluster, string(name))))
		}
	}
	return sites
}

// The usual writes must not read the other sites.
func TestUsualWritesOmitOtherSites(t *testing.T) {
	in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies, wire.FeatureRequests}}
	// The last site keeps a manager discovered, and so the listener's witness, when another is deleted.
	base := newFleet().with(t, bystanders()...).with(t, `*.a.test targets: ["10.0.0.5:80"]`+secure, `z.invalid targets: ["10.0.0.5:80"]`+secure)
	before := base.revision(t, in)
	for _, step := range []string{
		`s1.invalid targets: ["10.0.0.8:80"]`,
		`new.a.test targets: ["10.0.0.5:80"]` + secure,
		`new.invalid targets: ["10.0.0.5:80"]` + plain,
		`login.a.test targets: ["10.0.0.5:80"]` + secure + ", allow: [10.0.0.0/8]",
		"plain.invalid",
		"s14.a.test", // it has an allow list, and falls to the wildcard
	} {
		after := base.with(t, step).revision(t, in)
		host, _, _ := strings.Cut(step, " ")
		focus := revision.FocusOn(before, after)
		read := servingOf(before, focus, false)
		maps.DeleteFunc(read, func(site string, _ []string) bool { return site == host || strings.Contains(site, "*") })
		if len(read) > 1 { // a new chain can move the manager of another out of the listener
			t.Errorf("%s: %q are read", step, slices.Sorted(maps.Keys(read)))
		}
		checkFocus(t, before, after)
	}
}

// Sites that have a backend only as their standby must not use up the search for its peers.
func TestFocusFindsPeersBehindStandbys(t *testing.T) {
	in := gateway.Input{Features: []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies, wire.FeatureRequests}}
	f := newFleet().with(t, bystanders()...)
	for i := range maxPeers {
		name := fmt.Sprint("a", i)
		f = f.with(t,
			object("HTTPRoute", name, "parentRefs: [{name: expose}], hostnames: ["+name+".test], "+
				"rules: [{backendRefs: [{name: canary, port: 80}, {name: web, port: 80, weight: 0}]}]"),
			fmt.Sprintf(`{"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "BackendTrafficPolicy",
				"metadata": {"name": %[1]q, "annotations": {"ecp.internal/settings": "{\"standby\": true}"}},
				"spec": {"targetRefs": [{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": %[1]q}]}}`, name))
	}
	f = f.with(t, "y.test service: web"+plain, "z.test service: web"+plain)
	before := f.revision(t, in)
	after := f.with(t, "z.test service: other").revision(t, in)
	if revision.FocusOn(before, after) == nil {
		t.Fatal("the change has no focus")
	}
	if changes := Compare(before, after).Changes; len(changes) != 1 || len(changes[0].Peers) != 1 {
		t.Errorf("the changes are %+v, want one with the peer y.test", changes)
	}
}

// checkPage compares a page of the route map from a list of sites with the one from the whole revision.
func checkPage(t *testing.T, fleet explain.Fleet, list *explain.SiteList, query explain.MapQuery) {
	t.Helper()
	describe := explain.Backends(t.Context(), fleet)
	hasProblem := func(cluster string) bool { return describe(cluster).Problem != "" }
	mayMove := func(i int) bool { return slices.ContainsFunc(list.Sites[i].Clusters, hasProblem) }
	got, err := list.Map(t.Context(), fleet, query, mayMove)
	must(t, err)
	want, err := explain.Map(t.Context(), fleet, query)
	must(t, err)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v:\n got %+v\nwant %+v", query, got, want)
	}
}
