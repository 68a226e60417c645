package diagnose

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

type proxyKey struct{ tenant, id string }

// overdueProxies are the connected proxies that have owed an ACK or NACK for too long.
type overdueProxies struct {
	keys map[proxyKey]bool
	// unchecked names the nodes that did not respond.
	unchecked []string
}

func (o overdueProxies) has(row *fsmpb.Proxy) bool {
	return o.keys[proxyKey{tenant: row.GetTenant(), id: row.GetId()}]
}

// gatherOverdue asks the nodes once for all tenants. It does not change the checkup, so that it can run
// beside other queries.
func (k *checkup) gatherOverdue(ctx context.Context) overdueProxies {
	out := overdueProxies{keys: map[proxyKey]bool{}}
	if k.onlyUpgrade || !k.hasConnectedProxy() {
		return out
	}
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	q := &fsmpb.OverdueQuery{Tenant: k.onlyTenant}
	answers, failed := k.service.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Overdue{Overdue: q}})
	for _, a := range answers {
		for _, key := range a.GetOverdue().GetProxies() {
			out.keys[proxyKey{tenant: key.GetTenant(), id: key.GetId()}] = true
		}
	}
	out.unchecked = slices.Sorted(maps.Keys(failed))
	return out
}

// hasConnectedProxy reports whether a tenant that the principal sees has a connected proxy.
func (k *checkup) hasConnectedProxy() bool {
	for row := range k.st.AllProxies() {
		if len(row.GetStreams()) > 0 && k.who.Sees(row.GetTenant()) {
			return true
		}
	}
	return false
}

// noteUncheckedStreams adds only a note, because one missed query is no problem. It adds none
// if an unavailable node is already listed.
func (k *checkup) noteUncheckedStreams() {
	if len(k.overdue.unchecked) > 0 && !k.nodesMissing {
		cause := "cannot check whether the proxies of " + strings.Join(k.overdue.unchecked, ", ") + " acknowledge changes"
		k.Add(diagnosis.NotChecked, diagnosis.Cluster(), cause, showCluster)
	}
}
