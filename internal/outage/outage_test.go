package outage_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/outage"
)

// node is the node n1 with a clock that the test moves. TestAvailabilityMatchesWhatHappened in package
// archive tests the effect on the reports.
type node struct {
	t         *testing.T
	corrector *outage.Corrector
	state     *fsm.State
	now       time.Time
	term      uint64
	leader    string
	batches   uint64
	// hangs is how long the next proposal takes.
	hangs time.Duration
}

func newNode(t *testing.T) *node {
	n := &node{t: t, state: fsm.New(), now: time.Now(), leader: "n2"}
	n.corrector = &outage.Corrector{Cluster: n, ProxyGrace: 10 * time.Second, Now: func() time.Time { return n.now }}
	n.apply(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.SupportedLevel,
	}}})
	n.elect()
	n.run(time.Minute)
	return n
}

func (n *node) State() *fsm.State { return n.state }

func (n *node) LeaderID() string { return n.leader }

func (n *node) Term() uint64 { return n.term }

func (n *node) ReadIndex(context.Context) (uint64, error) {
	if n.leader == "" {
		return 0, errors.New("no leader")
	}
	return n.state.Index(), nil
}

func (n *node) WaitApplied(context.Context, uint64) (*fsm.State, error) { return n.state, nil }

func (n *node) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	n.run(n.hangs)
	n.hangs = 0
	return n.apply(c), nil
}

func (n *node) apply(c *fsmpb.Command) *fsmpb.Result {
	n.t.Helper()
	next, results, _ := n.state.Apply(n.state.Index()+1, &fsmpb.Entry{Stamp: n.now.UnixNano(), Commands: []*fsmpb.Command{c}})
	if err := fsm.ResultError(results[0]); err != nil {
		n.t.Fatal(err)
	}
	n.state = next
	return results[0]
}

func (n *node) elect() {
	n.term++
	n.apply(&fsmpb.Command{Op: &fsmpb.Command_RecordMembership{RecordMembership: &fsmpb.RecordMembership{
		Membership: &fsmpb.Membership{Leader: "n2", Term: n.term, Members: []*fsmpb.Member{{Node: "n2", ServerId: "n2"}}},
	}}})
}

// run lets time pass, with signs of life.
func (n *node) run(d time.Duration) {
	for range d / time.Second {
		n.now = n.now.Add(time.Second)
		n.corrector.NoteAlive()
	}
}

func (n *node) start(id string) *fsmpb.ProxyReport {
	return &fsmpb.ProxyReport{
		Tenant: "default", Id: id, Stream: 1, QueuedAt: n.now.UnixNano(),
		Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"}},
	}
}

func (n *node) end(id string) *fsmpb.ProxyReport {
	r := n.start(id)
	r.Report = &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}}
	return r
}

// send proposes a report, and returns by how much its time was moved.
func (n *node) send(r *fsmpb.ProxyReport) time.Duration {
	n.t.Helper()
	queuedAt := r.QueuedAt
	n.batches++
	_, err := n.corrector.Propose(n.t.Context(), &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{
		ReportProxies: &fsmpb.ReportProxies{Node: "n1", NodeStart: 1, Batch: n.batches, Reports: []*fsmpb.ProxyReport{r}},
	}})
	if (err != nil) != (n.leader == "") {
		n.t.Fatalf("with the leader %q: %v", n.leader, err)
	}
	return time.Duration(r.QueuedAt - queuedAt)
}

func TestLateStreams(t *testing.T) {
	for name, c := range map[string]struct {
		// during runs in the middle of two minutes without a leader, and after at their end.
		during, after func(*node)
		want          time.Duration
	}{
		"the leader stayed":        {want: 2 * time.Minute},
		"the others elected one":   {during: (*node).elect, want: 2 * time.Minute},
		"the quorum was lost":      {after: (*node).elect},
		"the election is very new": {after: func(n *node) { n.term++ }},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			n.leader = ""
			first, second := n.start("a"), n.start("b")
			n.send(first)
			for _, step := range []func(*node){c.during, c.after} {
				n.run(time.Minute)
				if step != nil {
					step(n)
				}
			}
			n.leader = "n2"
			for _, r := range []*fsmpb.ProxyReport{first, second} {
				if got := n.send(r); got != c.want {
					t.Errorf("%s was moved by %s, want %s", r.Id, got, c.want)
				}
				n.run(time.Minute) // the backlog takes its time
			}
		})
	}
}

func TestBacklogIsNoIsolation(t *testing.T) {
	n := newNode(t)
	r := n.start("a")
	n.run(time.Minute)
	if got := n.send(r); got != 0 {
		t.Errorf("the report was moved by %s", got)
	}
}

func TestIsolationDuringAProposal(t *testing.T) {
	n := newNode(t)
	n.hangs = time.Minute
	waiting := n.start("b")
	n.send(n.start("a"))
	if got := n.send(waiting); got != time.Minute {
		t.Errorf("the report was moved by %s", got)
	}
}

func TestIsolationRevivesNoRetiredProxy(t *testing.T) {
	n := newNode(t)
	for _, r := range []*fsmpb.ProxyReport{n.start("stays"), n.start("a"), n.end("a")} {
		n.send(r)
	}
	n.leader = ""
	visit := n.start("a")
	n.send(visit)
	n.run(time.Minute)
	n.apply(&fsmpb.Command{Op: &fsmpb.Command_RetireProxies{RetireProxies: &fsmpb.RetireProxies{
		Tenant: "default", Fleet: "edge", Ids: []string{"a"}, Index: n.state.Index(),
	}}})
	n.leader = "n2"
	n.send(visit)
	if p, _ := n.state.Proxy("default", "a"); p.GetRetiredAt() == 0 {
		t.Errorf("the proxy has returned: %v", p)
	}
}

func TestEndsAfterAFreeze(t *testing.T) {
	n := newNode(t)
	for _, id := range []string{"stalled", "frozen", "deferred", "dismissed", "survivor"} {
		n.send(n.start(id))
	}
	want := func(r *fsmpb.ProxyReport, moved time.Duration) {
		t.Helper()
		if got := n.send(r); got != moved {
			t.Errorf("the end of %s was moved by %s, want %s", r.Id, got, moved)
		}
	}
	n.now = n.now.Add(4 * time.Second)
	want(n.end("stalled"), 0)

	n.now = n.now.Add(time.Minute)
	want(n.end("frozen"), -time.Minute)
	dismissed := n.end("dismissed")
	dismissed.GetDisconnected().Dismissed = true
	want(dismissed, 0)
	n.send(n.start("new"))
	n.run(11 * time.Second)
	want(n.end("new"), 0)
	want(n.end("deferred"), -71*time.Second)
	n.run(5 * time.Second)
	want(n.end("survivor"), 0)
}
