package gateway

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/document"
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

// Anyone can put the label on a ListenerSet, and replace the Gateway's policies there.
func TestConvertedListenerTakesNoForeignRoutes(t *testing.T) {
	_, converted := convertIngress(t, "", "own")
	for namespace, want := range map[string]bool{"team": true, "other": false} {
		route := admit(t, "{kind: HTTPRoute, metadata: {namespace: "+namespace+", name: r}, spec: {parentRefs: [{namespace: default, name: edge}], "+
			"hostnames: [x.test], rules: [{matches: [{path: {value: /r}}]}]}}")
		routes := strings.Join(describeIngressRoutes(t, translate(t, Input{Documents: slices.Concat(converted, route)})), "\n")
		if strings.Contains(routes, "tcp-443/x.test HTTPRoute/"+namespace+"/r/") != want {
			t.Errorf("with a route from %s, the routes are\n%s", namespace, routes)
		}
	}
}
