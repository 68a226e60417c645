package gateway

import (
	"cmp"
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// service is a Service or Backend that has a document, or that something refers to.
type service struct {
	target
	kinds.ServiceSettings

	// spec is nil without a document.
	spec    *corev1.ServiceSpec
	invalid *failure
	// policies has the BackendTLSPolicies by port name; "" is the whole Service.
	policies map[string]*tlsPolicy
	// gateways are those whose routes use the Service.
	gateways     map[*gateway]bool
	usedByPolicy bool
	// backendPort and tls have the settings of a Backend.
	backendPort corev1.ServicePort
	tls         *tlsPolicy
	// usedPort is the port of the first reference, and usedBy is its document.
	usedPort int32
	usedBy   string
	// hasPortConflict means that a later reference has another port.
	hasPortConflict bool
}

// The protocols that Envoy speaks to backends. They are part of cluster names.
const (
	protocolHTTP  = "http"
	protocolHTTP2 = "http2"
	protocolTCP   = "tcp"
	protocolTLS   = "tls" // TCP with a BackendTLSPolicy
	protocolUDP   = "udp"
)

// backend is the valid target of a backendRef.
type backend struct {
	// rawCluster is the name of a raw cluster. If it is set, the other fields are not.
	rawCluster string

	service  *service
	port     int32
	protocol string
	policy   *tlsPolicy
	// Either endpoints is the name of the tenant's endpoints, or there are addresses.
	endpoints string
	addresses []kinds.Address

	// cluster is the generator's note: the name of its cluster for a protocol and suffix.
	cluster struct{ protocol, suffix, name string }
}

// mayHaveSeveralHosts is false for a single IP address, and for nil.
func (be *backend) mayHaveSeveralHosts() bool {
	return be != nil && (len(be.addresses) != 1 || !be.addresses[0].IsIP())
}

func (b *builder) service(t target) *service {
	id := t.id()
	if b.services[id] == nil {
		b.services[id] = &service{target: t, policies: map[string]*tlsPolicy{}, gateways: map[*gateway]bool{}}
	}
	return b.services[id]
}

func (b *builder) addService(id string, object *corev1.Service) {
	s := b.service(target{kind: "Service", namespace: object.Namespace, name: object.Name})
	settings, errs := kinds.ParseService(object.Annotations)
	s.spec, s.ServiceSettings, s.invalid = &object.Spec, settings, b.reportAnnotations(id, errs)
	if s.isExternal() && s.invalid == nil && (s.Endpoints != nil || s.Addresses != nil) {
		s.invalid = failuref(gatewayv1.GatewayReasonInvalidParameters, "externalName cannot be combined with %s annotations", kinds.OwnGroup)
		b.reportError(specOf(id).field("externalName"), s.invalid)
	}
}

func (s *service) isExternal() bool {
	return s.spec != nil && s.spec.Type == corev1.ServiceTypeExternalName
}

// resolveBackend returns the backend that a route refers to, or nil after recording why it is
// invalid.
func (b *builder) resolveBackend(r *route, at Location, ref gatewayv1.BackendObjectReference) *backend {
	be, f := b.lookUpBackend(r, ref)
	if f != nil {
		b.fail(&r.conditions, resolvedRefs, at, f)
		return nil
	}
	if be.service != nil {
		r.services = append(r.services, be.service)
	}
	b.noteEndpoints(be, at)
	return be
}

func (b *builder) noteEndpoints(be *backend, at Location) {
	if _, seen := b.endpoints[be.endpoints]; !seen && be.endpoints != "" {
		b.endpoints[be.endpoints] = at
	}
}

func (b *builder) lookUpBackend(r *route, ref gatewayv1.BackendObjectReference) (*backend, *failure) {
	const notFound = gatewayv1.RouteReasonBackendNotFound
	to := r.resolve(ref.Group, ptr.Deref(ref.Kind, "Service"), ref.Namespace, ref.Name)
	if to.group == kinds.OwnGroup && to.kind == "Cluster" {
		if ref.Namespace != nil || ref.Port != nil {
			b.advise(Notice, specOf(r.id), "the namespace and port in the reference to the raw cluster %q have no effect", to.name)
		}
		if !b.env.lookUpCluster(to.name) {
			return nil, failuref(notFound, "the fleet has no raw cluster %q", to.name)
		}
		return &backend{rawCluster: to.name}, nil
	}
	if !to.is("Service") && !to.isBackend() && b.kubernetes {
		if to.group == kinds.ForbiddenGroup {
			to.group = kinds.OwnGroup
		}
		return nil, failuref(gatewayv1.RouteReasonInvalidKind,
			"a backend must be a Service, or a Backend in group %s, not a %s", kinds.EnvoyGatewayGroup, to.qualifiedKind())
	}
	if !to.is("Service") && !to.isBackend() {
		return nil, failuref(gatewayv1.RouteReasonInvalidKind,
			"a backend must be a Service, a Backend in group %s, or a Cluster in group %s, not a %s",
			kinds.EnvoyGatewayGroup, kinds.OwnGroup, to.qualifiedKind())
	}
	return b.lookUpService(r, to, ptr.Deref(ref.Port, 0))
}

// lookUpService returns a port of a Service, or a Backend.
func (b *builder) lookUpService(r *route, to target, port int32) (*backend, *failure) {
	const notFound = gatewayv1.RouteReasonBackendNotFound
	if f := b.checkGrant(r.referrer, to); f != nil {
		return nil, f
	}
	if !to.hasValidName() {
		return nil, failuref(notFound, "%q is not a valid %s name", to.name, to.kind)
	}
	switch s := b.service(to); {
	case s.spec == nil && b.kubernetes && to.isBackend():
		return nil, failuref(notFound, "%s does not exist, or has an endpoint that the controller's --external-hosts does not allow", to.id())
	case s.spec == nil && b.kubernetes:
		return nil, failuref(notFound,
			"%s does not exist, has no ports, or has an ExternalName that the controller's --external-hosts does not allow", to.id())
	case s.spec == nil && to.isBackend():
		return nil, failuref(notFound, "%s does not exist", to.id())
	case s.invalid != nil:
		return nil, failuref(notFound, "%s is invalid: %s", to.id(), s.invalid.detail)
	case to.isBackend():
		return s.backend(r, 0)
	default:
		return s.backend(r, port)
	}
}

// backend returns one port of the Service as the backend of a route.
func (s *service) backend(r *route, number int32) (*backend, *failure) {
	port, f := s.port(number, r.kind == "UDPRoute")
	if f != nil {
		return nil, f
	}
	be := &backend{service: s, port: number, policy: cmp.Or(s.policies[""], s.tls)}
	if p := s.policies[port.Name]; p != nil {
		be.policy = p
	}
	switch app := strings.ToLower(ptr.Deref(port.AppProtocol, "")); {
	case r.kind == "UDPRoute":
		be.protocol, be.policy = protocolUDP, nil
	case r.kind == "TCPRoute" || r.kind == "TLSRoute":
		be.protocol = protocolTCP
	case be.policy == nil && !r.ownProtocol && (app == "https" || app == "kubernetes.io/wss" || app == backendWSS):
		return nil, failuref(gatewayv1.RouteReasonUnsupportedProtocol,
			"port %d of %s has appProtocol %s; add a BackendTLSPolicy that says how to verify its certificate", number, s.id(), app)
	case r.kind == "GRPCRoute" || app == "kubernetes.io/h2c" || app == "h2c" || app == "http2" || app == "grpc":
		be.protocol = protocolHTTP2
	default:
		be.protocol = protocolHTTP
	}
	return be, s.selectEndpoints(be, r)
}

// port returns a port of the Service. A Service that lists none has every port.
func (s *service) port(number int32, udp bool) (corev1.ServicePort, *failure) {
	if s.spec == nil || len(s.spec.Ports) == 0 {
		return s.backendPort, nil
	}
	want, f := corev1.ProtocolTCP, (*failure)(nil)
	if udp {
		want = corev1.ProtocolUDP
	}
	for _, p := range s.spec.Ports {
		if p.Port != number {
			continue
		}
		if p.Protocol == want || p.Protocol == "" && !udp {
			return p, nil
		}
		if f == nil {
			f = failuref(gatewayv1.RouteReasonUnsupportedProtocol, "port %d of %s has protocol %s, not %s", number, s.id(), p.Protocol, want)
		}
	}
	if f == nil {
		f = failuref(gatewayv1.RouteReasonBackendNotFound, "%s has no port %d", s.id(), number)
	}
	return corev1.ServicePort{}, f
}

// selectEndpoints decides where a backend's traffic goes. Endpoints and addresses have their own
// ports, so the port of a reference can only select among several sets of them.
func (s *service) selectEndpoints(be *backend, r *route) *failure {
	const notFound = gatewayv1.RouteReasonBackendNotFound
	switch {
	case s.isExternal():
		be.addresses = []kinds.Address{{Host: s.spec.ExternalName, Port: uint32(be.port)}}
	case s.Endpoints != nil:
		if be.endpoints = s.Endpoints[be.port]; be.endpoints == "" {
			return failuref(notFound, "the annotation %s of %s has no entry for port %d", kinds.AnnotationEndpoints, s.id(), be.port)
		}
	case s.usedBy != "" && s.usedPort != be.port:
		s.hasPortConflict = true
		advice := fmt.Sprintf(`name the endpoints of each port in the annotation %s of that Service, as in "%d=%s,%d=%[3]s-%[4]d"`,
			kinds.AnnotationEndpoints, s.usedPort, s.name, be.port)
		if s.Addresses != nil {
			advice = "use one Service per port"
		}
		return failuref(notFound, "%s uses %s with port %d, and port %d would reach the same endpoints, which have their own ports; %s",
			s.usedBy, s.id(), s.usedPort, be.port, advice)
	default:
		if s.usedBy == "" {
			s.usedPort, s.usedBy = be.port, r.id
		}
		if be.addresses = s.Addresses; be.addresses == nil {
			be.endpoints = wire.ScopedName(s.namespace, s.name)
		}
	}
	return nil
}
