//go:build full

package controller

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// An ID is KIND/NAME in the scenario's first namespace, or KIND/NAMESPACE/NAME. IDs and manifests may
// contain the variables of [scenario.expand].

const gatewayAPI = "gateway.networking.k8s.io/v1"

// apiVersions has the kinds that are not in the Gateway API.
var apiVersions = map[string]string{
	"Namespace": "v1", "Node": "v1", "Service": "v1", "Secret": "v1", "ConfigMap": "v1", "ServiceAccount": "v1", "Event": "v1",
	"ResourceQuota": "v1", "Deployment": "apps/v1", "PodDisruptionBudget": "policy/v1",
	"EndpointSlice": "discovery.k8s.io/v1", "CustomResourceDefinition": "apiextensions.k8s.io/v1",
	"SecurityPolicy": "gateway.envoyproxy.io/v1alpha1", "Backend": "gateway.envoyproxy.io/v1alpha1", "EnvoyProxy": "gateway.envoyproxy.io/v1alpha1",
	"EnvoyExtensionPolicy": "gateway.envoyproxy.io/v1alpha1", "Ingress": "networking.k8s.io/v1",
	"ClusterRole": "rbac.authorization.k8s.io/v1", "ClusterRoleBinding": "rbac.authorization.k8s.io/v1",
}

var clusterScoped = []string{"Namespace", "Node", "GatewayClass", "ClusterRole", "ClusterRoleBinding", "CustomResourceDefinition"}

func (s *scenario) expand(text string) string {
	return strings.NewReplacer("$NS", s.name, "$OTHER", s.other, "$CONTROLLER", "example.com/"+s.name).Replace(text)
}

// locate returns the URL path of an object, or that of a list if the name is empty.
func (s *scenario) locate(id string) (path, apiVersion, kind, name string) {
	parts, namespace := strings.Split(s.expand(id), "/"), s.name
	if len(parts) == 3 {
		namespace = parts[1]
	}
	kind, name, apiVersion, path = parts[0], parts[len(parts)-1], gatewayAPI, "/apis/"
	if v, ok := apiVersions[kind]; ok {
		apiVersion = v
	}
	if apiVersion == "v1" {
		path = "/api/"
	}
	if path += apiVersion; !slices.Contains(clusterScoped, kind) {
		path += "/namespaces/" + namespace
	}
	plural := strings.NewReplacer("sss", "sses", "policys", "policies", "proxys", "proxies").Replace(strings.ToLower(kind) + "s")
	return strings.TrimSuffix(path+"/"+plural+"/"+name, "/"), apiVersion, kind, name
}

// send makes an idempotent request, and repeats it if the API server is too busy.
func (s *scenario) send(method, path, mediaType, body string) (response []byte) {
	s.Helper()
	testkit.Eventually(s, "the API server", func() (err error) {
		response, err = s.kube.Do(context.Background(), method, path, mediaType, body) // also during cleanup
		if err != nil && method == http.MethodDelete && strings.Contains(err.Error(), "404 Not Found") {
			return nil
		}
		return err
	})
	return response
}

// apply creates or replaces an object. fields is the inside of a YAML flow mapping.
func (s *scenario) apply(id, fields string) {
	s.Helper()
	path, apiVersion, kind, name := s.locate(id)
	var o map[string]any
	s.ok(nil, yaml.Unmarshal([]byte("{"+s.expand(fields)+"}"), &o))
	metadata, ok := o["metadata"].(map[string]any)
	if !ok {
		metadata = map[string]any{}
	}
	o["apiVersion"], o["kind"], o["metadata"], metadata["name"] = apiVersion, kind, metadata, name
	s.send(http.MethodPatch, path+"?fieldManager=test&force=true", "application/apply-patch+yaml", string(must(json.Marshal(o))))
}

// patch applies a merge patch to an object, or to a subresource such as "/status".
func (s *scenario) patch(id, subresource, fields string) {
	s.Helper()
	path, _, _, _ := s.locate(id)
	body := must(yaml.YAMLToJSON([]byte("{" + s.expand(fields) + "}")))
	s.send(http.MethodPatch, path+subresource, "application/merge-patch+json", string(body))
}

func (s *scenario) delete(id string) {
	s.Helper()
	path, _, _, _ := s.locate(id)
	s.send(http.MethodDelete, path, "", "")
}

// object has the fields of all kinds that several tests read.
type object struct {
	metav1.ObjectMeta `json:"metadata"`

	Kind   string
	Status struct {
		gatewayv1.GatewayStatus
		gatewayv1.RouteStatus
		gatewayv1.PolicyStatus
	}
}

func get[T any](s *scenario, id string) (value T) {
	s.Helper()
	path, _, _, _ := s.locate(id)
	s.ok(nil, json.Unmarshal(s.send(http.MethodGet, path, "", ""), &value))
	return value
}

// conditions returns the controller's conditions for the current generation of an object, each on a
// line as "TYPE=STATUS REASON: MESSAGE". Those of a listener start with its name and a dot.
func (s *scenario) conditions(id string) (lines string) {
	o := get[object](s, id)
	add := func(prefix string, conditions []metav1.Condition) {
		for _, c := range conditions {
			if c.ObservedGeneration == o.Generation {
				lines += fmt.Sprintf("%s%s=%s %s: %s\n", prefix, c.Type, c.Status, c.Reason, c.Message)
			}
		}
	}
	add("", o.Status.Conditions)
	for _, listener := range o.Status.Listeners {
		add(string(listener.Name)+".", listener.Conditions)
	}
	for _, parent := range o.Status.Parents {
		if string(parent.ControllerName) == s.expand("$CONTROLLER") {
			add("", parent.Conditions)
		}
	}
	for _, ancestor := range o.Status.Ancestors {
		add("", ancestor.Conditions)
	}
	return lines
}

