package kubernetes

import (
	"cmp"
	"net/netip"
	"slices"
	"unique"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"
)

// object is what matters of an EndpointSlice, a Service or a Node.
type object struct {
	size  int    // as the server sends it
	ports []port // by number
	// Of a Node: its own addresses, if it is ready.
	endpoints []endpoint
	// excluded has the addresses of terminating pods, or of a node that must not get traffic.
	excluded []netip.Addr
	// unready has the addresses of the other pods that are not ready.
	unready []netip.Addr
	// local: the node ports of the Service lead only to pods of the same node.
	local bool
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
			ready := ptr.Deref(e.Conditions.Ready, true)
			if len(e.Addresses) > 0 && (ready || ptr.Deref(e.Conditions.Serving, false)) {
				o.add(e.Addresses[0], ready, ptr.Deref(e.NodeName, ""), ptr.Deref(e.Zone, "")) // the others have no meaning
			}
			switch {
			case len(e.Addresses) == 0, ready:
			case ptr.Deref(e.Conditions.Terminating, false):
				o.excluded = appendIP(o.excluded, e.Addresses[0])
			default:
				o.unready = appendIP(o.unready, e.Addresses[0])
			}
		}
	case *corev1.Service:
		service = x.Name
		o.size = x.Size()
		o.local = x.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
		for _, p := range x.Spec.Ports {
			if p.NodePort != 0 && p.Protocol == corev1.ProtocolTCP {
				o.ports = append(o.ports, port{p.Name, uint16(p.NodePort)})
			}
		}
	case *corev1.Node:
		o.size = x.Size()
		ready := slices.ContainsFunc(x.Status.Conditions, func(c corev1.NodeCondition) bool {
			return c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue
		})
		for _, a := range x.Status.Addresses {
			switch {
			case a.Type != corev1.NodeInternalIP:
			case outOfService(x):
				o.excluded = appendIP(o.excluded, a.Address)
			case ready:
				o.add(a.Address, true, x.Name, x.Labels[corev1.LabelTopologyZone])
			}
		}
	}
	slices.SortFunc(o.ports, func(a, b port) int { return cmp.Or(cmp.Compare(a.number, b.number), cmp.Compare(a.name, b.name)) })
	return service, o
}

// add adds an endpoint, unless its address is a host name.
func (o *object) add(address string, ready bool, node, zone string) {
	if ip, err := netip.ParseAddr(address); err == nil {
		o.endpoints = append(o.endpoints, endpoint{ip.Unmap(), ready, unique.Make(node), unique.Make(zone)})
	}
}

// appendIP appends an address, unless it is a host name.
func appendIP(to []netip.Addr, address string) []netip.Addr {
	if ip, err := netip.ParseAddr(address); err == nil {
		return append(to, ip.Unmap())
	}
	return to
}

// outOfService reports whether a node is excluded from load balancers or about to be deleted. A
// cordoned node still forwards traffic.
func outOfService(n *corev1.Node) bool {
	if value, ok := n.Labels[corev1.LabelNodeExcludeBalancers]; ok && value != "false" {
		return true
	}
	return n.DeletionTimestamp != nil || slices.ContainsFunc(n.Spec.Taints, func(t corev1.Taint) bool {
		return t.Key == "ToBeDeletedByClusterAutoscaler" || t.Key == corev1.TaintNodeOutOfService
	})
}
