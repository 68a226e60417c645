package gateway

import (
	"net/http"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// When a name gets a listener of its own, its open connections stay on the wildcard's chain, which has
// not changed and so does not drain. After a 421, a browser avoids only the connections that it has
// opened for other names, so the proxy must close this one. The script for that is an entry of the
// credentials filter, because a new filter would drain the chain for all names.

// closeEntry is the key of that entry. Unlike the ID of a policy, it has no slash.
const closeEntry = "misdirected"

// closeFilter returns a filter that drains a connection if its server name is the request's host. Any
// other connection still serves its own name. Older Envoys lack the function.
func closeFilter() *luav3.Lua {
	return &luav3.Lua{DefaultSourceCode: inline(`function envoy_on_request(request)
  local info = request:streamInfo()
  local host = request:headers():get(":authority"):lower():gsub(":%d*$", ""):gsub("%.$", "")
  if info.drainConnectionUponCompletion and info:requestedServerName():lower() == host then
    info:drainConnectionUponCompletion()
  end
end
`)}
}

// closesMisdirected reports whether a table, whose other routes are complete, gets [closeFilter]. A chain
// for one hostname cannot lose it without draining, and so is spared the memory of a script.
func (t *routeTable) closesMisdirected() bool {
	servesManyNames := t.listener.usesTLS() && t.listener.hostname[0] == '*'
	return servesManyNames && t.policyFilters
}

// misdirectedRoute returns the route for the hostnames of a port's other listeners.
func (g *generator) misdirectedRoute(t *routeTable) *routev3.Route {
	route := &routev3.Route{Name: generated.MisdirectedRoute, Match: prefixMatch("/"), Action: respond(http.StatusMisdirectedRequest)}
	if t.closesMisdirected() {
		fields := map[string]*structpb.Value{metadataCredentials: structpb.NewStringValue(closeEntry)}
		route.Metadata = policyMetadata(&structpb.Struct{Fields: fields})
		route.TypedPerFilterConfig = map[string]*anypb.Any{
			generated.SelectorFilter: g.enableFilter(), t.credentialsFilter(): g.enableFilter(),
		}
	}
	return route
}