// wantCondition waits for a condition that starts with a text and contains the details.
func (s *scenario) wantCondition(id, start string, details ...string) {
	s.Helper()
	testkit.Eventually(s, id, func() error {
		got := s.conditions(id)
		for line := range strings.Lines(got) {
			if strings.HasPrefix(line, start) && !slices.ContainsFunc(details, func(d string) bool { return !strings.Contains(line, d) }) {
				return nil
			}
		}
		return fmt.Errorf("want %s %q, got:\n%s", start, details, got)
	})
}

// events returns the Events with a reason about an object. Its name may have a namespace.
func (s *scenario) events(name, reason string) []corev1.Event {
	end := strings.LastIndex(name, "/") + 1
	return slices.DeleteFunc(get[corev1.EventList](s, "Event/"+name[:end]).Items, func(e corev1.Event) bool {
		return e.Reason != reason || e.InvolvedObject.Name != name[end:]
	})
}

// wantEvent waits for an Event whose message contains the details.
func (s *scenario) wantEvent(name, reason string, details ...string) {
	s.Helper()
	testkit.Eventually(s, "an Event "+reason+" about "+name, func() error {
		var messages []string
		for _, e := range s.events(name, reason) {
			if !slices.ContainsFunc(details, func(d string) bool { return !strings.Contains(e.Message, d) }) {
				return nil
			}
			messages = append(messages, e.Message)
		}
		return fmt.Errorf("want %q, got %q", details, messages)
	})
}

// gateway applies the Gateway "edge", with its HTTP listener and the given ones.
func (s *scenario) gateway(listeners ...string) {
	s.Helper()
	s.apply("Gateway/edge", gatewayWith(append(listeners, listener("http", s.port, "allowedRoutes: {namespaces: {from: All}}"))...))
}

// gatewayWith binds to loopback, so that the same ports remain free on the pod network.
func gatewayWith(listeners ...string) string {
	return "metadata: {annotations: {ecp.internal/bind: 127.0.0.1}}, spec: {gatewayClassName: $NS, " +
		"allowedListeners: {namespaces: {from: All}}, listeners: [" + strings.Join(listeners, ", ") + "]}"
}

func listener(name string, port int, fields string) string {
	return fmt.Sprintf("{name: %s, protocol: HTTP, port: %d, %s}", name, port, fields)
}

func httpsListener(port int, namespace string) string {
	return fmt.Sprintf("{name: https, protocol: HTTPS, port: %d, tls: {certificateRefs: [{namespace: %s, name: site}]}}", port, namespace)
}

// route applies an HTTPRoute with one rule, for the host NAME.test. The name may have a namespace.
func (s *scenario) route(name, rule string) {
	s.Helper()
	s.apply("HTTPRoute/"+name, fmt.Sprintf("spec: {parentRefs: [{namespace: $NS, name: edge}], hostnames: [%s.test], rules: [{%s}]}",
		name[strings.LastIndex(name, "/")+1:], rule))
}

// to returns a rule for a Service, whose name may have a namespace.
func to(service string) string {
	if namespace, name, ok := strings.Cut(service, "/"); ok {
		service = name + ", namespace: " + namespace
	}
	return "backendRefs: [{port: 80, name: " + service + "}]"
}

// smallRegexes is a part of every proxy's bootstrap. The nodes cannot know about such a local limit,
// so rejectedByEnvoy reaches a proxy however strict their validation is. The limit must admit the
// expressions that the translator generates for policies.
var smallRegexes = map[string]any{"layered_runtime": map[string]any{"layers": []any{
	map[string]any{"name": "static", "static_layer": map[string]any{"re2.max_program_size.error_level": 65}},
}}}

// Fields that make a rule bad.
const (
	rejectedByEnvoy = `, matches: [{path: {type: RegularExpression, value: '/x{62}'}}]`
	refusedByNodes  = ", sessionPersistence: {sessionName: visitor}"
	invalidRegex    = ", matches: [{path: {type: RegularExpression, value: '/('}}]"
)

// grant lets a kind in the first namespace refer to a kind in the other one.
func (s *scenario) grant(name, from, to string) {
	s.Helper()
	s.apply("ReferenceGrant/$OTHER/"+name, fmt.Sprintf(
		"spec: {from: [{group: gateway.networking.k8s.io, kind: %s, namespace: $NS}], to: [{group: '', kind: %s}]}", from, to))
}

// secret applies the TLS Secret "site".
func (s *scenario) secret(namespace, certificate, key string) {
	s.Helper()
	data := must(json.Marshal(map[string][]byte{"tls.crt": []byte(certificate), "tls.key": []byte(key)}))
	s.apply("Secret/"+namespace+"/site", "type: kubernetes.io/tls, data: "+string(data))
}

// certificate applies the TLS Secret "site" with a new certificate, and returns that.
func (s *scenario) certificate(namespace, commonName string) string {
	s.Helper()
	certificate, key := selfSigned(commonName, must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)))
	s.secret(namespace, certificate, key)
	return certificate
}

func selfSigned(commonName string, key *ecdsa.PrivateKey) (certificatePEM, keyPEM string) {
	return selfSignedFor("steady.test", commonName, key)
}

func selfSignedFor(host, commonName string, key *ecdsa.PrivateKey) (certificatePEM, keyPEM string) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: commonName}, DNSNames: []string{host},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
	}
	der := must(x509.CreateCertificate(rand.Reader, template, template, key.Public(), key))
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(key))}))
}
