//go:build full

package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	discoveryv3 "github.com/envoyproxy/go-control-plane/envoy/service/discovery/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const namedCluster = `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: %s}`

// proxyBatch describes simulated proxies that are alike.
type proxyBatch struct {
	fleet, zone, build, rack string
	count                    int
	// rejects and ignores say how they treat a cluster named "new".
	rejects, ignores bool
}

func (p proxyBatch) react(response *discoveryv3.DeltaDiscoveryResponse, ack *discoveryv3.DeltaDiscoveryRequest) bool {
	if !slices.ContainsFunc(response.Resources, func(r *discoveryv3.Resource) bool { return r.Name == "new" }) {
		return true
	}
	if p.rejects {
		ack.ErrorDetail = status.New(codes.InvalidArgument, "unknown field in cluster new").Proto()
	}
	return !p.ignores
}

// simulator connects simulated proxies to the nodes in turn.
type simulator struct {
	cluster *cluster
	started int
}

// connect waits until the proxies are connected, and returns a function that stops them.
func (s *simulator) connect(t *testing.T, batches ...proxyBatch) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var streams sync.WaitGroup
	t.Cleanup(streams.Wait)
	var live atomic.Int64
	before := s.started
	for _, p := range batches {
		region, _, _ := strings.Cut(p.zone, "-")
		for range p.count {
			node := &corev3.Node{
				Id: fmt.Sprintf("%s-%03d", p.fleet, s.started), Cluster: p.fleet, Locality: &corev3.Locality{Region: region, Zone: p.zone},
				UserAgentName: "envoy", UserAgentVersionType: &corev3.Node_UserAgentVersion{UserAgentVersion: p.build},
			}
			if p.rack != "" {
				node.Metadata, _ = structpb.NewStruct(map[string]any{"labels": map[string]any{"rack": p.rack}})
			}
			address := s.cluster.nodes[s.started%len(s.cluster.nodes)].XDS()
			h := &hopper{node: node, nodes: []string{address}, has: map[string]string{}, react: p.react}
			streams.Go(func() { h.run(ctx, &live) })
			s.started++
		}
	}
	testkit.Until(t, "the proxies are connected", func() bool { return int(live.Load()) == s.started-before })
	return cancel
}

// click waits for an element, and clicks it.
func (b *browser) click(selector string) {
	b.t.Helper()
	b.does("click "+selector, fmt.Sprintf(`(() => {
		const found = document.querySelector(%q);
		found?.click();
		return found ? "" : "not in " + document.body.innerText;
	})()`, selector))
}

// listsProxies waits until the list of proxies has a number of rows.
func (b *browser) listsProxies(n int) {
	b.t.Helper()
	b.shows("h1", "^Proxies$")
	b.does(fmt.Sprint("list ", n, " proxies"), fmt.Sprintf(
		`document.querySelectorAll("tbody tr").length === %d ? "" : document.body.innerText`, n))
}

// fills waits until a rollout has filled a percentage of the synced proxies in the bar of a fleet.
func (b *browser) fills(fleet string, percent int) {
	b.t.Helper()
	b.does("fill the bar of "+fleet, fmt.Sprintf(`(() => {
		const synced = document.querySelector('.shares .synced[href*="fleet=%s"]');
		const filled = Math.round(100 * synced?.firstChild.offsetWidth / synced?.offsetWidth);
		return filled === %d ? "" : "got " + filled;
	})()`, fleet, percent))
}

