package api_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/orphan"
)

func TestStatusAfterARestartOfTheNode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, reason string
		// The proxy leaves, the node stops after one time, and starts after the other.
		stopsAfter, downFor time.Duration
		awaited             bool
	}{
		{"a quick restart", orphan.NodeDraining, 0, time.Second, true},
		{"a long downtime", orphan.NodeDraining, 0, time.Hour, true},
		{"a crash", orphan.NodeLost, 0, time.Hour, true},
		{"the proxy had stopped", "connection lost", time.Second, time.Second, false},
		{"it never returned from an earlier drain", orphan.NodeDraining, time.Hour, time.Second, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, withoutNetwork).withFleet()
				r.change(cluster("web", ""))
				connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
				report(t, r.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{
					Disconnected: &fsmpb.ProxyReport_Disconnected{Reason: c.reason},
				}})
				time.Sleep(c.stopsAfter)
				stopped := time.Now()
				time.Sleep(c.downFor)
				r = newRigOn(t, r.node, withoutNetwork, func(_ *rig, cfg *api.Config, _ *api.Deps) { cfg.PreviousEnd = stopped })
				r.node.answers(syncs("n1"))

				got := decoded[wire.FleetStatus](r.get(fleetPath+"/status"), 200)
				if got.Converged == c.awaited || (got.Reconnecting == 1) != c.awaited {
					t.Errorf("after the start: %+v", got)
				}
				got = decoded[wire.FleetStatus](r.get(fleetPath+"/status?wait="+(orphan.Wait+time.Second).String()), 200)
				if !got.Converged || got.Reconnecting > 0 || c.awaited && !slices.Equal(got.Orphaned, []string{"p"}) {
					t.Errorf("a minute later: %+v", got)
				}
			})
		})
	}
}
