package diagnose

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
	"github.com/org/envoy-control-plane/internal/revision/grpctarget"
)

// maxConcurrentFleets is the number of fleets about which a checkup asks the nodes at the same time.
const maxConcurrentFleets = 16

// grpcFleet is a fleet with connected gRPC clients.
type grpcFleet struct {
	// revisions are the numbers of those that the clients should have.
	revisions map[uint64]bool
	// library is AnyLibrary unless all clients use the same.
	library proxyless.Library
	// lacking are the listeners that clients request and the newest revision does not have.
	lacking []string
}

// noteGRPCClient records the fleet of a proxy that is a connected gRPC client. A client that rejects a
// resource is listed for that, and keeps a configuration that no revision describes.
func (t *tenantCheckup) noteGRPCClient(row *fsmpb.Proxy) {
	accepts := len(row.GetStreams()) > 0 && len(row.GetRejections()) == 0
	if !accepts || !proxyless.IsGRPC(row.GetBuild()) {
		return
	}
	fleet := row.GetFleet()
	if _, exists := t.st.Fleet(t.tenant, fleet); !exists {
		return
	}
	library := proxyless.LibraryOf(row.GetBuild())
	if t.grpcFleets[fleet] == nil {
		t.grpcFleets[fleet] = &grpcFleet{revisions: map[uint64]bool{}, library: library}
	} else if t.grpcFleets[fleet].library != library {
		t.grpcFleets[fleet].library = proxyless.AnyLibrary
	}
	due := t.st.Delivery(t.tenant, fleet).RevisionFor(row.GetId(), fsm.Place(t.tenant, fleet, row.GetId()), row)
	t.grpcFleets[fleet].revisions[due] = true
}

// checkGRPCTargets lists the fleets whose gRPC clients accept a configuration with which all calls to a
// target fail. Such clients send no metrics, so no other check sees that.
func (t *tenantCheckup) checkGRPCTargets(ctx context.Context) {
	t.service.grpcTargets.retain(t.tenant, func(fleet string) bool {
		return t.grpcFleets[fleet] != nil || !t.view.HasRole(fleet)
	})
	t.gatherLackingListeners(ctx)
	for name, fleet := range t.grpcFleets {
		if ctx.Err() != nil {
			return
		}
		var revisions []*fsm.Revision
		for _, number := range slices.Backward(slices.Sorted(maps.Keys(fleet.revisions))) {
			if revision, ok := t.st.Revision(t.tenant, name, number); ok {
				revisions = append(revisions, revision)
			}
		}
		failures := t.service.grpcTargets.of(t.tenant, name).failures(revisions, fleet.library, t.endpointsOf)
		failures = append(failures, missingListeners(fleet.lacking, revisions)...)
		if len(failures) > 0 {
			t.addGRPCFailures(name, failures)
		}
	}
}

func (t *tenantCheckup) endpointsOf(service string) *fsmpb.Endpoints {
	endpoints, _ := t.st.Endpoints(t.tenant, service)
	return endpoints
}

// gatherLackingListeners ignores nodes that do not respond, which the check of the nodes lists.
func (t *tenantCheckup) gatherLackingListeners(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, checkupQueryTimeout)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	slots := make(chan struct{}, maxConcurrentFleets)
	for name, fleet := range t.grpcFleets {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			// The response has the lacking names of every type in the query.
			q := &fsmpb.AskedQuery{Tenant: t.tenant, Fleet: name, Resources: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeListener}}}
			answers, _ := t.service.node.Gather(ctx, &fsmpb.Query{Query: &fsmpb.Query_Asked{Asked: q}})
			for _, answer := range answers {
				for _, key := range answer.GetAsked().GetLacking() {
					if !strings.Contains(key.GetName(), "/*") { // Only an Envoy requests a collection.
						fleet.lacking = append(fleet.lacking, key.GetName())
					}
				}
			}
		})
	}
}

// missingListeners omits a listener that all the clients' revisions still have.
func missingListeners(lacking []string, revisions []*fsm.Revision) (failures []grpctarget.Failure) {
	for _, name := range slices.Sorted(slices.Values(lacking)) {
		lacks := func(revision *fsm.Revision) bool {
			_, exists := revision.Resource(fsm.TypeListener, name)
			return !exists
		}
		if len(revisions) == 0 || slices.ContainsFunc(revisions, lacks) {
			fault := grpctarget.Fault{Reason: "an application requests a listener with this name, which does not exist"}
			failures = append(failures, grpctarget.Failure{Listener: name, Fault: fault})
		}
	}
	return failures
}

func (t *tenantCheckup) addGRPCFailures(fleet string, failures []grpctarget.Failure) {
	listeners := map[string]bool{}
	for _, failure := range failures {
		listeners[failure.Listener] = true
	}
	first := failures[0]
	// A client chooses the name of a missing listener.
	example := fmt.Sprintf("%.200q", first.Listener)
	cause := fmt.Sprintf("all gRPC calls to %s fail: %s", oneOfMany(example, len(listeners)), first.Reason)
	next := t.ecpctl("resources", "list", "--fleet", fleet, "--type", "listener")
	switch {
	case first.TypeURL == fsm.TypeEndpoints && t.endpointsOf(first.Name) == nil:
		next = t.ecpctl("endpoints", "list")
	case first.TypeURL == fsm.TypeEndpoints:
		next = t.ecpctl("endpoints", "get", first.Name, "-o", "yaml")
	case first.TypeURL != "":
		next = t.ecpctl("resources", "get", "--fleet", fleet, "--type", fsm.ShortType(first.TypeURL), first.Name, "-o", "yaml")
	}
	t.Add(diagnosis.GRPCTargetFailing, diagnosis.Fleet(t.tenant, fleet), cause, next)
}
