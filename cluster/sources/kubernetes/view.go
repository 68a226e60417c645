package kubernetes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unique"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/org/envoy-control-plane/cluster/sources/registry"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// maxSelected is how many services of a namespace are selected by name. Of more, all in the namespace are read.
const maxSelected = 50

// view is what is known of a cluster.
type view struct {
	spec  *fsmpb.SourceSpec
	tell  func(...registry.Answer)
	parts []*part
	// labelKeys are the labels from which the source reads localities.
	labelKeys []string

	mu sync.Mutex // held while answers are told, which keeps their order
	// By namespace. Services and nodes matter only for node ports, and are nil otherwise.
	slices, services map[string]*part
	nodes            *part
	// draining has, for each service without ready pods, the terminating pods that got its traffic.
	draining map[string][]netip.AddrPort
}

// nameOf returns what Kubernetes calls a service.
func nameOf(s *fsmpb.SourceService) (namespace, name string) {
	name = cmp.Or(s.GetService(), s.GetName())
	if namespace, name, ok := strings.Cut(name, "/"); ok {
		return namespace, name
	}
	return "default", name
}

func checkNames(spec *fsmpb.SourceSpec) error {
	for _, s := range spec.GetServices() {
		namespace, name := nameOf(s)
		if len(validation.IsDNS1123Label(namespace))+len(validation.IsDNS1123Label(name)) > 0 {
			return fmt.Errorf("%s: %s/%s is not a valid Kubernetes service name, such as shop/web", s.GetName(), namespace, name)
		}
	}
	return nil
}

func newView(spec *fsmpb.SourceSpec, tell func(...registry.Answer)) *view {
	v := &view{spec: spec, tell: tell, slices: map[string]*part{}, services: map[string]*part{}}
	v.draining = map[string][]netip.AddrPort{}
	v.labelKeys = labelKeysOf(spec)
	wanted := map[string]map[string][]*fsmpb.SourceService{}
	for _, s := range spec.GetServices() {
		namespace, name := nameOf(s)
		if wanted[namespace] == nil {
			wanted[namespace] = map[string][]*fsmpb.SourceService{}
		}
		wanted[namespace][name] = append(wanted[namespace][name], s)
	}
	for namespace, services := range wanted {
		p := v.add("/apis/discovery.k8s.io/v1", "endpointslices", namespace, &discoveryv1.EndpointSlice{}, services)
		if len(services) <= maxSelected {
			p.selector = discoveryv1.LabelServiceName + " in (" + strings.Join(slices.Sorted(maps.Keys(services)), ",") + ")"
		}
		v.slices[namespace] = p
		if spec.GetReach() == "nodes" {
			v.services[namespace] = v.add("/api/v1", "services", namespace, &corev1.Service{}, services)
		}
	}
	if spec.GetReach() == "nodes" {
		v.nodes = v.add("/api/v1", "nodes", "", &corev1.Node{}, map[string][]*fsmpb.SourceService{"": spec.GetServices()})
	}
	return v
}

func (v *view) add(api, resource, namespace string, kind runtime.Object, wanted map[string][]*fsmpb.SourceService) *part {
	p := &part{view: v, api: api, resource: resource, namespace: namespace, kind: kind, wanted: wanted, objects: newObjects(), err: errUnread}
	v.parts = append(v.parts, p)
	return p
}

// answer tells what is known of some services.
func (v *view) answer(services []*fsmpb.SourceService) {
	var answers []registry.Answer
	for _, s := range services {
		found, err := v.endpoints(s)
		if !errors.Is(err, errUnread) {
			answers = append(answers, v.excludeDrained(registry.Answer{
				Service: s.GetName(), Endpoints: found, Excluded: v.excluded(s), Unhealthy: v.unready(s), Err: err,
			}))
		}
	}
	v.tell(answers...)
}

// excludeDrained keeps terminating pods excluded after they have left the EndpointSlices. The last
// pods of a service get traffic until then, so they would otherwise look like a loss and be retained.
func (v *view) excludeDrained(a registry.Answer) registry.Answer {
	excluded := map[netip.AddrPort]bool{}
	for _, address := range a.Excluded {
		excluded[address] = true
	}
	draining := map[netip.AddrPort]bool{}
	for _, address := range v.draining[a.Service] {
		draining[address] = true
	}
	for _, e := range a.Endpoints {
		if !excluded[e.Address] { // a ready pod
			delete(v.draining, a.Service)
			return a
		}
		draining[e.Address] = true
	}
	v.draining[a.Service] = slices.Collect(maps.Keys(draining))
	a.Excluded = append(a.Excluded, v.draining[a.Service]...)
	return a
}

// excluded returns the addresses of a service's terminating pods, or its node ports on nodes that
// are out of service.
func (v *view) excluded(s *fsmpb.SourceService) (out []netip.AddrPort) {
	namespace, name := nameOf(s)
	if v.nodes == nil {
		for _, slice := range v.slices[namespace].objects.of[name] {
			out = appendSockets(out, slice.excluded, slice.ports)
		}
		return out
	}
	for _, node := range v.nodes.objects.of[""] {
		out = appendSockets(out, node.excluded, v.services[namespace].objects.of[name][name].ports)
	}
	return out
}

