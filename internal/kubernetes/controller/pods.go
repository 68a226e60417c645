package controller

import (
	"context"
	"fmt"
	"strings"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

// maxPodPrefix is the length to which Kubernetes cuts a generated name before it adds the suffix.
const maxPodPrefix = 58

// rejection is a current NACK by a fleet's proxies. The zero value means that there is none.
type rejection struct {
	message string
	// since is the time from which the fleet has had some rejection without interruption.
	since time.Time
}

// syncPods compares the nodes' records of a fleet's proxies with its managed pods.
func (l *leader) syncPods(ctx context.Context, name string) error {
	f, gateway := l.fleet(name), l.gatewayOf(name)
	if l.Proxies == nil || f == nil || gateway == nil || !f.exists.Load() {
		return nil
	}
	var now rejection
	for r, err := range l.API.Rejections(ctx, name) {
		if err != nil {
			return fmt.Errorf("list the rejections: %w", err)
		}
		if now.message == "" || r.Since.Before(now.since) {
			now = rejection{fmt.Sprintf("proxy %s rejects its %s: %s", r.Proxy, r.Type, strings.TrimSpace(r.Detail)), r.Since}
		}
	}
	old := f.rejection.Load()
	if old != nil && old.message != "" && now.message != "" {
		now.since = old.since
	}
	if old == nil || old.message != now.message {
		f.rejection.Store(&now)
		l.proxyQueue.Add(gateway.id)
		l.fleetQueue.Add(name)
	}
	return f.deleteRemovedPods(ctx, gateway)
}

// releaseAfter returns when to retry the change of a failed rollout. If an unready pod was already
// rejecting its configuration when the rollout began, the failure says nothing about the change.
func (f *fleet) releaseAfter(p progress) (never release) {
	r, gateway := f.rejection.Load(), f.gatewayOf(f.name)
	if p.Proxy == "" || gateway == nil || r == nil || r.message == "" || !r.since.Before(p.Started) {
		return never
	}
	if state := f.proxyState(gateway.id); state == nil || state.condition.Reason != reasonRejected {
		return never
	}
	return release{Proxies: 1, Failures: 1, AfterRejection: true}
}

// deleteRemovedPods deletes the records of the pods that Kubernetes has removed, which would count as
// lost proxies. The controller may not read pods, but EndpointSlices also list the unready ones.
func (f *fleet) deleteRemovedPods(ctx context.Context, gateway *object) error {
	all := f.objects.indexed(kindSlice, byParent, idOf(kindService, gateway.Namespace, serviceName(gateway.Name)))
	if len(all) == 0 { // a Service without pods still has an empty one
		return nil
	}
	exists := map[string]bool{}
	for _, o := range all {
		for _, e := range typed[*discoveryv1.EndpointSlice](o).Endpoints {
			if e.TargetRef != nil {
				exists[e.TargetRef.Name] = true
			}
		}
	}
	remote, err := f.API.GetFleet(ctx, f.name)
	if err != nil {
		return fmt.Errorf("read the fleet: %w", err)
	}
	prefix := fmt.Sprintf("%.*s", maxPodPrefix, workload.Name(gateway.Name)+"-")
	for proxy, err := range f.API.Proxies(ctx, client.ProxyQuery{Fleet: f.name, Status: wire.StatusDisconnected}) {
		if err != nil {
			return fmt.Errorf("list the proxies: %w", err)
		}
		if exists[proxy.ID] || !strings.HasPrefix(proxy.ID, prefix) {
			continue
		}
		if wait := absenceGrace - time.Since(proxy.ChangedAt); wait > 0 && remote.Connected == 0 {
			f.podQueue.AddAfter(f.name, wait) // [fleet.lastDeparture] still needs the record
			continue
		}
		_, err := f.API.DeleteProxy(ctx, proxy.ID)
		if code := client.CodeOf(err); err != nil && code != wire.CodeProxyNotFound && code != wire.CodeProxyConnected {
			return fmt.Errorf("delete the record of pod %s: %w", proxy.ID, err)
		}
	}
	return nil
}
