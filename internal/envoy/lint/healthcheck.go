package lint

import (
	"fmt"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const removedHostAdvice = "has health_checks, so Envoy keeps sending traffic to a removed endpoint for as long as " +
	"the endpoint passes its health checks; to stop the traffic on removal, set ignore_health_on_host_removal: true"

// keepsRemovedHosts reports whether a resource is an EDS cluster in which active health checks
// override the removal of an endpoint.
func keepsRemovedHosts(res *fsmpb.Resource) bool {
	if res.GetTypeUrl() != fsm.TypeCluster {
		return false
	}
	var c clusterv3.Cluster
	return proto.Unmarshal(res.GetBody(), &c) == nil &&
		c.GetType() == clusterv3.Cluster_EDS && len(c.GetHealthChecks()) > 0 && !c.GetIgnoreHealthOnHostRemoval()
}

// SourceNotices returns advice about the clusters that get their endpoints from a source.
func SourceNotices(st *fsm.State, tenant string, spec *fsmpb.SourceSpec) (out []wire.FieldError) {
	fromSource := func(r *fsmpb.Reference) bool {
		return r.GetKind() == fsmpb.Reference_ENDPOINTS && fsm.Follows(spec, r.GetName()) != nil
	}
	for f := range st.Fleets(tenant, "") {
		rev, ok := st.Revision(tenant, f.GetName(), 0)
		if !ok {
			continue
		}
		for res := range rev.Resources(fsm.TypeCluster) {
			if !slices.ContainsFunc(res.GetReferences(), fromSource) || !keepsRemovedHosts(res) {
				continue
			}
			detail := fmt.Sprintf("cluster %q of fleet %q %s", res.GetName(), f.GetName(), removedHostAdvice)
			if out = append(out, wire.FieldError{Detail: detail}); len(out) == maxNotices {
				return out
			}
		}
	}
	return out
}
