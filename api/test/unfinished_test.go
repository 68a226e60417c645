package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	approvalStrategy = `{"steps":[{"proxies":1,"approval":true},{"percent":100}]}`
	holdingStrategy  = `{"steps":[{"proxies":1,"approval":true},{"percent":100}],"on_failure":"hold"}`
	otherSitePath    = fleetPath + "/sites/other.example.com"
	allowPatch       = `{"allow":["10.0.0.0/8"]}`
)

// newUnfinished returns a rig whose fleet has some proxies and a site in the stable revision 1. Revision 2
// adds another site with a strategy, and is in its first step.
func newUnfinished(t *testing.T, proxies int, strategy string) *rig {
	t.Helper()
	r := newRig(t, withEnvoy, withSealer, withDirectory)
	r.exposeAfresh(targets("10.0.0.5:200"))
	for n := range proxies {
		connect(t, r.ledger, "default", "edge", fmt.Sprint("p", n), "10.0.0.1:1", uint64(n+1))
	}
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.send(http.MethodPatch, otherSitePath, `{"tls":{"mode":"none"},`+targets("10.0.0.6:200")+`,"strategy":`+strategy+`}`).is(200)
	return r
}

// waitsFor checks that a write was refused because of an unfinished rollout, with some texts.
func (r *reply) waitsFor(texts ...string) string {
	r.t.Helper()
	detail := r.refused(wire.CodeRolloutUnfinished).Detail
	for _, text := range texts {
		if !strings.Contains(detail, text) {
			r.t.Errorf("the refusal %q lacks %q", detail, text)
		}
	}
	return detail
}

func TestNoWriteEndsAPause(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, `"prove"`)
	r.post(rolloutPath+"/pause", "").is(200)
	index := r.ledger.state().Index()

	r.patchSite("", `{"compress":true}`).waitsFor("revision 2 by anonymous", "is paused", "rollout resume --fleet edge --tenant default",
		"rollout promote", "rollout abort", "ecpctl revert 2")
	r.patchSite("?force=true&probe=off", `{"compress":true}`).waitsFor()
	r.patchSite("", `{"compress":true,"strategy":"now"}`).waitsFor()
	r.delete(exposedPath).waitsFor()
	r.post(changePath, upserts(web)).waitsFor()
	r.post(applyPath+"edge", upserts(web)).waitsFor()
	r.patchSite("?dry_run=true", `{"compress":true}`).findsNothing()
	r.patchSite("?dry_run=true", `{"compress":true}`, withReview...).is(200).finds(wire.CodeRolloutUnfinished, "revision 2")
	if r.ledger.state().Index() != index {
		t.Error("a refused write has reached the log")
	}

	// These writes create no revision.
	r.patchSite("", "{"+targets("10.0.0.5:200")+"}").is(200)
	putAddresses(r, "web", "", "10.0.0.5:200").is(201)
}

func TestWaysOutOfAPause(t *testing.T) {
	t.Parallel()
	for name, wayOut := range map[string]func(r *rig) *reply{
		"resume":   func(r *rig) *reply { return r.post(rolloutPath+"/resume", "") },
		"promote":  func(r *rig) *reply { return r.post(rolloutPath+"/promote", "") },
		"abort":    func(r *rig) *reply { return r.post(rolloutPath+"/abort", "") },
		"revert":   func(r *rig) *reply { return r.post(fleetPath+"/revert", `{"revision":2}`) },
		"rollback": func(r *rig) *reply { return r.post(fleetPath+"/rollback", `{"to":1,"strategy":"now"}`) },
		"deletion": func(r *rig) *reply { return r.delete(otherSitePath) },
	} {
		for _, keep := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " keep=", keep), func(t *testing.T) {
				r := newUnfinished(t, 4, `"prove"`)
				r.post(fmt.Sprint(rolloutPath, "/pause?keep=", keep), "").is(200)
				r.patchSite("", allowPatch, wire.HeaderIdempotencyKey, "k").waitsFor()
				wayOut(r).findsNothing()
				r.patchSite("", allowPatch, wire.HeaderIdempotencyKey, "k").is(200)
			})
		}
	}
}

func TestKeptPauseOutlastsOtherWrites(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, `"prove"`)
	r.post(rolloutPath+"/pause?keep=true", "").is(200)
	r.patchSite("", `{"compress":true}`, withReview...).findsNothing()
	r.post(changePath, upserts(web)).is(201)

	r.patchSite("", allowPatch).waitsFor("deliver revision 2 by anonymous, whose", "ecpctl revert 2")
	r.patchSite("?dry_run=true", allowPatch, withReview...).finds(wire.CodeRolloutUnfinished)
	r.post(fleetPath+"/revert", `{"revision":4,"strategy":"now"}`).waitsFor()
	r.post(fleetPath+"/revert", `{"revision":3}`).waitsFor("ecpctl revert 2")
	r.post(fleetPath+"/rollback?force=true", `{"to":2}`).waitsFor()
	if due := r.due(); due[1] != 3 {
		t.Errorf("due: %v", due)
	}
	// The later revisions have only waited for the paused one.
	r.post(fleetPath+"/revert", `{"revision":2}`).is(201)
}

func TestPauseOfSeveralRevisions(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, `"prove"`)
	r.post(changePath, upserts(web), wire.HeaderIdempotencyKey, "k").is(201)
	r.post(rolloutPath+"/pause", "").is(200)
	r.post(changePath, upserts(web), wire.HeaderIdempotencyKey, "k").is(201)
	detail := r.patchSite("", `{"compress":true}`).waitsFor("revision 2 by anonymous and revision 3 by anonymous")
	if strings.Contains(detail, "revert") {
		t.Errorf("the refusal suggests a revert, which would be refused too: %s", detail)
	}
	r.post(fleetPath+"/revert", `{"revision":3}`).waitsFor("deliver revision 2 by anonymous, whose")
}

