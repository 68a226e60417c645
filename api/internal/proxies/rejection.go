package proxies

import (
	"context"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// listRejections shows what connected proxies reject now, equal texts together.
func (s *Service) listRejections(c *rest.Call, st *fsm.State) (any, error) {
	t, err := rest.TenantOf(c, st)
	if err != nil {
		return nil, err
	}
	p, err := c.Page("rejections")
	if err != nil {
		return nil, err
	}
	groups := map[string]*wire.RejectionGroup{}
	for row := range st.Proxies(t.GetName(), "") {
		if fleet := c.Query.Get("fleet"); len(row.GetStreams()) == 0 || !c.HasRole(row.GetFleet()) || fleet != "" && fleet != row.GetFleet() {
			continue
		}
		for _, r := range row.GetRejections() {
			addRejection(groups, row, r)
		}
	}
	keys := slices.DeleteFunc(slices.Sorted(maps.Keys(groups)), func(key string) bool { return key <= p.After })
	return rest.Paginate(p, slices.Values(keys), func(key string) string { return key }, nil,
		func(key string) *wire.RejectionGroup {
			g := groups[key]
			g.Detail = s.Blame(c.Ctx, st, Target{t.GetName(), g.Fleet, g.Revision}, g.Type, g.Detail)
			return g
		}), nil
}

// Blame appends to a proxy's error message about a revision the documents that probably caused it.
// shortType is the rejected type, or "" if it is unknown.
func (s *Service) Blame(ctx context.Context, st *fsm.State, of Target, shortType, message string) string {
	rev, _ := st.Revision(of.Tenant, of.Fleet, of.Revision)
	url := ""
	if shortType != "" {
		url = fsm.TypeURL(shortType)
	}
	return s.deps.Translations.Blame(ctx, st, rev, url, message)
}

// blameRejections applies blame to the rejections of a proxy.
func (s *Service) blameRejections(ctx context.Context, st *fsm.State, row *fsmpb.Proxy, p *wire.Proxy) {
	for name, status := range p.Types {
		if status.Rejected == nil {
			continue
		}
		of := Target{row.GetTenant(), row.GetFleet(), p.Due}
		for _, r := range row.GetRejections() {
			if fsm.ShortType(r.GetTypeUrl()) == name {
				of.Revision = r.GetRevision()
			}
		}
		status.Rejected.Detail = s.Blame(ctx, st, of, name, status.Rejected.Detail)
	}
}

func addRejection(groups map[string]*wire.RejectionGroup, row *fsmpb.Proxy, r *fsmpb.Rejection) {
	key := row.GetFleet() + "\x00" + r.GetTypeUrl() + "\x00" + r.GetDetail()
	g := groups[key]
	if g == nil {
		g = &wire.RejectionGroup{
			Fleet: row.GetFleet(), Type: fsm.ShortType(r.GetTypeUrl()), Detail: r.GetDetail(),
			Revision: r.GetRevision(), Proxy: row.GetId(), Since: rest.Time(r.GetAt()),
		}
		groups[key] = g
	}
	g.Proxies++
	if at := rest.Time(r.GetAt()); at.Before(g.Since) {
		g.Since, g.Revision, g.Proxy = at, r.GetRevision(), row.GetId()
	}
}
