package sources

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outbound"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// fake is a cluster of one node, which leads while follow runs, and applies commands at once. Its registries answer what the test
// says.
type fake struct {
	t testing.TB

	mu        sync.Mutex
	state     *fsm.State
	driver    *Driver
	has       map[string]map[string]int // by source and service: how many endpoints; -1: no answer
	down      map[string]error          // by source
	late      string                    // why changes come late
	changed   chan struct{}             // closed when has or down change
	proposals int

	results  map[string]registry.Answer // by service; see report
	failOver func()                     // see scenario
}

func newFake(t testing.TB) *fake {
	f := &fake{t: t, state: fsm.New(), has: map[string]map[string]int{}, down: map[string]error{}, changed: make(chan struct{})}
	f.results = map[string]registry.Answer{}
	f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelSources}}})
	return f
}

func (f *fake) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (f *fake) State() *fsm.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fake) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	f.mu.Lock()
	next, results, events := f.state.Apply(f.state.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	f.state = next
	f.proposals++
	driver := f.driver
	f.mu.Unlock()
	if driver != nil && len(events) > 0 {
		driver.Applied(next, events)
	}
	return results[0], fsm.ResultError(results[0])
}

func (f *fake) do(c *fsmpb.Command) {
	f.t.Helper()
	if _, err := f.Propose(context.Background(), c); err != nil {
		f.t.Fatalf("%v: %v", c, err)
	}
}

// put makes a source of some services.
func (f *fake) put(name, kind string, services ...string) {
	f.t.Helper()
	spec := &fsmpb.SourceSpec{Kind: kind, Address: name}
	for _, s := range services {
		spec.Services = append(spec.Services, &fsmpb.SourceService{Name: s})
	}
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutSource{PutSource: &fsmpb.PutSource{Tenant: "default", Name: name, Spec: spec}}})
}

func (f *fake) release(name string) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_ReleaseSource{ReleaseSource: &fsmpb.ReleaseSource{Tenant: "default", Name: name}}})
}

// say sets how many endpoints of a service a source has.
func (f *fake) say(source, service string, n int) {
	f.change(func() {
		if f.has[source] == nil {
			f.has[source] = map[string]int{}
		}
		f.has[source][service] = n
	})
}

func (f *fake) breakDown(source string, err error) { f.change(func() { f.down[source] = err }) }

func (f *fake) change(how func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	how()
	close(f.changed)
	f.changed = make(chan struct{})
}

type fakeRegistry struct {
	*fake
	registry.Target
}

func (r fakeRegistry) Follow(ctx context.Context, tell func(...registry.Answer)) error {
	for {
		r.mu.Lock()
		answers := slices.Collect(maps.Values(r.results))
		name := r.Spec.Address
		for service, n := range r.has[name] {
			a := registry.Answer{Service: service, Late: r.late}
			if n < 0 {
				a.Err = errors.New("no answer")
			}
			for i := range n {
				a.Endpoints = append(a.Endpoints, registry.Endpoint{Address: netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, name[0], service[0], byte(i)}), 80)})
			}
			answers = append(answers, a)
		}
		changed, err := r.changed, r.down[name]
		r.mu.Unlock()
		if err != nil {
			return err
		}
		tell(answers...)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// lead follows the sources until stop is called.
func (f *fake) lead() (stop func()) {
	d := New(Options{
		Log: slog.New(slog.DiscardHandler), Cluster: f, Guard: outbound.New(nil, nil), Registry: prometheus.NewRegistry(),
		Open: func(t registry.Target) (registry.Registry, error) { return fakeRegistry{f, t}, nil },
	})
	f.mu.Lock()
	f.driver = d
	f.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := d.Run(ctx); err != nil {
			f.t.Error(err)
		}
	}()
	return func() { cancel(); <-done }
}

func (f *fake) count(service string) int {
	e, _ := f.State().Endpoints("default", service)
	return fsm.CountEndpoints(e.GetBody())
}