func TestNoWriteSkipsAnApprovalOrABakeTime(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, approvalStrategy)
	r.patchSite("", `{"compress":true}`).waitsFor("needs an approval", "rollout promote")
	r.verdict(fsmpb.RolloutVerdict_PAUSE)
	r.patchSite("?force=true", `{"compress":true,"strategy":"now"}`).waitsFor("needs an approval")
	r.patchSite("", `{"compress":true,"strategy":`+approvalStrategy+`}`).is(200)

	r = newUnfinished(t, 4, `"canary"`)
	r.patchSite("?force=true", `{"compress":true}`).waitsFor("bake time", "--strategy now")
	r.patchSite("", `{"compress":true,"strategy":"canary"}`).is(200)
	r.send(http.MethodPatch, fleetPath, `{"settings":{"strategy":"now"}}`).is(200)
	r.post(changePath, upserts(web)).waitsFor("bake time")
	urgent := decoded[wire.Changed](r.post(changePath, `{"strategy":"now","upsert":[`+web+`]}`), 201)
	if urgent.Overrode == nil || *urgent.Overrode != (wire.Override{Revision: 3, Safeguard: "bake"}) {
		t.Errorf("overrode: %+v", urgent.Overrode)
	}
}

func TestWritesThatNeedNotWait(t *testing.T) {
	t.Parallel()
	pause := func(r *rig) { r.post(rolloutPath+"/pause", "").is(200) }
	for name, c := range map[string]struct {
		proxies  int
		strategy string
		prepare  func(*rig)
	}{
		"an ordinary rollout":      {4, `"prove"`, func(*rig) {}},
		"the only proxy has it":    {1, approvalStrategy, pause},
		"the fleet has no proxies": {0, `"canary"`, pause},
		"the last step has started": {4, `"prove"`, func(r *rig) {
			r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			pause(r)
		}},
		"the rollout has failed": {4, holdingStrategy, (*rig).failRollout},
		"the controller's fleet": {4, approvalStrategy, func(r *rig) {
			r.send(http.MethodPatch, fleetPath, `{"labels":{"`+kinds.LabelManagedBy+`":"controller"}}`).is(200)
			pause(r)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newUnfinished(t, c.proxies, c.strategy)
			c.prepare(r)
			r.patchSite("", allowPatch, withReview...).findsNothing()
		})
	}
}

// failRollout lets the first step of revision 2 fail.
func (r *rig) failRollout() {
	r.t.Helper()
	r.applyVerdict(&fsmpb.RolloutVerdict{To: 2, Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_TRAFFIC})
}

func TestKeptPauseOfAFailedRolloutAdmitsItsFix(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, holdingStrategy)
	r.failRollout()
	r.post(rolloutPath+"/pause?keep=true", "").is(200)
	r.patchSite("", allowPatch).waitsFor()
	r.send(http.MethodPatch, otherSitePath, `{"strategy":"now",`+targets("10.0.0.7:200")+`}`).is(200)
}

// A node that lags behind reviews a write as if the pause were committed just after the review.
func TestPauseThatTheReviewHasMissed(t *testing.T) {
	t.Parallel()
	for _, level := range []uint32{fsm.FloorLevel, fsm.LevelSafeDefaults} {
		r := newRigOn(t, newNode(newLedgerAt(level))).withFleet()
		for n := range 4 {
			connect(t, r.ledger, "default", "edge", fmt.Sprint("p", n), "10.0.0.1:1", uint64(n+1))
		}
		r.change(cluster("web", ""), listener("in", ""))
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
		r.change(listener("in", `,"v":2`))
		unnoticed := func(action fsmpb.ControlRollout_Action) {
			r.node.lag()
			control := &fsmpb.ControlRollout{Tenant: "default", Fleet: "edge", Action: action}
			r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ControlRollout{ControlRollout: control}})
		}
		unnoticed(fsmpb.ControlRollout_PAUSE)
		r.post(changePath, upserts(cluster("other", "")), wire.HeaderIdempotencyKey, "k").waitsFor()
		unnoticed(fsmpb.ControlRollout_RESUME)
		r.post(changePath, upserts(cluster("other", "")), wire.HeaderIdempotencyKey, "k").is(201)
	}
}

func TestNoWriteEndsThePauseOfARestore(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 1, `"prove"`)
	backup := r.get("/api/v1/cluster/snapshot").is(200).raw
	r.put("/api/v1/cluster/snapshot", string(backup), "Content-Type", "application/octet-stream").is(200)
	r.patchSite("", `{"compress":true}`).waitsFor("revision 2", "rollout resume")
	r.post(rolloutPath+"/resume", "").is(200)
	r.patchSite("", `{"compress":true}`).is(200)
}

func TestKeyRotationEndsNoPause(t *testing.T) {
	t.Parallel()
	r := newUnfinished(t, 4, `"prove"`)
	r.put(issuersPath+"/le", terms).is(201)
	old := decoded[wire.Issuer](r.get(issuersPath+"/le"), 200).Thumbprint
	answering := strings.Replace(hcm, `"route":{"cluster":"CLUSTER"}`, `"direct_response":{"status":200,"body":{"inline_string":"`+old+`"}}`, 1)
	r.post(changePath, upserts(answering)).is(201)
	r.post(rolloutPath+"/pause", "").is(200)
	rotated := decoded[wire.KeyRotated](r.post(issuersPath+"/rotate", ""), 200)
	if len(rotated.Fleets) != 0 || len(rotated.Warnings) != 1 || !strings.Contains(rotated.Warnings[0].Detail, "rollout resume") {
		t.Errorf("rotated: %+v", rotated)
	}
}
