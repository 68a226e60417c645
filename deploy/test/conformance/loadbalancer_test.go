package conformance

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// loadBalancer does the work of a cloud provider for Services of type LoadBalancer. Traffic reaches
// a ready pod that the Service selects, and only on the ports that the Service lists.
type loadBalancer struct {
	kube     *kube
	network  *network
	kubelet  *kubelet
	assigned int
	// frontends are indexed by the key of their Service.
	frontends map[string]*frontend
}

type frontend struct {
	// dynamic is the address that is used unless the Service requests another.
	dynamic string
	// sockets are the destinations that are reachable now.
	sockets map[socket]bool
}

func startLoadBalancer(t *testing.T, k *kube, n *network, pods *kubelet) {
	b := &loadBalancer{kube: k, network: n, kubelet: pods, frontends: map[string]*frontend{}}
	pods.notify(reconcile(t, k, "services", b.sync).all)
}

func (b *loadBalancer) sync(ctx context.Context, key string, service *corev1.Service) error {
	f := b.frontends[key]
	if service == nil || service.Spec.Type != corev1.ServiceTypeLoadBalancer {
		if f == nil {
			return nil
		}
		delete(b.frontends, key)
		return f.open("", nil)
	}
	if f == nil {
		b.assigned++
		f = &frontend{dynamic: offset(netip.MustParsePrefix(loadBalancerRange).Addr(), b.assigned), sockets: map[socket]bool{}}
		b.frontends[key] = f
	}

	var ingress []corev1.LoadBalancerIngress
	var ports []corev1.ServicePort
	address := cmp.Or(service.Spec.LoadBalancerIP, f.dynamic)
	if address == f.dynamic || address == staticAddress {
		ingress = []corev1.LoadBalancerIngress{{IP: address}}
		if pod := b.kubelet.selectPod(service.Namespace, service.Spec.Selector); pod != nil {
			if err := b.network.route(address, pod); err != nil {
				return err
			}
			ports = service.Spec.Ports
		}
	}
	if err := f.open(address, ports); err != nil {
		return err
	}
	sameIP := func(a, b corev1.LoadBalancerIngress) bool { return a.IP == b.IP }
	if slices.EqualFunc(service.Status.LoadBalancer.Ingress, ingress, sameIP) {
		return nil
	}
	service.Status.LoadBalancer.Ingress = ingress
	_, err := b.kube.CoreV1().Services(service.Namespace).UpdateStatus(ctx, service, metav1.UpdateOptions{})
	return err
}

// open makes exactly these ports reachable, without interrupting those that stay.
func (f *frontend) open(address string, ports []corev1.ServicePort) error {
	wanted := map[socket]bool{}
	for _, port := range ports {
		if port.TargetPort.IntVal != port.Port {
			return fmt.Errorf("port %d has target port %s, but ports are not translated", port.Port, &port.TargetPort)
		}
		wanted[socket{address, port.Port, port.Protocol}] = true
	}
	for s := range wanted {
		if !f.sockets[s] {
			if err := netlink.RuleAdd(s.rule()); err != nil {
				return fmt.Errorf("open %v: %w", s, err)
			}
			f.sockets[s] = true
		}
	}
	for s := range f.sockets {
		if !wanted[s] {
			if err := netlink.RuleDel(s.rule()); err != nil {
				return fmt.Errorf("close %v: %w", s, err)
			}
			delete(f.sockets, s)
		}
	}
	return nil
}
