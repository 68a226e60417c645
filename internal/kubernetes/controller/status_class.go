package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// features has the supported features by what they need from the CRDs, in the notation of
// [apiSchema.allows]. `make conformance` runs the tests of every feature that is listed here.
var features = map[string][]string{
	"BackendTLSPolicy": {"BackendTLSPolicy"},
	"BackendTLSPolicy.spec.validation.subjectAltNames": {"BackendTLSPolicySANValidation"},

	"Gateway": {
		"Gateway", "GatewayHTTPListenerIsolation", "GatewayHTTPSListenerDetectMisdirectedRequests", "GatewayPort8080",
		"GatewayStaticAddresses",
	},
	"Gateway.spec.addresses.value?":                 {"GatewayAddressEmpty"},
	"Gateway.spec.infrastructure":                   {"GatewayInfrastructure"},
	"Gateway.spec.tls.backend.clientCertificateRef": {"GatewayBackendClientCertificate"},
	"Gateway.spec.tls.frontend": {
		"GatewayFrontendClientCertificateValidation", "GatewayFrontendClientCertificateValidationInsecureFallback",
	},

	"GRPCRoute":                 {"GRPCRoute"},
	"GRPCRoute.spec.rules.name": {"GRPCRouteNamedRouteRule"},

	"HTTPRoute": {
		"HTTPRoute", "HTTPRouteBackendProtocolH2C", "HTTPRouteBackendProtocolWebSocket", "HTTPRouteBackendRequestHeaderModification",
		"HTTPRouteHostRewrite", "HTTPRouteMethodMatching", "HTTPRoutePathRedirect", "HTTPRoutePathRewrite", "HTTPRoutePortRedirect",
		"HTTPRouteQueryParamMatching", "HTTPRouteRequestMirror", "HTTPRouteRequestMultipleMirrors",
		"HTTPRouteResponseHeaderModification", "HTTPRouteSchemeRedirect",
	},
	"HTTPRoute.spec.parentRefs.port":                              {"HTTPRouteDestinationPortMatching", "HTTPRouteParentRefPort"},
	"HTTPRoute.spec.rules.filters.cors":                           {"HTTPRouteCORS"},
	"HTTPRoute.spec.rules.filters.requestMirror.percent":          {"HTTPRouteRequestPercentageMirror"},
	"HTTPRoute.spec.rules.filters.requestRedirect.statusCode=303": {"HTTPRoute303RedirectStatusCode"},
	"HTTPRoute.spec.rules.filters.requestRedirect.statusCode=307": {"HTTPRoute307RedirectStatusCode"},
	"HTTPRoute.spec.rules.filters.requestRedirect.statusCode=308": {"HTTPRoute308RedirectStatusCode"},
	"HTTPRoute.spec.rules.name":                                   {"HTTPRouteNamedRouteRule"},
	"HTTPRoute.spec.rules.retry":                                  {"HTTPRouteRetry", "HTTPRouteRetryBackendTimeout", "HTTPRouteRetryConnectionError"},
	"HTTPRoute.spec.rules.timeouts":                               {"HTTPRouteBackendTimeout", "HTTPRouteRequestTimeout"},

	"ListenerSet":    {"ListenerSet"},
	"ReferenceGrant": {"ReferenceGrant"},
	"TCPRoute":       {"TCPRoute"},
	"TLSRoute":       {"TLSRoute", "TLSRouteModeMixed", "TLSRouteModeTerminate"},
	"UDPRoute":       {"UDPRoute"},
}

// classStatus is the status of a GatewayClass in any version of the CRD.
type classStatus struct {
	Conditions        []metav1.Condition `json:"conditions,omitempty"`
	SupportedFeatures []any              `json:"supportedFeatures,omitempty"`
}

// syncClass writes the status of a GatewayClass. Its condition does not depend on the list of features.
func (l *leader) syncClass(ctx context.Context, o *object) error {
	class := typed[*gatewayv1.GatewayClass](o)
	if string(class.Spec.ControllerName) != l.Name {
		return nil
	}
	l.statusQueue.AddAfter(o.id, auditEvery) // CRDs can change at any time
	conditions := []metav1.Condition{{Type: accepted, Status: metav1.ConditionTrue, Reason: accepted}}
	s, invalid := l.classSettings(class)
	l.reportSettings(o, conditions, s, invalid)
	installed, err := l.kube.gatewaySchemas(ctx)
	return errors.Join(err, updateStatus(ctx, l, o, func(o *object, status *classStatus) {
		status.Conditions = mergeConditions(status.Conditions, conditions, o.Generation)
		if err == nil {
			status.SupportedFeatures = supportedFeatures(installed)
		}
	}))
}

// supportedFeatures returns the value of that field for the installed CRDs.
func supportedFeatures(installed *apiSchema) (list []any) {
	field := installed.find("GatewayClass.status.supportedFeatures")
	if field == nil {
		return nil
	}
	var names []string
	for needs, supported := range features {
		if installed.allows(needs) {
			names = append(names, supported...)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		if field.Type == "string" { // in version 1.1
			list = append(list, name)
		} else {
			list = append(list, fields{"name": name})
		}
	}
	return list
}

// apiSchema is a part of an OpenAPI schema.
type apiSchema struct {
	Type       string
	Properties map[string]*apiSchema
	Items      *apiSchema
	Required   []string
	Enum       []any
}

// find returns the schema of a field, or of its items if it is a list, or nil.
func (s *apiSchema) find(path string) *apiSchema {
	for name := range strings.SplitSeq(path, ".") {
		if s = s.Properties[name]; s == nil {
			return nil
		}
		if s.Items != nil {
			s = s.Items
		}
	}
	return s
}

// allows reports whether the field PATH exists, PATH=VALUE can have that value, or PATH? can be omitted.
func (s *apiSchema) allows(need string) bool {
	path, optional := strings.CutSuffix(need, "?")
	path, value, _ := strings.Cut(path, "=")
	field := s.find(path)
	if field != nil && optional {
		i := strings.LastIndex(path, ".")
		return !slices.Contains(s.find(path[:i]).Required, path[i+1:])
	}
	return field != nil && (value == "" || slices.ContainsFunc(field.Enum, func(x any) bool { return fmt.Sprint(x) == value }))
}

// gatewaySchemas returns a schema whose properties are the installed kinds of the Gateway API. Unlike
// the CRDs themselves, the API server's OpenAPI documents need no permissions.
func (k *kubernetes) gatewaySchemas(ctx context.Context) (*apiSchema, error) {
	installed := &apiSchema{Properties: map[string]*apiSchema{}}
	for _, version := range resources[kindClass].versions() {
		text, err := k.core.Get().AbsPath("/openapi/v3/apis", kinds.GatewayGroup, version).
			SetHeader("Accept", runtime.ContentTypeJSON).Timeout(maxRequest / 2).DoRaw(ctx)
		if apierrors.IsNotFound(err) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("read the schemas of the Gateway API: %w", err)
		}
		for name, schema := range decode[struct {
			Components struct{ Schemas map[string]*apiSchema }
		}](text).Components.Schemas {
			if kind, ok := strings.CutPrefix(name, "io.k8s.networking.gateway."+version+"."); ok && installed.Properties[kind] == nil {
				installed.Properties[kind] = schema
			}
		}
	}
	if !installed.allows(kindClass) || !installed.allows(kindGateway) {
		return nil, errors.New("the API server has not published the schemas of the Gateway API yet")
	}
	return installed, nil
}
