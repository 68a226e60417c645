package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
	"github.com/org/envoy-control-plane/internal/kubernetes/kubebackend"
	"github.com/org/envoy-control-plane/internal/pki"
)

// Proxies holds the settings for running the Envoys of Gateways.
type Proxies struct {
	// All gives proxies to Gateways without the annotation, too.
	All bool
	CAs *pki.Directory
	// XDS is the HOST:PORT of the nodes.
	XDS string
}

// maxRenewalWait limits the timer for a renewal, which does not advance while the machine is suspended.
const maxRenewalWait = 10 * time.Minute

var errUnconfirmed = errors.New("the nodes have not confirmed that this controller manages the Gateway's fleet")

// proxySet is one attempt to reconcile the proxies of a Gateway.
type proxySet struct {
	*leader

	gateway *object
	// accepted is the version of the Gateway that its fleet serves. It is nil if there is none, and also
	// while the nodes have not responded in this term.
	accepted *object
	// own has the existing objects by kind. It never has one that belongs to someone else.
	own map[string]*object
}

// syncProxies reconciles the proxies of a Gateway, and records their state. It makes no request to the nodes.
func (l *leader) syncProxies(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, maxRequest)
	defer cancel()
	gateway := l.objects.get(id)
	if gateway == nil { // the garbage collector deletes the objects
		l.forgetProxies(id)
		return nil
	}
	p := &proxySet{leader: l, gateway: gateway, accepted: l.reportOn(id).acceptedVersion(id), own: map[string]*object{}}
	for _, kind := range proxyKinds() {
		if o := l.objects.get(idOf(kind, gateway.Namespace, p.name())); o != nil && p.isOwn(o) {
			p.own[kind] = o
		}
	}
	condition, err := p.reconcile(ctx)
	if _, unreachable := errors.AsType[*url.Error](err); unreachable || apierrors.IsConflict(err) {
		return err // this says nothing about the proxies
	}
	if errors.Is(err, errUnconfirmed) {
		condition = proxiesNotReady(reasonPending, "%v", err)
	} else if err != nil {
		condition = proxiesNotReady(reasonNoResources, "%v", err)
	}
	p.record(condition)
	l.podQueue.Add(fleetName(gateway))
	return err
}

func (p *proxySet) name() string { return workload.Name(p.gateway.Name) }

// reconcile decides whether the Gateway has managed proxies. It returns their condition, or the zero value.
func (p *proxySet) reconcile(ctx context.Context) (none metav1.Condition, _ error) {
	choice, annotated := p.gateway.Annotations[kinds.AnnotationProxies]
	invalid := annotated && choice != kinds.ProxiesManaged && choice != kinds.ProxiesExternal
	switch {
	case p.Proxies == nil:
		return p.abandoned(), nil
	case choice == kinds.ProxiesExternal || p.hasMoved():
		return none, p.remove(ctx)
	case len(p.own) > 0: // no setting of the controller takes proxies away
		condition, err := p.manage(ctx)
		if invalid && condition.Status == metav1.ConditionTrue {
			condition = invalidAnnotation(choice)
		}
		return condition, err
	case p.accepted == nil || p.isTerminating() || !annotated && !p.Proxies.All:
		return none, nil
	case invalid:
		return invalidAnnotation(choice), nil
	case !annotated && p.hasReadyEndpoints():
		return p.selfManaged(), nil
	}
	return p.manage(ctx)
}

// hasMoved reports whether the Gateway belongs to another controller. A missing class does not count.
func (p *proxySet) hasMoved() bool {
	name := string(typed[*gatewayv1.Gateway](p.gateway).Spec.GatewayClassName)
	class := typed[*gatewayv1.GatewayClass](p.objects.get(idOf(kindClass, "", name)))
	return class != nil && string(class.Spec.ControllerName) != p.Name
}

// isTerminating reports whether Kubernetes is deleting or orphaning the objects, which must not be undone.
func (p *proxySet) isTerminating() bool {
	namespace := p.objects.get(idOf(kindNamespace, "", p.gateway.Namespace))
	return p.gateway.DeletionTimestamp != nil || namespace != nil && namespace.DeletionTimestamp != nil
}

func (p *proxySet) hasReadyEndpoints() bool {
	service := idOf(kindService, p.gateway.Namespace, serviceName(p.gateway.Name))
	return slices.ContainsFunc(p.objects.indexed(kindSlice, byParent, service), func(o *object) bool {
		return slices.ContainsFunc(typed[*discoveryv1.EndpointSlice](o).Endpoints, func(e discoveryv1.Endpoint) bool {
			_, ready, _ := kubebackend.Pod(e)
			return ready
		})
	})
}

