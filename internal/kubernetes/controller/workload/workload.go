// Package workload generates the Kubernetes objects that run a Gateway's proxies: a Deployment, a
// PodDisruptionBudget, a ServiceAccount, and a Secret with their identity. It does no I/O, and is safe
// for concurrent use.
//
// Any change of the pod template restarts the proxies of all Gateways. The template therefore has
// nothing that depends on our version, listeners or certificates, and a golden file guards it.
package workload

import (
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
)

// All objects and pods have this label, by which the nodes' network policy admits proxies.
const (
	LabelName = "app.kubernetes.io/name"
	AppName   = "ecp-proxy"
)

// Input describes the proxies of one Gateway.
type Input struct {
	// Namespace, Gateway and UID identify the Gateway, which owns the objects.
	Namespace, Gateway string
	UID                types.UID
	// Infrastructure is the field of the Gateway's spec, and may be nil.
	Infrastructure *gatewayv1.GatewayInfrastructure
	Tenant, Fleet  string
	// XDS is the host and port of the nodes.
	XDS string
	// Spec has the merged settings of the controller, the class and the Gateway.
	Spec envoyproxy.Spec
}

// metadata omits the Gateway's labels and annotations, which on a Secret or ServiceAccount could make
// other controllers copy keys or grant cloud roles.
func (in Input) metadata() metav1.ObjectMeta {
	return metav1.ObjectMeta{
		Namespace: in.Namespace, Name: Name(in.Gateway), Labels: map[string]string{LabelName: AppName},
		OwnerReferences: []metav1.OwnerReference{{
			APIVersion: gatewayv1.GroupVersion.String(), Kind: "Gateway", Name: in.Gateway, UID: in.UID, Controller: new(true),
		}},
	}
}

// selector matches only managed pods. The Service selects by the Gateway's name alone, so that
// self-managed proxies can serve beside them. A Deployment's selector is immutable.
func (in Input) selector() *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{
		LabelName: AppName, gatewayv1.GatewayNameLabelKey: Shorten(in.Gateway),
	}}
}

// ServiceAccount returns the pods' account, which has no permissions and no token.
func ServiceAccount(in Input) *corev1.ServiceAccount {
	return &corev1.ServiceAccount{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "ServiceAccount"}, ObjectMeta: in.metadata(),
		AutomountServiceAccountToken: new(false),
	}
}

// DisruptionBudget lets Kubernetes evict one ready proxy at a time.
func DisruptionBudget(in Input) *policyv1.PodDisruptionBudget {
	budget := &policyv1.PodDisruptionBudget{
		TypeMeta: metav1.TypeMeta{APIVersion: "policy/v1", Kind: "PodDisruptionBudget"}, ObjectMeta: in.metadata(),
		Spec: policyv1.PodDisruptionBudgetSpec{
			Selector: in.selector(), MaxUnavailable: new(intstr.FromInt32(1)),
			// Otherwise a Gateway whose pods never become ready would block the draining of nodes.
			UnhealthyPodEvictionPolicy: new(policyv1.AlwaysAllow),
		},
	}
	budget.Labels = in.selector().MatchLabels
	return budget
}
