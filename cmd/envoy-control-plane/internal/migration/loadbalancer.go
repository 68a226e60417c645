package migration

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/cmd/internal/manifest"
	"github.com/org/envoy-control-plane/cmd/internal/printable"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// By default, a Gateway gets a public load balancer. A printed Gateway therefore has the restrictions
// of ingress-nginx's Service, and none is printed while they are in doubt.

const (
	// noService is the value of --service that keeps no restrictions.
	noService = "none"
	// maxAnnotations is the Gateway API's limit for spec.infrastructure.annotations.
	maxAnnotations = 16

	kindEnvoyProxy = "EnvoyProxy"
)

// inputService is a Service that may be in front of ingress-nginx. Its spec is decoded only if it is,
// so that the others cannot make the input invalid.
type inputService struct {
	metav1.ObjectMeta

	kind     corev1.ServiceType
	selector map[string]string
	spec     json.RawMessage
	origin   manifest.Origin
}

func (s *inputService) key() string { return s.Namespace + "/" + s.Name }

// isClusterIP reports whether only pods can reach the Service.
func (s *inputService) isClusterIP() bool {
	return s.kind != corev1.ServiceTypeLoadBalancer && s.kind != corev1.ServiceTypeNodePort
}

// isNginxService reports whether clients reach an installation of ingress-nginx through a Service.
func (in *input) isNginxService(s *inputService) bool {
	isAuxiliary := strings.HasSuffix(s.Name, "-admission") || strings.HasSuffix(s.Name, "-metrics")
	if isAuxiliary || kinds.IsOtherComponent(s.selector) {
		return false
	}
	// An alias of the chart changes the name, but for all of its objects.
	const nameLabel = "app.kubernetes.io/name"
	name := cmp.Or(s.selector[nameLabel], s.Labels[nameLabel])
	sharesName := slices.ContainsFunc(in.configMaps, func(c *corev1.ConfigMap) bool { return c.Labels[nameLabel] == name })
	return kinds.IsNginxConfigMap(s.Labels, nil) || kinds.HasNginxName(s.selector) || name != "" && sharesName
}

// servicesOf returns the Services of the installation that serves a class, or those of all
// installations if the input lacks the IngressClass.
func (in *input) servicesOf(class string) (found []*inputService) {
	i := slices.IndexFunc(in.ingressClasses, func(c metav1.ObjectMeta) bool { return c.Name == class })
	for _, s := range in.allServices {
		isOther := i >= 0 && !sameInstallation(s.ObjectMeta, in.ingressClasses[i])
		if !isOther && in.isNginxService(s) {
			found = append(found, s)
		}
	}
	if exposed := slices.DeleteFunc(slices.Clone(found), (*inputService).isClusterIP); len(exposed) > 0 {
		return exposed
	}
	return found
}

// isFromCluster reports whether the input has a running installation of ingress-nginx. Only the API
// server sets the time of creation.
func (in *input) isFromCluster() bool {
	isStored := func(m metav1.ObjectMeta) bool { return !m.CreationTimestamp.IsZero() }
	return in.ConfigMap != nil && isStored(in.ConfigMap.ObjectMeta) || slices.ContainsFunc(in.ingressClasses, isStored)
}

// selectServices returns the Services that the Gateway replaces. name is the value of --service.
func (in *input) selectServices(name string, warnings io.Writer) (selected []*inputService, _ error) {
	if name == noService {
		return nil, nil
	}
	if name != "" {
		i := slices.IndexFunc(in.allServices, func(s *inputService) bool { return s.key() == name })
		if i < 0 {
			return nil, fmt.Errorf("the input has no Service %s; --service takes NAMESPACE/NAME, or %s", printable.Line(name), noService)
		}
		return in.allServices[i : i+1], nil
	}
	classes := kinds.IngressClasses(in.Gateway.Annotations[kinds.AnnotationIngressClasses])
	for _, class := range classes {
		if class == kinds.NoIngressClass && len(classes) > 1 { // the installation of another class serves these
			continue
		}
		services := in.servicesOf(class)
		selected = append(selected, services...)
		if len(services) > 0 {
			continue
		}
		problem := printable.Line("the input has no Service of ingress-nginx for the class " + class +
			", so on Kubernetes, the Gateway's load balancer may be public; add that Service, or name it with --service NAMESPACE/NAME")
		if in.isFromCluster() { // other input may be meant for a fleet outside Kubernetes
			return nil, fmt.Errorf("%s, or accept that with --service %s", problem, noService)
		}
		say(warnings, "warning: %s", problem)
	}
	return selected, nil
}

