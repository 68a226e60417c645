package node

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// restarted is a cluster as a node sees it after a restart.
type restarted struct {
	state atomic.Pointer[fsm.State]
	ready atomic.Bool
}

func (r *restarted) State() *fsm.State { return r.state.Load() }

func (r *restarted) Ready() bool { return r.ready.Load() }

// withStreamOn returns a cluster in which each of the nodes has one stream.
func withStreamOn(t *testing.T, nodes ...string) *lone {
	t.Helper()
	c := &lone{state: fsm.New(), report: &fsmpb.ClusterReport{}}
	for _, node := range nodes {
		_, err := c.Propose(t.Context(), &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: node, NodeStart: 1, Batch: 1, Reports: []*fsmpb.ProxyReport{{
				Tenant: "default", Id: "p", Stream: 1,
				Report: &fsmpb.ProxyReport_Connected_{Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge"}},
			}},
		}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestSignOfLifeOutlastsRestartsWithoutQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		crash := time.Now().Add(-time.Hour)
		if err := os.WriteFile(filepath.Join(dir, aliveFileName), []byte(crash.UTC().Format(aliveLayout)), 0o600); err != nil {
			t.Fatal(err)
		}
		c := &restarted{}
		c.state.Store(fsm.New())
		a := &aliveFile{log: slog.New(slog.DiscardHandler), cluster: c, dir: dir, node: "n", start: time.Now(), every: time.Second}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- a.Run(ctx) }()
		afterMinute := func() time.Time {
			time.Sleep(time.Minute)
			synctest.Wait()
			return time.Unix(0, readLastAlive(dir))
		}

		if got := afterMinute(); !got.Equal(crash) {
			t.Errorf("without a quorum, the time became %s", got)
		}
		c.state.Store(withStreamOn(t, "n").state)
		c.ready.Store(true)
		if got := afterMinute(); !got.Equal(crash) {
			t.Errorf("before the old streams were dropped, the time became %s", got)
		}
		c.state.Store(withStreamOn(t, "other").state)
		if age := time.Since(afterMinute()); age < 0 || age > a.every {
			t.Errorf("the time of a running node is %s old", age)
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func TestUnusableSignOfLifeIsUnknown(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if at := readLastAlive(dir); at != 0 {
		t.Errorf("a missing file has the time %d", at)
	}
	for _, text := range []string{"", "2027-01-0", "\x00\x00\x00"} {
		if err := os.WriteFile(filepath.Join(dir, aliveFileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if at := readLastAlive(dir); at != 0 {
			t.Errorf("%q has the time %d", text, at)
		}
	}
}

// dropRecorder keeps the last sign of life that each DropNode states.
type dropRecorder struct {
	*lone
	lastAlive map[string]int64
}

func (d dropRecorder) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	d.lastAlive[c.GetDropNode().GetNode()] = c.GetDropNode().GetLastAlive()
	return d.lone.Propose(ctx, c)
}

func TestReaperStatesLastContact(t *testing.T) {
	t.Parallel()
	c := dropRecorder{lone: withStreamOn(t, "fails", "stays-away"), lastAlive: map[string]int64{}}
	outage := time.Unix(500, 0)
	contact := time.Unix(1000, 0)
	r := &reaper{log: slog.New(slog.DiscardHandler), cluster: c, grace: 15 * time.Second}
	for i, leader := range []string{"stays-away", "", c.NodeID()} { // only the first is another node
		c.report.Leader = leader
		r.noteLeader(outage.Add(time.Duration(i) * time.Second))
	}
	since := map[string]time.Time{}
	c.report.Nodes = []*fsmpb.NodeReport{{Id: "fails", Reachable: true}}
	r.dropLostNodes(t.Context(), contact, since)
	c.report.Nodes = nil
	for _, after := range []time.Duration{5 * time.Second, 10 * time.Second, time.Minute} {
		r.dropLostNodes(t.Context(), contact.Add(after), since)
	}
	if c.lastAlive["fails"] != contact.UnixNano() || c.lastAlive["stays-away"] != outage.UnixNano() {
		t.Errorf("the last signs of life are %v", c.lastAlive)
	}
}
