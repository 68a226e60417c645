package explain

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// sharedRoutes returns a fleet whose listeners, from port 80 on, all use the hosts h0.test, h1.test and so
// on. Each host has the same routes.
func sharedRoutes(t *testing.T, listeners, hosts int, routes []*routev3.Route) Fleet {
	t.Helper()
	config := &routev3.RouteConfiguration{Name: "main"}
	for i := range hosts {
		name := fmt.Sprintf("h%d.test", i)
		config.VirtualHosts = append(config.VirtualHosts, &routev3.VirtualHost{Name: name, Domains: []string{name}, Routes: routes})
	}
	body, err := proto.Marshal(config)
	must(t, err)
	texts := []string{edsCluster("web")}
	for i := range listeners {
		texts = append(texts, listenerAt(fmt.Sprint("l", i), "0.0.0.0", 80+i,
			"filter_chains: [{"+manager("rds: {route_config_name: main, config_source: {ads: {}}}")+"}]"))
	}
	return fleetOf(t, append(decodeResources(t, texts...), &fsmpb.Resource{TypeUrl: fsm.TypeRoute, Name: "main", Body: body}))
}

// pathRoutes returns routes for /0, /1 and so on. The last one's cluster is "last".
func pathRoutes(n int, name string) (routes []*routev3.Route) {
	for i := range n {
		routes = append(routes, &routev3.Route{
			Name: name, Match: &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Path{Path: fmt.Sprint("/", i)}},
			Action: &routev3.Route_Route{Route: &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: "web"}}},
		})
	}
	routes[n-1].GetRoute().ClusterSpecifier = &routev3.RouteAction_Cluster{Cluster: "last"}
	return routes
}

func TestExplainDecodesOnlyOneHostsRoutes(t *testing.T) {
	fleet := sharedRoutes(t, 1, 1200, pathRoutes(128, "HTTPRoute/default/wide/0/0"))
	var x wire.Explanation
	got := testkit.Allocated(func() { x = explainURL(t, fleet, wire.ExplainRequest{URL: "http://h1199.test/127"}) })
	if got > 4<<20 || len(x.Backends) != 1 || x.Backends[0].Cluster != "last" {
		t.Errorf("allocated %d KiB for %+v", got>>10, x)
	}
}

func TestExpensivePatternsAreNotCompiled(t *testing.T) {
	for _, pattern := range []string{
		"(?i)[" + strings.Repeat("B-\U0001e942", 600) + "]", "(" + strings.Repeat("a", 3000) + "){1000}", strings.Repeat(`\pL`, 1000),
	} {
		routes := pathRoutes(1, "")
		routes[0].Match.PathSpecifier = &routev3.RouteMatch_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: pattern}}
		fleet := sharedRoutes(t, 1, 1, routes)
		var x wire.Explanation
		got := testkit.Allocated(func() { x = explainURL(t, fleet, wire.ExplainRequest{URL: "http://h0.test/"}) })
		if got > 1<<20 || x.Outcome != wire.ExplainUnknown || !strings.Contains(x.Detail, "use fewer") {
			t.Errorf("%.20s: allocated %d KiB for %+v", pattern, got>>10, x)
		}
	}
}

func TestLatePagesOfTheMap(t *testing.T) {
	const hosts, routes, limit = 50, 100, 7
	fleet := sharedRoutes(t, 1, hosts, pathRoutes(routes, ""))
	// The last route of each host comes first, so the first page straddles two ranks.
	for _, offset := range []int{hosts - 3, maxKeptOffset, maxKeptOffset + 1, hosts*routes - 3, hosts * routes} {
		var want, got []string
		for row := offset; row < min(offset+limit, hosts*routes); row++ {
			host, route := row, routes-1
			if row >= hosts {
				host, route = (row-hosts)/(routes-1), (row-hosts)%(routes-1)
			}
			want = append(want, fmt.Sprintf("http h%d.test | exact '/%d' ", host, route))
		}
		for _, line := range mapLines(t, fleet, MapQuery{First: []string{"last"}, Offset: offset, Limit: limit}) {
			got = append(got, line[:strings.LastIndex(line, "|")])
		}
		checkLines(t, got, want...)
	}
}

func TestReserveCanEndTheWork(t *testing.T) {
	fleet := sharedRoutes(t, 1, 3, pathRoutes(3, ""))
	for allowed, complete := 0, false; !complete; allowed++ {
		var calls int
		fleet.Reserve = func(int) error {
			if calls++; calls > allowed {
				return context.Canceled
			}
			return nil
		}
		if x := explainURL(t, fleet, wire.ExplainRequest{URL: "http://h2.test/2"}); (x.Outcome == wire.ExplainUnknown) != (calls > allowed) {
			t.Errorf("after %d of %d calls: %+v", allowed, calls, x)
		}
		calls = 0
		m, err := Map(t.Context(), fleet, MapQuery{Limit: 10})
		if complete = calls <= allowed; !errors.Is(err, context.Canceled) && m.Routes != 9 {
			t.Errorf("after %d of %d calls: %d routes, %v", allowed, calls, m.Routes, err)
		}
	}
}

// TestMapAllocationsAreBounded repeats large routes for many listeners.
func TestMapAllocationsAreBounded(t *testing.T) {
	for seed := range testkit.Seeds(t, 4) {
		random := rand.New(rand.NewPCG(seed, 0))
		listeners, routes := 100+random.IntN(50), 1<<random.IntN(6)
		fleet := sharedRoutes(t, listeners, 4, pathRoutes(routes, strings.Repeat("N", 1<<20/routes)))
		var m wire.RouteMap
		var err error
		got := testkit.Allocated(func() { m, err = Map(t.Context(), fleet, MapQuery{Search: "n", Limit: wire.MaxLimit}) })
		must(t, err)
		page := jsonSize(m)
		if got > 4*maxDecodedBytes || !m.Truncated || len(m.Listeners) == 0 || page > wire.MaxPageBytes+64<<10 {
			t.Errorf("seed %d: allocated %d MiB for a page of %d KiB; truncated: %v", seed, got>>20, page>>10, m.Truncated)
		}
	}
}
