package sitecheck_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	listenerv3 "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/cluster/rollout"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/revision/impact"
	"github.com/org/envoy-control-plane/internal/traffic"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
	"github.com/org/envoy-control-plane/internal/traffic/sitecheck"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

const (
	tenant, fleet = "default", "edge"
	tick          = 500 * time.Millisecond
)

// route is a rule whose backend's name says how it responds (see world.backends). Like a generated
// one, it is named by its position in its site.
type route struct{ site, path, backend string }

// visitors send requests for one rule.
type visitors struct {
	site, path string
	rate       func(elapsed time.Duration) float64
	// outcome is what a working backend responds.
	outcome journal.Outcome
	// proxies limits them to the first few.
	proxies  int
	duration time.Duration
	// isScanner marks the visitors who have replaced the usual ones.
	isScanner bool
}

func steady(rate float64) func(time.Duration) float64 {
	return func(time.Duration) float64 { return rate }
}

type counter struct {
	name   string
	metric traffic.Metric
}

type proxy struct {
	id       string
	revision uint64
	// ackAt is when it applies its assigned revision, and reportAt when it next reports.
	ackAt, reportAt time.Time
	node            int
	stream          *traffic.Stream
	counters        map[counter]float64
	silent          bool // it sends no log
}

// world runs the real state machine, rollout driver, traffic stores and checker of three nodes in
// simulated time, with a model of the proxies and their visitors.
type world struct {
	t     testing.TB
	rand  *rand.Rand
	began time.Time
	state atomic.Pointer[fsm.State]
	// spans counts the spans in the checker's queries.
	spans   atomic.Int64
	resign  func()
	checker *sitecheck.Checker

	// canProbe is false for proxies under older agents, and probes counts the probes.
	canProbe atomic.Bool
	probes   atomic.Int64

	// translator is the translator's version, or "" for a fleet without documents.
	translator string
	// hasSiteDocument means that a document changes together with the routes.
	hasSiteDocument bool

	configs  map[uint64][]route
	backends map[string]journal.Outcome
	recovers map[string]time.Time // when a backend starts to work
	visitors []visitors
	// errorShare of the requests fail in any backend, and lossShare of the reports are lost.
	errorShare, lossShare float64
	ackDelay              time.Duration
	// commitTime is how long a verdict of the checker takes to reach the log, so that writes can overtake it.
	commitTime time.Duration

	mu      sync.Mutex
	driver  *rollout.Driver
	nodes   [3]*traffic.Store // nil while down
	proxies []*proxy
	logged  int // failures of the rule for "/" that addCoincidence can cause
}

func newWorld(t testing.TB, seed uint64, proxies int, routes ...route) *world {
	t.Helper()
	w := newEmptyWorld(t, seed, proxies, fsm.SupportedLevel)
	w.apply(routes...)
	return w
}

// newEmptyWorld returns a world whose fleet has no revision.
func newEmptyWorld(t testing.TB, seed uint64, proxies int, level uint32) *world {
	t.Helper()
	w := &world{
		t: t, rand: rand.New(rand.NewPCG(seed, 1)), began: time.Now(), configs: map[uint64][]route{}, resign: func() {},
		recovers: map[string]time.Time{},
		backends: map[string]journal.Outcome{
			"closed": journal.Unreachable, "closed too": journal.Unreachable, "500": journal.Failed, "404": journal.Misdirected,
			"401": journal.Refused, "grpc": journal.Hidden, "hangs": journal.Abandoned,
		},
	}
	w.state.Store(fsm.New())
	w.elect()
	t.Cleanup(func() { w.resign() })
	w.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: level,
	}}})
	w.configure(nil)
	for i := range w.nodes {
		w.startNode(i)
	}
	for i := range proxies {
		p := &proxy{id: fmt.Sprint("p", i)}
		w.restart(p)
		w.proxies = append(w.proxies, p)
		w.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "n", NodeStart: 1, Batch: uint64(i + 1), Reports: []*fsmpb.ProxyReport{{
				Tenant: tenant, Id: p.id, Stream: 1,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: fleet}},
			}},
		}}})
	}
	return w
}

