package api_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const rolloutPath = fleetPath + "/rollout"

// verdict is what the leader finds about the present step of the last rollout.
func (r *rig) verdict(action fsmpb.RolloutVerdict_Action, gates ...*fsmpb.Gate) {
	r.t.Helper()
	last, _ := r.ledger.state().Rollout("default", "edge", 0)
	result := r.ledger.apply(&fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: "edge", To: last.GetTo(), Step: last.GetStep(), Action: action, Reason: "because", Proxies: 1, Synced: 1, Gates: gates,
	}}}}})
	if result.GetUnchanged() || result.GetCode() != "" {
		r.t.Fatalf("the verdict changes nothing: %v", result)
	}
}

// newRolling is a rig whose fleet has four proxies and the stable revision 1.
func newRolling(t *testing.T) *rig {
	t.Helper()
	r := newRig(t).withFleet()
	for n := range 4 {
		connect(t, r.ledger, "default", "edge", fmt.Sprint("p", n), "10.0.0.1:1", uint64(n+1))
	}
	r.change(cluster("web", ""), listener("in", ""))
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	return r
}

func (r *rig) rollout() wire.Rollout {
	r.t.Helper()
	return decoded[wire.Rollout](r.get(rolloutPath), 200)
}

// due is how many proxies are due each revision.
func (r *rig) due() map[uint64]int {
	r.t.Helper()
	out := map[uint64]int{}
	for _, p := range decoded[wire.List[wire.Proxy]](r.get("/api/v1/tenants/default/proxies"), 200).Items {
		out[p.Due]++
	}
	return out
}

// TestRolloutFailsWhileCounted checks that a rollout which fails while the nodes count its proxies is
// not reported as progressing without proxies: clients would stop waiting and miss the rollback.
func TestRolloutFailsWhileCounted(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	r.change(listener("in", `,"v":2`))
	r.node.set(func(n *node) {
		n.gather = func(*fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			r.verdict(fsmpb.RolloutVerdict_FAIL)
			return nil, nil
		}
	})
	if got := r.rollout(); got.To != 2 || got.State != wire.RolloutDegraded || got.Restored != 1 {
		t.Errorf("got %+v, want the rollback to revision 1", got)
	}
}

func TestRollout(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	if p := decoded[wire.Problem](r.get(rolloutPath), http.StatusNotFound); p.Code != wire.CodeNoRollout {
		t.Errorf("before the first: %+v", p)
	}
	r = newRolling(t)
	r.change(listener("in", `,"v":2`))
	count := func(synced uint32) *fsmpb.Answer {
		return &fsmpb.Answer{Answer: &fsmpb.Answer_Rollout{Rollout: &fsmpb.RolloutAnswer{Proxies: 1, Synced: synced, Rejected: 1 - synced}}}
	}
	r.node.answers(count(1), count(0))
	got := r.rollout()
	if got.From != 1 || got.To != 2 || got.State != wire.RolloutProgressing || got.Step != 1 || got.Strategy.Preset != "prove" || got.Started.IsZero() {
		t.Errorf("%+v", got)
	}
	if s := got.Steps; len(s) != 2 || s[0].Proxies != 2 || s[0].Synced != 1 || s[0].Rejected != 1 || s[1].Proxies != 4 || s[1].Synced != 0 {
		t.Errorf("steps: %+v", s)
	}
	if due := r.due(); due[1] != 3 || due[2] != 1 {
		t.Errorf("due: %v", due)
	}
	if f := decoded[wire.Fleet](r.get(fleetPath), 200); f.Revision != 2 || f.Stable != 1 || f.State != wire.RolloutProgressing {
		t.Errorf("fleet: %+v", f)
	}
	r.verdict(fsmpb.RolloutVerdict_ADVANCE, &fsmpb.Gate{Name: "accepted", Detail: "1 of 1"})
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	got = r.rollout()
	if got.Spread.IsZero() || !got.Ended.IsZero() || !slices.Equal(got.Steps[0].Gates, []wire.Gate{{Name: "accepted", Result: "Successful", Detail: "1 of 1"}}) {
		t.Errorf("%+v", got)
	}
	r.change(listener("in", `,"v":3`))
	list := decoded[wire.List[wire.Rollout]](r.get(fleetPath+"/rollouts?limit=2"), 200)
	rest := decoded[wire.List[wire.Rollout]](r.get(fleetPath+"/rollouts?cursor="+list.Next), 200)
	if len(list.Items) != 2 || list.Items[0].To != 3 || len(rest.Items) != 1 || rest.Items[0].State != wire.RolloutHealthy {
		t.Errorf("%+v, then %+v", list, rest)
	}
	if first := decoded[wire.Rollout](r.get(rolloutPath+"?revision=1"), 200); first.To != 1 || first.State != wire.RolloutHealthy {
		t.Errorf("%+v", first)
	}
	r.get(rolloutPath + "?revision=99").is(404)
}

