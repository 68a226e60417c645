package api

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// Envoy's statistics do not use the names of resources. This file maps them back. It reads single
// fields instead of decoding the resources, because consoles poll fleets with thousands of them.

// Field numbers in Envoy's messages.
const (
	clusterAltStatName                         = 28
	listenerFilterChains, listenerDefaultChain = 3, 25
	chainFilters, filterTypedConfig            = 3, 4
	anyTypeURL, anyValue                       = 1, 2
	managerStatPrefix, tcpProxyStatPrefix      = 2, 1
	tcpProxyCluster                            = 2
)

// maxSharedWith is the number of other clusters that are named if several share their statistics.
const maxSharedWith = 10

func clusterStatName(name string, body []byte) string {
	return names.Stat(cmp.Or(string(lastField(body, clusterAltStatName)), name))
}

// nameClusters replaces statistics names with the names of the clusters in service. Clusters that share
// statistics get a row each. Other names, such as those from a bootstrap, stay.
func nameClusters(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet) {
	if len(live.Clusters) == 0 {
		return
	}
	byStat := map[string][]string{}
	for _, res := range st.InService(f.GetTenant(), f.GetName(), fsm.TypeCluster) {
		stat := clusterStatName(res.GetName(), res.GetBody())
		byStat[stat] = append(byStat[stat], res.GetName())
	}
	named := make([]wire.ClusterTraffic, 0, len(live.Clusters))
	for _, row := range live.Clusters {
		clusters := sortedSet(byStat[row.Name])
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

// nameListeners adds the listeners in service that use each stat_prefix. Call it after nameClusters.
func nameListeners(st *fsm.State, f *fsmpb.Fleet, live *traffic.Fleet) {
	if len(live.Listeners) == 0 {
		return
	}
	byStat, tcpClusters := map[[2]string][]string{}, map[string][]string{}
	for _, res := range st.InService(f.GetTenant(), f.GetName(), fsm.TypeListener) {
		for chain := range fieldsNumbered(res.GetBody(), listenerFilterChains, listenerDefaultChain) {
			for filter := range fieldsNumbered(chain, chainFilters) {
				config := lastField(filter, filterTypedConfig)
				key := filterStats(config)
				byStat[key] = append(byStat[key], res.GetName())
				if key[0] == "tcp" {
					cluster := lastField(lastField(config, anyValue), tcpProxyCluster)
					tcpClusters[key[1]] = append(tcpClusters[key[1]], string(cluster))
				}
			}
		}
	}
	for i := range live.Listeners {
		row := &live.Listeners[i]
		row.Listeners = append([]string{}, sortedSet(byStat[[2]string{row.Protocol, row.Name}])...)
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
		to := sortedSet(clusters[row.Name])
		if row.Protocol == "tcp" && row.Health == wire.TrafficHealthy && len(to) == 1 && failing[to[0]] != "" {
			row.Health, row.Reason = wire.TrafficFailing, "cluster "+to[0]+": "+failing[to[0]]
		}
	}
}

// filterStats returns the protocol and statistics name of a network filter's configuration.
func filterStats(config []byte) [2]string {
	url, value := string(lastField(config, anyTypeURL)), lastField(config, anyValue)
	switch {
	case strings.HasSuffix(url, ".HttpConnectionManager"):
		return [2]string{"http", names.Stat(string(lastField(value, managerStatPrefix)))}
	case strings.HasSuffix(url, ".TcpProxy"):
		return [2]string{"tcp", names.Stat(string(lastField(value, tcpProxyStatPrefix)))}
	}
	return [2]string{}
}

func sortedSet(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

// fieldsNumbered yields the length-delimited fields of a stored message that have one of the numbers.
func fieldsNumbered(message []byte, numbers ...protowire.Number) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for len(message) > 0 {
			number, kind, n := protowire.ConsumeField(message)
			if n < 0 {
				return
			}
			if kind == protowire.BytesType && slices.Contains(numbers, number) {
				_, _, tag := protowire.ConsumeTag(message)
				if value, _ := protowire.ConsumeBytes(message[tag:]); !yield(value) {
					return
				}
			}
			message = message[n:]
		}
	}
}

func lastField(message []byte, number protowire.Number) (last []byte) {
	for value := range fieldsNumbered(message, number) {
		last = value
	}
	return last
}
