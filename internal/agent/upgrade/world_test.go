package upgrade_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/agent/upgrade"
)

// world runs the real driver and state machine in simulated time. Its agents are models with the delays
// of ecp-agent. They run Envoy "1", have "2" installed, and are spread over three zones.
//
// The exported methods and the timers lock mu. All other methods expect it to be held.
type world struct {
	t      *testing.T
	random *rand.Rand

	mu         sync.Mutex
	state      *fsm.State
	stopDriver func()
	agents     []*agent
	reports    map[string]*fsmpb.AgentReport // the nodes' memory
	// unstable makes the agents wait for a rollout. down makes syncs fail.
	unstable, down, ended bool

	writes, queries, syncs, restarting, mostRestarting int
}

type agent struct {
	w             *world
	record        *fsmpb.Agent
	version       string
	facts         *fsmpb.UpgradeReport
	next          *time.Timer
	fails, silent bool
}

func inWorld(t *testing.T, seed uint64, machines int, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, random: rand.New(rand.NewPCG(seed, 0)), state: fsm.New(), reports: map[string]*fsmpb.AgentReport{}}
		w.mu.Lock()
		w.lead()
		defer func() {
			w.ended = true
			w.stopDriver()
			w.mu.Unlock()
		}()
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
		token := sha256.Sum256(nil)
		w.apply(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
			Tenant: "default", Fleet: "edge", Name: "k", Hash: token[:], TtlMs: 1000, Uses: uint32(machines), CreateFleet: true,
		}}})
		for i := range machines {
			w.join(token[:], i)
		}
		w.sleep(time.Minute)
		test(w)
	})
}

func (w *world) join(token []byte, i int) {
	id := fmt.Sprintf("m%03d", i)
	key := sha256.Sum256([]byte(id))
	a := &agent{w: w, version: "1", facts: &fsmpb.UpgradeReport{}}
	a.record = w.apply(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: token, Id: id, KeyHash: key[:], Enrolment: id,
	}}}).Agent
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "n", Batch: uint64(i + 1), Reports: []*fsmpb.ProxyReport{{
			Tenant: "default", Id: id, Stream: uint64(i + 1), Report: &fsmpb.ProxyReport_Connected_{
				Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Locality: &fsmpb.Locality{Zone: fmt.Sprint("zone-", i%3)}},
			},
		}},
	}}})
	a.next = w.after(w.between(0, agentapi.SyncInterval), a.sync)
	w.agents = append(w.agents, a)
}

func (a *agent) sync() {
	w := a.w
	var response agentapi.SyncResponse
	wait := 3 * time.Second // after a failure
	if !a.silent && !w.down {
		w.syncs++
		f := a.facts
		w.reports[a.record.Id] = &fsmpb.AgentReport{
			Tenant: "default", Proxy: a.record.Id, Enrolment: a.record.Enrolment, At: time.Now().UnixNano(),
			Instance: "i", EnvoyVersion: a.version, Upgrade: &fsmpb.UpgradeReport{
				InstalledVersion: "2", Orders: true, Order: f.Order, OrderState: f.OrderState, OrderDetail: f.OrderDetail,
				CrashedAt: f.CrashedAt, CrashedVersion: f.CrashedVersion,
			},
		}
		upgrade.Instruct(w.state, a.record, &response)
		if wait = time.Duration(response.NextSyncSeconds) * time.Second; wait == 0 {
			wait = agentapi.SyncInterval
		}
	}
	a.next.Reset(w.between(wait*4/5, wait*6/5))
	if o := response.Order; o != nil && (o.ID != a.facts.Order || a.facts.OrderState == string(agentapi.OrderWaiting) && !w.unstable) {
		a.carryOut(o)
	}
}

func (a *agent) report(state agentapi.OrderState, detail string) {
	a.facts.OrderState, a.facts.OrderDetail = string(state), detail
	a.next.Reset(time.Second)
}

// carryOut takes a second to begin, three to six seconds to start Envoy, and two bakes.
func (a *agent) carryOut(o *agentapi.Order) {
	w := a.w
	a.facts.Order = o.ID
	if w.unstable {
		a.report(agentapi.OrderWaiting, "waiting for a stable revision")
		return
	}
	a.report(agentapi.OrderRunning, "")
	switched := time.Second + w.between(3*time.Second, 6*time.Second) + o.Bake
	if a.fails {
		w.after(switched, func() { a.report(agentapi.OrderFailed, "it returns errors") })
		return
	}
	w.restarting++
	w.mostRestarting = max(w.mostRestarting, w.restarting)
	w.after(switched, func() { a.version = o.Version })
	w.after(switched+o.Bake, func() {
		w.restarting--
		a.report(agentapi.OrderSucceeded, "")
	})
}