// elect replaces the leader with one that knows only the state.
func (w *world) elect() {
	w.resign()
	log := slog.New(slog.DiscardHandler)
	checker, driver := sitecheck.New(log, w), rollout.New(log, w)
	checker.Probes, checker.PlanRevert = w, w.planRevert
	w.checker = checker
	driver.BeforeStable, w.driver = checker, driver
	driver.Protects = impact.Protects
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { _ = checker.Run(ctx) })
	running.Go(func() { _ = driver.Run(ctx) })
	w.resign = func() {
		cancel()
		running.Wait()
	}
}

func (w *world) startNode(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	registry := prometheus.NewRegistry()
	w.nodes[i] = traffic.NewStore(registry)
	w.nodes[i].Journal = journal.New(w.State, registry)
}

func (w *world) killNode(i int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.nodes[i] = nil
	for _, p := range w.proxies {
		if p.node == i {
			p.node, p.stream = (i+1)%len(w.nodes), nil
		}
	}
}

func (w *world) restart(p *proxy) {
	p.node, p.stream, p.counters = w.rand.IntN(len(w.nodes)), nil, map[counter]float64{}
	p.reportAt = time.Now().Add(w.upTo(10 * time.Second))
}

func (w *world) upTo(d time.Duration) time.Duration {
	return time.Duration(w.rand.Int64N(int64(d) + 1))
}

func (w *world) State() *fsm.State { return w.state.Load() }

func (*world) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (w *world) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if verdicts := c.GetStepRollouts().GetVerdicts(); len(verdicts) > 0 && verdicts[0].Sites != nil {
		time.Sleep(w.commitTime)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	st, results, events := w.State().Apply(w.State().Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	checked := 0
	for r := range st.Rollouts(tenant, fleet) {
		if checked == maxChecked && !mayEndOldRollouts(c) {
			break
		}
		checked++
		old, _ := w.State().Rollout(tenant, fleet, r.To)
		if err := rolloutstate.CheckTransition(old, r); err != nil {
			w.t.Errorf("%v\ncommand: %v\nbefore: %v\nafter: %v", err, c, old, r)
		}
	}
	w.state.Store(st)
	w.driver.Applied(st, events)
	return results[0], nil
}

func (w *world) Gather(_ context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	time.Sleep(min(tick/3, time.Duration(q.GetRollout().WaitMs)*time.Millisecond))
	w.mu.Lock()
	defer w.mu.Unlock()
	a := &fsmpb.RolloutAnswer{}
	for _, p := range w.proxies {
		if w.assigned(p) != q.GetRollout().Revision {
			continue
		}
		state := fsmpb.ProxySync_PENDING
		if p.revision == q.GetRollout().Revision {
			state = fsmpb.ProxySync_SYNCED
			a.Synced++
		}
		a.Proxies++
		a.Canaries = append(a.Canaries, &fsmpb.ProxySync{Proxy: p.id, State: state, Revision: p.revision, AppliedMs: 1000})
	}
	a.Pending = a.Proxies - a.Synced
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Rollout{Rollout: a}}}, nil
}

func (w *world) GatherTraffic(_ context.Context, q *trafficpb.Query) (answers []*trafficpb.Answer, failed map[string]error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.spans.Add(int64(len(q.Spans)))
	for _, n := range w.nodes {
		if n == nil {
			failed = map[string]error{"node": errors.New("it is down")}
		} else {
			answers = append(answers, &trafficpb.Answer{Fleets: n.Answer(q, time.Now()), Evidence: n.Journal.Answer(q, time.Now())})
		}
	}
	return answers, failed
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) do(c *fsmpb.Command) *fsmpb.Result {
	w.t.Helper()
	result, err := w.Propose(w.t.Context(), c)
	w.check(err)
	w.check(fsm.ResultError(result))
	return result
}

func (w *world) configure(settings *fsmpb.FleetSettings) {
	w.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: tenant, Name: fleet, Settings: settings}}})
}

// apply replaces the fleet's routes, which must be grouped by site, and returns the revision.
func (w *world) apply(routes ...route) uint64 {
	return w.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: w.changeTo(routes)}}).Revision
}

