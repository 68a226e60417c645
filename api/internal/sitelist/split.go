package sitelist

import (
	"math"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/revision/explain"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// ClusterRows returns the names under which a query for routes selects some clusters of a revision.
func ClusterRows(rev *fsm.Revision, clusters []string, statName func(name string, body []byte) string) (rows []string) {
	for _, name := range clusters {
		cluster, _ := rev.Resource(fsm.TypeCluster, name)
		rows = append(rows, traffic.ClusterName(statName(name, cluster.GetBody())))
	}
	return rows
}

// AddBackendTraffic gives each backend its own figures if the site splits requests, since the figures of
// a rule cannot tell its backends apart. The query must have had the site's [ClusterRows].
func (l *Live) AddBackendTraffic(out *wire.Site, list *List, site *explain.Site) {
	hasSplit := out.Spec != nil && out.Spec.Split != ""
	hasEvidence := l.Routes.Reporting > 0 && !l.Routes.Truncated
	if !hasSplit || !hasEvidence {
		return
	}
	clusters := l.Routes.Responses(ClusterRows(l.Revision, site.Clusters, l.StatName))
	if clusters.All == 0 && l.Routes.Responses(site.Statistics).All > 0 {
		return // the proxies may not send the statistics of clusters
	}
	ownNames := append([]string{out.Host, out.AliasOf}, out.Spec.Alias...)
	for i := range out.Backends {
		b := &out.Backends[i]
		r := l.Routes.Responses(ClusterRows(l.Revision, []string{b.Cluster}, l.StatName))
		usesItToo := func(other *explain.Site) bool {
			return !slices.Contains(ownNames, other.Host) && slices.Contains(other.Clusters, b.Cluster)
		}
		b.Traffic = &wire.SiteBackendTraffic{
			Requests:     int64(math.Round(r.All)),
			ClientErrors: int64(math.Round(r.ClientErrors)),
			Errors:       int64(math.Round(r.ServerErrors)),
			Shared:       slices.ContainsFunc(list.Sites, usesItToo),
		}
	}
}
