package revision

import (
	"bytes"
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// hasNewBlocks reports whether a generated route blocks requests that the fallback may serve.
func hasNewBlocks(r, fallback *fsm.Revision) bool {
	for table, old := range pairs(r, fallback, fsm.TypeRoute, fsm.GeneratedPrefix) {
		if !differ(table, old) {
			continue
		}
		oldHosts := map[string][]byte{}
		for host := range encoded.Values(old.GetBody(), encoded.TableHosts) {
			for domain := range encoded.Values(host, encoded.HostDomains) {
				oldHosts[string(domain)] = host
			}
		}
		for host := range encoded.Values(table.GetBody(), encoded.TableHosts) {
			for domain := range encoded.Values(host, encoded.HostDomains) {
				if blocksMore(host, oldHosts[string(domain)]) {
					return true
				}
			}
		}
	}
	return false
}

// blocksMore compares an encoded virtual host with its old version, which may be nil. A block gets
// more requests if it is new, or if an open route no longer precedes it.
func blocksMore(host, old []byte) bool {
	if bytes.Equal(host, old) {
		return false
	}
	routes := ruleRoutes(host)
	if !slices.ContainsFunc(routes, isBlock) {
		return false
	}
	var oldOpen []string
	openBefore := map[string]int{} // for each old block, the number of open routes that precede it
	for _, route := range ruleRoutes(old) {
		match := encoded.Text(route, encoded.RouteMatch)
		if !isBlock(route) {
			oldOpen = append(oldOpen, match)
		} else if _, repeated := openBefore[match]; !repeated {
			openBefore[match] = len(oldOpen)
		}
	}
	open := map[string]bool{}
	kept := 0 // all of oldOpen[:kept] precede the current route
	for _, route := range routes {
		match := encoded.Text(route, encoded.RouteMatch)
		if !isBlock(route) {
			open[match] = true
			continue
		}
		for kept < len(oldOpen) && open[oldOpen[kept]] {
			kept++
		}
		if needed, existed := openBefore[match]; !existed || kept < needed {
			return true
		}
	}
	return false
}

// ruleRoutes returns the encoded routes of a generated host that belong to its rules.
func ruleRoutes(host []byte) [][]byte {
	return slices.DeleteFunc(encoded.All(host, encoded.HostRoutes), belongsToNoRule)
}

// isBlock reports whether an encoded route responds with an error that its author asked for.
func isBlock(route []byte) bool {
	response := encoded.Last(route, encoded.RouteResponse)
	status := uint32(encoded.Uint(response, encoded.ResponseStatus))
	hasBody := encoded.Last(response, encoded.ResponseBody) != nil
	if status < http.StatusBadRequest || generated.IsRuleFailure(status, hasBody) {
		return false
	}
	if isUnavailable(route, status) {
		return false
	}
	name := encoded.Text(route, encoded.RouteName)
	if kinds.IsIngressID(name) {
		// The translator adds these for malformed and unknown paths.
		return status != http.StatusBadRequest && status != http.StatusNotFound
	}
	return name != generated.MisdirectedRoute
}