// settled waits until nothing is under way, and checks how many endpoints a service has.
func (f *fake) settled(service string, want int) {
	f.t.Helper()
	time.Sleep(2 * time.Second) // in the time of synctest
	synctest.Wait()
	if got := f.count(service); got != want {
		f.t.Fatalf("%s has %d endpoints, want %d; %v", service, got, want, f.status("a"))
	}
}

func (f *fake) status(source string) *fsmpb.SourceStatus {
	row, _ := f.State().Source("default", source)
	return row.GetStatus()
}

func TestFollow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.put("a", "consul", "api", "web")
		f.say("a", "web", 3)
		f.say("a", "api", 1)
		stop := f.lead()
		f.settled("web", 3)
		f.say("a", "web", 2)
		f.settled("web", 2)
		stop()

		// A new leader that hears nothing new writes nothing.
		before := f.proposals
		stop = f.lead()
		f.settled("web", 2)
		if f.proposals != before {
			t.Errorf("%d proposals", f.proposals-before)
		}
		// A change of the source begins anew.
		f.put("a", "consul", "web")
		f.settled("web", 2)
		f.settled("api", 0)
		stop()

		// Nothing is removed before the registry has answered completely.
		f.put("a", "consul", "api", "web")
		f.say("a", "web", 1)
		f.change(func() { delete(f.has["a"], "api") })
		stop = f.lead()
		f.settled("web", 2)
		f.say("a", "api", -1)
		f.settled("web", 1)
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FAILING || s.Detail != "api: no answer" {
			t.Errorf("the status is %v", s)
		}
		stop()
	})
}

func TestLateChanges(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		f.late = "changes come late"
		f.put("a", "consul", "api", "web")
		f.say("a", "web", 3)
		f.say("a", "api", 1)
		stop := f.lead()
		defer stop()
		f.settled("web", 3)
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FOLLOWING || s.Detail != "changes come late (2 of 2 services)" {
			t.Errorf("the status is %v", s)
		}
		before := f.proposals
		if f.settled("web", 3); f.proposals != before {
			t.Error("it is written again")
		}
	})
}

func TestEmptyAnswers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		defer f.lead()()
		f.put("a", "consul", "web")
		f.say("a", "web", 3)
		f.settled("web", 3)
		f.say("a", "web", 0)
		f.settled("web", 3)
		if s := f.status("a").GetServices(); len(s) != 1 || s[0].State != fsmpb.SourceServiceStatus_EMPTY {
			t.Errorf("the status is %v", s)
		}
		time.Sleep(24 * time.Hour)
		f.settled("web", 3)
		// Another source has some: this one need not be kept.
		f.put("b", "consul", "web")
		f.say("b", "web", 1)
		f.settled("web", 1)
		f.say("b", "web", 0)
		f.settled("web", 1)
		f.release("b")
		f.settled("web", 0)

		// Where addresses are used again, endpoints go after ten minutes.
		f.put("c", "kubernetes", "pods")
		f.say("c", "pods", 3)
		f.settled("pods", 3)
		f.say("c", "pods", 0)
		time.Sleep(9 * time.Minute)
		f.settled("pods", 3)
		time.Sleep(time.Minute)
		f.settled("pods", 0)
	})
}

func TestHeldSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		defer f.lead()()
		f.put("a", "consul", "api", "web")
		f.say("a", "web", 10)
		f.say("a", "api", 10)
		f.settled("web", 10)
		f.change(func() { f.has["a"]["web"], f.has["a"]["api"] = 1, 1 })
		f.settled("web", 10)
		if s := f.status("a"); s.State != fsmpb.SourceStatus_HELD || len(s.Services) != 2 {
			t.Errorf("the status is %v", s)
		}
		f.change(func() { f.has["a"]["web"], f.has["a"]["api"] = 11, 10 })
		f.settled("web", 11)
		if s := f.status("a"); s.State != fsmpb.SourceStatus_FOLLOWING || s.Services != nil {
			t.Errorf("the status is %v", s)
		}
		f.change(func() { f.has["a"]["web"], f.has["a"]["api"] = 1, 1 })
		f.settled("api", 10)
		f.release("a")
		f.settled("api", 1)
	})
}

