package api

import (
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Routes returns the route table, in no particular order.
func (s *Server) Routes() []rest.Route {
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
