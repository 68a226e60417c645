package livetraffic

import (
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// Envoy's statistics do not use the names of resources. This file maps them back. It decodes no
// clusters or filter chains, because consoles poll fleets with thousands of them.

// maxSharedWith is the number of other clusters that are named if several share their statistics.
const maxSharedWith = 10

// NameClusters replaces statistics names with the names of the clusters in service. Clusters that share
// statistics get a row each. Other names, such as those from a bootstrap, stay.
func NameClusters(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet) {
	if len(live.Clusters) == 0 {
		return
	}
	byStat := map[string][]string{}
	for _, res := range st.InService(f.GetTenant(), f.GetName(), fsm.TypeCluster) {
		stat := revision.ClusterStatName(res.GetName(), res.GetBody())
		byStat[stat] = append(byStat[stat], res.GetName())
	}
	named := make([]wire.ClusterTraffic, 0, len(live.Clusters))
	for _, row := range live.Clusters {
		clusters := rest.SortedSet(byStat[row.Name])
		if len(clusters) == 0 {
			named = append(named, row)
		}
		for _, name := range clusters {
			row.Name, row.SharedWith = name, nil
			for _, other := range clusters[:min(len(clusters), maxSharedWith)] {
				if other != name {
					row.SharedWith = append(row.SharedWith, other)
				}
			}
			named = append(named, row)
		}
	}
	live.Clusters = named
}

// nameListeners adds the listeners in service that use each stat_prefix. Call it after NameClusters.
func nameListeners(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet) {
	if len(live.Listeners) == 0 {
		return
	}
	byStat := map[revision.ChainStats][]string{}
	tcpClusters := map[string][]string{}
	for number, res := range st.InService(f.GetTenant(), f.GetName(), fsm.TypeListener) {
		rev, _ := st.Revision(f.GetTenant(), f.GetName(), number)
		for _, chain := range revision.NewReader(rev, nil).Listener(res).Chains {
			stats := chain.Stats()
			byStat[stats] = append(byStat[stats], res.GetName())
			if stats.Protocol == "tcp" {
				tcpClusters[stats.Name] = append(tcpClusters[stats.Name], chain.TCPCluster())
			}
		}
	}
	for i := range live.Listeners {
		row := &live.Listeners[i]
		listeners := byStat[revision.ChainStats{Protocol: row.Protocol, Name: row.Name}]
		row.Listeners = append([]string{}, rest.SortedSet(listeners)...)
	}
	inheritFailures(live, tcpClusters)
}

// inheritFailures marks the TCP listeners whose only cluster fails, because Envoy counts those failures
// only for the cluster. clusters has the targets of each stat_prefix.
func inheritFailures(live *traffic.Fleet, clusters map[string][]string) {
	failing := map[string]string{}
	for _, c := range live.Clusters {
		if c.Health == wire.TrafficFailing {
			failing[c.Name] = c.Reason
		}
	}
	for i := range live.Listeners {
		row := &live.Listeners[i]
		to := rest.SortedSet(clusters[row.Name])
		if row.Protocol == "tcp" && row.Health == wire.TrafficHealthy && len(to) == 1 && failing[to[0]] != "" {
			row.Health, row.Reason = wire.TrafficFailing, "cluster "+to[0]+": "+failing[to[0]]
		}
	}
}