func TestFailingSource(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f := newFake(t)
		defer f.lead()()
		f.breakDown("a", errors.New("connection refused"))
		f.put("a", "consul", "web")
		f.settled("web", 0)
		if s := f.status("a"); s.GetState() != fsmpb.SourceStatus_FAILING || s.GetDetail() != "connection refused" {
			t.Errorf("the status is %v", s)
		}
		f.say("a", "web", 3)
		f.breakDown("a", nil)
		time.Sleep(maxRetry)
		f.settled("web", 3)
		f.breakDown("a", errors.New("connection refused"))
		time.Sleep(time.Hour)
		f.settled("web", 3)
		f.say("a", "web", 4)
		f.breakDown("a", nil)
		time.Sleep(maxRetry)
		f.settled("web", 4)
		if s := f.status("a"); s.GetState() != fsmpb.SourceStatus_FOLLOWING || s.GetDetail() != "" {
			t.Errorf("the status is %v", s)
		}
	})
}

// TestRandomSources lets two sources say anything, while leaders change. A service never loses its last endpoints, and in the end
// has what the sources say, as far as these can be believed.
func TestRandomSources(t *testing.T) {
	t.Parallel()
	schedules := short.Tiers{Full: 30, Soak: 2100}
	for seed := range schedules.Seeds(t) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				random := rand.New(rand.NewPCG(seed, 0))
				f, services := newFake(t), []string{"api", "web"}
				for _, source := range []string{"a", "b"} {
					f.put(source, "consul", services...)
					for _, s := range services {
						f.say(source, s, 1+random.IntN(12))
					}
				}
				stop := f.lead()
				f.settled("web", f.has["a"]["web"]+f.has["b"]["web"])
				for range 50 {
					source, service := []string{"a", "b"}[random.IntN(2)], services[random.IntN(2)]
					switch random.IntN(8) {
					case 0:
						stop()
						stop = f.lead()
					case 1:
						f.breakDown(source, errors.New("down"))
					case 2:
						f.breakDown(source, nil)
					default:
						f.say(source, service, random.IntN(14)-1)
					}
					time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
					synctest.Wait()
					for _, s := range services {
						if f.count(s) == 0 {
							t.Fatalf("%s has lost all endpoints", s)
						}
					}
				}
				for _, source := range []string{"a", "b"} {
					f.breakDown(source, nil)
					for _, s := range services {
						f.say(source, s, 20)
					}
				}
				time.Sleep(2 * maxRetry)
				f.settled("web", 40)
				f.settled("api", 40)
				stop()
			})
		})
	}
}

// TestUnusableEndpoints: a source cannot send the requests of proxies to their own machines.
func TestUnusableEndpoints(t *testing.T) {
	t.Parallel()
	networks, err := outbound.ParseNetworks([]string{"10.0.0.0/8", "127.0.0.1/32:8500"})
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{driver: &Driver{Options: Options{Guard: outbound.New(networks, nil)}}}
	for text, want := range map[string]string{
		"10.0.0.1:80 192.0.2.1:80":                   "10.0.0.1:80 192.0.2.1:80",
		"10.0.0.1:80 127.0.0.1:9901":                 "10.0.0.1:80",
		"127.0.0.1:8500":                             "127.0.0.1:8500",
		"127.0.0.1:9901 [::1]:9901":                  "",
		"169.254.169.254:80 [fe80::1]:80 0.0.0.0:80": "",
	} {
		var all []registry.Endpoint
		for _, a := range strings.Fields(text) {
			all = append(all, registry.Endpoint{Address: netip.MustParseAddrPort(a)})
		}
		var got []string
		usable := f.usable(registry.Answer{Endpoints: all})
		err := usable.Err
		for _, e := range usable.Endpoints {
			got = append(got, e.Address.String())
		}
		if !slices.Equal(got, strings.Fields(want)) || (err != nil) != (want == "") {
			t.Errorf("%s gives %v, %v", text, got, err)
		}
	}
}
