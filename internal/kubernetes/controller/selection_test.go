package controller

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"
)

// newCache returns a cache that is filled by put instead of by an API server.
func newCache(t testing.TB, manifests ...string) objects {
	t.Helper()
	kube, err := newKubernetes(&rest.Config{Host: "127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	all, err := newObjects(kube, true, ExternalHosts{}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, manifest := range manifests {
		put(t, all, manifest)
	}
	return all
}

// put caches an object. The manifest has the form "KIND/NAMESPACE/NAME YAML".
func put(t testing.TB, all objects, manifest string) *object {
	t.Helper()
	id, body, _ := strings.Cut(manifest, " ")
	parts := strings.Split(id, "/")
	text, err := yaml.YAMLToJSON([]byte("{kind: " + parts[0] + ", " + body + "}"))
	u := &unstructured.Unstructured{}
	if err != nil || u.UnmarshalJSON(text) != nil {
		t.Fatalf("%s: %v", manifest, err)
	}
	if u.SetName(parts[len(parts)-1]); len(parts) == 3 {
		u.SetNamespace(parts[1])
	}
	var x any = u
	switch text = encode(u); parts[0] {
	case kindService:
		x = new(decode[corev1.Service](text))
	case kindNamespace:
		x = new(decode[corev1.Namespace](text))
	case kindConfigMap:
		x = fromConfigMap(new(decode[corev1.ConfigMap](text)))
	case kindSecret:
		x = new(decode[corev1.Secret](text))
	case kindNode:
		x = new(decode[corev1.Node](text))
	case kindSlice:
		x = new(decode[discoveryv1.EndpointSlice](text))
	}
	o := convert(parts[0], x).(*object)
	if err := all[o.kind].GetIndexer().Add(o); err != nil {
		t.Fatal(err)
	}
	return o
}

const (
	testGateway = "Gateway/infra/edge spec: {listeners: []}"
	httpPorts   = " spec: {ports: [{port: 80, protocol: TCP}]}"
	testGrant   = "ReferenceGrant/db/shop spec: {from: [{group: gateway.networking.k8s.io, kind: HTTPRoute, namespace: shop}], " +
		"to: [{group: '', kind: Service, name: api}]}"
)

func routeTo(backend string) string {
	return "HTTPRoute/shop/web spec: {parentRefs: [{namespace: infra, name: edge}], rules: [{backendRefs: [{port: 80, " + backend + "}]}]}"
}

func selectFrom(all objects, previous documents, accept bool) *selection {
	return selectDocuments(newView(all), all.get("Gateway/infra/edge"), previous, func(string) bool { return accept })
}

func wantKeys[V any](t *testing.T, what string, got map[string]V, want string) {
	t.Helper()
	if keys := strings.Join(slices.Sorted(maps.Keys(got)), " "); keys != want {
		t.Errorf("%s: got %q, want %q", what, keys, want)
	}
}

func TestSelectionFollowsPermittedReferences(t *testing.T) {
	const base = "Gateway/infra/edge HTTPRoute/shop/web"
	for name, c := range map[string]struct {
		manifests            []string
		documents, endpoints string
	}{
		"own namespace": {[]string{routeTo("name: web")}, base + " Service/shop/web", "shop/web:80"},
		"no grant":      {[]string{routeTo("name: api, namespace: db")}, base, ""},
		"grant": {
			[]string{routeTo("name: api, namespace: db"), testGrant}, base + " ReferenceGrant/db/shop Service/db/api", "db/api:80",
		},
		"grant for another name": {[]string{routeTo("name: admin, namespace: db"), testGrant}, base, ""},
		"slash in the name":      {[]string{routeTo("name: ../db/api")}, base, ""},
		"ExternalName":           {[]string{routeTo("name: external")}, base + " Service/shop/external", ""},
		"other group":            {[]string{routeTo("name: web, group: example.com")}, base, ""},
		"policy with its CA": {
			[]string{
				routeTo("name: web"), "ConfigMap/shop/ca data: {ca.crt: pem}",
				"BackendTLSPolicy/shop/tls spec: {targetRefs: [{kind: Service, name: web}], validation: {caCertificateRefs: [{name: ca}]}}",
			},
			"BackendTLSPolicy/shop/tls ConfigMap/shop/ca " + base + " Service/shop/web", "shop/web:80",
		},
		"ListenerSet": {
			[]string{
				"ListenerSet/infra/more spec: {parentRef: {name: edge}}", "TCPRoute/infra/other spec: {parentRefs: [{name: more}]}",
				"TCPRoute/infra/db spec: {parentRefs: [{kind: ListenerSet, name: more}]}",
			},
			"Gateway/infra/edge ListenerSet/infra/more TCPRoute/infra/db", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := selectFrom(newCache(t, append(c.manifests, testGateway,
				"Service/shop/web"+httpPorts, "Service/db/api"+httpPorts, "Service/db/admin"+httpPorts,
				"Service/shop/external spec: {type: ExternalName, externalName: api.db, ports: [{port: 80, protocol: TCP}]}",
			)...), nil, true)
			wantKeys(t, "documents", s.documents, c.documents)
			wantKeys(t, "endpoints", s.endpoints, c.endpoints)
		})
	}
}

func TestPostponedRouteKeepsItsBackendUntilTheGrantIsRevoked(t *testing.T) {
	all := newCache(t, testGateway, testGrant, routeTo("name: api, namespace: db"), "Service/db/api"+httpPorts, "Service/shop/web"+httpPorts)
	stored := selectFrom(all, nil, true).documents
	put(t, all, routeTo("name: web"))
	s := selectFrom(all, stored, false)
	if !s.documents.equal(stored) || s.revokes {
		t.Errorf("a postponed change has altered the documents: %v", slices.Sorted(maps.Keys(s.documents)))
	}
	wantKeys(t, "postponed", s.postponed, "HTTPRoute/shop/web")
	wantKeys(t, "endpoints", s.endpoints, "db/api:80")

	if err := all[kindGrant].GetIndexer().Delete(stored["ReferenceGrant/db/shop"]); err != nil {
		t.Fatal(err)
	}
	if s = selectFrom(all, stored, false); !s.revokes {
		t.Error("removing the grant is not a revocation")
	}
	wantKeys(t, "documents without the grant", s.documents, "Gateway/infra/edge HTTPRoute/shop/web")
}

func TestFingerprintCoversDependencies(t *testing.T) {
	all := newCache(t, "Service/shop/web"+httpPorts)
	route := put(t, all, routeTo("name: web"))
	before := newView(all).fingerprint(route)
	if put(t, all, "Service/shop/other"+httpPorts); newView(all).fingerprint(route) != before {
		t.Error("an unrelated Service changes the fingerprint")
	}
	if put(t, all, "BackendTLSPolicy/shop/tls spec: {targetRefs: [{kind: Service, name: web}]}"); newView(all).fingerprint(route) == before {
		t.Error("a policy for the route's Service does not change the fingerprint")
	}
}
