package session

import (
	"fmt"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/xds/content"
)

// Envoy rejects a route to a cluster that does not exist. gRPC clients do not know validate_clusters:
// they accept the route, and their calls fail some seconds later. During a rollout's canary step, such a
// route therefore counts as rejected. The verdict rests on the revision rather than on the clusters that
// a client requests, because a client keeps requesting a removed cluster while its calls finish.
//
// Only clients that subscribe by name are judged. An Envoy subscribes to all clusters and listeners, and
// may have more clusters in its bootstrap.

// brokenRoute is a route to a missing cluster, in a route configuration or in a listener.
type brokenRoute struct {
	typeURL, name string
	cluster       string
}

func (r *brokenRoute) String() string {
	return fmt.Sprintf("%s %s: unknown cluster '%s'", fsm.ShortType(r.typeURL), r.name, r.cluster)
}

// unknownCluster returns a broken route that the proxy has accepted without a check, or nil.
func (m Moment) unknownCluster() *brokenRoute {
	if m.view == nil || m.Protocol != content.StateOfTheWorld {
		return nil
	}
	if broken := m.unknownClusterInRoutes(); broken != nil {
		return broken
	}
	return m.unknownClusterInListeners()
}

func (m Moment) unknownClusterInRoutes() *brokenRoute {
	if len(m.view.MissingClusters) == 0 {
		return nil
	}
	clusters := m.find(fsm.TypeCluster)
	if clusters == nil || clusters.sub.Wildcard {
		return nil
	}
	for _, name := range m.acceptedByName(fsm.TypeRoute) {
		if cluster, ok := m.view.MissingClusters[name]; ok {
			return &brokenRoute{typeURL: fsm.TypeRoute, name: name, cluster: cluster}
		}
	}
	return nil
}

// unknownClusterInListeners ignores a cluster that the listener already used before the change, as the
// state does for route configurations.
func (m Moment) unknownClusterInListeners() *brokenRoute {
	for _, name := range m.acceptedByName(fsm.TypeListener) {
		listener, _ := m.view.Source.Resource(fsm.TypeListener, name)
		for _, ref := range listener.GetReferences() {
			if ref.Kind != fsmpb.Reference_CLUSTER {
				continue
			}
			if _, exists := m.view.Source.Resource(fsm.TypeCluster, ref.Name); exists {
				continue
			}
			before := m.host.RevisionBeforeCanary(m.view.Revision)
			if before == nil {
				return nil
			}
			old, _ := before.Resource(fsm.TypeListener, name)
			if !fsm.Refers(old, ref.Kind, ref.Name) && requiresCluster(listener.Body, ref.Name) {
				return &brokenRoute{typeURL: fsm.TypeListener, name: name, cluster: ref.Name}
			}
		}
	}
	return nil
}

// acceptedByName returns the names of a type that the proxy subscribes to, once it has accepted the
// view's versions of them.
func (m Moment) acceptedByName(url string) []string {
	t := m.find(url)
	if t == nil || t.revision() < m.view.Revision {
		return nil
	}
	return t.sub.Names
}

// requiresCluster reports whether an encoded API listener has a route that sends calls to a cluster,
// and does not set validate_clusters to false. gRPC ignores other uses of a cluster, such as mirroring.
func requiresCluster(listener []byte, cluster string) bool {
	table := encoded.Last(listener, encoded.ListenerAPI, encoded.APIConfig, encoded.AnyValue, encoded.ManagerTable)
	validate := encoded.Last(table, encoded.TableValidateClusters)
	if validate != nil && encoded.Uint(validate, encoded.WrappedValue) == 0 {
		return false
	}
	for action := range encoded.Values(table, encoded.TableHosts, encoded.HostRoutes, encoded.RouteAction) {
		if encoded.Text(action, encoded.ActionCluster) == cluster {
			return true
		}
		for name := range encoded.Values(action, encoded.ActionWeighted, encoded.WeightedItems, encoded.ItemName) {
			if string(name) == cluster {
				return true
			}
		}
	}
	return false
}
