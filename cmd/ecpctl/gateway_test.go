package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/pki"
)

const (
	edgeGateway = `apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  listeners:
  - {name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: shop}]}}
---
`
	shopRoute = `apiVersion: gateway.networking.k8s.io/v1beta1
kind: HTTPRoute
metadata: {name: shop}
spec:
  parentRefs: [{name: edge}]
  rules:
  - matches: [{headers: [{name: beta, value: "on"}]}]
    backendRefs:
    - {name: web, port: 80, weight: 1000000}
---
`
	webEndpoints = `{"@type": ` + envoyfile.TypeEndpoints + `, cluster_name: web,
endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 10.0.0.1, port_value: 80}}}}]}]}
---
`
)

// kubernetesSecret returns a TLS Secret with a new certificate.
func kubernetesSecret(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	if err := pki.Init(dir, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	text := "apiVersion: v1\nkind: Secret\nmetadata: {name: " + name + "}\ntype: kubernetes.io/tls\nstringData:\n"
	for _, part := range []string{"crt", "key"} {
		content, err := os.ReadFile(filepath.Join(dir, pki.Nodes+"."+part))
		if err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintf("  tls.%s: %q\n", part, content)
	}
	return text + "---\n"
}

func TestDocumentCommands(t *testing.T) {
	t.Parallel()
	server, _ := startAPI(t, "")
	edge := func(stdin, args string) *result {
		t.Helper()
		return ecpctl(t, server, stdin, strings.Fields(args+" --fleet edge")...)
	}
	all := shopRoute + edgeGateway + webEndpoints + kubernetesSecret(t, "shop")

	// Errors of the schema and of the translator have a position, and nothing is written.
	edge(strings.Replace(all, "port: 80,", "port: 80, share: 1,", 1), "apply -f -").exits(cli.ExitFailed).
		complains("stdin:9: spec.rules[0].backendRefs[0].share: ", "unknown field", "Nothing was written")
	edge(strings.Replace(all, "{name: web,", "{name: web, namespace: other,", 1), "apply -f -").exits(cli.ExitFailed).
		complains("stdin:9: spec.rules[0].backendRefs[0]", "RefNotPermitted")
	edge(shopRoute+edgeGateway+"{apiVersion: v1, kind: Secret, metadata: {name: shop}}", "apply -f -").exits(cli.ExitFailed).
		complains("its type is not kubernetes.io/tls", "stdin:17: spec.listeners[0].tls.certificateRefs[0]")
	edge(`{"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a", "name": "b"}}`, "apply -f -").exits(cli.ExitFailed).
		complains("duplicate")
	slice := "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: web}}"
	edge(all+slice, "apply -f - --strict").exits(cli.ExitFailed).complains("there is 1 warning")
	if got := decode[change.DryRunResult](edge(all+slice, "apply -f - --dry-run -o json")); len(got.Warnings) != 1 || !got.Differs {
		t.Errorf("dry run: %+v", got)
	}
	ecpctl(t, server, all, "apply", "-f", "-").exits(cli.ExitUsage).complains("--fleet is required")

	edge(all+kubernetesSecret(t, "webhook"), "apply -f - --strict").exits(cli.ExitDone).complains("nothing refers to: webhook").prints(
		"fleet edge created", "revision 1, 2 changes", "added  document  Gateway/default/edge",
		"generated resources: 1 cluster added, 3 extensions added, 1 listener added")
	secrets := decode[wire.List[wire.Secret]](ecpctl(t, server, "", "secrets", "list", "-o", "json")).Items
	if len(secrets) != 1 || !slices.Equal(secrets[0].Fleets, []string{"edge"}) {
		t.Errorf("secrets: %+v", secrets)
	}
	edge(shopRoute+kubernetesSecret(t, "shop"), "apply -f -").exits(cli.ExitDone).prints("secret shop put", "no difference")
	edge(kubernetesSecret(t, "shop"), "apply -f -").exits(cli.ExitDone).prints("secret shop put")

	ecpctl(t, server, all, "apply", "-f", "-", "--fleet", "other").exits(cli.ExitFailed).complains("restricted to other fleets")

	edge("", "get documents").exits(cli.ExitDone).prints("HTTPRoute/default/shop  Accepted,ResolvedRefs")
	for _, get := range []string{"documents -o yaml", "documents -o json", "resources -o yaml"} {
		edge(edge("", "get "+get).exits(cli.ExitDone).out, "apply -f - --prune --strict").exits(cli.ExitDone).prints("no difference")
	}
	edge("", "retranslate").exits(cli.ExitDone).prints("no difference")

	// A copy of the resources alone has no documents, and both commands say so.
	resources := edge("", "get resources -o yaml").complains("ecpctl get documents").out
	ecpctl(t, server, resources, "apply", "-f", "-", "--fleet", "copy").exits(cli.ExitDone).complains("stored as a raw resource")
	edge(shopRoute, "import -").exits(cli.ExitFailed).complains(`use "ecpctl apply -f"`)

	// A change of a label generates nothing, but is a change.
	labelled := strings.Replace(shopRoute, "{name: shop}", "{name: shop, labels: {team: web}}", 1)
	edge(labelled, "diff -f - --exit-code").exits(cli.ExitDiffers).prints("updated document HTTPRoute/default/shop", "+    team: web")
	edge(labelled, "apply -f -").exits(cli.ExitDone).prints("revision 2, 1 change")
	edge("", "diff --exit-code").exits(cli.ExitDiffers).prints("1 change from revision 1 to 2")
	edge("", "events --kind revision_created").exits(cli.ExitDone).prints("revision 2, 1 change, HTTPRoute/default/shop")
	edge(edge("", "get document HTTPRoute/default/shop --revision 1 -o yaml").out, "apply -f -").prints("revision 3, 1 change")

	edge("", "delete document Gateway/default/edge").exits(cli.ExitFailed).complains("HTTPRoute/default/shop")
	edge("", "delete document HTTPRoute/default/shop --force").exits(cli.ExitDone).prints("removed  document  HTTPRoute/default/shop")
	edge("", "rollback --to 3").exits(cli.ExitDone).prints("added  document  HTTPRoute/default/shop")
}

func TestSeparateWritesRestrictSecrets(t *testing.T) {
	t.Parallel()
	const tenant = " /tenants/default/"
	s := newCanned(t)
	separateWrites(s)
	s.onFunc("POST"+tenant+"apply", func(w http.ResponseWriter, _ *http.Request, body []byte) {
		if strings.Contains(string(body), `"documents"`) {
			problem(w, wire.CodeBodyTooLarge)
		} else {
			reply(w, http.StatusOK, wire.Applied{Secrets: []wire.SecretWritten{{Name: "shop"}}})
		}
	})
	ecpctl(t, s.url, edgeGateway+kubernetesSecret(t, "shop"), "apply", "-f", "-", "--fleet", "edge").exits(cli.ExitDone).prints("secret shop put")
	if !strings.Contains(s.body("POST"+tenant+"apply"), `"fleet_secrets"`) ||
		!strings.Contains(s.body("POST"+tenant+"fleets/edge/changes"), `"documents"`) {
		t.Errorf("requests: %s", s.order())
	}
}

func TestFleetsMarkRetranslation(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/fleets", http.StatusOK, cli.AsList([]wire.Fleet{{Name: "a"}, {Name: "b", NeedsRetranslation: true}}))
	ecpctl(t, s.url, "", "get", "fleets").exits(cli.ExitDone).prints("-\nb ", `  needs "ecpctl retranslate"`+"\n")
}
