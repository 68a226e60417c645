//go:build full

package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/org/envoy-control-plane/fsm/spiffe"
	"github.com/org/envoy-control-plane/internal/pki"
)

// installCertManager registers cert-manager's kinds, without schemas, and creates the Secrets of the
// CAs in deploy/cert-manager.
func (g *guide) installCertManager() {
	t := g.t
	for _, k := range []struct{ group, version, kind, plural, scope string }{
		{"cert-manager.io", "v1", "Issuer", "issuers", "Namespaced"},
		{"cert-manager.io", "v1", "Certificate", "certificates", "Namespaced"},
		{"policy.cert-manager.io", "v1alpha1", "CertificateRequestPolicy", "certificaterequestpolicies", "Cluster"},
	} {
		definition := fmt.Sprintf(`{"metadata": {"name": "%[4]s.%[1]s"}, "spec": {"group": %[1]q, "scope": %[5]q,
			"names": {"kind": %[3]q, "plural": %[4]q}, "versions": [{"name": %[2]q, "served": true, "storage": true,
			"schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`,
			k.group, k.version, k.kind, k.plural, k.scope)
		const path = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
		if err := server.do(t.Context(), request{method: http.MethodPost, path: path, body: json.RawMessage(definition)}, nil); err != nil {
			t.Fatal(err)
		}
	}
	g.waitForCRDs()
	if err := pki.Init(g.issuers, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{pki.Nodes, pki.Proxies} {
		must(t, "kubectl", "-n", plain, "create", "secret", "generic", release+"-"+name, "--from-file=ca.crt="+filepath.Join(g.issuers, name+".crt"))
	}
}

// issue returns a new certificate, as cert-manager's csi-driver does.
func (g *guide) issue(pod *corev1.Pod, volume *corev1.CSIVolumeSource) (map[string]string, error) {
	attribute := func(name string) string {
		return strings.ReplaceAll(volume.VolumeAttributes["csi.cert-manager.io/"+name], "${POD_NAME}", pod.Name)
	}
	ca, openErr := pki.Open(g.issuers, strings.TrimPrefix(attribute("issuer-name"), release+"-"))
	lifetime, lifetimeErr := time.ParseDuration(attribute("duration"))
	if err := errors.Join(openErr, lifetimeErr); err != nil {
		return nil, err
	}
	uri := attribute("uri-sans")
	name := spiffe.Name{Node: pod.Name}
	if parts := strings.Split(uri, "/"); len(parts) == 9 {
		name = spiffe.Name{Tenant: parts[4], Fleet: parts[6], Proxy: parts[8]}
	}
	if name.URI(pki.DefaultTrustDomain).String() != uri {
		return nil, fmt.Errorf("%s identifies neither this node nor a proxy", uri)
	}
	hosts := strings.FieldsFunc(attribute("dns-names"), func(r rune) bool { return r == ',' })
	pair, err := ca.Issue(pki.Request{Who: name, Hosts: hosts, For: lifetime})
	if err != nil {
		return nil, err
	}
	return map[string]string{"tls.crt": string(pair.Certificate), "tls.key": string(pair.Key)}, nil
}
