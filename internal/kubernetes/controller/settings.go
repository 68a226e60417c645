package controller

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
)

// An EnvoyProxy affects only Kubernetes objects, so the nodes never see it or a reference to it. An
// invalid one therefore stops changes to those objects, but not to listeners, routes or certificates.

const kindEnvoyProxy = envoyproxy.Kind

const (
	// annotationSources lists where a Service's settings come from. It outlasts a restart, so that
	// the Service does not lose its settings together with its class or its managed proxies.
	annotationSources           = kinds.OwnPrefix + "settings-from"
	sourceDefaults, sourceClass = "defaults", "class"
)

// settings are the merged EnvoyProxy settings of a Gateway.
type settings struct {
	envoyproxy.Spec

	sources []string
	// warnings describe the fields of the Gateway's own EnvoyProxy that have no effect.
	warnings []string
	// notes describe the CRD's defaults that other settings override.
	notes []string
}

// envoyProxyReader is the typed field of an EnvoyProxy. Most are never read, or only with one trust.
type envoyProxyReader map[envoyproxy.Trust]func() (envoyproxy.Object, error)

func fromEnvoyProxy(u *unstructured.Unstructured) *object {
	o, reader := newObject(kindEnvoyProxy, u), envoyProxyReader{}
	for _, trust := range []envoyproxy.Trust{envoyproxy.GatewayOwner, envoyproxy.Administrator} {
		reader[trust] = sync.OnceValues(func() (envoyproxy.Object, error) { return envoyproxy.Read(u, trust) })
	}
	o.typed = reader
	return o
}

func isEnvoyProxy[Group, Kind ~string](group Group, kind Kind) bool {
	return group == kinds.EnvoyGatewayGroup && kind == kindEnvoyProxy
}

// takeParameters removes a reference to an EnvoyProxy from a Gateway's spec, and returns the name in
// it. Any other reference stays, for the nodes to refuse.
func takeParameters(spec any) string {
	all, _ := spec.(fields)
	infrastructure, _ := all["infrastructure"].(fields)
	ref := decode[gatewayv1.LocalParametersReference](encode(infrastructure["parametersRef"]))
	if !isEnvoyProxy(ref.Group, ref.Kind) {
		return ""
	}
	delete(infrastructure, "parametersRef")
	if len(infrastructure) == 0 {
		delete(all, "infrastructure")
	}
	return ref.Name
}

// proxySettings returns the settings for the managed proxies of a Gateway, which must be the cached
// version. After an error, its objects must stay unchanged.
func (l *leader) proxySettings(gateway *object) (envoyproxy.Spec, error) {
	s, err := l.settingsOf(gateway, true)
	return s.Spec, err
}

// settingsOf merges the settings of a Gateway. The controller's defaults apply once it has managed proxies.
func (l *leader) settingsOf(gateway *object, managed bool) (s settings, err error) {
	var previous []string
	if service := l.serviceOf(gateway); service != nil {
		previous = strings.Split(service.Annotations[annotationSources], ",")
	}
	var defaults envoyproxy.Spec
	if managed || slices.Contains(previous, sourceDefaults) {
		defaults, s.sources = l.ProxyDefaults, []string{sourceDefaults}
	}

	var shared, own envoyproxy.Object
	spec := typed[*gatewayv1.Gateway](gateway).Spec
	switch class := typed[*gatewayv1.GatewayClass](l.objects.get(idOf(kindClass, "", string(spec.GatewayClassName)))); {
	case class == nil && slices.Contains(previous, sourceClass):
		return s, fmt.Errorf("GatewayClass %s, which had a parametersRef, does not exist", spec.GatewayClassName)
	case class != nil && class.Spec.ParametersRef != nil:
		if shared, err = l.classParameters(class.Spec.ParametersRef); err != nil {
			return s, fmt.Errorf("GatewayClass %s: %w", class.Name, err)
		}
		s.sources = append(s.sources, sourceClass)
	}
	if spec.Infrastructure != nil && spec.Infrastructure.ParametersRef != nil {
		return s, errOtherParameters
	}
	if gateway.parameters != "" {
		if own, err = l.readEnvoyProxy(gateway.Namespace, gateway.parameters, envoyproxy.GatewayOwner); err != nil {
			return s, err
		}
	}

	s.Spec = l.merge(defaults, shared, own)
	s.warnings, s.notes = own.Warnings, own.Overridden(s.Spec)
	return s, s.Check()
}

