package controller

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// auditEvery is how often the tenant is compared with the cluster. Audits undo manual changes to
// endpoints and secrets, and delete those that were still in use at the last attempt.
const auditEvery = time.Minute

// leader holds the state of one term as leader.
type leader struct {
	*Controller

	recorder record.EventRecorder
	// The items of fleetQueue and reportQueue are names of fleets. Those of statusQueue are IDs.
	fleetQueue, reportQueue, statusQueue *queue
	endpoints                            *mirror[string]
	secrets                              *mirror[storedSecret]
	credentials                          *mirror[storedCredentials]
	discovery                            discovery
	proxyQueue                           *queue   // of IDs of Gateways
	podQueue                             *queue   // of names of fleets
	proxyStates                          sync.Map // from the ID of a Gateway to its *proxyState
	ingressStates                        sync.Map // from the ID of an Ingress to its *ingressState

	mu     sync.RWMutex
	fleets map[string]*fleet
}

func newLeader(c *Controller, recorder record.EventRecorder) *leader {
	l := &leader{Controller: c, recorder: recorder, fleets: map[string]*fleet{}}
	l.fleetQueue = c.newQueue("fleets", l.syncFleet)
	l.reportQueue = c.newQueue("reports", l.syncReport)
	l.statusQueue = c.newQueue("statuses", l.syncStatus)
	l.endpoints = newMirror(c, "endpoints", l.syncEndpoints)
	l.secrets = newMirror(c, "secrets", l.syncSecret)
	l.credentials = newMirror(c, "credentials", l.syncCredentials)
	l.discovery.queue = c.newQueue("discovery", l.discover)
	l.proxyQueue = c.newQueue("proxies", l.syncProxies)
	l.podQueue = c.newQueue("pods", l.syncPods)
	return l
}

func (l *leader) run(ctx context.Context) error {
	l.Log.Info("leading", "tenant", l.API.Tenant(), "controller_name", l.Name)
	l.metrics.leader.Set(1)
	var running sync.WaitGroup
	defer func() {
		running.Wait()
		l.metrics.leader.Set(0)
		l.metrics.held.Reset()
		l.metrics.blockedIngresses.Reset()
		l.metrics.skippedExtensions.Reset()
		l.metrics.proxiesFailing.Reset()
		l.metrics.certificateExpiry.Reset()
		l.Log.Info("no longer leading")
	}()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	// Certificates must be renewed even while the nodes are down.
	if err := l.subscribe(ctx, &running, l.queueProxies); err != nil {
		return err
	}
	running.Go(func() { l.proxyQueue.run(ctx) })
	running.Go(func() { l.watchCAs(ctx) })

	// Nothing else is written before the first audit has shown what the tenant contains.
	audited := make(chan struct{})
	open := sync.OnceFunc(func() { close(audited) })
	var audits *queue
	audits = l.newQueue("audits", func(ctx context.Context, tenant string) error {
		if err := l.audit(ctx); err != nil {
			return err
		}
		open()
		audits.AddAfter(tenant, auditEvery)
		return nil
	})
	audits.Add(l.API.Tenant())
	running.Go(func() { audits.run(ctx) })
	select {
	case <-audited:
	case <-ctx.Done():
	}

	if err := l.subscribe(ctx, &running, l.changed); err != nil {
		return err
	}
	for _, q := range []*queue{
		l.fleetQueue, l.reportQueue, l.statusQueue, l.endpoints.queue, l.secrets.queue, l.credentials.queue, l.discovery.queue,
		l.podQueue,
	} {
		running.Go(func() { q.run(ctx) })
	}
	wait.UntilWithContext(ctx, l.watchTenant, time.Second)
	return nil
}

// subscribe reports the changes in the cluster until the context ends. It first reports every cached
// object as new, which starts the work of the term.
func (l *leader) subscribe(ctx context.Context, running *sync.WaitGroup, changed func(old, now *object)) error {
	for _, i := range l.objects {
		handler, err := i.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc:    func(x any) { changed(nil, asObject(x)) },
			UpdateFunc: func(old, x any) { changed(asObject(old), asObject(x)) },
			DeleteFunc: func(x any) { changed(asObject(x), nil) },
		})
		if err != nil && ctx.Err() == nil {
			return fmt.Errorf("add an event handler: %w", err)
		}
		running.Go(func() {
			<-ctx.Done()
			_ = i.RemoveEventHandler(handler) // it fails only for a handler that was not added
		})
	}
	return nil
}

