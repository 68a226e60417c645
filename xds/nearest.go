package xds

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
	"github.com/org/envoy-control-plane/xds/content"
)

// This file serves the nearest endpoints first; see package nearest.

// maxRankedPlaces limits the cache liveName.ranked, because proxies choose their own localities.
const maxRankedPlaces = 256

// updateNames looks up the derived names that the fleet's clusters may use, unless it has the current ones.
// It reports whether they have changed.
func (f *fleet) updateNames(st *fsm.State) bool {
	if f.namesCurrent {
		return false
	}
	old := f.names
	f.names = nearest.NamesOf(st, f.key.tenant)
	f.namesCurrent = true
	return len(f.views) > 0 && !f.names.Equal(old)
}

// newView returns the view of a revision. It shares what it can with an older one, which may be nil.
func (f *fleet) newView(r *fsm.Revision, old *content.View) *content.View {
	if old == nil {
		return content.NewRankingView(r, f.names)
	}
	return content.NewView(r, old)
}

// rankedItem returns the item of a derived name that no stored service has. All groups of Envoys, or of
// gRPC clients, at one place get the same one.
func (h *hub) rankedItem(g *group, n *liveName, name string) *content.Item {
	service, preference := nearest.Split(name)
	e, exists := h.state.Endpoints(g.key.tenant, service)
	if !exists {
		n.item, n.source, n.ranked = nil, nil, nil
		return content.AbsentItem(name)
	}
	if n.source != e || len(n.ranked) >= maxRankedPlaces {
		n.item, n.source = content.EndpointsItem(e), e
		n.ranked = map[nearest.Proxy]*content.Item{}
	}
	proxy := g.key.proxy
	proxy.Place = preference.Relevant(proxy.Place)
	if n.ranked[proxy] == nil {
		rank := n.item.Ranked
		if proxy.GRPC {
			rank = n.item.RankedForGRPC
		}
		n.ranked[proxy] = rank(name, proxy.Region, proxy.Zone)
	}
	return n.ranked[proxy]
}
