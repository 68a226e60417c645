// Package kubebackend decides which pods and nodes of a Kubernetes cluster may receive traffic. The
// Kubernetes source and the Gateway API controller share these rules.
package kubebackend

import (
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// Pod returns the address and state of an endpoint in an EndpointSlice. A terminating pod can be
// serving without being ready. If the endpoint has no IP address, it is neither.
func Pod(e discoveryv1.Endpoint) (ip netip.Addr, ready, serving bool) {
	if len(e.Addresses) == 0 {
		return ip, false, false
	}
	ip, err := netip.ParseAddr(e.Addresses[0]) // the others have no meaning
	if err != nil {
		return ip, false, false
	}
	ready = ptr.Deref(e.Conditions.Ready, true)
	return ip.Unmap(), ready, ready || ptr.Deref(e.Conditions.Serving, false)
}

// IsReady reports whether a node is ready.
func IsReady(n *corev1.Node) bool {
	return slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
	})
}

// IsOutOfService reports whether a node is excluded from load balancers or about to be deleted. A
// cordoned node still forwards traffic.
func IsOutOfService(n *corev1.Node) bool {
	if value, ok := n.Labels[corev1.LabelNodeExcludeBalancers]; ok && value != "false" {
		return true
	}
	return n.DeletionTimestamp != nil || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == "ToBeDeletedByClusterAutoscaler" || t.Key == corev1.TaintNodeOutOfService
	})
}

// InternalIPs returns the addresses at which a node serves node ports.
func InternalIPs(n *corev1.Node) (ips []netip.Addr) {
	for _, a := range n.Status.Addresses {
		if ip, err := netip.ParseAddr(a.Address); err == nil && a.Type == corev1.NodeInternalIP {
			ips = append(ips, ip.Unmap())
		}
	}
	return ips
}
