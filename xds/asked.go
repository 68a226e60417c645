package xds

import (
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/xds/content"
	"github.com/org/envoy-control-plane/xds/session"
)

const (
	// maxLacking is how many names an answer has that the fleet lacks.
	maxLacking = 100
	// maxLookedUp bounds how many names of a subscription are looked up for that.
	maxLookedUp = 1000
)

// typeNames is what one or more streams ask for of a type.
type typeNames struct {
	url string
	sub *content.Subscription
}

// answerAsked tells which of some resources the proxies of a fleet ask for: a proxy can be synced and
// still never ask for some resources of its fleet. That nobody asks for a resource means something only
// if the proxies have started. Proxies mostly ask for the same, so answerAsked looks at each subscription
// once.
func (s *Server) answerAsked(q *fsmpb.AskedQuery) *fsmpb.AskedAnswer {
	places := map[string][]uint32{}
	for i, k := range q.GetResources() {
		places[k.GetTypeUrl()] = append(places[k.GetTypeUrl()], uint32(i))
	}
	a, now := &fsmpb.AskedAnswer{}, time.Now()
	streams := s.hub.streams(q.GetTenant(), q.GetFleet())
	seen, asked := map[typeNames]struct{}{}, map[uint32]struct{}{}
	started := map[string]struct{}{}
	buffer := make([]typeNames, 0, session.MaxTypes)
	rev := s.hub.newest(fleetKey{q.GetTenant(), q.GetFleet()})
	for _, st := range streams {
		if q.GetStopEarly() && len(asked) == len(q.GetResources()) {
			break
		}
		if st.held.Load() {
			continue // it asks for the resources of an earlier revision
		}
		all, complete := st.asks(buffer, now)
		if complete {
			started[st.id.Proxy] = struct{}{}
		}
		for _, n := range all {
			if _, known := seen[n]; known || places[n.url] == nil {
				continue
			}
			seen[n] = struct{}{}
			for _, i := range places[n.url] {
				if n.has(q.Resources[i].GetName()) {
					asked[i] = struct{}{}
				}
			}
			a.Lacking = append(a.Lacking, n.lacking(rev, maxLacking-len(a.Lacking))...)
		}
	}
	for i := range asked {
		a.Asked = append(a.Asked, i)
	}
	slices.Sort(a.Asked)
	a.Started = uint32(len(started))
	return a
}

// newest returns the newest revision of a fleet, nil for none.
func (h *hub) newest(key fleetKey) *fsm.Revision {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.state == nil {
		return nil
	}
	r, _ := h.state.Revision(key.tenant, key.fleet, 0)
	return r
}

// asks appends the stream's subscriptions to all, and reports whether its proxy has started completely.
func (st *stream) asks(all []typeNames, now time.Time) (_ []typeNames, started bool) {
	st.mu.Lock()
	defer st.mu.Unlock()
	for url, sub := range st.session.Subscriptions() {
		all = append(all, typeNames{url, sub})
	}
	return all, st.at(now).Started()
}

// has reports whether the proxies ask for a resource. Of the types that Envoy takes whole, they ask for
// all or for none. With a wildcard for virtual hosts Envoy only begins; it needs those of the route
// configurations that have VHDS.
func (n typeNames) has(name string) bool {
	switch n.url {
	case fsm.TypeListener, fsm.TypeCluster, fsm.TypeScopedRoute:
		return n.sub.Wildcard || len(n.sub.Names) > 0
	case fsm.TypeVirtualHost:
		return slices.ContainsFunc(n.sub.Names, func(asked string) bool {
			return asked == name || strings.HasPrefix(name, asked[:strings.LastIndexByte(asked, '/')+1]) && strings.Contains(asked, "/")
		})
	}
	return n.sub.Wildcard || n.sub.Has(name) || slices.ContainsFunc(n.sub.Names, func(asked string) bool {
		return strings.HasSuffix(asked, "/*") // a collection, whose members have names of their own
	})
}

// lacking returns names that proxies ask for and a revision does not have.
func (n typeNames) lacking(r *fsm.Revision, limit int) []*fsmpb.ResourceKey {
	var out []*fsmpb.ResourceKey
	for _, name := range n.sub.Names[:min(len(n.sub.Names), maxLookedUp)] {
		if len(out) >= limit {
			break
		}
		if _, ok := r.Resource(n.url, name); !ok {
			out = append(out, &fsmpb.ResourceKey{TypeUrl: n.url, Name: name})
		}
	}
	return out
}