// changed queues the work that a change in the cluster causes. One of old and now may be nil.
func (l *leader) changed(old, now *object) {
	versions := slices.DeleteFunc([]*object{old, now}, func(o *object) bool { return o == nil })
	o, latest := versions[0], versions[len(versions)-1]
	edited := !same(old, now) || !maps.Equal(o.Labels, latest.Labels) || !maps.Equal(o.Annotations, latest.Annotations)
	switch o.kind {
	case kindIdentity, kindAccount, kindDeployment, kindBudget: // see [leader.queueProxies]
		if f := l.fleet(o.Annotations[annotationFleet]); f != nil && o.memory != latest.memory {
			l.fleetQueue.Add(f.name) // more memory can end a pause
		}
		return
	case kindSlice:
		for _, version := range versions {
			l.queueEndpoints(version.parents[0])
		}
		return
	case kindNode:
		if !reflect.DeepEqual(typed[any](old), typed[any](now)) {
			l.endpoints.addAll()
		}
		return
	case kindService:
		for _, version := range versions {
			l.serviceChanged(version)
		}
	case kindSecret, kindConfigMap:
		edited = true
	case kindOpaque:
		edited = true
		// A revoked password must not wait for a fleet.
		if name := wire.ScopedName(o.Namespace, o.Name); l.credentials.has(name) {
			l.credentials.queue.Add(name)
		}
	case policyapi.KindSecurityPolicy:
		if _, known := l.discovery.result(policyOf(now).issuer); known && edited {
			l.discovery.queue.Add(policyOf(now).issuer)
		}
	case kindExtensionPolicy, kindPatchPolicy:
		for _, version := range versions {
			l.queueTargets(version)
		}
		if o.kind == kindPatchPolicy {
			return
		}
	case kindEnvoyProxy:
		l.settingsChanged()
		return
	case kindClass:
		if edited {
			l.classChanged()
			l.settingsChanged()
		}
	case kindGateway:
		l.queueIngresses(old, now)
		if edited && (l.fleet(fleetName(o)) != nil || l.serves(now)) {
			l.track(fleetName(o)).wake()
		}
	}
	if resources[o.kind].HasStatus() || o.kind == kindClass {
		l.statusQueue.Add(o.id)
	}
	if !edited {
		return
	}
	ids := []string{o.id}
	for _, version := range versions {
		ids = append(ids, version.parents...)
	}
	for _, f := range l.allFleets() {
		if f.dependsOn(ids) {
			f.wake()
		}
	}
}

func (l *leader) classChanged() {
	for _, gateway := range l.objects.list(kindGateway) {
		if l.fleet(fleetName(gateway)) != nil || l.serves(gateway) {
			l.track(fleetName(gateway)).wake()
		}
	}
}

// serves reports whether a Gateway, which may be nil, belongs to this controller. A Gateway that has
// a fleet keeps it while its class is missing or invalid: reinstalling a class must cause no outage.
func (l *leader) serves(gateway *object) bool {
	if gateway == nil {
		return false
	}
	name := string(typed[*gatewayv1.Gateway](gateway).Spec.GatewayClassName)
	class := typed[*gatewayv1.GatewayClass](l.objects.get(idOf(kindClass, "", name)))
	switch {
	case class != nil && string(class.Spec.ControllerName) != l.Name:
		return false
	case class != nil && (class.Spec.ParametersRef == nil || isEnvoyProxy(class.Spec.ParametersRef.Group, class.Spec.ParametersRef.Kind)):
		return true
	}
	f := l.fleet(fleetName(gateway))
	return f != nil && f.exists.Load()
}

// gatewayOf returns the Gateway of a fleet, or nil if this controller serves none with that name.
func (l *leader) gatewayOf(fleet string) *object {
	if found := l.objects.indexed(kindGateway, byFleet, fleet); len(found) > 0 && l.serves(found[0]) {
		return found[0]
	}
	return nil
}

// fleet returns a fleet that the controller tracks, or nil.
func (l *leader) fleet(name string) *fleet {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.fleets[name]
}

func (l *leader) allFleets() []*fleet {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return slices.Collect(maps.Values(l.fleets))
}

// track returns a fleet, and starts tracking it if necessary.
func (l *leader) track(name string) *fleet {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fleets[name] == nil {
		l.fleets[name] = &fleet{leader: l, name: name}
	}
	return l.fleets[name]
}

// collectGarbage queues all endpoints and secrets, once every fleet knows which of them it needs.
func (l *leader) collectGarbage() {
	if !slices.ContainsFunc(l.allFleets(), func(f *fleet) bool { return f.needs.Load() == nil }) {
		l.endpoints.addAll()
		l.secrets.addAll()
		l.credentials.addAll()
	}
}

// audit reads the tenant, and queues everything that may differ from the cluster.
func (l *leader) audit(ctx context.Context) error {
	l.warnIfUnwatched()
	foreign := map[string]bool{}
	for remote, err := range l.API.Fleets(ctx) {
		if err != nil {
			return fmt.Errorf("list the fleets: %w", err)
		}
		if remote.Labels[labelManagedBy] == l.Name {
			l.track(remote.Name).exists.Store(true)
		} else {
			foreign[remote.Name] = true
		}
	}
	if err := l.auditEndpoints(ctx); err != nil {
		return err
	}
	// Other secrets, such as those of raw resources in other fleets, are left alone.
	err := l.auditSecrets(ctx, func(fleet string) bool { return strings.ContainsAny(fleet, "._") && !foreign[fleet] })
	for _, f := range l.allFleets() {
		f.wake()
		l.podQueue.Add(f.name)
	}
	return err
}

// watchTenant queues every fleet, and then each one in which something happens.
func (l *leader) watchTenant(ctx context.Context) {
	query := client.EventQuery{SinceIndex: l.API.Index(), Kinds: []string{
		"fleet_put", "fleet_deleted", "revision_created", "rollout_moved", "proxy_connected", "proxy_disconnected",
		"proxy_rejected", "proxy_recovered",
	}}
	for _, f := range l.allFleets() {
		l.fleetQueue.Add(f.name)
		l.podQueue.Add(f.name)
	}
	for event, err := range l.API.Events(ctx, query) {
		if err != nil {
			if ctx.Err() == nil && client.CodeOf(err) != wire.CodeUnavailable {
				l.Log.Debug("cannot watch the tenant's events; retrying", "error", err)
			}
			break
		}
		if l.fleet(event.Fleet) != nil {
			l.fleetQueue.Add(event.Fleet)
			l.podQueue.AddAfter(event.Fleet, 2*minRetry) // the delay merges bursts
		}
	}
}
