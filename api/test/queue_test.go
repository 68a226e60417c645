package api_test

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func numberedCluster(n int) string {
	return fmt.Sprintf(`{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"c%d"}`, n)
}

// starve supersedes a baking rollout of the fleet for two minutes.
func (r *rig) starve() {
	connect(r.t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	connect(r.t, r.ledger, "default", "edge", "p2", "10.0.0.2:1", 2)
	r.change(numberedCluster(1))
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{
		Verdicts: []*fsmpb.RolloutVerdict{{Tenant: "default", Fleet: "edge", To: 1, Action: fsmpb.RolloutVerdict_ADVANCE}},
	}}})
	r.put(fleetPath, `{"settings":{"strategy":"canary"}}`).is(200)
	for n := 2; n <= 5; n++ {
		time.Sleep(41 * time.Second)
		r.change(numberedCluster(n))
	}
}

func TestStarvedFleetNamesItsRemedy(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		wantText := func(body []byte, text string) {
			t.Helper()
			if !bytes.Contains(body, []byte(text)) {
				t.Errorf("no %s in %s", text, body)
			}
		}
		r.starve()
		r.get(problemsPath).lists("note RolloutStarved edge")
		wantText(r.get(problemsPath).raw, "--changes independent")

		r.put(fleetPath, `{"settings":{"changes":"Independent"}}`).is(400)
		r.put(fleetPath, `{"settings":{"changes":"independent"}}`).is(200)
		wantText(r.put(fleetPath, `{"settings":{"strategy":"canary"}}`).raw, `"changes":"independent"`)
		r.post(changePath, `{"upsert":[`+numberedCluster(6)+`]}`, withReview...).finds(wire.CodeChangeQueued)
		wantText(r.get(fleetPath+"/rollout").raw, `"queued_behind":5`)
		r.get(problemsPath).lists()
	})
}

func TestStarvationAfterALossDoesNotSuggestAQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		r.starve()
		rollout, _ := r.ledger.st.Rollout("default", "edge", 0)
		canary, _ := r.ledger.st.Proxy("default", rollout.Trial.Canaries[0])
		report(t, r.ledger, 3, &fsmpb.ProxyReport{
			Tenant: "default", Id: canary.Id, Stream: canary.Streams[0].Number,
			Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{Last: true}},
		})
		contains(t, string(r.get(problemsPath).raw), "pause the writers, or promote the rollout")
	})
}
