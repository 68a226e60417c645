package controller

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/kubernetes/kubebackend"
)

// unknownContent describes a resource after a write whose outcome is unknown. It equals no content.
const unknownContent = "unknown"

// assignment is the part of a ClusterLoadAssignment that the controller writes.
type assignment struct {
	Name       string     `json:"cluster_name"`
	Localities []locality `json:"endpoints,omitempty"`
}

type locality struct {
	Hosts []host `json:"lb_endpoints"`
}

type host struct {
	Endpoint struct {
		Address struct {
			Socket struct {
				Address string `json:"address"`
				Port    uint16 `json:"port_value"`
			} `json:"socket_address"`
		} `json:"address"`
	} `json:"endpoint"`
}

func newAssignment(name string, addresses []netip.AddrPort) assignment {
	if len(addresses) == 0 {
		return assignment{Name: name}
	}
	hosts := make([]host, len(addresses))
	for i, a := range addresses {
		socket := &hosts[i].Endpoint.Address.Socket
		socket.Address, socket.Port = a.Addr().String(), a.Port()
	}
	return assignment{name, []locality{{hosts}}}
}

// syncEndpoints updates the endpoints of a Service port. stored is the hash of their assignment.
// Endpoints that no fleet needs any more stay current until the nodes let them be deleted, because
// a rollback can bring back the revision that uses them.
func (l *leader) syncEndpoints(ctx context.Context, name string, stored *string) error {
	needed := slices.ContainsFunc(l.allFleets(), func(f *fleet) bool {
		n := f.needs.Load()
		return n == nil && *stored != "" || n != nil && n.endpoints[name]
	})
	if !needed {
		if *stored == "" {
			return errUnused
		}
		_, err := l.API.DeleteEndpoints(ctx, name, false)
		if code := client.CodeOf(err); code != wire.CodeInUse {
			return deleted(err, code == wire.CodeEndpointsNotFound, stored, unknownContent)
		}
	}
	body := encode(newAssignment(name, l.addresses(parseEndpointsName(name))))
	if *stored == hash(body) {
		return nil
	}
	if _, err := l.API.PutEndpoints(ctx, name, body); err != nil {
		*stored = unknownContent
		return fmt.Errorf("write the endpoints: %w", err)
	}
	*stored = hash(body)
	return nil
}

// deleted returns the result of an update that has tried to delete its resource.
func deleted[T any](err error, notFound bool, stored *T, unknown T) error {
	if err == nil || notFound {
		return errUnused
	}
	*stored = unknown
	return fmt.Errorf("delete it from the tenant: %w", err)
}

// addresses returns where proxies can reach a port of a Service, in a stable order.
func (l *leader) addresses(id string, number int32) []netip.AddrPort {
	o := l.objects.get(id)
	if o == nil || o.document == nil {
		return nil
	}
	service := typed[*corev1.Service](o)
	port := servicePort(service, number)
	if port == nil {
		return nil
	}
	found, nodes := pods(l.objects.indexed(kindSlice, byParent, id), port)
	if l.ReachNodes && len(found) > 0 {
		found = nil
		for _, node := range l.objects.list(kindNode) {
			local := service.Spec.ExternalTrafficPolicy == corev1.ServiceExternalTrafficPolicyLocal
			if port.NodePort == 0 || local && !nodes[node.Name] {
				continue
			}
			for _, ip := range typed[[]netip.Addr](node) {
				found = append(found, netip.AddrPortFrom(ip, uint16(port.NodePort)))
			}
		}
	}
	// A dual-stack pod must not count twice.
	if slices.ContainsFunc(found, func(a netip.AddrPort) bool { return a.Addr().Is4() }) {
		found = slices.DeleteFunc(found, func(a netip.AddrPort) bool { return !a.Addr().Is4() })
	}
	slices.SortFunc(found, netip.AddrPort.Compare)
	return slices.Compact(found)
}

// pods returns the ready pods of a port and the names of their nodes. If none is ready, it returns
// those that still serve while they terminate, as kube-proxy does.
func pods(endpointSlices []*object, port *corev1.ServicePort) (found []netip.AddrPort, nodes map[string]bool) {
	nodes = map[string]bool{}
	for _, wantReady := range []bool{true, false} {
		for _, o := range endpointSlices {
			slice := typed[*discoveryv1.EndpointSlice](o)
			i := slices.IndexFunc(slice.Ports, func(p discoveryv1.EndpointPort) bool {
				return p.Port != nil && ptr.Deref(p.Name, "") == port.Name && ptr.Deref(p.Protocol, corev1.ProtocolTCP) == port.Protocol
			})
			for _, e := range slice.Endpoints {
				if ip, ready, serving := kubebackend.Pod(e); i >= 0 && serving && ready == wantReady {
					found = append(found, netip.AddrPortFrom(ip, uint16(*slice.Ports[i].Port)))
					nodes[ptr.Deref(e.NodeName, "")] = true
				}
			}
		}
		if found != nil {
			break
		}
	}
	return found, nodes
}

// queueEndpoints queues the ports of a Service that have endpoints in the tenant.
func (l *leader) queueEndpoints(id string) {
	if service := l.objects.get(id); service != nil {
		l.queuePorts(typed[*corev1.Service](service))
	}
}

func (l *leader) queuePorts(s *corev1.Service) {
	for _, p := range s.Spec.Ports {
		if name := endpointsName(s.Namespace, s.Name, p.Port); l.endpoints.has(name) {
			l.endpoints.queue.Add(name)
		}
	}
}

func (l *leader) auditEndpoints(ctx context.Context) error {
	began, listed := time.Now(), map[string]string{}
	for e, err := range l.API.EndpointsOf(ctx) {
		if err != nil {
			return fmt.Errorf("list the endpoints: %w", err)
		}
		if service, _ := parseEndpointsName(e.Service); service != "" {
			listed[e.Service] = hash(encode(decode[assignment](e.Resource)))
		}
	}
	l.endpoints.audit(began, listed, func(stored *string, listed string) { *stored = listed })
	return nil
}
