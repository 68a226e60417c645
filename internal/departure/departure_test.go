package departure_test

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/departure"
)

// cluster is a leader with one fleet, and a clock that only the test advances.
type cluster struct {
	t       *testing.T
	state   *fsm.State
	now     time.Time
	batch   uint64
	events  []*fsmpb.Event
	answers []*fsmpb.Answer
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{t: t, state: fsm.New(), now: time.Unix(1_700_000_000, 0)}
	c.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.SupportedLevel,
	}}})
	return c
}

func (c *cluster) State() *fsm.State { return c.state }

func (c *cluster) IsLeader() bool { return true }

func (c *cluster) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	return c.answers, nil
}

func (c *cluster) Propose(_ context.Context, command *fsmpb.Command) (*fsmpb.Result, error) {
	entry := &fsmpb.Entry{Stamp: c.now.UnixNano(), Commands: []*fsmpb.Command{command}}
	state, results, events := c.state.Apply(c.state.Index()+1, entry)
	c.state = state
	c.events = append(c.events, events...)
	return results[0], nil
}

func (c *cluster) do(command *fsmpb.Command) {
	c.t.Helper()
	result, _ := c.Propose(c.t.Context(), command)
	if err := fsm.ResultError(result); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) report(r *fsmpb.ProxyReport) {
	c.t.Helper()
	c.batch++
	r.Tenant = "default"
	r.Stream = 1
	c.do(&fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
		Node: "n", NodeStart: 1, Batch: c.batch, Reports: []*fsmpb.ProxyReport{r},
	}}})
}

func (c *cluster) connect(zone string, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		about := &fsmpb.ProxyReport_Connected{Fleet: "edge", Locality: &fsmpb.Locality{Zone: zone}}
		c.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: about}})
	}
}

func (c *cluster) end(how *fsmpb.ProxyReport_Disconnected, ids ...string) {
	c.t.Helper()
	for _, id := range ids {
		c.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: how}})
	}
}

func (c *cluster) disconnect(ids ...string) {
	c.t.Helper()
	c.end(&fsmpb.ProxyReport_Disconnected{}, ids...)
}

// after advances the clock and runs the leader's check. It returns the proxies that were retired.
func (c *cluster) after(d time.Duration) []string {
	c.t.Helper()
	c.now = c.now.Add(d)
	c.events = nil
	retirer := departure.Retirer{Cluster: c}
	if err := retirer.Check(c.t.Context(), c.now); err != nil {
		c.t.Fatal(err)
	}
	var ids []string
	for _, ev := range c.events {
		ids = append(ids, ev.GetProxiesRetired().GetProxies()...)
	}
	return ids
}

func (c *cluster) wantAfter(d time.Duration, want ...string) {
	c.t.Helper()
	if got := c.after(d); !slices.Equal(got, want) {
		c.t.Fatalf("after %s, %v were retired, want %v", d, got, want)
	}
}

func pods(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = fmt.Sprintf("%s-%04d", prefix, i)
	}
	return ids
}

func TestEachArrivalReplacesOneProxy(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "old", "crashes")
	c.wantAfter(time.Hour)
	c.connect("a", "new")
	c.disconnect("old")
	c.wantAfter(time.Second, "old")
	c.wantAfter(time.Second)
	c.disconnect("crashes")
	c.wantAfter(14 * time.Minute)
	c.wantAfter(time.Minute, "crashes")

	// The scale-down does not use up a later arrival.
	c.wantAfter(time.Second)
	c.connect("a", "newer")
	c.disconnect("new")
	c.wantAfter(time.Second, "new")
}

func TestProxiesThatStartTogetherDoNotReplaceEachOther(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "first")
	c.wantAfter(10 * time.Second)
	c.connect("a", "second")
	c.disconnect("first")
	c.wantAfter(time.Minute)
}

func TestEmptyFleetIsAnOutage(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "old")
	c.wantAfter(time.Hour)
	c.connect("a", "new")
	c.disconnect("old", "new")
	c.wantAfter(24 * time.Hour)
	c.connect("a", "new")
	c.wantAfter(time.Second, "old")
}

func TestDismissedProxyIsExpectedUntilReplaced(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "stays", "revoked")
	c.end(&fsmpb.ProxyReport_Disconnected{Dismissed: true}, "revoked")
	c.wantAfter(24 * time.Hour)
	c.connect("a", "new")
	c.wantAfter(time.Second, "revoked")
}

func TestEmptyZone(t *testing.T) {
	t.Parallel()
	for name, zone := range map[string]struct {
		name string
		size int
		lost bool
	}{
		"ten proxies":  {name: "b", size: 10, lost: true},
		"nine proxies": {name: "b", size: 9},
		"no zone":      {size: 10},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t)
			c.connect("a", "stays")
			old := pods("old", zone.size)
			current := pods("pod", zone.size)
			c.connect(zone.name, old...)
			c.wantAfter(time.Hour)

			// Neither the records of a redeployment nor its arrivals affect the loss that follows it.
			c.connect(zone.name, current...)
			c.disconnect(old...)
			c.wantAfter(time.Second, old...)
			c.wantAfter(time.Minute)
			c.disconnect(current...)
			if !zone.lost {
				c.wantAfter(15*time.Minute, current...)
				return
			}
			c.wantAfter(24 * time.Hour)

			// The zone stays lost while only some of its proxies are replaced elsewhere.
			c.connect("a", pods("moved", 6)...)
			if got := c.after(6 * time.Minute); len(got) != 6 {
				t.Fatalf("six arrivals replaced %v", got)
			}
			c.wantAfter(24 * time.Hour)
		})
	}
}