func TestControlOfRollouts(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	do := func(what, body string) wire.Changed {
		t.Helper()
		return decoded[wire.Changed](r.post(rolloutPath+"/"+what, body), 200)
	}
	r.post(rolloutPath+"/resume", "").refused(wire.CodeNoRollout)
	decoded[wire.Changed](r.post(changePath, `{"strategy":"canary","upsert":[`+listener("in", `,"v":2`)+`]}`), 201)
	do("pause", "")
	if got := r.rollout(); got.State != wire.RolloutPaused || got.Reason != "paused by anonymous" || len(got.Steps) != 3 || got.Strategy.Preset != "canary" {
		t.Errorf("%+v", got)
	}
	do("resume", "")
	for _, stale := range []string{"/promote?expect_revision=1", "/promote?expect_revision=2&expect_step=2", "/abort?expect_revision=3"} {
		r.post(rolloutPath+stale, "").refused(wire.CodeRevisionConflict)
	}
	do("promote?expect_revision=2&expect_step=1", "")
	if got := r.rollout(); got.Step != 2 {
		t.Errorf("%+v", got)
	}
	do("promote", `{"full":true}`)
	if due := r.due(); due[2] != 4 {
		t.Errorf("due: %v", due)
	}
	dry := decoded[wire.Changed](r.post(rolloutPath+"/abort?dry_run=true&content=true", ""), 200)
	if !dry.DryRun || dry.Revision != 2 || dry.Restored != 1 || len(dry.Changed) != 1 || dry.Changed[0].After == nil {
		t.Errorf("%+v", dry)
	}
	back := do("abort", "")
	if back.Revision != 3 || len(back.Changed) != 1 || back.Restored != 1 || !slices.Equal(back.Reverted, []uint64{2}) {
		t.Errorf("%+v", back)
	}
	if got := r.rollout(); got.Cause != wire.CauseAborted || got.Restored != 1 || !slices.Equal(got.Reverted, []uint64{2}) {
		t.Errorf("%+v", got)
	}
	if again := decoded[wire.Changed](r.post(rolloutPath+"/retry", ""), 201); again.Revision != 4 || len(again.Changed) != 1 {
		t.Errorf("%+v", again)
	}
	r.post(rolloutPath+"/promote", `{"ful":true}`).refused(wire.CodeUnknownField, "ful")
}

// A change that a proxy has rejected is not tried again, unless somebody asks for it.
func TestRejectedBefore(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	bad := `{"upsert":[` + listener("in", `,"v":2`) + `]}`
	r.post(changePath, bad).is(201)
	trial := ""
	for _, p := range decoded[wire.List[wire.Proxy]](r.get("/api/v1/tenants/default/proxies"), 200).Items {
		if p.Due == 2 {
			trial = p.ID
		}
	}
	report(t, r.ledger, 9, &fsmpb.ProxyReport{Tenant: "default", Id: trial, Stream: uint64(trial[1]-'0') + 1, Report: &fsmpb.ProxyReport_Rejected_{
		Rejected: &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeListener, Version: "9-aa", Detail: "no such filter", Revision: 2},
	}})
	if got := r.rollout(); got.State != wire.RolloutDegraded || got.Reason != "no such filter" || got.Steps[0].Rejected != 1 {
		t.Errorf("%+v", got)
	}
	r.post(changePath, bad).refused(wire.CodeRejectedBefore)
	r.post(changePath+"?force=true", bad).is(201)
}