// manage writes the objects. Whatever else is wrong, it renews the certificate of existing proxies.
func (p *proxySet) manage(ctx context.Context) (none metav1.Condition, _ error) {
	in := workload.Input{
		Namespace: p.gateway.Namespace, Gateway: p.gateway.Name, UID: p.gateway.UID,
		Tenant: p.API.Tenant(), Fleet: fleetName(p.gateway), XDS: p.Proxies.XDS,
	}
	if p.isTerminating() { // a finalizer can keep a Gateway in service indefinitely
		if p.own[kindIdentity] == nil {
			return none, nil
		}
		return none, p.renew(ctx, in)
	}
	in.Infrastructure = typed[*gatewayv1.Gateway](cmp.Or(p.accepted, p.gateway)).Spec.Infrastructure
	var deployment *appsv1.Deployment
	var invalid error
	if in.Spec, invalid = p.proxySettings(p.gateway); invalid == nil {
		deployment, invalid = workload.Deployment(in)
	}

	var obstacle error
	for _, kind := range proxyKinds() {
		err := p.lookUp(ctx, kind)
		if err != nil && kind == kindIdentity {
			return none, err
		}
		obstacle = cmp.Or(obstacle, err)
	}
	if len(p.own) > 0 || obstacle == nil && invalid == nil {
		if err := p.renew(ctx, in); err != nil {
			return none, err
		}
	}
	switch {
	case obstacle != nil:
		return none, obstacle
	case invalid != nil:
		return p.invalidParameters(invalid), nil
	case p.accepted == nil:
		return p.readiness(), nil
	}
	// A Deployment must not start without its account, but it can without a budget.
	if err := p.apply(ctx, kindAccount, workload.ServiceAccount(in)); err != nil {
		return none, err
	}
	if err := p.apply(ctx, kindDeployment, deployment); err != nil {
		return none, err
	}
	if err := p.scale(ctx, workload.Replicas(in)); err != nil {
		return none, err
	}
	return p.readiness(), p.apply(ctx, kindBudget, workload.DisruptionBudget(in))
}

// renew writes the Secret if it is missing, invalid or due, and schedules the next renewal.
func (p *proxySet) renew(ctx context.Context, in workload.Input) error {
	cas, existing := p.Proxies.CAs.Current(), p.own[kindIdentity]
	due := workload.RenewAt(typed[*corev1.Secret](existing), in, cas)
	p.proxyQueue.AddAfter(p.gateway.id, maxRenewalWait)
	if left := time.Until(due); left > 0 && (p.isComplete(existing) || p.isTerminating()) {
		p.proxyQueue.AddAfter(p.gateway.id, left)
		return nil
	}
	// Anyone in the namespace can imitate the controller's objects, and a fleet with this name may be
	// someone else's. Until the nodes have said whose it is, only a valid certificate is proof.
	if f := p.fleet(in.Fleet); due.IsZero() && (f == nil || !f.exists.Load()) {
		return fmt.Errorf("write %s: %w", p.describe(kindIdentity), errUnconfirmed)
	}
	secret, err := workload.Secret(in, cas)
	if err != nil {
		return err
	}
	if p.isTerminating() {
		secret.OwnerReferences = existing.OwnerReferences
	}
	return p.apply(ctx, kindIdentity, secret)
}

// queueProxies queues the Gateways whose proxies a change in the cluster affects. One of old and now may be nil.
func (l *leader) queueProxies(old, now *object) {
	o := cmp.Or(now, old)
	// Writing a status, as happens for each new route, does not change the generation.
	edited := old == nil || now == nil || old.UID != now.UID || old.Generation != now.Generation
	switch o.kind {
	case kindGateway:
		if edited || !maps.Equal(old.Annotations, now.Annotations) {
			l.proxyQueue.Add(o.id)
		}
	case kindClass, kindEnvoyProxy:
		if edited || o.kind == kindEnvoyProxy { // its metadata says which values are defaults
			l.queueAllProxies()
		}
	case kindSlice:
		l.queueProxiesBehind(l.objects.get(o.parents[0]))
	case kindService:
		l.queueProxiesBehind(o)
	case kindIdentity, kindAccount, kindDeployment, kindBudget:
		for _, gateway := range l.objects.indexed(kindGateway, byFleet, cmp.Or(old, now).Annotations[annotationFleet]) {
			// The delay merges the updates of a rollout, and limits a fight with a webhook or another controller.
			l.proxyQueue.AddAfter(gateway.id, 2*minRetry)
		}
	}
}

// queueProxiesBehind queues the Gateway that owns a Service, which may be nil.
func (l *leader) queueProxiesBehind(service *object) {
	if service == nil || l.Proxies == nil {
		return
	}
	if owner := metav1.GetControllerOfNoCopy(typed[*corev1.Service](service)); owner != nil && owner.Kind == kindGateway {
		l.proxyQueue.Add(idOf(kindGateway, service.Namespace, owner.Name))
	}
}

func (l *leader) queueAllProxies() {
	for _, gateway := range l.objects.list(kindGateway) {
		l.proxyQueue.Add(gateway.id)
	}
}

// watchCAs queues all Gateways whenever the files of the CAs have changed.
func (l *leader) watchCAs(ctx context.Context) {
	if l.Proxies == nil {
		return
	}
	var seen *pki.CAs
	wait.UntilWithContext(ctx, func(context.Context) {
		if current := l.Proxies.CAs.Current(); current != seen {
			seen = current
			l.queueAllProxies()
		}
	}, time.Second)
}
