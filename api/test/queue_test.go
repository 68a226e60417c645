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

func TestStarvationAfterALossSuggestsAQueue(t *testing.T) {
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
		contains(t, string(r.get(problemsPath).raw), "--changes independent")
	})
}

// reportPending makes the nodes report that these proxies have accepted only an old revision.
func (r *rig) reportPending(revision uint64, ids ...string) {
	fleet := &fsmpb.FleetAnswer{}
	for _, id := range ids {
		fleet.Proxies = append(fleet.Proxies, &fsmpb.ProxySync{Proxy: id, State: fsmpb.ProxySync_PENDING, Revision: revision})
	}
	r.node.set(func(n *node) {
		n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Fleet{Fleet: fleet}}}, nil
		}
	})
}

func TestStarvationNamesSlowProxies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const starved, writers = "note RolloutStarved edge", "write less often"
		p, _ := newRestartingFleet(t, 1)
		p.put(fleetPath, `{"settings":{"strategy":"now"}}`).is(200)
		for n := 2; n <= 20; n++ {
			time.Sleep(time.Second)
			p.change(numberedCluster(n))
		}
		p.reportPending(19, "p-03", "p-04") // the newest revision has only just been sent
		contains(t, p.get(problemsPath).lists(starved), writers)
		p.reportPending(10, "p-03") // the strategy tolerates one
		contains(t, p.get(problemsPath).lists(starved), writers)

		p.reportPending(10, "p-03", "p-04")
		contains(t, p.get(problemsPath).lists(starved), "2 proxies (p-03, p-04) ", "tolerates 1", "ecpctl proxies get p-03")
		if body := p.get(problemsPath).raw; bytes.Contains(body, []byte(writers)) {
			t.Errorf("the writers are blamed: %s", body)
		}
	})
}

func TestStarvationNamesASlowCanary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		r.starve()
		rollout, _ := r.ledger.st.Rollout("default", "edge", 0)
		canary := rollout.Trial.Canaries[0]
		r.reportPending(1, canary)
		contains(t, r.get(problemsPath).lists("note RolloutStarved edge"), "1 proxy ("+canary+") ", "canary")
	})
}
