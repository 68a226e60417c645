package controller

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/workload"
)

const (
	// annotationApplied holds the hash of what the controller last applied to a Service. It reveals
	// labels and annotations that have been removed from the Gateway since.
	annotationApplied = kinds.OwnPrefix + "applied"
)

// syncService maintains the Service in front of a Gateway's proxies. It returns the Gateway's
// addresses, and a false Programmed condition if clients cannot reach it as it has requested. gateway
// is the version that is served. If wanted is nil, the Service stays as it is.
func (l *leader) syncService(
	ctx context.Context, o *object, gateway *gatewayv1.Gateway, wanted *corev1.Service,
) ([]gatewayv1.GatewayStatusAddress, *metav1.Condition, error) {
	if l.ServiceType == "" {
		return requestedAddresses(gateway), nil, nil
	}
	notAssigned := func(format string, args ...any) *metav1.Condition {
		return new(falseCondition(programmed, gatewayv1.GatewayReasonAddressNotAssigned, fmt.Sprintf(format, args...)))
	}
	name, existing := serviceName(o.Name), l.serviceOf(o)
	if existing != nil && !l.owns(existing, o) && !l.canAdopt(existing) {
		return nil, notAssigned("Service %s exists, but does not belong to this Gateway; delete it, or rename the Gateway", name), nil
	}
	if wanted == nil && existing == nil {
		return nil, notAssigned("Service %s is created once the Gateway and one of its listeners are accepted", name), nil
	}
	var err error
	// The garbage collector deletes or orphans the Service of a terminating Gateway, which must not be undone.
	if o.DeletionTimestamp == nil && wanted != nil && !isApplied(wanted, existing) {
		request := l.kube.core.Patch(types.ApplyPatchType).Namespace(o.Namespace).Resource("services").Name(name).
			Param("fieldManager", component).Param("force", "true").Body(encode(withClientAddresses(wanted, existing)))
		var applied *corev1.Service
		if applied, err = send[corev1.Service](ctx, request); err == nil {
			existing = applied
		} else {
			err = fmt.Errorf("write Service %s: %w", name, err)
		}
	}
	addresses := assignedAddresses(existing)
	if apierrors.IsInvalid(err) && existing != nil {
		return addresses, notAssigned("%v; correct the setting or, to change an immutable field, delete the Service", err), err
	}
	if apierrors.IsInvalid(err) || apierrors.IsForbidden(err) {
		return addresses, notAssigned("%v", err), err
	}
	for _, a := range requestedAddresses(gateway) {
		if !slices.ContainsFunc(addresses, func(b gatewayv1.GatewayStatusAddress) bool { return a.Value == b.Value }) {
			return addresses, new(falseCondition(programmed, gatewayv1.GatewayReasonAddressNotUsable,
				fmt.Sprintf("the address %s has not been assigned to Service %s", a.Value, name))), err
		}
	}
	if len(addresses) == 0 {
		return nil, notAssigned("Service %s has no address yet; one of type LoadBalancer needs a load balancer controller", name), err
	}
	return addresses, nil, err
}

// withClientAddresses returns wanted with externalTrafficPolicy Local, unless a policy has been chosen.
// With Cluster, clients appear as Kubernetes nodes, so an allow list of private addresses admits
// everyone. An existing Service, which may be nil, keeps its policy, since its load balancer may rely
// on it. Every write must repeat Local, or the API server would reset the field.
func withClientAddresses(wanted, existing *corev1.Service) *corev1.Service {
	isConfigured := wanted.Spec.ExternalTrafficPolicy != ""
	keepsCluster := existing != nil && existing.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyCluster
	if isConfigured || keepsCluster || wanted.Spec.Type == corev1.ServiceTypeClusterIP {
		return wanted
	}
	local := wanted.DeepCopy()
	local.Spec.ExternalTrafficPolicy = corev1.ServiceExternalTrafficPolicyLocal
	return local
}

// serviceOf returns the Service with the name that a Gateway's has, or nil.
func (l *leader) serviceOf(gateway *object) *corev1.Service {
	return typed[*corev1.Service](l.objects.get(idOf(kindService, gateway.Namespace, serviceName(gateway.Name))))
}

