package rollout

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// fake is a cluster of one node, which always leads and applies commands at once. answers says how
// each proxy takes a revision; without an entry it accepts.
type fake struct {
	t       *testing.T
	driver  *Driver
	mu      sync.Mutex
	state   *fsm.State
	depose  func() // another node leads from now on
	answers map[string]*fsmpb.ProxySync
	// step and rest are what the proxies have served.
	step, rest *fsmpb.Served
	// failed are the nodes that do not respond.
	failed map[string]error
	// queries counts the calls of Gather.
	queries atomic.Int64
}

func (f *fake) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (f *fake) State() *fsm.State {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state
}

func (f *fake) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	f.mu.Lock()
	next, results, events := f.state.Apply(f.state.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	f.state = next
	driver := f.driver
	f.mu.Unlock()
	if events == nil {
		events = []*fsmpb.Event{}
	}
	driver.Applied(next, events)
	if err := fsm.ResultError(results[0]); err != nil {
		f.t.Errorf("%v: %v", c, err)
	}
	return results[0], nil
}

func (f *fake) Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	f.queries.Add(1)
	a := &fsmpb.RolloutAnswer{Step: f.step, Rest: f.rest}
	st, d := f.State(), f.State().Delivery("default", "edge")
	f.mu.Lock()
	answers := maps.Clone(f.answers)
	f.mu.Unlock()
	for p := range st.ProxiesOf("default", "edge") {
		if len(p.Streams) > 0 && slices.Contains(q.GetRollout().Canaries, p.Id) {
			synced := &fsmpb.ProxySync{Proxy: p.Id, State: fsmpb.ProxySync_SYNCED}
			x := proto.CloneOf(cmp.Or(answers[p.Id], synced))
			x.AppliedMs = settleTime.Milliseconds()
			a.Canaries = append(a.Canaries, x)
		}
		if len(p.Streams) == 0 || d.RevisionFor(p.Id, fsm.Place(p.Tenant, p.Fleet, p.Id), p) != q.GetRollout().Revision || slices.Contains(q.GetRollout().Without, p.Id) {
			continue
		}
		a.Proxies++
		switch x := answers[p.Id]; x.GetState() {
		case fsmpb.ProxySync_PENDING:
			a.Pending, a.Others = a.Pending+1, append(a.Others, x)
		case fsmpb.ProxySync_REJECTED:
			a.Rejected, a.Others = a.Rejected+1, append(a.Others, x)
		default:
			a.Synced++
		}
	}
	if a.Pending > 0 {
		wait := time.Duration(q.GetRollout().WaitMs) * time.Millisecond
		if a.Rejected > 0 {
			wait = min(wait, time.Millisecond) // a node reports a rejection without waiting
		}
		select {
		case <-ctx.Done():
		case <-time.After(wait):
		}
	}
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Rollout{Rollout: a}}}, f.failed
}

func (f *fake) do(c *fsmpb.Command) {
	f.t.Helper()
	_, _ = f.Propose(f.t.Context(), c)
	synctest.Wait()
}

func (f *fake) change(body string) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{
		{TypeUrl: fsm.TypeListener, Name: "l", Body: []byte(body), Hash: fsm.ResourceHash([]byte(body), nil, 0)},
	}}}})
}

// connect reports these proxies as connected, with the batch number.
func (f *fake) report(batch uint64, reports ...*fsmpb.ProxyReport) {
	f.t.Helper()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{Node: "n", NodeStart: 1, Batch: batch, Reports: reports}}})
}

func (f *fake) rollout() *fsmpb.Rollout {
	r, _ := f.State().Rollout("default", "edge", 0)
	return r
}

// driven runs a test in simulated time with a driver and a fleet of five proxies, whose revision 1 is
// stable.
func driven(t *testing.T, test func(t *testing.T, f *fake)) {
	t.Helper()
	t.Parallel()
	drivenAt(t, fsm.SupportedLevel, test)
}

