package translation

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway"
)

// StoredFindings returns the warnings and notices about the documents that one stored revision adds to
// another, or changes. from may be nil.
func (c *Cache) StoredFindings(ctx context.Context, st *fsm.State, from, to *fsm.Revision) (warnings, notices []wire.FieldError, err error) {
	statuses, err := c.Statuses(ctx, st, to)
	if err != nil || statuses.result == nil {
		return nil, nil, err
	}
	isChanged := func(id string) bool {
		old, _ := from.Resource(fsm.TypeDocument, id)
		now, _ := to.Resource(fsm.TypeDocument, id)
		return !bytes.Equal(old.GetHash(), now.GetHash())
	}
	var p Plan // without a request, each finding names its document
	for _, x := range statuses.result.Problems {
		if !isChanged(x.Document) && x.Converse != nil {
			x.Location, x.Detail = x.Converse.Location, x.Converse.Detail
		}
		switch {
		case !isChanged(x.Document):
		case x.Severity == gateway.Warning:
			warnings = append(warnings, p.finding(x))
		default:
			notices = append(notices, p.finding(x))
		}
	}
	tenant, used := to.Info.GetTenant(), statuses.result.Endpoints
	for _, service := range slices.Sorted(maps.Keys(used)) {
		if _, ok := st.Endpoints(tenant, service); !ok && isChanged(used[service].Document) {
			warnings = append(warnings, p.at(used[service], fmt.Sprintf("service %q has no endpoints in tenant %q", service, tenant)))
		}
	}
	return warnings, notices, nil
}
