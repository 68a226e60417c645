package kubernetes

import (
	"cmp"
	"net/netip"
	"slices"
	"unique"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/kubernetes/kubebackend"
)

// object is what matters of an EndpointSlice, a Service or a Node.
type object struct {
	size  int    // as the server sends it
	ports []port // by number
	// Of a ready Node: its first address of each IP family. kube-proxy may not listen on the others.
	endpoints []endpoint
	// excluded has the addresses of terminating pods, or of a node that must not get traffic.
	excluded []netip.Addr
	// unready has the addresses of the other pods that are not ready.
	unready []netip.Addr
	// local: the node ports of the Service lead only to pods of the same node.
	local bool
	// families has the IP families of a Service. Old API servers do not list them.
	families []corev1.IPFamily
	// labels has only those from which the source reads localities.
	labels map[string]string
}

// hasFamilyOf reports whether the node ports of a Service are open on addresses like ip.
func (o *object) hasFamilyOf(ip netip.Addr) bool {
	family := corev1.IPv6Protocol
	if ip.Is4() {
		family = corev1.IPv4Protocol
	}
	return len(o.families) == 0 || slices.Contains(o.families, family)
}

type port struct {
	name   string
	number uint16
}

type endpoint struct {
	address netip.Addr
	// ready: otherwise it still serves, while it terminates.
	ready      bool
	node, zone unique.Handle[string]
}

// read returns what matters of an object, and the name of the service that it belongs to.
func read(x any) (service string, o object) {
	switch x := x.(type) {
	case *discoveryv1.EndpointSlice:
		service = x.Labels[discoveryv1.LabelServiceName]
		o.size = x.Size()
		for _, p := range x.Ports {
			if p.Port != nil && ptr.Deref(p.Protocol, corev1.ProtocolTCP) == corev1.ProtocolTCP {
				o.ports = append(o.ports, port{ptr.Deref(p.Name, ""), uint16(*p.Port)})
			}
		}
		for _, e := range x.Endpoints {
			ip, ready, serving := kubebackend.Pod(e)
			if serving {
				o.add(ip, ready, ptr.Deref(e.NodeName, ""), ptr.Deref(e.Zone, ""))
			}
			switch {
			case !ip.IsValid(), ready:
			case ptr.Deref(e.Conditions.Terminating, false):
				o.excluded = append(o.excluded, ip)
			default:
				o.unready = append(o.unready, ip)
			}
		}
	case *corev1.Service:
		service = x.Name
		o.size = x.Size()
		o.local = x.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
		o.families = x.Spec.IPFamilies
		for _, p := range x.Spec.Ports {
			if p.NodePort != 0 && p.Protocol == corev1.ProtocolTCP {
				o.ports = append(o.ports, port{p.Name, uint16(p.NodePort)})
			}
		}
	case *corev1.Node:
		o.size = x.Size()
		for _, ip := range kubebackend.InternalIPs(x) {
			isSecondary := slices.ContainsFunc(o.endpoints, func(e endpoint) bool { return e.address.Is4() == ip.Is4() })
			switch {
			case kubebackend.IsOutOfService(x):
				o.excluded = append(o.excluded, ip)
			case kubebackend.IsReady(x) && !isSecondary:
				o.add(ip, true, x.Name, x.Labels[corev1.LabelTopologyZone])
			}
		}
	}
	slices.SortFunc(o.ports, func(a, b port) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.name, b.name)) })
	return service, o
}

func (o *object) add(ip netip.Addr, ready bool, node, zone string) {
	o.endpoints = append(o.endpoints, endpoint{ip, ready, unique.Make(node), unique.Make(zone)})
}