// keepLoadBalancer adds the restrictions of ingress-nginx's Service to the Gateway, which is the first
// document. name is the value of --service.
func (m *migration) keepLoadBalancer(name string, warnings io.Writer) error {
	services, err := m.selectServices(name, warnings)
	if err != nil || len(services) == 0 {
		return err
	}
	spec := m.Gateway.Spec.DeepCopy()
	spec.Infrastructure = cmp.Or(spec.Infrastructure, &gatewayv1.GatewayInfrastructure{})
	own := spec.Infrastructure
	expectsHeader := m.Clients(nil, "http", 0).ProxyProtocol != nil

	var kept restrictions
	for i, s := range services {
		r, err := readRestrictions(s, own.Annotations, expectsHeader, warnings)
		if err != nil {
			return err
		}
		if i > 0 && !reflect.DeepEqual(r, kept) {
			return fmt.Errorf("ingress-nginx has the Services %s and %s, whose load balancers differ, but a Gateway has only one; "+
				"select it with --service NAMESPACE/NAME, and the classes that it may serve with --class",
				printable.Line(services[0].key()), printable.Line(s.key()))
		}
		kept = r
	}
	if kept.isEmpty() {
		return nil
	}

	source := printable.Line(services[0].key())
	maps.Copy(kept.annotations, own.Annotations)
	own.Annotations = kept.annotations
	if len(own.Annotations) > maxAnnotations {
		return fmt.Errorf("the Gateway needs %d annotations for the load balancer of the Service %s, but can have only %d; "+
			"pass --service %s, and put the Service's settings into an EnvoyProxy", len(own.Annotations), source, maxAnnotations, noService)
	}
	switch {
	case len(kept.fields) == 0:
	case own.ParametersRef != nil:
		fields, _ := json.Marshal(kept.fields) // it has only strings
		say(warnings, "warning: the Gateway keeps its parametersRef; to restrict the load balancer like the Service %s, "+
			"the envoyService of %s needs %s", source, own.ParametersRef.Name, fields)
	default:
		own.ParametersRef = &gatewayv1.LocalParametersReference{Group: kinds.EnvoyGatewayGroup, Kind: kindEnvoyProxy, Name: m.Gateway.Name}
		m.Documents = append(m.Documents, newEnvoyProxy(m.Gateway, kept.fields))
		say(warnings, "warning: an EnvoyProxy keeps the restrictions of the Service %s; install Envoy Gateway's CRDs first, "+
			"because the Gateway gets no address without it", source)
	}
	m.Documents[0].Object["spec"] = spec
	return nil
}

// newEnvoyProxy returns the EnvoyProxy that sets some fields of a Gateway's Service.
func newEnvoyProxy(gateway *gatewayv1.Gateway, fields map[string]any) ingress.Document {
	provider := map[string]any{"type": "Kubernetes", "kubernetes": map[string]any{"envoyService": fields}}
	return ingress.Document{Object: map[string]any{
		"apiVersion": kinds.EnvoyGatewayGroup + "/v1alpha1",
		"kind":       kindEnvoyProxy,
		"metadata":   map[string]any{"namespace": gateway.Namespace, "name": gateway.Name},
		"spec":       map[string]any{"provider": provider},
	}}
}
