package main

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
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

// The wait used to succeed as soon as its rollout was no longer listed.
func TestHealthyWaitOutlastsItsRollout(t *testing.T) {
	t.Parallel()
	testHealthyWaitBesideWrites(t, 1000)
}

// The outcome is then unknown, which does not mean that the revision is stable.
func TestHealthyWaitOutlastsTheHistory(t *testing.T) {
	t.Parallel()
	testHealthyWaitBesideWrites(t, 10)
}

func testHealthyWaitBesideWrites(t *testing.T, historyLimit uint32) {
	t.Helper()
	clusterNamed := func(name string) string { return fmt.Sprintf(`{"@type": %s, name: %s}`, envoyfile.TypeCluster, name) }
	p := newPipeline(t)
	p.run(clusterNamed("first"), applyToEdge).exits(cli.ExitDone)
	p.spread()
	p.node.connected(t, 2)
	others := func() {
		for n := range 101 {
			p.run(clusterNamed(fmt.Sprint("c", n)), applyToEdge).exits(cli.ExitDone)
		}
	}
	// Without a site check, the fleet keeps 100 rollouts.
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: historyLimit, SiteCheck: fsmpb.SiteCheck_OFF},
	}}})
	var looks atomic.Int32
	p.behind(func(r *http.Request) wire.Code {
		switch {
		case strings.HasSuffix(r.URL.Path, "/rollout") && looks.CompareAndSwap(0, 1):
			p.spread()
			others()
		case strings.HasSuffix(r.URL.Path, "/status") && looks.Load() > 0 && looks.Add(1) == 3:
			p.run("", "rollback --fleet edge --to 1 --strategy now --force").exits(cli.ExitDone)
		}
		return ""
	}).run(clusterNamed("own"), applyToEdge+"--wait=healthy").exits(cli.ExitRejected).complains("revision 104")
}