// owns compares owners by name, so that a Gateway that is created again keeps its address.
func (l *leader) owns(s *corev1.Service, gateway *object) bool {
	owner := metav1.GetControllerOf(s)
	return owner != nil && owner.Kind == kindGateway && owner.Name == gateway.Name && s.Annotations[labelManagedBy] == l.Name
}

// canAdopt reports whether a Service is meant for the controller but has no owner, as after a restore
// from a backup. Replacing it would change the Gateway's address.
func (l *leader) canAdopt(s *corev1.Service) bool {
	return metav1.GetControllerOf(s) == nil && s.Annotations[labelManagedBy] == l.Name
}

// newService returns the Service with the listeners' ports, or nil if there are none.
func (l *leader) newService(o *object, gateway *gatewayv1.Gateway, ports []corev1.ServicePort, tuning settings) (*corev1.Service, error) {
	selector := map[string]string{gatewayv1.GatewayNameLabelKey: shorten(o.Name)}
	s := &corev1.Service{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: kindService},
		ObjectMeta: metav1.ObjectMeta{
			Namespace: o.Namespace, Name: serviceName(o.Name), Labels: selector,
			Annotations:     map[string]string{labelManagedBy: l.Name, annotationFleet: fleetName(o)},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: gatewayVersion, Kind: kindGateway, Name: o.Name, UID: o.UID, Controller: new(true)}},
		},
		Spec: corev1.ServiceSpec{Selector: selector, Ports: ports},
	}
	if len(s.Spec.Ports) == 0 {
		return nil, nil
	}
	if tuning.sources != nil {
		s.Annotations[annotationSources] = strings.Join(tuning.sources, ",")
	}
	// Unlike externalIPs, this lets the load balancer decide, so a Gateway cannot capture any address.
	for _, a := range requestedAddresses(gateway) {
		if *a.Type == gatewayv1.IPAddressType {
			s.Spec.LoadBalancerIP = cmp.Or(s.Spec.LoadBalancerIP, a.Value)
		}
	}
	infrastructure := ptr.Deref(gateway.Spec.Infrastructure, gatewayv1.GatewayInfrastructure{})
	metadata := envoyproxy.Service{Labels: plainMap(infrastructure.Labels), Annotations: plainMap(infrastructure.Annotations)}
	s, err := envoyproxy.Merge(envoyproxy.Spec{Service: metadata}, tuning.Spec).TuneService(s)
	if err != nil {
		return nil, err
	}
	s.Annotations[annotationApplied] = hash(encode(s))
	return s, nil
}

func plainMap[K, V ~string](m map[K]V) map[string]string {
	plain := make(map[string]string, len(m))
	for key, value := range m {
		plain[string(key)] = string(value)
	}
	return plain
}

func servicePorts(id string, gateway *gatewayv1.Gateway, r *report) (ports []corev1.ServicePort) {
	if !meta.IsStatusConditionTrue(decode[gatewayv1.GatewayStatus](r.statuses[id]).Conditions, accepted) {
		return nil
	}
	settings, _ := kinds.ParseGateway(gateway.Annotations) // valid, since the Gateway is accepted
	for _, o := range r.documents {
		if !hasListeners(o.kind) {
			continue
		}
		// A ListenerSet has the same fields.
		statuses := decode[gatewayv1.GatewayStatus](r.statuses[o.id]).Listeners
		for _, listener := range decode[gatewayv1.Gateway](o.document).Spec.Listeners {
			is := func(condition string) bool {
				return slices.ContainsFunc(statuses, func(s gatewayv1.ListenerStatus) bool {
					return s.Name == listener.Name && meta.IsStatusConditionTrue(s.Conditions, condition)
				})
			}
			protocols := []corev1.Protocol{corev1.ProtocolTCP}
			switch {
			case !is(accepted):
				continue
			case listener.Protocol == gatewayv1.UDPProtocolType:
				protocols[0] = corev1.ProtocolUDP
			case is(kinds.ConditionHTTP3):
				protocols = append(protocols, corev1.ProtocolUDP)
			}
			for _, protocol := range protocols {
				ports = append(ports, corev1.ServicePort{
					Name: fmt.Sprintf("%s-%d", strings.ToLower(string(protocol)), listener.Port), Protocol: protocol,
					Port: listener.Port, TargetPort: intstr.FromInt32(listener.Port + int32(settings.PortOffset)),
				})
			}
		}
	}
	slices.SortFunc(ports, func(a, b corev1.ServicePort) int { return strings.Compare(a.Name, b.Name) })
	return slices.Compact(ports)
}