func (a *agent) crash() {
	a.facts.CrashedAt, a.facts.CrashedVersion = time.Now().UnixNano(), a.version
	a.next.Reset(time.Second)
}

// start begins an upgrade with the API's defaults, or a revert if version is empty.
func (w *world) start(version string) {
	c := &fsmpb.StartUpgrade{
		Tenant: "default", Fleet: "edge", Order: fmt.Sprint(w.state.Index()), Version: version, Revert: version == "",
		BatchPercent: upgrade.DefaultBatchPercent, BakeMs: upgrade.DefaultBake.Milliseconds(),
	}
	view := upgrade.View{State: w.state, Reports: agentstatus.Merge(w.answers(), nil), Now: time.Now()}
	for _, a := range w.agents {
		c.Machines = append(c.Machines, view.Readiness(a.record, c))
	}
	w.apply(&fsmpb.Command{Op: &fsmpb.Command_StartUpgrade{StartUpgrade: c}})
}

func (w *world) upgrade() *fsmpb.Upgrade {
	u, _ := w.state.Upgrade("default", "edge")
	return u
}

// await waits until the upgrade has ended in a state, and no machine is restarting.
func (w *world) await(state fsmpb.Upgrade_State, limit time.Duration) *fsmpb.Upgrade {
	w.t.Helper()
	for end := time.Now().Add(limit); len(upgrade.Watched(w.upgrade())) > 0 && time.Now().Before(end); {
		w.sleep(time.Second)
	}
	u := w.upgrade()
	if u.State != state || len(upgrade.Watched(u)) > 0 {
		w.t.Fatalf("want %s within %s, got %v", state, limit, u)
	}
	return u
}

func (w *world) wantRunning(version string, want int) {
	w.t.Helper()
	others := slices.DeleteFunc(slices.Clone(w.agents), func(a *agent) bool { return a.version == version })
	if got := len(w.agents) - len(others); got != want {
		w.t.Errorf("%d machines run Envoy %s, want %d", got, version, want)
	}
}

func (w *world) sleep(d time.Duration) {
	w.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	w.mu.Lock()
}

func (w *world) after(d time.Duration, do func()) *time.Timer {
	return time.AfterFunc(d, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if !w.ended {
			do()
		}
	})
}

func (w *world) between(least, most time.Duration) time.Duration {
	return least + time.Duration(w.random.Int64N(int64(most-least)))
}

func (w *world) lead() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- upgrade.Driver{Log: slog.New(slog.DiscardHandler), Cluster: w}.Run(ctx) }()
	w.stopDriver = func() {
		cancel()
		w.mu.Unlock()
		if err := <-done; err != nil {
			w.t.Error(err)
		}
		w.mu.Lock()
	}
}

// changeLeader takes the cluster down for a while. The new leader finds no reports.
func (w *world) changeLeader(outage time.Duration) {
	w.stopDriver()
	w.down = true
	w.sleep(outage)
	w.lead()
	w.restartNodes()
}

// restartNodes loses the reports, and keeps the agents away for long enough that the leader notices.
func (w *world) restartNodes() {
	clear(w.reports)
	w.down = true
	w.sleep(3 * time.Second)
	w.down = false
}

func (w *world) apply(c *fsmpb.Command) *fsmpb.Result {
	next, results, _ := w.state.Apply(w.state.Index()+1, &fsmpb.Entry{Stamp: time.Now().UnixNano(), Commands: []*fsmpb.Command{c}})
	if err := fsm.ResultError(results[0]); err != nil {
		w.t.Errorf("%v: %v", c, err)
	}
	w.state = next
	return results[0]
}

func (w *world) answers() []*fsmpb.Answer {
	return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: slices.Collect(maps.Values(w.reports))}}}}
}

func (*world) WhileLeading(ctx context.Context, do func(context.Context, uint64) error) error {
	return do(ctx, 1)
}

func (w *world) State() *fsm.State {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state
}

func (w *world) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.queries++
	return w.answers(), nil
}

func (w *world) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	time.Sleep(5 * time.Millisecond)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writes++
	return w.apply(c), nil
}
