package lint

import (
	"context"
	"fmt"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxNotices is the number of notices of one kind in a response. Further ones are omitted.
const maxNotices = 20

// Notices returns advice about a change; the arguments are those of [Linter.Warnings]. New checks
// belong here, because a new warning would break pipelines that use --strict. Only resources that
// the change modifies are checked, so applying the same files again is silent.
func (l *Linter) Notices(_ context.Context, _ *fsm.State, c *Change, r *fsmpb.Result) []wire.FieldError {
	type key struct{ typeURL, name string }
	changed := make(map[key]bool, len(r.GetChanged()))
	for _, x := range r.GetChanged() {
		changed[key{x.GetTypeUrl(), x.GetName()}] = true
	}
	var out []wire.FieldError
	for i, res := range c.Upsert {
		if len(out) < maxNotices && changed[key{res.GetTypeUrl(), res.GetName()}] && keepsRemovedHosts(res) {
			out = append(out, wire.FieldError{
				Path: fmt.Sprintf("upsert[%d]", i), Detail: fmt.Sprintf("cluster %q %s", res.GetName(), removedHostAdvice),
			})
		}
	}
	return out
}