// withoutReserved removes the ports that would lead to the metrics or admin port of managed proxies,
// and returns a false Programmed condition if there are any. No NACK reports such a listener if a
// pod starts with it.
func withoutReserved(ports []corev1.ServicePort) ([]corev1.ServicePort, *metav1.Condition) {
	isReserved := func(p corev1.ServicePort) bool {
		return p.Protocol == corev1.ProtocolTCP && workload.IsReservedPort(p.TargetPort.IntValue())
	}
	i := slices.IndexFunc(ports, isReserved)
	if i < 0 {
		return ports, nil
	}
	message := fmt.Sprintf("managed proxies use port %d themselves; move the listener on port %d to another port",
		ports[i].TargetPort.IntVal, ports[i].Port)
	return slices.DeleteFunc(slices.Clone(ports), isReserved), new(falseCondition(programmed, gatewayv1.GatewayReasonInvalid, message))
}

// isApplied reports whether a Service, which may be nil, has every field that the controller sets.
// Other fields belong to the user, as does externalTrafficPolicy unless an EnvoyProxy sets it.
func isApplied(wanted, existing *corev1.Service) bool {
	contains := func(all, some map[string]string) bool {
		merged := maps.Clone(all)
		if merged != nil {
			maps.Copy(merged, some)
		}
		return merged != nil && maps.Equal(merged, all)
	}
	lacksPort := func(p corev1.ServicePort) bool {
		return !slices.ContainsFunc(existing.Spec.Ports, func(q corev1.ServicePort) bool {
			// A port that a patch has added may rely on the API server's defaults.
			return p.Port == q.Port && cmp.Or(p.Protocol, q.Protocol) == q.Protocol && cmp.Or(p.TargetPort, q.TargetPort) == q.TargetPort
		})
	}
	if existing == nil {
		return false
	}
	policy, ranges := wanted.Spec.ExternalTrafficPolicy, wanted.Spec.LoadBalancerSourceRanges
	return contains(existing.Labels, wanted.Labels) && contains(existing.Annotations, wanted.Annotations) &&
		existing.Spec.Type == wanted.Spec.Type && maps.Equal(existing.Spec.Selector, wanted.Spec.Selector) &&
		(policy == "" || policy == existing.Spec.ExternalTrafficPolicy) &&
		(ranges == nil || slices.Equal(ranges, existing.Spec.LoadBalancerSourceRanges)) &&
		metav1.GetControllerOf(existing) != nil && !slices.ContainsFunc(wanted.Spec.Ports, lacksPort)
}

// deleteService removes the Service of a Gateway that has moved to another controller. That of a
// deleted Gateway is left to the garbage collector.
func (l *leader) deleteService(ctx context.Context, gateway *object) error {
	if gateway == nil || l.ServiceType == "" {
		return nil
	}
	s := l.serviceOf(gateway)
	if s == nil || !l.owns(s, gateway) {
		return nil
	}
	err := l.kube.core.Delete().Namespace(s.Namespace).Resource("services").Name(s.Name).
		Body(metav1.NewPreconditionDeleteOptions(string(s.UID))).Do(ctx).Error()
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("delete Service %s: %w", s.Name, err)
	}
	return nil
}

// serviceChanged queues the endpoints of a Service, and the Gateway whose addresses it has.
func (l *leader) serviceChanged(o *object) {
	s := typed[*corev1.Service](o)
	l.queuePorts(s)
	name := strings.TrimSuffix(s.Name, "-envoy")
	if owner := metav1.GetControllerOf(s); owner != nil && owner.Kind == kindGateway {
		name = owner.Name
	}
	if gateway := l.objects.get(idOf(kindGateway, s.Namespace, name)); gateway != nil {
		l.statusQueue.Add(gateway.id)
		if f := l.fleet(fleetName(gateway)); f != nil && hasIPv6(s) { // see [leader.withDefaultBind]
			f.wake()
		}
	}
}
