package gateway

import (
	"crypto/sha256"
	"fmt"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	sessionv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/stateful_session/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	cookiev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/http/stateful_session/cookie/v3"
	httpv3 "github.com/envoyproxy/go-control-plane/envoy/type/http/v3"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// stickyEndpoint keeps a client on the endpoint whose address is in its cookie. Clients can forge the
// cookie, but Envoy looks the address up among the cluster's healthy hosts, and ignores any other.
func stickyEndpoint(p *policy) *setting {
	if !p.extended.traffic.StickyEndpoint {
		return nil
	}
	s := &setting{name: "sticky_endpoint", summary: "the endpoint that the client's cookie names", filters: fixedFilter(generated.StickyFilter, nil)}
	s.route = func(g *generator, e *routev3.Route, x *rule) {
		if e.GetRoute() == nil {
			return
		}
		cookie := &cookiev3.CookieBasedSessionState{Cookie: &httpv3.Cookie{Name: x.stickyCookie(), Path: "/"}}
		session := &sessionv3.StatefulSession{SessionState: &corev3.TypedExtensionConfig{
			Name: "envoy.http.stateful_session.cookie", TypedConfig: g.pack(cookie), // Envoy looks it up by name
		}}
		e.TypedPerFilterConfig[generated.StickyFilter] = g.pack(&sessionv3.StatefulSessionPerRoute{
			Override: &sessionv3.StatefulSessionPerRoute_StatefulSession{StatefulSession: session},
		})
	}
	return s
}

// stickyCookie names the cookie after the rule's backends, so that a path with other backends does not
// overwrite it. The names of their clusters would change with policies.
func (x *rule) stickyCookie() string {
	var names []string
	for _, w := range x.backends {
		if be := w.backend; be != nil && be.service != nil {
			names = append(names, fmt.Sprintf("%s:%d", be.service.id(), be.port))
		} else if be != nil {
			names = append(names, be.rawCluster)
		}
	}
	slices.Sort(names)
	return fmt.Sprintf("ecp-target-%.4x", sha256.Sum256(fmt.Append(nil, names)))
}

func (g *generator) stickyFilter() *hcmv3.HttpFilter {
	return g.disabledFilter(generated.StickyFilter, &sessionv3.StatefulSession{})
}
