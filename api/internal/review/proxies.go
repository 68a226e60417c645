package review

import (
	"context"
	"fmt"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// unrecordedProxies finds a rollout that may not know all of its proxies.
func (r *Review) unrecordedProxies(context.Context) ([]wire.FieldError, error) {
	if r.from == r.to || r.after.CanRecordProxy(r.change.Tenant) {
		return nil, nil
	}
	advice := "raise the nodes' --state-budget"
	if r.after.FeatureLevel() < fsm.LevelEviction {
		advice += ", or run `ecpctl cluster finalize`, after which the records of departed proxies make room"
	}
	detail := fmt.Sprintf("the quota for proxy records of tenant %q is exhausted, and the rollout cannot protect proxies "+
		"without a record: they are never canaries, and their rejections cause no rollback; %s", r.change.Tenant, advice)
	return []wire.FieldError{{Code: wire.CodeProxiesUnrecorded, Detail: detail}}, nil
}
