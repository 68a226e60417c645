package proxies

import (
	"context"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/syncsummary"
)

// member is a proxy's record, and what the nodes have reported about the proxy.
type member struct {
	row *fsmpb.Proxy
	// revision is the newest one that all its streams have accepted, or 0 if that is unknown.
	revision uint64
	// synced means that it has the revision that is assigned to it.
	synced bool
	// newest means that it has its fleet's newest revision.
	newest bool
}

// state returns the one status among disconnected, rejected, synced and pending that applies.
// Rejections come from the record, so that the count equals the length of the list of rejecting
// proxies, which asks no node.
func (m member) state() string {
	switch {
	case len(m.row.GetStreams()) == 0:
		return wire.StatusDisconnected
	case len(m.row.GetRejections()) > 0:
		return wire.SyncRejected
	case m.synced:
		return wire.SyncSynced
	default:
		return wire.SyncPending
	}
}

// census has all proxies of a tenant, whoever may see them. Concurrent requests share one, so
// nothing may change it.
type census struct {
	state *fsm.State
	// members are ordered by ID.
	members []member
	// failed has the errors of the nodes that did not report. Their proxies are pending.
	failed map[string]error
}

// takeCensus asks all nodes about a tenant's proxies.
func (s *Service) takeCensus(ctx context.Context, tenant string) (census, error) {
	return s.censuses.Do(ctx, tenant, func(ctx context.Context) census {
		out, consistent := s.askForCensus(ctx, tenant, true)
		if !consistent {
			out, _ = s.askForCensus(ctx, tenant, false)
		}
		return out
	})
}

// askForCensus is one attempt of takeCensus. Only summaries can be inconsistent with the state.
func (s *Service) askForCensus(ctx context.Context, tenant string, summarize bool) (out census, consistent bool) {
	st := s.node.State()
	query := &fsmpb.TenantQuery{Tenant: tenant, MinIndex: st.Index(), Summarize: summarize}
	answers, failed := s.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Tenant{Tenant: query}})
	fleets := map[string]*fleetCensus{}
	fleetOf := func(name string) *fleetCensus {
		if fleets[name] == nil {
			f, _ := st.Fleet(tenant, name)
			fleets[name] = &fleetCensus{state: st, newest: f.GetRevision()}
		}
		return fleets[name]
	}
	for _, a := range answers {
		for name, report := range a.GetTenant().GetFleets() {
			fleetOf(name).reports.Add(a.GetNode(), report)
		}
	}
	out = census{state: st, failed: failed}
	for row := range st.Proxies(tenant, "") {
		out.members = append(out.members, fleetOf(row.GetFleet()).take(row))
	}
	for _, f := range fleets {
		if !f.reports.Consistent() {
			return out, false
		}
	}
	return out, true
}

// fleetCensus combines the reports and the records of one fleet.
type fleetCensus struct {
	state   *fsm.State
	reports syncsummary.Reader
	newest  uint64
}

// take returns the member for a record.
func (f *fleetCensus) take(row *fsmpb.Proxy) member {
	sync, reported := f.reports.Take(row)
	if !reported || len(row.GetStreams()) == 0 {
		return member{row: row}
	}
	m := member{row: row, revision: sync.Revision}
	m.newest = f.newest > 0 && sync.Revision >= f.newest
	if sync.State == fsmpb.ProxySync_SYNCED {
		// A proxy that has just started is synced with the baseline before it gets its own.
		m.synced = m.newest || sync.Revision >= dueOf(f.state, row)
	}
	return m
}
