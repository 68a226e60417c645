package fleet

import (
	"encoding/json"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// The columns of -o csv.
const (
	tenantColumns   = "name labels"
	fleetColumns    = "name revision stable state proxies connected rejected needs_retranslation labels reason"
	revisionColumns = "revision at by changes rollback_of revert_of message"
	resourceColumns = "type name version ttl_seconds aliases"
	documentColumns = "id kind conditions message"
	rolloutColumns  = "from to state proxies strategy started ended by superseded_by reason"
)

// changeCount returns the number of a revision's changes, without those to generated resources.
func changeCount(r wire.Revision) int {
	return len(change.NewList(r.Documents, r.Changed).Direct)
}

// ttlSeconds returns a resource's TTL, or nil if it has none.
func ttlSeconds(r wire.Resource) any {
	ttl, err := time.ParseDuration(r.TTL)
	if err != nil {
		return nil
	}
	return ttl.Seconds()
}

func computedDocumentColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("id", func(raw json.RawMessage) string { return summarizeDocument(raw).id }),
		cli.Computed("kind", func(raw json.RawMessage) string { return summarizeDocument(raw).kind }),
		cli.Computed("conditions", func(raw json.RawMessage) string { return summarizeDocument(raw).conditions }),
		cli.Computed("message", func(raw json.RawMessage) string { return summarizeDocument(raw).message }),
	}
}

func computedRolloutColumns() []cli.ComputedColumn {
	return []cli.ComputedColumn{
		cli.Computed("proxies", func(r wire.Rollout) uint32 { return r.Steps[r.Step-1].Proxies }),
		cli.Computed("strategy", func(r wire.Rollout) string { return strategyName(r.Strategy) }),
	}
}
