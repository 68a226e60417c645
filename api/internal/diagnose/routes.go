package diagnose

import (
	"net/http"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
)

// Routes returns the routes of `ecpctl status`.
func (s *Service) Routes() []rest.Route {
	read := s.node.Read
	return []rest.Route{
		{
			Method: http.MethodGet, Pattern: wire.Prefix + "/status", Operation: "getStatus",
			Role: rest.Viewer, Scope: rest.ScopeAny,
			Query: rest.ReadQuery("tenant", "ignore", "only"), Handle: read(s.getStatus),
		},
		{
			Method: http.MethodPost, Pattern: wire.Prefix + "/status", Operation: "probeStatus",
			Role: rest.Operator, Scope: rest.ScopeAny,
			Query: rest.ReadQuery("tenant", "ignore"), Handle: read(s.getStatus),
		},
	}
}