// TestConsoleOverview follows an operator from an empty cluster to one with a rollout, rejections, silent
// proxies and a lost zone.
func TestConsoleOverview(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 3, "")
	b := openConsole(t, c.nodes[0].URL())
	b.shows("h1", "^Overview$")
	b.sees("No fleets yet", "Add your first site")
	b.shows(".nodes", `^(\S+ (leader )?healthy 0 streams\S* ?(zone \S+ ?)?){3}$`)
	b.saysOnce("leader")
	b.accessible()
	b.fitsPhone()
	b.picture("console-overview-empty")

	for _, fleet := range []string{"edge", "internal", "payments", "staging"} {
		put(t, c.urls[0]+"/api/v1/tenants/default/fleets/"+fleet, `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	}
	b.sees("No proxy has connected yet", "no configuration yet")
	for _, fleet := range []string{"edge", "internal", "payments"} {
		c.ecpctl(0, fmt.Sprintf(namedCluster, "web"), "apply", "-f", "-", "--fleet", fleet)
	}
	s := &simulator{cluster: c}
	for _, zone := range []string{"eu-1a", "eu-1b", "eu-1c"} {
		s.connect(t,
			proxyBatch{fleet: "edge", zone: zone, build: "1.39.3", count: 60},
			proxyBatch{fleet: "payments", zone: zone, build: "1.39.3", count: 20})
	}
	s.connect(t,
		proxyBatch{fleet: "internal", zone: "eu-1a", build: "1.39.3", count: 30},
		proxyBatch{fleet: "internal", build: "1.39.3", count: 2},
		proxyBatch{fleet: "payments", zone: "eu-1a", build: "1.37.2", count: 5, rejects: true},
		proxyBatch{fleet: "payments", zone: "eu-1b", build: "1.39.3", rack: "r7", count: 3, ignores: true})
	loseZone := s.connect(t, proxyBatch{fleet: "internal", zone: "eu-1c", build: "1.39.3", rack: "r70", count: 16})
	b.shows(".totals", "^Total 296 Synced 296 ")
	for _, fleet := range []string{"edge", "internal", "payments"} {
		testkit.Until(t, fleet+" is stable", func() bool {
			return strings.Contains(c.ecpctl(0, "", "fleets", "get", fleet), "Healthy")
		})
	}

	loseZone()
	for fleet, strategy := range map[string]string{
		"edge":     `{"steps": [{"selector": "zone=eu-1a", "approval": true}, {"percent": 100}], "bake": "1s"}`,
		"payments": `{"steps": [{"percent": 100}], "on_failure": "hold"}`,
	} {
		put(t, c.urls[0]+"/api/v1/tenants/default/fleets/"+fleet, `{"settings": {"strategy": `+strategy+`}}`)
		c.ecpctl(0, fmt.Sprintf(namedCluster, "new"), "apply", "-f", "-", "--fleet", fleet, "--wait=false")
	}
	b.shows(".totals", "^Total 296 Synced 272 Pending 3 Rejected 5 Disconnected 16$")
	b.shows(".groups tbody", "^edge revision 2 .* 180 180 0 0 0 33% internal revision 1 48 32 0 0 16 100% "+
		"payments revision 2 .* 68 60 3 5 0 88% staging no configuration yet 0 ")
	b.fills("edge", 33)
	b.shows(".checkup", "payments")
	b.accessible()
	b.fitsPhone()
	b.saysOnce("No metrics from")
	b.picture("console-overview-problems")

	b.followSegments()
	b.regroup()
	b.pausesWhileHidden()

	c.ecpctl(0, "", "rollout", "promote", "--fleet", "edge")
	b.fills("edge", 100)
	b.press("Fleets")
	b.shows("h1", "^Fleets$")
	b.saysOnce("No metrics from")

	deleted := c.ecpctl(0, "", "proxies", "delete", "--fleet", "internal", "--zone", "eu-1c", "--yes")
	if !strings.Contains(deleted, "16 proxies deleted") {
		t.Errorf("the zone was not retired: %s", deleted)
	}
	b.press("Overview")
	b.shows(".totals", "^Total 280 .* Disconnected 0$")
	c.nodes[2].Kill()
	b.shows(".nodes", c.nodes[2].ID+" .*unhealthy")
	b.picture("console-overview-node-down")
}

// saysOnce waits until the page has a text exactly once.
func (b *browser) saysOnce(text string) {
	b.t.Helper()
	b.does("say once "+text, fmt.Sprintf(`document.body.innerText.split(%q).length === 2 ? "" : document.body.innerText`, text))
}

// followSegments opens the lists behind the bars of the fleets.
func (b *browser) followSegments() {
	b.click(".shares .rejected")
	b.listsProxies(5)
	b.sees("envoy/1.37.2", "ecpctl proxies --status rejected --fleet payments")
	b.accessible()
	b.fitsPhone()
	b.picture("console-overview-list")
	b.press("Overview")
	b.click(".shares .pending")
	b.listsProxies(3)
	b.press("Overview")
}

// regroup tries each key, and returns to the fleets.
func (b *browser) regroup() {
	b.choose("zone")
	b.shows(".groups tbody", "^eu-1a 115 110 0 5 0 95% eu-1b 83 80 3 0 0 24% eu-1c 96 80 0 0 16 25% no zone 2 2 0 0 0 100%$")
	b.accessible()
	b.picture("console-overview-zones")
	b.click(".groups tr:last-child .shares .synced")
	b.listsProxies(2)
	b.sees("--zone ''")
	b.click(`[aria-label="Remove the filter no zone"]`)
	b.listsProxies(50)
	b.does("go back to the zones", `history.go(-2), ""`)
	b.choose("edge")
	b.shows(".groups tbody", "^eu-1a 60 60 0 0 0 100% eu-1b 60 60 0 0 0 0% eu-1c 60 60 0 0 0 0%$")
	b.sees("ecpctl proxies --fleet edge --group zone")

	b.press("Overview")
	b.choose("region")
	b.shows(".groups tbody", "^eu 294 .* no region 2 2 0 0 0 100%$")
	b.click(".groups tr:last-child .shares .synced")
	b.listsProxies(2)
	b.sees("--region ''")

	b.press("Overview")
	b.choose("build")
	b.shows(".groups tbody", "^envoy/1.37.2 5 0 0 5 0 0% envoy/1.39.3 291 ")
	b.choose("node")
	b.shows(".groups tbody", "no node 16 0 0 0 16 –$")
	b.choose("revision")
	b.shows(".groups tbody", "^1 160 152 3 5 0 20% 2 120 120 0 0 0 100% no revision 16 ")
	b.choose("label:")
	b.paste(`[aria-label="Label name"]`, "rack")
	b.shows(".groups tbody", "^r7 3 0 3 0 0 0% r70 16 0 0 0 16 – no rack 277 ")
	b.fitsPhone()
	b.click(".groups td a")
	b.listsProxies(3)
	b.press("Overview")
}

// pausesWhileHidden runs every timer of a hidden Overview, and expects no request. The test fires the
// timers itself, so that it does not have to wait for them.
func (b *browser) pausesWhileHidden() {
	b.press("Sources") // it does not poll
	b.shows("h1", "^Sources$")
	b.does("record timers and requests", `(() => {
		const real = {fetch, setTimeout};
		window.polls = [];
		window.requests = 0;
		window.fetch = (url, init) => (requests++, real.fetch.call(window, url, init));
		window.setTimeout = (f, ms) => (ms >= 1000 && polls.push(f), real.setTimeout.call(window, f, ms));
		return "";
	})()`)
	b.press("Overview")
	b.does("poll the status, sites, nodes, fleets, groups and traffic",
		`polls.length >= 6 && document.body.innerText.includes("No metrics from") ? "" : "got " + polls.length`)
	result, err := b.eval(`(() => {
		Object.defineProperty(document, "hidden", {value: true, configurable: true});
		requests = 0;
		polls.forEach((f) => f());
		return requests + " requests";
	})()`)
	if err != nil || result != "0 requests" {
		b.t.Errorf("a hidden Overview sent %s, %v", result, err)
	}
	b.does("show the tab", `delete document.hidden, document.dispatchEvent(new Event("visibilitychange")), ""`)
	b.does("read again", `requests >= 6 ? "" : "got " + requests`)
}

// TestConsoleOverviewOfOneFleet checks that the page works for a viewer who may see only one fleet.
func TestConsoleOverviewOfOneFleet(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	c := startCluster(t, 1, "", "--jwt-secret-file", key)
	admin := strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", "ann", "--role", "admin"))
	s := &simulator{cluster: c}
	for fleet, count := range map[string]int{"edge": 2, "payments": 3} {
		c.ecpctl(0, fmt.Sprintf(namedCluster, "web"), "--token", admin, "apply", "-f", "-", "--fleet", fleet)
		s.connect(t, proxyBatch{fleet: fleet, zone: "<b>" + fleet, build: "1.39.3", count: count})
	}
	viewer := c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", "bob", "--role", "viewer", "--fleet", "edge")

	b := openConsole(t, c.nodes[0].URL())
	b.paste(".login input", strings.TrimSpace(viewer))
	b.press("Sign in")
	b.shows(".totals", "^Total 2 Synced 2 ")
	b.shows(".nodes", "leader")
	b.shows(".checkup", "2 proxies")
	b.lacks("payments")
	b.lacks("Add site")
	b.choose("zone")
	b.shows(".groups tbody", "^<b>edge 2 2 0 0 0 100%$")
	b.does("show no error", `document.querySelector(".trouble")?.innerText ?? ""`)
	b.click(".shares .synced")
	b.listsProxies(2)

	b.does("report failing traffic, and a note for each fleet", `(() => {
		const real = fetch;
		const note = (fleet) => ({code: "NotChecked", severity: "note", tenant: "default", fleet, subject: fleet,
			cause: "no proxy sends metrics", next: "ecpctl sites --fleet " + fleet});
		const responses = {
			"/traffic?": {items: [{fleet: "edge", health: "failing"}]},
			"/v1/status?": {problems: [], notes: [note("edge"), note("mesh")], checked: {nodes: 1, proxies: 2, sites: 2}},
		};
		window.fetch = (url, init) => {
			const part = Object.keys(responses).find((part) => url.includes(part));
			return part ? Promise.resolve(Response.json(responses[part])) : real(url, init);
		};
		return "";
	})()`)
	b.press("Overview")
	b.shows(".groups tbody", "^edge .*traffic failing")
	b.click(".checkup summary")
	b.shows(".checkup details",
		"^1 note note Not everything was checked: edge, mesh no proxy sends metrics NotChecked ecpctl sites$")
	b.press("Cluster")
	b.shows("h1", "^Cluster$")
	b.sees("not compared") // a single node
}
