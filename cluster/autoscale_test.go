package cluster

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestAutoscaledNodeIsAMemberOnlyWhileItRuns(t *testing.T) {
	for name, scaleDown := range map[string]func(t *testing.T, first *Node, extra *site){
		"stopped": func(t *testing.T, _ *Node, extra *site) {
			if err := extra.node.Leave(t.Context()); err != nil {
				t.Fatal(err)
			}
			extra.wait()
			time.Sleep(time.Second)
		},
		"killed": func(_ *testing.T, _ *Node, extra *site) {
			extra.kill()
			time.Sleep(70 * time.Second)
		},
		"removed before the setting existed": func(t *testing.T, first *Node, extra *site) {
			extra.kill()
			extra.cfg.Autoscaled = false
			testkit.Until(t, "it is ready", extra.up().Ready)
			if err := first.RemoveNode(t.Context(), extra.cfg.NodeID); err != nil {
				t.Fatal(err)
			}
			testkit.Until(t, "it knows", extra.node.removed)
			extra.kill()
			extra.cfg.Autoscaled = true
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				sites := grown(t, 3, 4, func(i int, c *Config, _ *Deps) {
					c.Autoscaled, c.NonVoter, c.BootstrapExpect, c.InitialMembers = true, i == 3, 3, []string{"n1", "n2", "n3"}
				})
				first, extra := sites[0].node, sites[3]
				testkit.Until(t, "it is ready", extra.up().Ready)
				time.Sleep(2 * removalCheckEvery)
				scaleDown(t, first, extra)
				if got := servers(first); len(got) != 3 {
					t.Fatalf("after scaling down, the members are %v", got)
				}
				testkit.Until(t, "it is ready with its old data", extra.up().Ready)

				if err := sites[1].node.Leave(t.Context()); err != nil {
					t.Fatal(err)
				}
				sites[1].wait()
				time.Sleep(2 * time.Second)
				if got := servers(first); len(got) != 4 {
					t.Errorf("after a voter has stopped, the members are %v", got)
				}
			})
		})
	}
}
