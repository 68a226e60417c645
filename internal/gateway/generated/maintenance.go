package generated

import (
	"net/http"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// IsMaintenanceResponse reports whether a direct response of a generated route, given by its name, is the
// page of "ecpctl expose --maintenance".
func IsMaintenanceResponse(route string, status uint32) bool {
	return status == http.StatusServiceUnavailable && IsMaintenanceRoute(route)
}

// IsMaintenanceRoute reports whether a generated route, given by its name, belongs to such a page.
func IsMaintenanceRoute(route string) bool {
	rest, ok := strings.CutPrefix(route, "HTTPRoute/default/")
	return ok && strings.Contains(rest, policyapi.MaintenanceSuffix+"/")
}

// StartsMaintenance reports whether a generated route serves such a page on every path, so that the later
// routes of its virtual host get no requests.
func StartsMaintenance(route *routev3.Route) bool {
	match := route.GetMatch()
	unconditional := len(match.GetHeaders())+len(match.GetQueryParameters()) == 0
	everyPath := match.GetSafeRegex().GetRegex() == policyapi.MaintenancePaths
	return unconditional && everyPath && IsMaintenanceResponse(route.GetName(), route.GetDirectResponse().GetStatus())
}