func TestWhatLooksLikeAMistakeNeedsForce(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	body := func(n int) string {
		out := `{"mode":"replace","upsert":[` + listener("in", "")
		for i := range n {
			out += "," + cluster(fmt.Sprint("c", i), "")
		}
		return out + `]}`
	}
	r.post(changePath, body(200)).refused(wire.CodeWouldGrow)
	r.post(changePath+"?force=true", body(200)).is(201)
	r.post(changePath, body(9)).refused(wire.CodeWouldShrink)
	r.put("/api/v1/tenants/default/endpoints/web", `{}`).is(201)
	r.change(cluster("web", `,"endpoints":"web"`))
	r.delete("/api/v1/tenants/default/endpoints/web").refused(wire.CodeInUse)
	r.delete("/api/v1/tenants/default/endpoints/web?force=true").is(200)
}

func TestDryRunTellsTheBlastRadius(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	body := `{"strategy":"canary","upsert":[` + listener("in", `,"v":2`) + `,` + listener("new", "") + `]}`
	got := decoded[wire.Changed](r.post(changePath+"?dry_run=true", body), 200).Affected
	var steps []uint32
	for _, s := range got.Steps {
		steps = append(steps, s.Proxies)
	}
	if !slices.Equal(steps, []uint32{1, 2, 4}) || got.Bytes != len(listener("in", `,"v":2`)+listener("new", "")) || !slices.Equal(got.Draining, []string{"in"}) {
		t.Errorf("%+v", got)
	}
}

func TestStrategies(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	own := `{"steps":[{"proxies":1,"per":"build"},{"selector":"zone=eu","bake":"5m0s","approval":true},{"per":"zone"},{"percent":12.5}],` +
		`"timeout":"20s","bake":"0s","tolerate":"2.5%","on_failure":"hold"}`
	for _, s := range []string{`"zones"`, own} {
		r.put(fleetPath, `{"settings":{"strategy":`+s+`}}`).is(200)
		got := decoded[wire.Fleet](r.get(fleetPath), 200).Settings.Strategy
		if text, err := got.MarshalJSON(); err != nil || string(text) != s {
			t.Errorf("%s, %v, want %s", text, err, s)
		}
	}
	r.put(fleetPath, `{"settings":{"strategy":{"steps":[{"percent":5}]}}}`).is(200)
	if s := decoded[wire.Fleet](r.get(fleetPath), 200).Settings.Strategy; s.Timeout != "30s" || s.Bake != "1m0s" || s.Tolerate != "1%" {
		t.Errorf("%+v", s)
	}
	for s, path := range map[string]string{
		`"perhaps"`: "", `5`: "", `{}`: "", `{"steps":[{}]}`: "", `{"steps":[{"proxies":-1}]}`: ".steps[0].proxies",
		`{"steps":[{"percent":5,"per":"day"}]}`: ".steps[0].per", `{"steps":[{"percent":5}],"timeout":"soon"}`: ".timeout",
		`{"steps":[{"percent":5}],"bake":""}`: ".bake", `{"steps":[{"percent":5}],"tolerate":1}`: ".tolerate", `{"steps":[{"percent":5}],"on_failure":"panic"}`: ".on_failure",
	} {
		r.put(fleetPath, `{"settings":{"strategy":`+s+`}}`).refused(wire.CodeInvalid, "settings.strategy"+path)
		r.post(fleetPath+"/rollback", `{"to":1,"strategy":`+s+`}`).refused(wire.CodeInvalid, "strategy"+path)
	}
}

func TestRolloutNamesAMissingCanary(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	r.change(listener("in", `,"v":2`))
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_DropNode{DropNode: &fsmpb.DropNode{Node: "n1", ThroughStart: 1 << 62}}})
	if got := r.rollout(); got.State != wire.RolloutProgressing || !strings.Contains(got.Reason, `waiting for canary "p`) {
		t.Errorf("%+v", got)
	}
}
