//go:build linux

package emulator

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// StaticAddress is the only address that a Service can request for its load balancer.
const StaticAddress = "10.97.255.1"

// loadBalancer assigns addresses to Services of type LoadBalancer, as a cloud provider does. The
// network forwards their traffic.
type loadBalancer struct {
	cluster *Cluster
	// dynamic has the address that each Service gets unless it requests another.
	dynamic map[types.UID]string
}

func (b *loadBalancer) sync(ctx context.Context) (err error) {
	for _, s := range list[corev1.Service](b.cluster.services) {
		if s.Spec.Type != corev1.ServiceTypeLoadBalancer {
			continue
		}
		if b.dynamic[s.UID] == "" {
			n := len(b.dynamic) + 1
			b.dynamic[s.UID] = net.IPv4(10, 97, byte(n>>8), byte(n)).String()
		}
		var ingress []corev1.LoadBalancerIngress
		if ip := cmp.Or(s.Spec.LoadBalancerIP, b.dynamic[s.UID]); ip == b.dynamic[s.UID] || ip == StaticAddress {
			ingress = []corev1.LoadBalancerIngress{{IP: ip}}
		}
		if slices.EqualFunc(s.Status.LoadBalancer.Ingress, ingress, func(a, b corev1.LoadBalancerIngress) bool { return a.IP == b.IP }) {
			continue
		}
		s = s.DeepCopy()
		s.Status.LoadBalancer.Ingress = ingress
		_, updateErr := b.cluster.client.CoreV1().Services(s.Namespace).UpdateStatus(ctx, s, metav1.UpdateOptions{})
		err = errors.Join(err, ignoreStale(updateErr))
	}
	return err
}