func drivenAt(t *testing.T, level uint32, test func(t *testing.T, f *fake)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		f := &fake{t: t, state: fsm.New(), answers: map[string]*fsmpb.ProxySync{}}
		f.driver = New(slog.New(slog.DiscardHandler), f)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
			Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: level,
		}}})
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "edge"}}})
		f.change("1") // before anybody leads, and before there is a proxy
		stop := f.lead()
		defer func() { stop() }()
		f.depose = func() {
			stop()
			f.mu.Lock()
			f.driver = New(slog.New(slog.DiscardHandler), f)
			f.mu.Unlock()
			stop = f.lead()
		}
		if f.rollout().SpreadAt != 0 {
			t.Fatal("a revision that no proxy has counts as accepted")
		}
		for n := range 5 {
			f.report(uint64(n+1), &fsmpb.ProxyReport{Tenant: "default", Id: fmt.Sprint("p", n), Stream: uint64(n), Report: &fsmpb.ProxyReport_Connected_{
				Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"},
			}})
		}
		if r := f.rollout(); r.State != fsmpb.Rollout_HEALTHY {
			t.Fatalf("%v", r)
		}
		test(t, f)
	})
}

// lead runs the driver until stop is called.
func (f *fake) lead() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- f.driver.Run(ctx) }()
	synctest.Wait()
	return func() {
		cancel()
		if err := <-done; err != nil {
			f.t.Error(err)
		}
	}
}

// A leader that dies at any moment neither repeats nor skips a step.
func TestNewLeaderGoesOn(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		canary := fsm.Preset("canary")
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: canary},
		}}})
		f.change("2")
		began, step := time.Now(), uint32(0)
		for f.rollout().State != fsmpb.Rollout_HEALTHY {
			f.depose()
			time.Sleep(7 * time.Second)
			r := f.rollout()
			if r.Step < step || r.Step > step+1 || time.Since(began) > 10*time.Minute {
				t.Fatalf("after step %d: %v", step, r)
			}
			step = r.Step
		}
		if r := f.rollout(); int(step) != len(r.Steps)-1 || len(r.Steps) != 3 || time.Since(began) < 3*time.Minute {
			t.Errorf("after %v: %v", time.Since(began), r)
		}
	})
}

func TestGoodChangeBecomesStable(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.change("2")
		if r := f.rollout(); r.SpreadAt == 0 || r.State != fsmpb.Rollout_PROGRESSING {
			t.Fatalf("%v", r)
		}
		time.Sleep(30 * time.Second)
		f.change("3") // it does not begin the bake anew
		time.Sleep(31 * time.Second)
		fleet, _ := f.State().Fleet("default", "edge")
		if fleet.Proof.Stable != 2 || fleet.Proof.Baking != 3 {
			t.Fatalf("%v", fleet.Proof)
		}
		time.Sleep(time.Minute)
		if r := f.rollout(); r.State != fsmpb.Rollout_HEALTHY {
			t.Errorf("%v", r)
		}
		f.driver.mu.Lock()
		defer f.driver.mu.Unlock()
		if len(f.driver.fleets) != 0 {
			t.Error("fleets with nothing left to prove are still followed")
		}
	})
}

func TestStabilityWaitsForTheProxiesOfALostNode(t *testing.T) {
	for _, returns := range []bool{false, true} {
		drivenAt(t, fsm.SupportedLevel, func(t *testing.T, f *fake) {
			far := &fsmpb.ProxyReport{Tenant: "default", Id: "far", Stream: 9, Report: &fsmpb.ProxyReport_Connected_{
				Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"},
			}}
			after := func(d time.Duration, want fsmpb.Rollout_State) {
				t.Helper()
				time.Sleep(d)
				if got := f.rollout().State; got != want {
					t.Fatalf("the rollout is %v, want %v", got, want)
				}
			}
			f.failed = map[string]error{"lost": context.DeadlineExceeded}
			f.change("2")
			f.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
				Node: "lost", NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{far},
			}}})
			after(65*time.Second, fsmpb.Rollout_PROGRESSING)
			f.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "lost", ThroughStart: 1}}})
			if returns {
				f.report(9, far)
			} else {
				after(44*time.Second, fsmpb.Rollout_PROGRESSING)
			}
			after(3*time.Second, fsmpb.Rollout_HEALTHY)
		})
	}
}

func TestDocumentsDoNotChangeTheBakeTime(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.change("2")
		time.Sleep(30 * time.Second)
		f.do(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
			Tenant: "default", Fleet: "edge", Translated: true,
			Upsert: []*fsmpb.Resource{{TypeUrl: fsm.TypeDocument, Name: "Namespace/shop", Hash: []byte{1}}},
		}}})
		for _, want := range []uint64{1, 3} {
			time.Sleep(20 * time.Second)
			if fleet, _ := f.State().Fleet("default", "edge"); fleet.Proof.Stable != want {
				t.Fatalf("want revision %d to be stable: %v", want, fleet.Proof)
			}
		}
	})
}

