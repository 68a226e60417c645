package api

import (
	"context"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// liveWrite is what came of a write of endpoints or of a secret, or of a dry run of it.
type liveWrite struct {
	result *fsmpb.Result
	dry    bool
	// state returns a state that has the write. Warnings come from it, and not from the result: a retry gets those of
	// today.
	state func() *fsm.State
}

// liveWriteOf converts the outcome of a single write of endpoints or of a secret.
func (s *Server) liveWriteOf(c *call, o *outcome) *liveWrite {
	if !o.dryRun {
		return &liveWrite{result: o.result, state: func() *fsm.State { return s.since(c, o.result) }}
	}
	r := &fsmpb.Result{Index: o.before.Index(), Unchanged: o.result.GetUnchanged(), Warnings: o.result.GetWarnings()}
	return &liveWrite{result: r, dry: true, state: func() *fsm.State { return o.after }}
}

// uses returns the resources in service that need each of the tenant's endpoints or secrets, if the request asks for
// them with used_by: the first ones, of the fleets that the caller sees.
func (c *call) uses(st *fsm.State, kind fsmpb.Reference_Kind) (map[string][]wire.Use, error) {
	if wanted, err := c.flag("used_by"); err != nil || !wanted {
		return nil, err
	}
	uses := map[string][]wire.Use{}
	tenant := c.param("tenant")
	for f := range st.Fleets(tenant, "") {
		if !c.has(f.GetName()) {
			continue
		}
		for _, res := range st.InService(tenant, f.GetName(), "") {
			use := wire.Use{Fleet: f.GetName(), Type: fsm.ShortType(res.GetTypeUrl()), Name: res.GetName()}
			for _, ref := range res.GetReferences() {
				if of := uses[ref.GetName()]; ref.GetKind() == kind && len(of) < maxNamed && !slices.Contains(of, use) {
					uses[ref.GetName()] = append(of, use)
				}
			}
		}
	}
	return uses, nil
}

// maxWarningWait limits how long a response is delayed to compute its warnings.
const maxWarningWait = time.Second

// since returns a state that has a write. If this node lags too far behind it is an older one: the write is done,
// and must not fail any more.
func (s *Server) since(c *call, r *fsmpb.Result) *fsm.State {
	ctx, cancel := context.WithTimeout(c.ctx, maxWarningWait)
	defer cancel()
	if st, err := s.reached(ctx, r.GetIndex()); err == nil {
		return st
	}
	return s.deps.Cluster.State()
}
