package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A wait follows the rollout that supersedes its own, but only one of the two may be reverted.
func TestWaitHasTheResultOfItsOwnRevision(t *testing.T) {
	t.Parallel()
	for faulty, code := range map[uint64]int{2: cli.ExitRejected, 3: cli.ExitDone} {
		p, _, bad := stableSite(t)
		var looks atomic.Int32
		waiting := p.behind(func(r *http.Request) wire.Code {
			if !strings.HasSuffix(r.URL.Path, "/rollout") {
				return ""
			}
			switch looks.Add(1) {
			case 1:
				p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: addRuntime("later")}})
			case 2:
				p.revertAlone(faulty)
			}
			return ""
		})
		got := waiting.run(bad, applyToEdge+"--atomic").exits(code)
		if faulty == 2 {
			got.prints("endpoints web: back to 1").complains("revision 2 failed")
		}
		p.writesNothing("", "rollout undo --fleet edge").exits(cli.ExitDone).complains("already reverted")
		// An older ecpctl sends the same request without --to.
		p.writesNothing("", "rollout undo --fleet edge --to 3").exits(cli.ExitFailed).complains("to restore it anyway")
		p.run("", "rollback --to 3 --fleet edge --strategy now").exits(cli.ExitDone)
	}
}

// A pipeline may watch once after several writes.
func TestWatchFailsIfAnEarlierChangeIsReverted(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.run(bad, applyToEdge).exits(cli.ExitDone)
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: addRuntime("later")}})
	var looks atomic.Int32
	watching := p.behind(func(r *http.Request) wire.Code {
		if strings.HasSuffix(r.URL.Path, "/rollout") && looks.Add(1) == 2 {
			p.revertAlone(2)
			p.node.verdict(t, fsmpb.RolloutVerdict_BAKED, "")
		}
		return ""
	})
	const watch = "rollout status --fleet edge --watch"
	watching.run("", watch).exits(cli.ExitRejected).complains("revision 2 failed")
	p.run("", watch).exits(cli.ExitRejected).complains("revision 2 failed")

	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: addRuntime("next")}})
	p.spread()
	p.node.verdict(t, fsmpb.RolloutVerdict_BAKED, "")
	p.run("", watch).exits(cli.ExitDone)
}

func addRuntime(name string) *fsmpb.ChangeFleet {
	layer := &fsmpb.Resource{TypeUrl: fsm.TypeRuntime, Name: name, Hash: fsm.ResourceHash(nil, nil, 0)}
	return &fsmpb.ChangeFleet{Tenant: "default", Fleet: "edge", Upsert: []*fsmpb.Resource{layer}}
}

// revertAlone makes revision 4 the site check's revert of another one, and lets it pass its own check.
func (p pipeline) revertAlone(faulty uint64) {
	judge := func(v *fsmpb.RolloutVerdict) {
		v.Tenant, v.Fleet, v.Newest = "default", "edge", v.To
		step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}
		p.node.apply(p.t, &fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}})
	}
	judge(&fsmpb.RolloutVerdict{
		To: 3, Action: fsmpb.RolloutVerdict_FAIL, Sites: &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_BROKEN, LastGood: 1},
		Revert: addRuntime("revert"), Faulty: []uint64{faulty},
	})
	p.spread()
	judge(&fsmpb.RolloutVerdict{To: 4, Sites: &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_PASSED}})
}

func TestWaitMentionsAnEarlierRevert(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.run(bad, applyToEdge).exits(cli.ExitDone)
	p.at("/rollout", func() {
		p.revertAlone(2)
		p.node.verdict(t, fsmpb.RolloutVerdict_BAKED, "")
	}).run(siteFiles(t, 81, "3s"), applyToEdge+"--wait=healthy").
		exits(cli.ExitDone).complains("notice: the earlier revision 2", "revision 4 has reverted it")
}
