package pipeline

import (
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// LiveWrite is the result of a write of endpoints or of a secret, or of its dry run. Such writes
// take effect immediately, without a rollout.
type LiveWrite struct {
	Result *fsmpb.Result
	DryRun bool
	// State returns a state that has the write. Warnings come from it, and not from the result: a retry gets those of
	// today.
	State func() *fsm.State
}

// LiveWriteOf converts the outcome of a single write of endpoints or of a secret.
func (s *Service) LiveWriteOf(c *rest.Call, o *Outcome) *LiveWrite {
	if !o.DryRun {
		return &LiveWrite{Result: o.Result, State: func() *fsm.State { return s.node.StateAfter(c, o.Result) }}
	}
	r := &fsmpb.Result{Index: o.Before.Index(), Unchanged: o.Result.GetUnchanged(), Warnings: o.Result.GetWarnings()}
	return &LiveWrite{Result: r, DryRun: true, State: func() *fsm.State { return o.After }}
}