// all gives every proxy the same answer.
func (f *fake) all(answer *fsmpb.ProxySync) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for n := range 5 {
		x := proto.CloneOf(answer)
		x.Proxy = fmt.Sprint("p", n)
		f.answers[x.Proxy] = x
	}
}

func TestSilentProxyIsReplacedOnce(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING, WaitingFor: "cluster: acknowledgement"})
		f.change("2")
		time.Sleep(31 * time.Second)
		if r := f.rollout(); len(r.Steps[0].Reach.Proxies) != 2 || len(r.Steps[0].Silent) != 1 {
			t.Fatalf("%v", r)
		}
		time.Sleep(31 * time.Second)
		if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED || len(r.Steps[0].Reach.Proxies) != 2 {
			t.Fatalf("%v", r)
		}
	})
}

func TestToleratedRejectionCausesNoBusyLoop(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		allProxies := &fsmpb.Strategy{Steps: []*fsmpb.StrategyStep{{Percent: 100}}, TimeoutMs: 30_000}
		f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
			Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: allProxies},
		}}})
		f.mu.Lock()
		f.answers["p0"] = &fsmpb.ProxySync{Proxy: "p0", State: fsmpb.ProxySync_REJECTED}
		f.answers["p1"] = &fsmpb.ProxySync{Proxy: "p1", State: fsmpb.ProxySync_PENDING}
		f.mu.Unlock()
		f.change("2")
		before := f.queries.Load()
		time.Sleep(10 * time.Second)
		if r := f.rollout(); r.State != fsmpb.Rollout_PROGRESSING || r.SpreadAt != 0 {
			t.Fatalf("the rollout does not wait for the silent proxy: %v", r)
		}
		if queries := f.queries.Load() - before; queries > 100 {
			t.Errorf("%d queries in ten seconds", queries)
		}

		f.mu.Lock()
		delete(f.answers, "p1")
		f.mu.Unlock()
		time.Sleep(time.Second)
		if r := f.rollout(); r.SpreadAt == 0 {
			t.Errorf("the rollout has not noticed the response: %v", r)
		}
	})
}

func TestOtherProxyProvesIt(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING})
		f.change("2")
		trial := f.rollout().Steps[0].Reach.Proxies[0]
		f.mu.Lock()
		maps.DeleteFunc(f.answers, func(id string, _ *fsmpb.ProxySync) bool { return id != trial })
		f.mu.Unlock()
		time.Sleep(31*time.Second + survivalTime)
		if r := f.rollout(); r.Step != 1 {
			t.Errorf("%v", r)
		}
	})
}

func TestMissingResourcePausesAndIsNamed(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING, WaitingFor: "route: r, which does not exist", Lacking: true})
		f.change("2")
		time.Sleep(4 * time.Second)
		if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED || r.Steps[0].Gates[1].Result != fsmpb.Gate_INCONCLUSIVE {
			t.Errorf("%v", r)
		}
	})
}

// What has paused a rollout by itself lets it go on by itself. While it lasts, the reason is that of now.
func TestPausedRolloutRecovers(t *testing.T) {
	for name, answer := range map[string]*fsmpb.ProxySync{
		"a missing resource": {State: fsmpb.ProxySync_PENDING, WaitingFor: "endpoints: e", Lacking: true},
		"silence":            {State: fsmpb.ProxySync_PENDING, WaitingFor: "cluster: acknowledgement"},
	} {
		t.Run(name, func(t *testing.T) {
			driven(t, func(t *testing.T, f *fake) {
				f.all(answer)
				f.change("2")
				time.Sleep(5 * time.Minute)
				if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED {
					t.Fatalf("%v", r)
				}
				f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING, WaitingFor: "route: r", Lacking: true})
				time.Sleep(time.Minute)
				if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED || !strings.Contains(r.Reason, "route: r") {
					t.Fatalf("%v", r)
				}
				f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_SYNCED})
				time.Sleep(time.Minute)
				if r := f.rollout(); r.SpreadAt == 0 {
					t.Errorf("%v", r)
				}
			})
		})
	}
}

