package revision

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// The tests of explain and impact cover this package with real configuration.

func forward(name, prefix, cluster string) *routev3.Route {
	return &routev3.Route{
		Name:       name,
		StatPrefix: name,
		Match:      &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: prefix}},
		Action: &routev3.Route_Route{Route: &routev3.RouteAction{
			ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: cluster},
		}},
	}
}

func respond(name, prefix string, status uint32) *routev3.Route {
	route := forward(name, prefix, "")
	route.Action = &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: status}}
	return route
}

func TestRules(t *testing.T) {
	pathCheck := respond(generated.AmbiguousPathRoute, "/;", 400)
	respelled := forward("admin", "", "staff")
	respelled.Match.PathSpecifier = &routev3.RouteMatch_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: "/admin;.*"}}
	routes := []*routev3.Route{
		respond(generated.ChallengeRoute, "/.well-known/", 200),
		pathCheck,
		forward("admin", "/admin", "staff"),
		pathCheck, // it does not split the rule
		respelled,
		pathCheck,
		respond("split", "/split", 500),
		forward("split", "/split", "web"),
		respond("invalid", "/invalid", 500),
		respond("gone", "/", 410),
	}
	body := encoded.Marshal(&routev3.VirtualHost{Name: "shop", Routes: routes})

	generatedHost := Host{Body: body, Generated: true}
	var got []string
	for rule := range NewReader(nil, nil).Rules(generatedHost) {
		got = append(got, fmt.Sprintln(rule.LogName, rule.Match.GetPrefix(), rule.Kind, rule.Backends, len(rule.Routes), rule.StatName))
	}
	want := []string{
		fmt.Sprintln("admin /admin", Forward, "[{staff 1}] 1 shop.route.admin"),
		fmt.Sprintln("split /split", Forward, "[{web 1}] 2 shop.route.split"),
		fmt.Sprintln("invalid /invalid", Invalid, "[] 1 "),
		fmt.Sprintln("gone /", FixedResponse, "[] 1 "),
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if checks := encoded.All(generatedHost.PathChecks(), encoded.HostRoutes); len(checks) != 3 {
		t.Errorf("%d path checks, want 3", len(checks))
	}

	raw := Host{Body: body}
	rules := slices.Collect(NewReader(nil, nil).Rules(raw))
	if len(rules) != len(routes) || rules[8].Kind != FixedResponse || raw.PathChecks() != nil {
		t.Errorf("the conventions of the translator apply to a raw host, which has %d rules", len(rules))
	}
}

// indirectResources has one rule, which its listener reaches through ECDS, SRDS, RDS and VHDS in a row.
func indirectResources(t testing.TB) []*fsmpb.Resource {
	t.Helper()
	ads := &corev3.ConfigSource{ConfigSourceSpecifier: &corev3.ConfigSource_Ads{Ads: &corev3.AggregatedConfigSource{}}}
	scopes := &hcmv3.ScopedRoutes{
		RdsConfigSource: ads,
		ConfigSpecifier: &hcmv3.ScopedRoutes_ScopedRds{ScopedRds: &hcmv3.ScopedRds{ScopedRdsConfigSource: ads}},
	}
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{
		StatPrefix:     "http:80",
		RouteSpecifier: &hcmv3.HttpConnectionManager_ScopedRoutes{ScopedRoutes: scopes},
	})
	if err != nil {
		t.Fatal(err)
	}
	filter := &listenerv3.Filter{
		Name:       "manager",
		ConfigType: &listenerv3.Filter_ConfigDiscovery{ConfigDiscovery: &corev3.ExtensionConfigSource{ConfigSource: ads}},
	}
	resource := func(name string, m proto.Message) *fsmpb.Resource {
		return &fsmpb.Resource{TypeUrl: fsm.TypePrefix + string(proto.MessageName(m)), Name: name, Body: encoded.Marshal(m)}
	}
	host := func(cluster string) proto.Message {
		return &routev3.VirtualHost{Name: "shop", Routes: []*routev3.Route{forward("all", "/", cluster)}}
	}
	return []*fsmpb.Resource{
		resource("in", &listenerv3.Listener{DefaultFilterChain: &listenerv3.FilterChain{Filters: []*listenerv3.Filter{filter}}}),
		resource("manager", &corev3.TypedExtensionConfig{TypedConfig: manager}),
		resource("eu", &routev3.ScopedRouteConfiguration{Name: "eu", RouteConfigurationName: "main"}),
		resource("main", &routev3.RouteConfiguration{Name: "main", Vhds: &routev3.Vhds{ConfigSource: ads}}),
		resource("main/shop", host("web")),
		resource("main/other/shop", host("of another table")),
	}
}

