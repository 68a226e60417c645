package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/statecheck"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const shortCheckPeriod = statecheck.Period(4 * time.Second)

// checkedSites starts nodes of the given builds that compare their states often.
func checkedSites(t *testing.T, builds ...string) []*site {
	t.Helper()
	sites := newSites(t, len(builds), func(i int, c *Config, d *Deps) {
		c.Build = builds[i]
		d.checkPeriod = shortCheckPeriod
	})
	upAll(sites)
	awaitReady(t, sites...)
	return sites
}

// corrupt adds a tenant to one node's state, without a new index.
func corrupt(n *Node) {
	n.machine.mu.Lock()
	defer n.machine.mu.Unlock()
	st, _, _ := n.State().Apply(n.State().Index(), &fsmpb.Entry{Commands: []*fsmpb.Command{putTenant("stray")}})
	n.machine.state.Store(st)
}

// findingsOf returns the findings with a code that a node reports, by node ID.
func findingsOf(t *testing.T, asked *Node, code diagnosis.Code) map[string]diagnosis.Finding {
	t.Helper()
	found := map[string]diagnosis.Finding{}
	_, nodes := asked.Diagnose(t.Context())
	for id, node := range nodes {
		if i := slices.IndexFunc(node.Findings, func(f diagnosis.Finding) bool { return f.Code == code }); i >= 0 {
			found[id] = node.Findings[i]
		}
	}
	return found
}

// keepBusy writes so often that the log is never idle.
func keepBusy(t *testing.T, n *Node, d time.Duration) {
	t.Helper()
	for began := time.Now(); time.Since(began) < d; time.Sleep(50 * time.Millisecond) {
		propose(t, n, fmt.Sprint("tenant-", n.State().Index()))
	}
}

func TestBusyNodesFindTheOddState(t *testing.T) {
	for name, c := range map[string]struct {
		builds   []string
		odd      int
		severity diagnosis.Severity
		cause    string
	}{
		"one build":     {[]string{"v1", "v1", "v1"}, 1, 0, "differs from that of n2, n3, which are a majority"},
		"another build": {[]string{"v2", "v1", "v1"}, 1, diagnosis.Warning, "their builds differ"},
		"no majority":   {[]string{"v1", "v1"}, 2, 0, "no side is known to be right"},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites := checkedSites(t, c.builds...)
				asked := sites[1].node
				keepBusy(t, asked, 5*time.Second)
				if found := findingsOf(t, asked, diagnosis.StateDiffers); len(found) > 0 {
					t.Fatalf("a false alarm: %v", found)
				}
				corrupt(sites[0].node)
				keepBusy(t, asked, 5*time.Second)
				for _, s := range sites {
					found := findingsOf(t, s.node, diagnosis.StateDiffers)
					if f := found["n1"]; len(found) != c.odd || f.Severity != c.severity || !strings.Contains(f.Cause, c.cause) {
						t.Errorf("%s reports %v", s.cfg.NodeID, found)
					}
				}
			})
		})
	}
}

func TestNodeThatCannotHashGetsANote(t *testing.T) {
	simulated(t, func(t *testing.T) {
		sites := newSites(t, 3, func(i int, _ *Config, d *Deps) {
			if i > 0 {
				d.checkPeriod = shortCheckPeriod
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		asked := sites[1].node
		if found := findingsOf(t, asked, diagnosis.NotChecked); len(found) > 0 {
			t.Errorf("notes right after the start: %v", found)
		}
		time.Sleep(shortCheckPeriod.OverdueAfter()) // n1 still waits for its log to be idle
		if found := findingsOf(t, asked, diagnosis.NotChecked); len(found) != 1 || found["n1"].Cause == "" {
			t.Errorf("want a note about n1: %v", found)
		}
	})
}

func TestMetricShowsTheLastAgreement(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const name = "ecp_cluster_state_agreed_timestamp_seconds"
		sites := checkedSites(t, "v1", "v1", "v1")
		began := time.Now()
		if at := gauge(t, sites[0], name); at != 0 {
			t.Errorf("%s is %v before the first comparison", name, at)
		}
		testkit.Until(t, "an agreement that nobody has asked for", func() bool {
			return gauge(t, sites[0], name) > float64(began.Unix())
		})
	})
}

func TestComparedMembersCountEachNodeOnce(t *testing.T) {
	servers := []raft.Server{{ID: "a/old"}, {ID: "b/old"}, {ID: "c/1"}, {ID: "a/new"}, {ID: "b/new"}}
	infos := map[string]*clusterpb.NodeInfo{
		"a/old": {Condition: &clusterpb.Condition{StateCheck: &clusterpb.StateCheck{}}},
		"c/1":   {Condition: &clusterpb.Condition{}}, // an older version
	}
	var got []string
	for _, m := range comparedMembers(servers, infos) {
		got = append(got, fmt.Sprint(m.ID, " ", m.Checks))
	}
	slices.Sort(got)
	if want := []string{"a/old true", "b/new false", "c/1 false"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