// A proxy that was replaced because it did not answer may be the one that answers then.
func TestReplacedProxyAnswers(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING, WaitingFor: "cluster: acknowledgement"})
		f.change("2")
		time.Sleep(5 * time.Minute)
		step := f.rollout().Steps[0]
		if f.rollout().State != fsmpb.Rollout_PAUSED || len(step.Silent) != 1 {
			t.Fatalf("%v", f.rollout())
		}
		f.mu.Lock()
		maps.DeleteFunc(f.answers, func(id string, _ *fsmpb.ProxySync) bool {
			return slices.Contains(step.Silent, id) || !slices.Contains(step.Reach.Proxies, id)
		})
		f.mu.Unlock()
		time.Sleep(3 * time.Minute)
		if r := f.rollout(); r.SpreadAt == 0 {
			t.Errorf("%v", r)
		}
	})
}

func TestWhatPeoplePausedStaysPaused(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING, WaitingFor: "route: r", Lacking: true})
		f.change("2")
		time.Sleep(time.Minute)
		f.do(&fsmpb.Command{By: "ann", Op: &fsmpb.Command_ControlRollout{ControlRollout: &fsmpb.ControlRollout{
			Tenant: "default", Fleet: "edge", Action: fsmpb.ControlRollout_PAUSE,
		}}})
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_SYNCED})
		time.Sleep(time.Hour)
		if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED || r.Reason != "paused by ann" {
			t.Errorf("%v", r)
		}
	})
}

func TestRejectionOfLiveDataFails(t *testing.T) {
	driven(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_REJECTED, RejectedDetail: "bad secret"})
		f.change("2")
		if r := f.rollout(); r.State != fsmpb.Rollout_DEGRADED || r.Reason != "bad secret" {
			t.Errorf("%v", r)
		}
	})
}

// leave ends the stream of the proxy that tries the newest revision, and returns its id.
func (f *fake) leave(batch uint64, why *fsmpb.ProxyReport_Disconnected) (id string) {
	f.t.Helper()
	tries := f.rollout().Steps[0].Reach.Proxies
	id = tries[len(tries)-1]
	var n uint64
	if _, err := fmt.Sscanf(id, "p%d", &n); err != nil {
		f.t.Fatal(err)
	}
	f.report(batch, &fsmpb.ProxyReport{Tenant: "default", Id: id, Stream: n, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: why}})
	return id
}

// drivenWithoutTrial is like driven, with a rollout of revision 2 that began before the cluster was
// upgraded to a level with trials. No proxy has responded to it yet.
func drivenWithoutTrial(t *testing.T, test func(t *testing.T, f *fake)) {
	t.Helper()
	t.Parallel()
	drivenAt(t, fsm.LevelCanaries-1, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_PENDING})
		f.change("2")
		f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.FloorLevel}}})
		if r := f.rollout(); r.Trial != nil {
			t.Fatalf("the rollout has a trial: %v", r)
		}
		test(t, f)
	})
}

func TestRolloutWithoutTrialCompletes(t *testing.T) {
	drivenWithoutTrial(t, func(t *testing.T, f *fake) {
		f.all(&fsmpb.ProxySync{State: fsmpb.ProxySync_SYNCED})
		time.Sleep(5 * time.Minute)
		if r := f.rollout(); r.To != 2 || r.State != fsmpb.Rollout_HEALTHY {
			t.Errorf("%v", r)
		}
	})
}

// Others take the place of proxies whose certificate has expired, or whose node has stopped.
func TestDismissedProxyIsReplacedWithoutTrial(t *testing.T) {
	drivenWithoutTrial(t, func(t *testing.T, f *fake) {
		first := f.leave(10, &fsmpb.ProxyReport_Disconnected{Dismissed: true})
		time.Sleep(31 * time.Second)
		step := f.rollout().Steps[0]
		if f.rollout().State != fsmpb.Rollout_PROGRESSING || len(step.Reach.Proxies) != 2 || !slices.Equal(step.Silent, []string{first}) {
			t.Fatalf("%v", f.rollout())
		}
		second := step.Reach.Proxies[0]
		if second == first {
			second = step.Reach.Proxies[1]
		}
		f.do(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "n", ThroughStart: 1}}})
		time.Sleep(31 * time.Second)
		if r := f.rollout(); !slices.Contains(r.Steps[0].Silent, second) {
			t.Errorf("%v", r)
		}
	})
}

func TestProxyThatGoesAwayIsNotReplacedWithoutTrial(t *testing.T) {
	drivenWithoutTrial(t, func(t *testing.T, f *fake) {
		f.leave(10, &fsmpb.ProxyReport_Disconnected{})
		time.Sleep(31 * time.Second)
		if r := f.rollout(); r.State != fsmpb.Rollout_PAUSED || len(r.Steps[0].Reach.Proxies) != 1 {
			t.Errorf("%v", r)
		}
	})
}