// routesOf decodes what changeTo has encoded.
func (w *world) routesOf(rev *fsm.Revision) (routes []route) {
	res, _ := rev.Resource(fsm.TypeRoute, "x")
	config := &routev3.RouteConfiguration{}
	w.check(proto.Unmarshal(res.GetBody(), config))
	for _, host := range config.VirtualHosts {
		for _, r := range host.Routes {
			routes = append(routes, route{host.Name, r.Match.GetPath(), cmp.Or(backendOf(r.GetRoute()), "maintenance")})
		}
	}
	return routes
}

func (w *world) changeTo(routes []route) *fsmpb.ChangeFleet {
	config, host := &routev3.RouteConfiguration{Name: "x"}, &routev3.VirtualHost{}
	for _, r := range routes {
		if host.Name != r.site {
			host = &routev3.VirtualHost{Name: r.site, Domains: []string{r.site}}
			config.VirtualHosts = append(config.VirtualHosts, host)
		}
		name := strconv.Itoa(len(host.Routes))
		x := &routev3.Route{
			Name: name, StatPrefix: name, Match: &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Path{Path: r.path}},
			Action: &routev3.Route_Route{Route: &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: r.backend}}},
		}
		if strings.HasPrefix(r.backend, canary) {
			x.Action = &routev3.Route_Route{Route: splitAction(r.backend)}
		}
		if r.backend == "maintenance" {
			x.Action = &routev3.Route_DirectResponse{DirectResponse: &routev3.DirectResponseAction{Status: 503}}
		}
		host.Routes = append(host.Routes, x)
	}
	manager, err := anypb.New(&hcmv3.HttpConnectionManager{RouteSpecifier: &hcmv3.HttpConnectionManager_Rds{Rds: &hcmv3.Rds{RouteConfigName: "x"}}})
	w.check(err)
	listener := &listenerv3.Listener{Name: "x", FilterChains: []*listenerv3.FilterChain{{
		Filters: []*listenerv3.Filter{{ConfigType: &listenerv3.Filter_TypedConfig{TypedConfig: manager}}},
	}}}
	tls, err := anypb.New(&tlsv3.UpstreamTlsContext{})
	w.check(err)
	socket := &corev3.TransportSocket{ConfigType: &corev3.TransportSocket_TypedConfig{TypedConfig: tls}}
	change := &fsmpb.ChangeFleet{Tenant: tenant, Fleet: fleet, Force: true}
	for id, m := range map[[2]string]proto.Message{
		{fsm.TypeRoute, "x"}: config, {fsm.TypeListener, "x"}: listener,
		{fsm.TypeCluster, "old"}: &clusterv3.Cluster{Name: "old"}, {fsm.TypeCluster, "tls"}: &clusterv3.Cluster{TransportSocket: socket},
	} {
		body, err := proto.Marshal(m)
		w.check(err)
		change.Upsert = append(change.Upsert, &fsmpb.Resource{TypeUrl: id[0], Name: id[1], Body: body, Hash: fsm.ResourceHash(body, nil, 0)})
	}
	if w.hasSiteDocument {
		body := fmt.Append(nil, routes)
		document := &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: "HTTPRoute/default/x", Body: body, Hash: fsm.ResourceHash(body, nil, 0)}
		change.Translated = true
		change.Upsert = append(change.Upsert, document)
	}
	if w.translator != "" {
		w.addTranslation(change)
	}
	return change
}

func (w *world) rollout(revision uint64) *fsmpb.Rollout {
	r, _ := w.State().Rollout(tenant, fleet, revision)
	return r
}

// await runs until a rollout's check has a result.
func (w *world) await(revision uint64) *fsmpb.Rollout {
	w.t.Helper()
	for w.rollout(revision).Sites.Result == fsmpb.SiteCheck_PENDING {
		if time.Since(w.began) > time.Hour {
			w.t.Fatalf("no result: %v", w.rollout(revision))
		}
		w.run(tick)
	}
	return w.rollout(revision)
}

func (w *world) assigned(p *proxy) uint64 {
	row, _ := w.State().Proxy(tenant, p.id)
	return w.State().Delivery(tenant, fleet).RevisionFor(p.id, fsm.Place(tenant, fleet, p.id), row)
}

