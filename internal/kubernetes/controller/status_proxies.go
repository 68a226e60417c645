package controller

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// proxiesReady is the condition of a Gateway's managed proxies. Unlike Programmed, it is also false
// while traffic still flows, for example through the old pods of a stuck rollout.
const proxiesReady = kinds.OwnPrefix + "ProxiesReady"

// The reasons of that condition.
const (
	reasonReady             = "Ready"
	reasonRollingOut        = "RollingOut"
	reasonSelfManaged       = "SelfManaged"
	reasonScaledToZero      = "ScaledToZero"
	reasonPodsUnavailable   = "PodsUnavailable"
	reasonRolloutStuck      = "RolloutStuck"
	reasonRejected          = "ConfigurationRejected"
	reasonNotRenewed        = "CertificateNotRenewed"
	reasonInvalidAnnotation = "InvalidAnnotation"
	reasonPending           = string(gatewayv1.GatewayReasonPending)
	reasonNoResources       = string(gatewayv1.GatewayReasonNoResources)
	reasonInvalidSettings   = string(gatewayv1.GatewayReasonInvalidParameters)
)

// proxyState is the result of reconciling a Gateway's proxies. It is immutable.
type proxyState struct {
	// gateway and accepted are the versions of the Gateway that were used; see [proxySet].
	gateway, accepted *object
	// condition is empty if the controller has nothing to do with the proxies.
	condition metav1.Condition
	// unavailable is the false Programmed condition if no pod can receive traffic, or nil.
	unavailable *metav1.Condition
}

// proxyState returns nil until the proxies of a Gateway have been reconciled in this term.
func (l *leader) proxyState(id string) *proxyState {
	value, _ := l.proxyStates.Load(id)
	state, _ := value.(*proxyState)
	return state
}

// acceptedVersion returns the version of a Gateway that is accepted in a report, or nil. r may be nil.
func (r *report) acceptedVersion(id string) *object {
	if r == nil || !meta.IsStatusConditionTrue(decode[gatewayv1.GatewayStatus](r.statuses[id]).Conditions, accepted) {
		return nil
	}
	return r.documents[id]
}

// isManaged reports whether the controller runs the proxies, or tries to.
func (s *proxyState) isManaged() bool {
	return s.condition.Type != "" && s.condition.Reason != reasonSelfManaged && s.condition.Reason != reasonInvalidAnnotation
}

// isCurrent reports whether a state, which may be nil, is recent enough for a status from a report.
func (s *proxyState) isCurrent(gateway *object, r *report) bool {
	return s != nil && s.gateway.UID == gateway.UID && s.gateway.Generation >= gateway.Generation &&
		same(s.accepted, r.acceptedVersion(gateway.id))
}

// addConditions changes the conditions of a Gateway.
func (s *proxyState) addConditions(conditions *[]metav1.Condition) {
	switch s.condition.Reason {
	case "":
		return
	case reasonNoResources:
		unlessProgrammed(conditions, new(falseCondition(programmed, reasonNoResources, s.condition.Message)))
	case reasonInvalidSettings:
		meta.SetStatusCondition(conditions, falseCondition(accepted, reasonInvalidSettings, s.condition.Message))
	}
	meta.SetStatusCondition(conditions, s.condition)
}

// quoteRejection adds the cause of unready pods to Programmed, which stays true while other pods serve.
func (s *proxyState) quoteRejection(conditions []metav1.Condition) {
	if c := meta.FindStatusCondition(conditions, programmed); c != nil && s.condition.Reason == reasonRejected {
		c.Message = strings.TrimPrefix(c.Message+"; "+s.condition.Message, "; ")
	}
}

// record publishes the state of the proxies. Events and metrics work without the nodes; the status does not.
func (p *proxySet) record(c metav1.Condition) {
	fleet, state := fleetName(p.gateway), &proxyState{gateway: p.gateway, accepted: p.accepted, condition: c}
	deployment := typed[*appsv1.Deployment](p.own[kindDeployment])
	noPods := deployment == nil && c.Reason == reasonInvalidSettings || deployment != nil && deployment.Status.AvailableReplicas == 0
	if noPods && !p.hasReadyEndpoints() {
		state.unavailable = new(falseCondition(programmed, gatewayv1.GatewayReasonPending, p.describe(kindDeployment)+" has no ready pod"))
	}
	old := p.proxyState(p.gateway.id)
	p.proxyStates.Store(p.gateway.id, state)
	p.statusQueue.Add(p.gateway.id)

	failing := c.Status == metav1.ConditionFalse && c.Reason != reasonScaledToZero
	switch {
	case old != nil && old.condition == c:
	case c.Reason == reasonSelfManaged:
		p.recorder.Event(p.gateway.reference(), corev1.EventTypeNormal, c.Reason, c.Message)
	case c.Reason == reasonPodsUnavailable || c.Reason == reasonPending: // normal for a short time
	case failing:
		p.recorder.Event(p.gateway.reference(), corev1.EventTypeWarning, c.Reason, c.Message)
	}
	switch {
	case c.Type == "":
		p.metrics.proxiesFailing.DeleteLabelValues(fleet)
	case failing:
		p.metrics.proxiesFailing.WithLabelValues(fleet).Set(1)
	default:
		p.metrics.proxiesFailing.WithLabelValues(fleet).Set(0)
	}
	if expiry := p.certificateExpiry(); c.Type == "" || expiry.IsZero() {
		p.metrics.certificateExpiry.DeleteLabelValues(fleet)
	} else {
		p.metrics.certificateExpiry.WithLabelValues(fleet).Set(float64(expiry.Unix()))
	}
}

