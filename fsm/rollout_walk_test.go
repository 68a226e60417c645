package fsm_test

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// rolloutWalk generates random commands of writers, operators, proxies and the leader for one fleet.
// Apply may refuse or ignore any of them.
type rolloutWalk struct {
	*rolling

	random *rand.Rand
}

func anyOf[T any](w *rolloutWalk, choices ...T) T { return choices[w.random.IntN(len(choices))] }

// newRolloutWalk returns a walk whose fleet has no revision yet.
func newRolloutWalk(t *testing.T, seed uint64, level uint32) *rolloutWalk {
	t.Helper()
	w := &rolloutWalk{rolling: &rolling{machine: founded(t, level)}, random: rand.New(rand.NewPCG(seed, 0))}
	w.ok(putFleet("default", "edge"))
	for n := range anyOf(w, 1, 2, 5) {
		w.report(connected("default", fmt.Sprintf("p%02d", n), 1, "edge"))
	}
	w.do(w.settings())
	return w
}

// next lets some time pass, and returns a command.
func (w *rolloutWalk) next() *fsmpb.Command {
	w.now += int64(anyOf(w, 0, time.Second, 20*time.Second))
	if w.rollout() == nil {
		return w.write()
	}
	switch n := w.random.IntN(100); {
	case n < 33:
		return w.write()
	case n < 37:
		return w.experimentVerdict()
	case n < 56:
		return w.stepVerdict()
	case n < 74:
		return control("edge", fsmpb.ControlRollout_Action(w.random.IntN(len(fsmpb.ControlRollout_Action_name))))
	case n < 81:
		return w.siteVerdict()
	case n < 84:
		return verdict("edge", w.fleet().Proof.Baking, 0, fsmpb.RolloutVerdict_BAKED)
	case n < 93:
		return w.proxyReport()
	case n < 98:
		return w.secret()
	case n < 99:
		return w.settings()
	default:
		return restore(w.take(w.machine), fmt.Sprint("epoch", len(w.log)))
	}
}

func (w *rolloutWalk) settings() *fsmpb.Command {
	approval := fsm.Preset("prove")
	approval.Steps[0].Approval = true
	selector := fsm.Preset("prove")
	selector.Steps[0] = &fsmpb.StrategyStep{Selector: "id=p01", Approval: true}
	strategy := anyOf(w, fsm.Preset("prove"), fsm.Preset("prove"), fsm.Preset("canary"), fsm.Preset("now"), approval, selector)
	strategy.Hold = anyOf(w, true, false)
	c := putFleet("default", "edge")
	c.GetPutFleet().Settings = anyOf(w, &fsmpb.FleetSettings{Strategy: strategy}, independent(strategy))
	return c
}

func (w *rolloutWalk) write() *fsmpb.Command {
	body := fmt.Sprint(len(w.log))
	listener := resource(fsm.TypeListener, "l", body)
	switch w.random.IntN(10) {
	case 0:
		listener.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "tls", Ours: true}}
		return change("edge", listener)
	case 1, 2:
		return change("edge", listener)
	case 3, 4:
		return translated(document("Namespace/shop", body))
	case 5:
		return rollBackTo(w.fleet().Proof.GetStable())
	default:
		return w.unrelated()
	}
}

func (w *rolloutWalk) secret() *fsmpb.Command {
	if _, exists := w.state.Secret("default", "tls"); !exists {
		return putSecret("tls", "x")
	}
	c := deleteSecret("tls")
	c.GetDeleteSecret().Force = true
	return c
}

func (w *rolloutWalk) stepVerdict() *fsmpb.Command {
	r := w.running()
	action := anyOf(w,
		fsmpb.RolloutVerdict_ADVANCE, fsmpb.RolloutVerdict_ADVANCE, fsmpb.RolloutVerdict_ADVANCE, fsmpb.RolloutVerdict_PAUSE,
		fsmpb.RolloutVerdict_FAIL, fsmpb.RolloutVerdict_REPLACE, fsmpb.RolloutVerdict_RECOVERED, fsmpb.RolloutVerdict_START_QUEUED)
	c := verdict("edge", r.GetTo(), r.GetStep(), action)
	v := c.GetStepRollouts().Verdicts[0]
	v.Proxies = 1
	v.Recovers = anyOf(w, true, false)
	v.Silent = r.GetTrial().GetCanaries()
	if action == fsmpb.RolloutVerdict_FAIL {
		v.Cause = fsmpb.Rollout_REJECTED
		v.Newest = w.fleet().Revision
		v.Suspects = []*fsmpb.ResourceKey{keyOf(fmt.Sprint("c", w.recentRevision()))}
	}
	return c
}

// experimentVerdict gives a proxy any role, and sometimes restarts the bake time or rolls back.
func (w *rolloutWalk) experimentVerdict() *fsmpb.Command {
	role := fsmpb.Experiment_Subject_Role(w.random.IntN(len(fsmpb.Experiment_Subject_Role_name)))
	c := w.experiment(anyOf(w, role, fsmpb.Experiment_Subject_HELD), anyOf(w, "p00", "p01", "p02"))
	v := verdictOf(c)
	v.To = w.recentRevision()
	v.Rebake = anyOf(w, true, false)
	v.Cause = anyOf(w, fsmpb.Rollout_CAUSE_UNSPECIFIED, fsmpb.Rollout_CAUSE_UNSPECIFIED, fsmpb.Rollout_CRASHED)
	return c
}

func (w *rolloutWalk) recentRevision() uint64 {
	newest := w.fleet().Revision
	return newest - w.random.Uint64N(min(newest, 3))
}

// siteVerdict returns the verdict that a site is broken, or has recovered.
func (w *rolloutWalk) siteVerdict() *fsmpb.Command {
	judged := w.recentRevision()
	action := anyOf(w, fsmpb.RolloutVerdict_ACTION_UNSPECIFIED, fsmpb.RolloutVerdict_FAIL, fsmpb.RolloutVerdict_RECOVERED)
	return anyOf(w, w.broken(judged, action), w.reverting(judged, w.recentRevision()))
}

func (w *rolloutWalk) proxyReport() *fsmpb.Command {
	w.batch++
	id := anyOf(w, "p00", "p01")
	p, _ := w.state.Proxy("default", id)
	var stream uint64
	if streams := p.GetStreams(); len(streams) > 0 {
		stream = streams[0].Number
	}
	restart := []*fsmpb.ProxyReport{begins(id, stream+1), ends(id, stream, true), accepts(id, stream+1)}
	loss := []*fsmpb.ProxyReport{ends(id, stream, true)}
	rejection := []*fsmpb.ProxyReport{rejects(id, w.running().GetTo())}
	return report("n1", 1, w.batch, anyOf(w, restart, restart, loss, rejection, rejection)...)
}
