package gateway

import (
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// isMaintenance reports whether "ecpctl expose --maintenance" wrote the route. Hiding all other rules of
// its hostnames is its purpose, so it outranks them, and gets no warning for that.
func (r *route) isMaintenance() bool {
	return strings.HasSuffix(r.id, policyapi.MaintenanceSuffix) && r.object.GetLabels()[policyapi.LabelExposePolicy] != ""
}

// precedence returns the place of one of the route's matches in a virtual host.
func (r *route) precedence(m *match) rank {
	out := m.rank
	if r.isMaintenance() {
		out[0] += rankGRPC + 1
	}
	return out
}