func (l *leader) forgetProxies(id string) {
	if state := l.proxyState(id); state != nil {
		l.proxyStates.Delete(id)
		l.metrics.proxiesFailing.DeleteLabelValues(fleetName(state.gateway))
		l.metrics.certificateExpiry.DeleteLabelValues(fleetName(state.gateway))
	}
}

// certificateExpiry returns the zero time if the proxies have no certificate.
func (p *proxySet) certificateExpiry() time.Time {
	if p.own[kindIdentity] == nil {
		return time.Time{}
	}
	block, _ := pem.Decode(typed[*corev1.Secret](p.own[kindIdentity]).Data[corev1.TLSCertKey])
	if block == nil {
		return time.Time{}
	}
	cert, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}
	}
	return cert.NotAfter
}

func proxyCondition(status metav1.ConditionStatus, reason, format string, args ...any) metav1.Condition {
	return metav1.Condition{Type: proxiesReady, Status: status, Reason: reason, Message: fmt.Sprintf(format, args...)}
}

func proxiesNotReady(reason, format string, args ...any) metav1.Condition {
	return proxyCondition(metav1.ConditionFalse, reason, format, args...)
}

// readiness returns the condition that follows from the status of the Deployment.
func (p *proxySet) readiness() metav1.Condition {
	d, name := typed[*appsv1.Deployment](p.own[kindDeployment]), p.describe(kindDeployment)
	if d == nil {
		return proxiesNotReady(reasonPending, "%s is created once the nodes have accepted the Gateway", name)
	}
	if p.own[kindDeployment].DeletionTimestamp != nil {
		return proxiesNotReady(reasonPending, "%s is being deleted, and is created again once its pods and finalizers are gone", name)
	}
	advice := fmt.Sprintf("see `kubectl describe pods -n %s -l %s=%s`; a running pod is not ready until the nodes have sent its configuration",
		p.gateway.Namespace, gatewayv1.GatewayNameLabelKey, shorten(p.gateway.Name))
	stuck := false
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return proxiesNotReady(reasonNoResources, "%s cannot create pods: %s", name, c.Message)
		}
		stuck = stuck || c.Type == appsv1.DeploymentProgressing && c.Status == corev1.ConditionFalse
	}
	var rejected *rejection
	if f := p.fleet(fleetName(p.gateway)); f != nil {
		rejected = f.rejection.Load()
	}
	switch {
	case rejected != nil && rejected.message != "" && d.Status.ReadyReplicas < max(d.Status.Replicas, *d.Spec.Replicas):
		return proxiesNotReady(reasonRejected, "%s has unready pods, and %s", name, rejected.message)
	case stuck:
		return proxiesNotReady(reasonRolloutStuck, "the new pods of %s have not become ready in time; %s", name, advice)
	case *d.Spec.Replicas == 0:
		return proxiesNotReady(reasonScaledToZero, "%s has 0 replicas", name)
	case d.Status.AvailableReplicas < *d.Spec.Replicas:
		return proxiesNotReady(reasonPodsUnavailable, "%d of the %d pods of %s are ready; %s",
			d.Status.AvailableReplicas, *d.Spec.Replicas, name, advice)
	case d.Status.UpdatedReplicas < d.Status.Replicas && d.Spec.Paused:
		return proxyCondition(metav1.ConditionUnknown, reasonRollingOut, "%s is paused, and has outdated pods", name)
	case d.Status.UpdatedReplicas < d.Status.Replicas || d.Status.ObservedGeneration < p.own[kindDeployment].Generation:
		return proxyCondition(metav1.ConditionUnknown, reasonRollingOut, "%s is being updated", name)
	}
	return proxyCondition(metav1.ConditionTrue, reasonReady, "all pods of %s are ready", name)
}

func (p *proxySet) invalidParameters(err error) metav1.Condition {
	if p.own[kindDeployment] == nil {
		return proxiesNotReady(reasonInvalidSettings, "%v; %s cannot be created", err, p.describe(kindDeployment))
	}
	return proxiesNotReady(reasonInvalidSettings, "%v; %s stays unchanged", err, p.describe(kindDeployment))
}

func invalidAnnotation(value string) metav1.Condition {
	return proxiesNotReady(reasonInvalidAnnotation, "the annotation %s must be %s or %s, not %.100q; no proxies are created or deleted",
		kinds.AnnotationProxies, kinds.ProxiesManaged, kinds.ProxiesExternal, value)
}

func (p *proxySet) selfManaged() metav1.Condition {
	return proxyCondition(metav1.ConditionUnknown, reasonSelfManaged,
		"the Gateway gets no proxies, because Service %s already has ready endpoints; set the annotation %s to %s to add them, "+
			"or to %s to keep running your own", serviceName(p.gateway.Name), kinds.AnnotationProxies, kinds.ProxiesManaged, kinds.ProxiesExternal)
}

// abandoned returns the condition of proxies that remain from before --proxies none, or the zero value.
func (p *proxySet) abandoned() metav1.Condition {
	expiry := p.certificateExpiry()
	if expiry.IsZero() || p.hasMoved() {
		return metav1.Condition{}
	}
	return proxiesNotReady(reasonNotRenewed, "the certificate in %s expires at %s, because the controller runs with --proxies none; "+
		"set that to annotated, or replace the proxies and delete the four objects with that name",
		p.describe(kindIdentity), expiry.UTC().Format(time.RFC3339))
}