func TestRetirementsComeInBatches(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	ids := pods("pod", 1201)
	c.connect("a", ids...)
	c.disconnect(ids[1:]...)
	c.wantAfter(15*time.Minute, ids[1:]...)
	if len(c.events) != 3 {
		t.Errorf("got %d events, want 3", len(c.events))
	}
}

// enrol connects a proxy that an agent runs. The proxy's ID is also its enrolment.
func (c *cluster) enrol(id string, ephemeral bool) {
	c.t.Helper()
	hash := sha256.Sum256([]byte(id))
	c.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: "edge", Name: id, Hash: hash[:], TtlMs: 1000, Uses: 1, CreateFleet: true, Ephemeral: ephemeral,
	}}})
	c.do(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{
		TokenHash: hash[:], Id: id, KeyHash: hash[:], Enrolment: id,
	}}})
	about := &fsmpb.ProxyReport_Connected{Fleet: "edge", Enrolment: id}
	c.report(&fsmpb.ProxyReport{Id: id, Report: &fsmpb.ProxyReport_Connected_{Connected: about}})
}

func TestProxiesOfAgents(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "stays")
	for _, id := range []string{"crashed", "drained", "removed"} {
		c.enrol(id, false)
	}
	c.enrol("autoscaled", true)
	c.enrol("envoy-down", true)
	c.wantAfter(time.Hour)
	c.do(&fsmpb.Command{Op: &fsmpb.Command_DrainAgent{DrainAgent: &fsmpb.DrainAgent{
		Tenant: "default", Id: "drained", Enrolment: "drained", Force: true,
	}}})
	c.disconnect("crashed", "drained", "removed", "autoscaled", "envoy-down")
	c.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "removed"}}})
	c.connect("a", "new") // replaces none of them
	c.wantAfter(time.Second)

	online := &fsmpb.AgentReport{Tenant: "default", Proxy: "envoy-down", Enrolment: "envoy-down", At: c.now.Add(time.Hour).UnixNano()}
	c.answers = []*fsmpb.Answer{{Answer: &fsmpb.Answer_Agents{Agents: &fsmpb.AgentsAnswer{Agents: []*fsmpb.AgentReport{online}}}}}
	c.wantAfter(time.Hour, "autoscaled", "drained", "removed")
}

func TestRedeploymentElsewhereLeavesZoneLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", pods("old", 10)...)
	c.connect("b", pods("lost", 10)...)
	c.wantAfter(time.Hour)
	c.disconnect(pods("lost", 10)...)
	c.wantAfter(time.Hour)
	c.connect("a", pods("new", 10)...)
	c.wantAfter(time.Minute)
	c.disconnect(pods("old", 10)...)
	c.wantAfter(time.Second, pods("old", 10)...)
	c.wantAfter(time.Hour)
}

func TestArrivalUnderWrongClockReplacesNoLaterProxy(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.connect("a", "crashes")
	right := c.now.Add(time.Hour)
	c.now = c.now.AddDate(1, 0, 0)
	c.connect("a", "future")
	c.now = right
	c.do(&fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
	c.wantAfter(24 * time.Hour)
	c.disconnect("crashes")
	c.wantAfter(time.Minute)
}

func TestVerdictsOutlastRetirement(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	want := func(verdicts ...departure.Verdict) {
		t.Helper()
		fleet := departure.Fleet{State: c.state, Tenant: "default", Name: "edge", Now: c.now}
		var got []departure.Verdict
		replaced := 0
		for _, d := range fleet.Departures() {
			got = append(got, d.Verdict)
			if d.Verdict == departure.Replaced {
				replaced++
			}
		}
		if !slices.Equal(got, verdicts) || fleet.CountReplaced() != replaced {
			t.Fatalf("got %v with %d replaced, want %v", got, fleet.CountReplaced(), verdicts)
		}
	}
	c.connect("a", "first", "second")
	c.wantAfter(time.Hour)
	c.connect("a", "new")
	c.disconnect("first")
	want(departure.Replaced)
	c.wantAfter(time.Hour, "first")
	c.disconnect("second")
	want(departure.Replaced, departure.Reconnecting)
	c.wantAfter(time.Minute)
	want(departure.Replaced, departure.Missing)
	c.wantAfter(time.Hour, "second")
	want(departure.Replaced, departure.ScaledDown)
	c.wantAfter(time.Hour)
	c.connect("a", "newer")
	want(departure.Replaced, departure.Replaced)
}
