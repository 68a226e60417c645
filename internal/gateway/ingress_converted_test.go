package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
)

// convertIngress returns a Gateway with an Ingress, and the documents that replace both.
func convertIngress(t *testing.T, annotations, secret string) (stored, converted []*document.Document) {
	t.Helper()
	stored = admit(t, ingressGatewayYAML("", "All", "All")+"\n---\n"+ingressYAML("team/app", 1, annotations, "x.test", "/", secret))
	result, err := ingress.Convert(ingress.Input{
		Gateway: stored[0].Object.(*gatewayv1.Gateway), Ingresses: []*ingress.Ingress{stored[1].Object.(*ingress.Ingress)},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range result.Documents {
		raw, _ := json.Marshal(d.Object)
		doc, errs := validator().Admit(t.Context(), raw)
		if errs != nil {
			t.Fatal(errs)
		}
		converted = append(converted, doc)
	}
	return stored, converted
}

const httpsPolicy = "{kind: SecurityPolicy, metadata: {name: p}, spec: {%s, " +
	"targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge, sectionName: https}]}}"

func TestConversionWarnsOfAPrunedPolicy(t *testing.T) {
	stored, converted := convertIngress(t, "", "own")
	policy := admit(t, fmt.Sprintf(httpsPolicy, "authorization: {defaultAction: Deny}"))
	before := translate(t, Input{Documents: slices.Concat(stored, policy), Validator: validator()})
	if lost := translate(t, Input{Documents: slices.Concat(converted, policy)}).LostProtection(before); lost != nil {
		t.Errorf("with the policy, the warnings are %+v", lost)
	}
	if lost := translate(t, Input{Documents: converted}).LostProtection(before); len(lost) != 1 || lost[0].Document != "Ingress/team/app" {
		t.Errorf("without the policy, the warnings are %+v", lost)
	}
}

func TestConvertedPassthroughDoesNotEscapeALogin(t *testing.T) {
	_, converted := convertIngress(t, `~ssl-passthrough: "true"`, "-")
	login := admit(t, fmt.Sprintf(httpsPolicy, "extAuth: {http: {path: /auth, backendRefs: [{name: auth, port: 80}]}}"))
	r := translate(t, Input{Documents: slices.Concat(converted, login)})
	if problems := fmt.Sprint(r.Problems); !strings.Contains(problems, "ssl-passthrough would bypass") {
		t.Errorf("the problems are %s", problems)
	}
	for _, res := range r.Resources {
		if strings.Contains(string(res.Body), "tcp_proxy") {
			t.Errorf("%s passes connections", res.Name)
		}
	}
}

// The route must keep its path on the converted host. But anyone can put the label on a ListenerSet, and
// replace the Gateway's policies there.
func TestConvertedListenerKeepsForeignRoutes(t *testing.T) {
	_, converted := convertIngress(t, "", "own")
	set := converted[slices.IndexFunc(converted, func(d *document.Document) bool { return kindOf(d.ID) == "ListenerSet" })]
	policy := func(kind, spec string) string {
		return fmt.Sprintf("\n---\n{kind: %s, metadata: {namespace: team, name: own}, spec: {%s "+
			"targetRefs: [{group: gateway.networking.k8s.io, kind: ListenerSet, name: %s}]}}", kind, spec, set.Object.GetName())
	}
	office := admit(t, fmt.Sprintf(httpsPolicy, "authorization: {defaultAction: Deny}"))
	for _, c := range []struct{ namespace, policy, want string }{
		{"team", "", "forward"},
		{"default", "", "forward"},
		{"team", policy("SecurityPolicy", ""), "forward"},
		{"default", policy("SecurityPolicy", ""), "500"},
		{"default", policy("ClientTrafficPolicy", "clientIPDetection: {xForwardedFor: {numTrustedHops: 1}},"), "500"},
	} {
		own := admit(t, "{kind: HTTPRoute, metadata: {namespace: "+c.namespace+", name: r}, spec: {parentRefs: [{namespace: default, name: edge}], "+
			"hostnames: [x.test], rules: [{matches: [{path: {value: /r}}], backendRefs: [{name: app, port: 80}]}]}}"+c.policy)
		r := translate(t, Input{Documents: slices.Concat(converted, own, office)})
		routes := strings.Join(describeIngressRoutes(t, r), "\n")
		reported := strings.Contains(fmt.Sprint(r.Problems), "responds with 500")
		if !strings.Contains(routes, "tcp-443/x.test HTTPRoute/"+c.namespace+"/r/0/0 "+c.want) || reported != (c.want == "500") {
			t.Errorf("%+v: the problems are %v, and the routes are\n%s", c, r.Problems, routes)
		}
	}
}

// The usual settings follow from the fleet's feature, and not from the documents.
func TestConvertedGatewayFollowsTheFeature(t *testing.T) {
	_, converted := convertIngress(t, "", "own")
	for feature, want := range map[string]bool{wire.FeatureIngressParity: true, wire.FeaturePolicies: false} {
		resources := translate(t, Input{Documents: converted, Features: []string{feature}}).Resources
		hasHealthRoute := func(res *fsmpb.Resource) bool { return strings.Contains(string(res.Body), generated.HealthRoute) }
		if slices.ContainsFunc(resources, hasHealthRoute) != want {
			t.Errorf("with the feature %s, /healthz is served: %t", feature, !want)
		}
	}
}
