package requestlog

import (
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// fixedResponse is a direct response that a route's author asked for.
type fixedResponse struct {
	route  string
	status uint32
}

// readFixed returns the fixed responses of each site, with a set for each of its virtual hosts.
func readFixed(hosts []revision.Host) map[string][]map[fixedResponse]bool {
	out := map[string][]map[fixedResponse]bool{}
	for _, host := range hosts {
		found := map[fixedResponse]bool{}
		for route := range host.Summaries() {
			if route.Fixed {
				found[fixedResponse{route.Name, route.Status}] = true
				found[fixedResponse{route.Name, http.StatusOK}] = true // the status of a gRPC response
			}
		}
		if len(found) == 0 {
			continue
		}
		for domain := range host.Domains() {
			site := host.Site(string(domain))
			out[site] = append(out[site], found)
		}
	}
	return out
}

// explainIntended recognizes the refusals and fixed responses that the configuration asks for, and
// returns the entry's corrected effect.
func (s *sites) explainIntended(e *trafficpb.Request, old effect) effect {
	has := func(set map[fixedResponse]bool) bool { return set[fixedResponse{e.Route, e.Status}] }
	switch {
	case featureOf(e.Cause) != "" && old.has(isClientError) && e.Status != http.StatusNotFound: // that is a wrong auth URL
	case e.Cause != wire.CauseOther, e.Details != "direct_response" && e.Details != "": // an error page clears the details
		return old
	case e.Route == generated.MisdirectedRoute:
		e.Reason = "the connection was opened for another hostname, so the client must open a new one"
	case e.Route == generated.AmbiguousPathRoute:
		e.Reason = "the path is ambiguous, so it could bypass an access policy"
	case generated.IsMaintenanceResponse(e.Route, e.Status): // it may have ended since
		e.Reason = "the site responded with its maintenance page"
	case old.has(isClientError) && e.Details != "", slices.ContainsFunc(s.fixed()[e.Site], has):
		e.Reason = "the route is configured to send this fixed response"
	default:
		return old
	}
	return old&^isError | isIntended
}
