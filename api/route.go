package api

import (
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Scope is the level at which a caller must have a route's role.
type Scope int

// Scopes of routes.
const (
	// ScopeOpen requires no role and no token.
	ScopeOpen Scope = Scope(rest.ScopeOpen)
	// ScopeAny requires the role at any level.
	ScopeAny Scope = Scope(rest.ScopeAny)
	// ScopeWithin requires the role for the tenant in the path or for one of its fleets.
	ScopeWithin Scope = Scope(rest.ScopeWithin)
	// ScopeFleet requires the role for the request's fleet or, if it names none, for the whole tenant.
	ScopeFleet Scope = Scope(rest.ScopeFleet)
	// ScopeCluster requires the role for the whole control plane.
	ScopeCluster Scope = Scope(rest.ScopeCluster)
)

// Kind describes how long a route's requests may take.
type Kind int

// Kinds of routes.
const (
	// KindPlain responds within the request timeout.
	KindPlain Kind = Kind(rest.KindPlain)
	// KindWait supports long polling.
	KindWait Kind = Kind(rest.KindWait)
	// KindLong may take as long as transferring its body requires.
	KindLong Kind = Kind(rest.KindLong)
	// KindStream lasts until the client disconnects.
	KindStream Kind = Kind(rest.KindStream)
)

// Route describes one operation of the API.
type Route struct {
	Method string
	// Pattern is the path template in OpenAPI syntax.
	Pattern string
	// Operation is the operationId in the OpenAPI document.
	Operation string
	// Role and Scope are the permission that the caller needs.
	Role  fsmpb.Grant_Role
	Scope Scope
	Kind  Kind
	// Query lists the accepted query parameters.
	Query []string
}

// Routes describes all operations of the API, in no particular order.
func (s *Server) Routes() []Route {
	// Route is no alias of rest.Route, because that would make the handlers' types a public interface.
	var all []Route
	for _, r := range s.routes() {
		all = append(all, Route{
			Method: r.Method, Pattern: r.Pattern, Operation: r.Operation,
			Role: r.Role, Scope: Scope(r.Scope), Kind: Kind(r.Kind), Query: r.Query,
		})
	}
	return all
}

// routes returns the route table.
func (s *Server) routes() []rest.Route {
	return slices.Concat(s.serverRoutes(), s.loginRoutes(), s.subjects.routes())
}

// serverRoutes describe the server itself, and serve the console.
func (s *Server) serverRoutes() []rest.Route {
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: "/health", Operation: "getHealth",
			Role: rest.NoRole, Scope: rest.ScopeOpen, Handle: s.health,
		},
		{
			Method: http.MethodGet, Pattern: "/ready", Operation: "getReady",
			Role: rest.NoRole, Scope: rest.ScopeOpen, Handle: s.ready,
		},
		{
			Method: http.MethodGet, Pattern: "/version", Operation: "getVersion",
			Role: rest.Viewer, Scope: rest.ScopeAny, Handle: s.version,
		},
		{
			Method: http.MethodGet, Pattern: "/", Operation: "getConsole",
			Role: rest.NoRole, Scope: rest.ScopeOpen, Handle: s.consolePage,
		},
		{
			Method: http.MethodGet, Pattern: "/console/{file}", Operation: "getConsoleFile",
			Role: rest.NoRole, Scope: rest.ScopeOpen, Handle: s.consoleFile,
		},
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/openapi.json", Operation: "getOpenAPI",
			Role: rest.Viewer, Scope: rest.ScopeAny, Handle: s.openAPI,
		},
	}
}