// readAll returns the backends of all rules, and the reasons why others cannot be reached.
func readAll(r *Reader) (backends []Backend, gaps []error) {
	for l := range r.Listeners() {
		for _, e := range r.Entrances(l) {
			r.DecodeChain(e.Chains[0])
			gaps = append(gaps, e.Chains[0].Err)
			for table := range r.Tables(e) {
				gaps = append(gaps, table.Err, table.OnDemandErr)
				for host := range r.Hosts(table) {
					for rule := range r.Rules(host) {
						backends = append(backends, rule.Backends...)
					}
				}
			}
		}
	}
	return backends, gaps
}

func TestLimitEndsTheWork(t *testing.T) {
	rev := fsm.NewRevision(&fsmpb.Revision{}, indirectResources(t))
	errLimit := errors.New("too much work")
	for allowed := 0; ; allowed++ {
		calls := 0
		r := NewReader(rev, func(int) error {
			if calls++; calls > allowed {
				return errLimit
			}
			return nil
		})
		backends, gaps := readAll(r)
		if calls > allowed {
			if calls != allowed+1 || !errors.Is(r.Err(), errLimit) {
				t.Fatalf("%d calls of %d, and the error is %v", calls, allowed, r.Err())
			}
			continue
		}
		if err := errors.Join(append(gaps, r.Err())...); err != nil || !slices.Equal(backends, []Backend{{"web", 1}}) {
			t.Fatalf("the backends are %v: %v", backends, err)
		}
		return
	}
}

func TestMissingResources(t *testing.T) {
	for _, missing := range []string{fsm.TypeExtension, fsm.TypeRoute} {
		resources := slices.DeleteFunc(indirectResources(t), func(res *fsmpb.Resource) bool { return res.TypeUrl == missing })
		backends, gaps := readAll(NewReader(fsm.NewRevision(&fsmpb.Revision{}, resources), nil))
		if backends != nil || !errors.Is(errors.Join(gaps...), ErrNotStored) {
			t.Errorf("without %s: %v, %v", missing, backends, gaps)
		}
	}
}

func TestStatsOfDiscoveredManager(t *testing.T) {
	resources := indirectResources(t)
	l := NewReader(fsm.NewRevision(&fsmpb.Revision{}, resources), nil).Listener(resources[0])
	if got := l.Chains[0].Stats(); got != (ChainStats{"http", "http_80"}) {
		t.Errorf("got %+v", got)
	}
}

func TestStoredHostsOfAPIListener(t *testing.T) {
	table := &routev3.RouteConfiguration{VirtualHosts: []*routev3.VirtualHost{{Name: "greeter"}}}
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{
		RouteSpecifier: &hcmv3.HttpConnectionManager_RouteConfig{RouteConfig: table},
	})
	if err != nil {
		t.Fatal(err)
	}
	body := encoded.Marshal(&listenerv3.Listener{ApiListener: &listenerv3.ApiListener{ApiListener: manager}})
	hosts := StoredHosts(&fsmpb.Resource{TypeUrl: fsm.TypeListener, Body: body})
	if len(hosts) != 1 || hosts[0].Name() != "greeter" {
		t.Errorf("got %+v", hosts)
	}
}

// FuzzReader replaces one resource, which must never cause a panic.
func FuzzReader(f *testing.F) {
	resources := indirectResources(f)
	for i, res := range resources {
		f.Add(uint(i), res.Body[:len(res.Body)/2])
	}
	f.Fuzz(func(_ *testing.T, i uint, body []byte) {
		old := resources[i%uint(len(resources))]
		replaced := append(slices.Clip(resources), &fsmpb.Resource{TypeUrl: old.TypeUrl, Name: old.Name, Body: body})
		readAll(NewReader(fsm.NewRevision(&fsmpb.Revision{}, replaced), nil))
		for _, host := range StoredHosts(replaced[len(resources)]) {
			_ = slices.Collect(host.Summaries())
		}
	})
}
