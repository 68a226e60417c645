package main

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/api/envoyfile"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestWaitChecksTheOutcome(t *testing.T) {
	t.Parallel()
	clusterNamed := func(name string) string { return fmt.Sprintf(`{"@type": %s, name: %s}`, envoyfile.TypeCluster, name) }
	for name, c := range map[string]struct {
		cluster string
		// Others run undo and then make further changes, just before the wait's first request for path.
		path, undo string
		further    int
		complaint  string
	}{
		"a rollback":                     {"own", "/rollout", "rollback --to 1", 0, "rollback to revision 1 by admin"},
		"a revert":                       {"own", "/rollout", "revert 3", 0, "revert of revision 3 by admin"},
		"an abort whose rollout is gone": {"own", "/rollout", "rollout abort", 21, "aborted by admin"},
		"a revert of another change":     {"own", "/rollout", "revert 2", 0, ""},
		"a command that changes nothing": {"first", "/status", "revert 2", 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPipeline(t)
			p.run(clusterNamed("first"), applyToEdge).exits(cli.ExitDone)
			p.spread()
			p.run(clusterNamed("second"), applyToEdge).exits(cli.ExitDone)
			got := p.at(c.path, func() {
				p.run("", c.undo+" --fleet edge").exits(cli.ExitDone)
				for n := range c.further {
					p.run(clusterNamed(fmt.Sprint("c", n)), applyToEdge).exits(cli.ExitDone)
				}
			}).run(clusterNamed(c.cluster), applyToEdge+"--wait")
			if c.complaint == "" {
				got.exits(cli.ExitDone)
			} else {
				got.exits(cli.ExitRejected).complains("revision 4 has reverted revision 3", c.complaint)
			}
		})
	}
}