func (l *leader) merge(defaults envoyproxy.Spec, class, gateway envoyproxy.Object) envoyproxy.Spec {
	serviceType := envoyproxy.Spec{Service: envoyproxy.Service{Type: l.ServiceType}}
	return envoyproxy.Merge(class.Defaulted, gateway.Defaulted, serviceType, defaults, class.Written, gateway.Written)
}

// classSettings returns the settings of a class, as they apply to managed proxies.
func (l *leader) classSettings(class *gatewayv1.GatewayClass) (settings, error) {
	own, err := l.classParameters(class.Spec.ParametersRef)
	merged := l.merge(l.ProxyDefaults, own, envoyproxy.Object{})
	return settings{Spec: merged, warnings: own.Warnings, notes: own.Overridden(merged)}, err
}

var errOtherParameters = errors.New("parametersRef must have the group " + kinds.EnvoyGatewayGroup + " and the kind " + kindEnvoyProxy)

// classParameters reads the EnvoyProxy of a GatewayClass. ref may be nil.
func (l *leader) classParameters(ref *gatewayv1.ParametersReference) (none envoyproxy.Object, _ error) {
	switch {
	case ref == nil:
		return none, nil
	case !isEnvoyProxy(ref.Group, ref.Kind):
		return none, errOtherParameters
	case ptr.Deref(ref.Namespace, "") == "":
		return none, errors.New("parametersRef must have the namespace of the EnvoyProxy")
	}
	return l.readEnvoyProxy(string(*ref.Namespace), ref.Name, envoyproxy.Administrator)
}

func (l *leader) readEnvoyProxy(namespace, name string, trust envoyproxy.Trust) (none envoyproxy.Object, _ error) {
	what := kindEnvoyProxy + " " + namespace + "/" + name
	o, informer := l.objects.get(idOf(kindEnvoyProxy, namespace, name)), l.objects[kindEnvoyProxy]
	switch {
	case informer.forbidden.Load():
		return none, fmt.Errorf("%s cannot be read; add list and watch on %s.%s to the controller's ClusterRole",
			what, envoyproxy.Plural, kinds.EnvoyGatewayGroup)
	case o == nil && informer.undefined.Load():
		return none, fmt.Errorf("%s does not exist; install Envoy Gateway's CRD for that kind first", what)
	case o == nil:
		return none, fmt.Errorf("%s does not exist", what)
	}
	read, err := typed[envoyProxyReader](o)[trust]()
	if err != nil {
		return none, fmt.Errorf("%s: %s", what, truncate(err.Error(), 3000))
	}
	return read, nil
}

// settingsChanged queues the status of the classes and Gateways that an EnvoyProxy or a class may affect.
func (l *leader) settingsChanged() {
	for _, o := range slices.Concat(l.objects.list(kindClass), l.objects.list(kindGateway)) {
		l.statusQueue.Add(o.id)
	}
}

// reportSettings adds the result of reading an EnvoyProxy to the Accepted condition of a class or
// Gateway, unless that is false already. An error or warning that the status lacks is also an Event.
func (l *leader) reportSettings(o *object, conditions []metav1.Condition, s settings, err error) {
	c := meta.FindStatusCondition(conditions, accepted)
	if c == nil || c.Status != metav1.ConditionTrue {
		return
	}
	reason, problems := "IgnoredParameters", s.warnings
	if err != nil {
		reason, problems = string(gatewayv1.GatewayReasonInvalidParameters), []string{err.Error()}
		*c = falseCondition(accepted, reason, "")
		l.statusQueue.AddAfter(o.id, auditEvery) // a new CRD or permission changes the error without an event
	}
	c.Message = strings.TrimPrefix(strings.Join(slices.Concat([]string{c.Message}, problems, s.notes), "; "), "; ")
	for _, message := range problems {
		if !bytes.Contains(o.status, bytes.Trim(encode(message), `"`)) {
			l.recorder.Event(o.reference(), corev1.EventTypeWarning, reason, message)
		}
	}
}