// unready returns the addresses of a service's pods that are neither ready nor terminating.
func (v *view) unready(s *fsmpb.SourceService) (out []netip.AddrPort) {
	namespace, name := nameOf(s)
	for _, slice := range v.slices[namespace].objects.of[name] {
		out = appendSockets(out, slice.unready, slice.ports)
	}
	return out
}

// appendSockets appends every combination of an address and a port.
func appendSockets(to []netip.AddrPort, addresses []netip.Addr, ports []port) []netip.AddrPort {
	for _, ip := range addresses {
		for _, p := range ports {
			to = append(to, netip.AddrPortFrom(ip, p.number))
		}
	}
	return to
}

// place is where a service can be reached.
type place struct {
	endpoint

	port port
	// An EndpointSlice has the labels of its Service. Only a node port has nodeLabels.
	serviceLabels, nodeLabels map[string]string
}

// endpoints returns where a service can be reached: at IPv4 addresses, if there are some.
func (v *view) endpoints(s *fsmpb.SourceService) ([]registry.Endpoint, error) {
	namespace, name := nameOf(s)
	var unknown error
	for _, p := range []*part{v.slices[namespace], v.services[namespace], v.nodes} {
		if p != nil && p.err != nil && (unknown == nil || errors.Is(unknown, errUnread)) {
			unknown = p.err
		}
	}
	if unknown != nil {
		return nil, unknown
	}
	found, err := pods(v.slices[namespace].objects.of[name], s.GetPort())
	if err == nil && v.nodes != nil && len(found) > 0 {
		found, err = nodePorts(v.services[namespace].objects.of[name][name], v.nodes.objects.of[""], found)
	}
	if err != nil {
		return nil, fmt.Errorf("%s/%s %w", namespace, name, err)
	}
	if slices.ContainsFunc(found, func(p place) bool { return p.address.Is4() }) {
		found = slices.DeleteFunc(found, func(p place) bool { return !p.address.Is4() })
	}
	out := make([]registry.Endpoint, len(found))
	for i, p := range found {
		out[i] = registry.Placed(v.spec, s)
		out[i].Address = netip.AddrPortFrom(p.address, p.port.number)
		out[i].Region, out[i].Zone = p.locality(out[i].Region, out[i].Zone)
	}
	slices.SortFunc(out, func(a, b registry.Endpoint) int {
		return cmp.Or(a.Address.Compare(b.Address), cmp.Compare(a.Zone, b.Zone))
	})
	return slices.CompactFunc(out, func(a, b registry.Endpoint) bool { return a.Address == b.Address }), nil // it may be in two slices
}

// pods returns the pods in the EndpointSlices of a service: the ready ones, or if none is, those that serve until they end, as
// kube-proxy does.
func pods(all map[string]object, wanted string) (out []place, err error) {
	var others []object
	for _, o := range all {
		p, ok := choose(o.ports, wanted)
		if !ok && len(o.ports)+len(o.endpoints) > 0 { // without pods there may be no ports
			others = append(others, o)
			continue
		}
		for _, e := range o.endpoints {
			out = append(out, place{endpoint: e, port: p, serviceLabels: o.labels})
		}
	}
	if len(out) == 0 && len(others) > 0 {
		return nil, &portError{wanted, others}
	}
	if slices.ContainsFunc(out, func(p place) bool { return p.ready }) {
		out = slices.DeleteFunc(out, func(p place) bool { return !p.ready })
	}
	return out, nil
}

// choose returns the port with a name or number, or the only one.
func choose(ports []port, wanted string) (port, bool) {
	ports = slices.DeleteFunc(slices.Clone(ports), func(p port) bool {
		return wanted != "" && wanted != p.name && wanted != strconv.Itoa(int(p.number))
	})
	if len(ports) == 0 || ports[0].number != ports[len(ports)-1].number {
		return port{}, false
	}
	return ports[0], true
}

// portError means that the pods of a service do not have the port, or have several.
type portError struct {
	wanted string
	pods   []object
}

func (e *portError) Error() string {
	var names []string
	for _, o := range e.pods {
		for _, p := range o.ports {
			names = append(names, strings.TrimSpace(fmt.Sprintf("%s %d", p.name, p.number)))
		}
	}
	slices.Sort(names)
	has := strings.Join(slices.Compact(names), ", ")
	switch {
	case has == "":
		return "has no TCP port"
	case e.wanted == "":
		return "has several ports; set port to one of: " + has
	}
	return fmt.Sprintf("has no port %s; its pods have: %s", e.wanted, has)
}

var errNoNodePort = errors.New("has no node port: its type must be NodePort or LoadBalancer")

// nodePorts returns where nodes lead to the pods of a service.
func nodePorts(service object, nodes map[string]object, pods []place) (out []place, err error) {
	i := slices.IndexFunc(service.ports, func(p port) bool { return p.name == pods[0].port.name })
	if i < 0 {
		return nil, errNoNodePort
	}
	has := map[unique.Handle[string]]bool{}
	for _, p := range pods {
		has[p.node] = true
	}
	for _, node := range nodes {
		for _, e := range node.endpoints {
			leadsToPod := !service.local || has[e.node]
			if leadsToPod && service.hasFamilyOf(e.address) {
				out = append(out, place{
					endpoint: e, port: service.ports[i], serviceLabels: service.labels, nodeLabels: node.labels,
				})
			}
		}
	}
	return out, nil
}
