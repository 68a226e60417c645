package gateway

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/client"
)

// unsupported is a field that has no effect, with documents that set it.
type unsupported struct {
	kind, path, documents string
	// warned means that the documents are accepted with a warning or notice. Otherwise they are refused.
	warned bool
}

func unsupportedFields() []unsupported {
	const gateway = "--- Gateway x\nlisteners: [{name: http, port: 81, protocol: HTTP}]\n"
	const options = "listeners: [{name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}], options: {example.test/a: b}}}]"
	const auth = "filters: [{type: ExternalAuth, externalAuth: {protocol: HTTP, http: {}, backendRef: {name: b, port: 80}}}]"
	fields := []unsupported{
		{"Gateway", "addresses", gateway + "addresses: [{value: 192.0.2.1}]", true},
		{"Gateway", "infrastructure", gateway + "infrastructure: {labels: {a: b}}", true},
		{"Gateway", "infrastructure", gateway + "infrastructure: {annotations: {a: b}}", true},
		{"Gateway", "infrastructure.parametersRef", gateway + "infrastructure: {parametersRef: {group: a.test, kind: B, name: c}}", true},
		{"Gateway", "listeners.tls.options", "--- Gateway x\n" + options, true},
		{"Gateway", "defaultScope", gateway + "defaultScope: All", false},
		{"ListenerSet", "listeners.tls.options", gateway + "allowedListeners: {namespaces: {from: Same}}\n" +
			"--- ListenerSet x\nparentRef: {name: x}\n" + options, true},
		{"BackendTLSPolicy", "options", caBundles + tlsService("x", `hostname: backend.test, wellKnownCACertificates: System`) +
			"options: {example.test/a: b}", true},
		{"HTTPRoute", "rules.filters.externalAuth", "--- HTTPRoute x\nrules: [{to: a, " + auth + "}]", false},
		{"HTTPRoute", "rules.backendRefs.filters.externalAuth", "--- HTTPRoute x\nrules: [{backendRefs: [{name: a, port: 80, " + auth + "}]}]", false},
	}
	for _, kind := range []string{"HTTPRoute", "GRPCRoute"} {
		documents := "--- " + kind + " x\nrules: [{to: a, sessionPersistence: {type: Cookie}}]"
		fields = append(fields, unsupported{kind, "rules.sessionPersistence", documents, false})
	}
	for _, kind := range []string{"HTTPRoute", "GRPCRoute", "TLSRoute", "TCPRoute", "UDPRoute"} {
		documents := "--- " + kind + " x\nuseDefaultGateways: All\nrules: [{to: a}]"
		fields = append(fields, unsupported{kind, "useDefaultGateways", documents, false})
	}
	return fields
}

// TestEveryFieldIsCovered fails for a field of the Gateway API that no scenario sets and that is not
// listed as unsupported. After an upgrade of the module, it names the new fields.
func TestEveryFieldIsCovered(t *testing.T) {
	specs := map[string]any{
		"Gateway": gatewayv1.GatewaySpec{}, "ListenerSet": gatewayv1.ListenerSetSpec{},
		"HTTPRoute": gatewayv1.HTTPRouteSpec{}, "GRPCRoute": gatewayv1.GRPCRouteSpec{}, "TLSRoute": gatewayv1.TLSRouteSpec{},
		"TCPRoute": gatewayv1.TCPRouteSpec{}, "UDPRoute": gatewayv1.UDPRouteSpec{},
		"BackendTLSPolicy": gatewayv1.BackendTLSPolicySpec{}, "ReferenceGrant": gatewayv1.ReferenceGrantSpec{},
	}
	set := map[string]bool{}
	for _, s := range allScenarios() {
		documents, _ := parse(s.documents, "")
		for _, document := range documents {
			collectPaths(fmt.Sprint(document["kind"]), document["spec"], set)
		}
	}
	excused := map[string]bool{}
	for _, u := range unsupportedFields() {
		excused[u.kind+"."+u.path] = true
	}
	// A struct that occurs in several places, such as a filter's settings, needs to be covered once.
	// The fields of a spec and the types of filter need to be covered in each place.
	covered, places := map[string]bool{}, map[string][]string{}
	for kind, spec := range specs {
		walkFields(kind, reflect.TypeOf(spec), excused, func(path string, owner reflect.Type, field string) {
			key := owner.Name() + "." + field
			if strings.HasSuffix(owner.Name(), "RouteFilter") || strings.Contains(kind, "Route") && !strings.Contains(path, ".filters.") {
				key = path
			}
			covered[key] = covered[key] || set[path]
			places[key] = append(places[key], path)
		})
	}
	for key, paths := range places {
		if !covered[key] {
			t.Errorf("no scenario sets %s", slices.Min(paths))
		}
	}
}

// collectPaths records the paths of a JSON value's fields, without list indexes.
func collectPaths(path string, value any, paths map[string]bool) {
	paths[path] = true
	switch value := value.(type) {
	case object:
		for name, field := range value {
			collectPaths(path+"."+name, field, paths)
		}
	case []any:
		for _, item := range value {
			collectPaths(path, item, paths)
		}
	}
}

// walkFields visits the JSON fields of a type recursively, except those at or below a skipped path.
func walkFields(path string, t reflect.Type, skip map[string]bool, visit func(path string, owner reflect.Type, field string)) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return
	}
	for field := range t.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "" {
			walkFields(path, field.Type, skip, visit)
		} else if path := path + "." + name; !skip[path] {
			visit(path, t, name)
			walkFields(path, field.Type, skip, visit)
		}
	}
}

func TestUnsupportedFieldsAreReported(t *testing.T) {
	f := newFleet(t, "unsupported", nil)
	for _, u := range unsupportedFields() {
		field := u.path[strings.LastIndex(u.path, ".")+1:]
		warnings, refusal := f.dryRun(t, httpGateway+u.documents)
		if u.warned && (refusal != "" || !strings.Contains(warnings, field)) || !u.warned && !strings.Contains(refusal, field) {
			t.Errorf("%s.%s: warnings %q, refusal %q", u.kind, u.path, warnings, refusal)
		}
	}
}

// forcedWarnings returns the warnings and notices of a forced dry run, as for documents that open a site.
func (f *fleet) forcedWarnings(t *testing.T, documents string) string {
	t.Helper()
	changed := must(api.Change(t.Context(), f.name, f.update(documents), client.ChangeOptions{DryRun: true, Force: true}))
	return fmt.Sprint(changed.Warnings, changed.Notices)
}

// dryRun tries documents with strict semantics. It returns the warnings and notices, or the reasons
// for refusal.
func (f *fleet) dryRun(t *testing.T, documents string) (warnings, refusal string) {
	t.Helper()
	changed, err := api.Change(t.Context(), f.name, f.update(documents), client.ChangeOptions{DryRun: true})
	if e, ok := errors.AsType[*client.Error](err); ok {
		return "", fmt.Sprint(e.Code, " ", e.Detail, " ", e.Errors)
	} else if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint(changed.Warnings, changed.Notices), ""
}