func (w *world) run(d time.Duration) {
	for range d / tick {
		time.Sleep(tick + 1) // never at the same instant as the leader, which keeps runs repeatable
		w.mu.Lock()
		for _, v := range w.visitors {
			for due := v.rate(time.Since(w.began))*tick.Seconds() - w.rand.ExpFloat64(); due > 0; due -= w.rand.ExpFloat64() {
				w.serve(w.proxies[w.rand.IntN(cmp.Or(v.proxies, len(w.proxies)))], v)
			}
		}
		for _, p := range w.proxies {
			w.sync(p)
			w.report(p)
		}
		w.mu.Unlock()
	}
}

func (w *world) sync(p *proxy) {
	revision := w.assigned(p)
	if revision == p.revision {
		return
	}
	if p.ackAt.IsZero() {
		p.ackAt = time.Now().Add(w.upTo(w.ackDelay))
	}
	if !time.Now().Before(p.ackAt) {
		p.revision, p.ackAt = revision, time.Time{}
	}
	if r, _ := w.State().Revision(tenant, fleet, revision); w.configs[revision] == nil {
		w.configs[revision] = w.routesOf(r)
	}
}

func (w *world) serve(p *proxy, v visitors) {
	routes := w.configs[p.revision]
	i := slices.IndexFunc(routes, func(r route) bool { return r.site == v.site && r.path == v.path })
	if i < 0 || routes[i].backend == "maintenance" {
		return
	}
	name := strconv.Itoa(i - slices.IndexFunc(routes, func(r route) bool { return r.site == v.site }))
	outcome := cmp.Or(w.outcomeOf(p, w.choose(routes[i].backend)), v.outcome)
	if outcome == journal.Success && w.rand.Float64() < w.errorShare {
		outcome = journal.Failed
	}
	metrics := [journal.Outcomes]traffic.Metric{
		journal.Success: traffic.Responses2xx, journal.Hidden: traffic.Responses2xx, journal.Refused: traffic.Responses4xx,
		journal.Misdirected: traffic.Responses4xx, journal.Unreachable: traffic.Responses5xx, journal.Failed: traffic.Responses5xx,
	}
	if metrics[outcome] != 0 {
		p.counters[counter{v.site + ".route." + name, metrics[outcome]}]++
	}
	// A proxy's log and metrics can go to different nodes.
	if n := w.nodes[(p.node+1)%len(w.nodes)]; outcome != journal.Success && !p.silent && n != nil {
		if v.path == "/" && outcome != v.outcome || v.isScanner {
			w.logged++
		}
		source := journal.Source{Journal: n.Journal, Tenant: tenant, Fleet: fleet, Proxy: p.id}
		source.Log([]journal.Count{{Name: journal.LogName(v.site, name), Outcome: outcome, N: 1, Reason: "the reason", Duration: v.duration}}, time.Now())
	}
}

func (w *world) report(p *proxy) {
	if time.Now().Before(p.reportAt) {
		return
	}
	p.reportAt = p.reportAt.Add(10 * time.Second)
	if w.rand.Float64() < w.lossShare || w.nodes[p.node] == nil {
		return
	}
	if p.stream == nil {
		p.stream = w.nodes[p.node].Open(tenant, fleet, p.id)
	}
	samples := make([]traffic.Sample, 0, len(p.counters))
	for c, n := range p.counters {
		samples = append(samples, traffic.Sample{Kind: traffic.Route, Metric: c.metric, Name: []byte(c.name), Value: n})
	}
	p.stream.Add(samples, time.Now().UnixMilli(), time.Now())
}

// maxChecked is the number of a fleet's newest rollouts whose phases are checked after a frequent command.
// A busy fleet has thousands.
const maxChecked = 20

// mayEndOldRollouts is false for a write and for the verdict that advances a rollout.
func mayEndOldRollouts(c *fsmpb.Command) bool {
	verdicts := c.GetStepRollouts().GetVerdicts()
	advances := len(verdicts) == 1 && verdicts[0].Action == fsmpb.RolloutVerdict_ADVANCE
	return c.GetChangeFleet() == nil && !advances
}
