package diagnose

import (
	"fmt"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// checkStarvation adds a note if a fleet changes too often for any rollout to finish.
func (t *tenantCheckup) checkStarvation(f *fsmpb.Fleet) {
	r, _ := t.st.RunningRollout(f)
	if !fsm.IsStarved(f, r) {
		return
	}
	remedy := "write less often, or promote the rollout"
	next := t.ecpctl("rollout", "promote", "--full", "--fleet", f.GetName())
	// No revision queues behind a step that has lost a proxy, whatever the fleet's settings are.
	hasLostProxy := len(r.GetTrial().GetAbsent()) > 0 || r.GetTrial().GetReplaced() != ""
	switch {
	case hasLostProxy:
		remedy = "a proxy has disconnected during this step, so no change waits; pause the writers, or promote the rollout"
	case queueWouldHelp(f, r.GetStrategy()):
		remedy = `if each change is safe without the others, set "changes: independent"`
		next = t.ecpctl("create", "fleet", f.GetName(), "--changes", wire.ChangesIndependent)
	}
	waited := t.now.Sub(time.Unix(0, r.GetPendingSince())).Round(time.Second)
	cause := fmt.Sprintf("no rollout has finished for %s, because each change restarts it; %s", waited, remedy)
	t.Add(diagnosis.RolloutStarved, diagnosis.Fleet(t.tenant, f.GetName()), cause, next)
}

// queueWouldHelp reports whether the setting for independent changes would let a fleet's revisions wait longer.
func queueWouldHelp(f *fsmpb.Fleet, s *fsmpb.Strategy) bool {
	if fsm.HasIndependentChanges(f) || f.GetLabels()[kinds.LabelManagedBy] != "" {
		return false
	}
	return s.GetPreset() != "now" && !slices.ContainsFunc(s.GetSteps(), (*fsmpb.StrategyStep).GetApproval)
}
