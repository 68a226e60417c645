package controller

import (
	"bytes"
	"fmt"
	"regexp"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	validcontent "k8s.io/apimachinery/pkg/api/validate/content"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

func TestDocumentsCannotBypassNamespaces(t *testing.T) {
	for manifest, forbidden := range map[string]string{
		"Service/shop/web metadata: {annotations: {ecp.internal/addresses: '10.0.0.1:22'}}," + httpPorts:                                "10.0.0.1",
		"Service/shop/web metadata: {annotations: {ecp.internal/endpoints: 80=db/api}}," + httpPorts:                                    "db/api",
		routeTo("group: ecp.internal, kind: Cluster, name: admin"):                                                                      `"ecp.internal"`,
		"HTTPRoute/shop/web spec: {rules: [{filters: [{requestMirror: {backendRef: {group: ecp.internal, kind: Cluster, name: a}}}]}]}": `"ecp.internal"`,
		"ConfigMap/shop/ca data: {ca.crt: '-----BEGIN PRIVATE KEY-----'}":                                                               "PRIVATE",
		"ConfigMap/shop/ca data: {ca.crt: pem, password: hunter2}":                                                                      "hunter2",
	} {
		if document := put(t, newCache(t), manifest).document; bytes.Contains(document, []byte(forbidden)) {
			t.Errorf("%s gives %s", manifest, document)
		}
	}
}

func TestExternalHosts(t *testing.T) {
	hosts, err := ParseExternalHosts([]string{"Otel.example.com", "*.monitoring.svc", "10.1.0.0/16", "2001:db8::1", "*.1"})
	if err != nil {
		t.Fatal(err)
	}
	all, _ := ParseExternalHosts([]string{"*"})
	allowed := func(h ExternalHosts, collector string) bool {
		u := &unstructured.Unstructured{}
		u.SetKind(kindGateway)
		u.SetAnnotations(map[string]string{kinds.AnnotationOTLP: collector})
		h.restrict(u)
		return u.GetAnnotations()[kinds.AnnotationOTLP] == collector
	}
	for collector, want := range map[string]bool{
		"OTEL.example.com.:4317": true, "a.b.monitoring.svc:1": true, "10.1.2.3:1": true, "[::ffff:10.1.2.3]:1": true, "[2001:db8::1]:1": true,
		"monitoring.svc:1": false, "xmonitoring.svc:1": false, "otel.example.com.test:1": false, "10.2.0.1:1": false, "localhost:9901": false,
	} {
		if got := allowed(hosts, collector); got != want || allowed(ExternalHosts{}, collector) || !allowed(all, collector) {
			t.Errorf("%s: allowed is %t, want %t; an empty list must refuse it, and * allow it", collector, got, want)
		}
	}
}

func TestExternalName(t *testing.T) {
	hosts, err := ParseExternalHosts([]string{"API.Example.com.", "*.saas.example", "10.1.0.0/16", "*.1"})
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]string{
		"api.example.com": "api.example.com", "api.example.com.": "api.example.com.", "a.b.saas.example.": "a.b.saas.example.",
		"10.1.2.3": "10.1.2.3", "10.1.2.3.": "10.1.2.3",
		"saas.example": "", "api.example.com.test": "", "localhost": "", "10.2.0.1": "", "10.2.0.1.": "", "010.1.2.3": "",
	} {
		s := &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeExternalName, ExternalName: name}}
		s.Name, s.Annotations = "api", map[string]string{kinds.AnnotationAddresses: "10.0.0.1:22"}
		if o := asObject(convert(kindService, ExternalHosts{}.restrict(s.DeepCopy()))); o.document != nil {
			t.Errorf("an empty list admits %s", o.document)
		}
		o := asObject(convert(kindService, hosts.restrict(s)))
		got := decode[corev1.Service](o.document)
		if got.Spec.ExternalName != want || got.Annotations != nil || (o.document == nil) != (want == "") {
			t.Errorf("%s gives the document %s, want the name %q", name, o.document, want)
		}
		if stored, err := parseDocument(o.document); want != "" && (err != nil || !same(o, stored) || !stored.external) {
			t.Errorf("%s is read back as %+v, %v", o.document, stored, err)
		}
	}
}

// FuzzExternalHosts checks that a pattern without a wildcard or a network admits only itself.
func FuzzExternalHosts(f *testing.F) {
	f.Add("a.example.", "a.example")
	f.Add("", "")
	f.Fuzz(func(t *testing.T, pattern, host string) {
		h, err := ParseExternalHosts([]string{pattern})
		if err == nil && h.allows(host) && !strings.ContainsAny(pattern, "*/:") &&
			!strings.Contains(strings.ToLower(pattern), strings.TrimSuffix(host, ".")) {
			t.Errorf("%q admits %q", pattern, host)
		}
	})
}

func TestAddresses(t *testing.T) {
	slice := func(name, endpoints string) string {
		return "EndpointSlice/shop/" + name + " metadata: {labels: {kubernetes.io/service-name: web}}, " +
			"ports: [{name: metrics, port: 9090}, {name: http, port: 8080}], endpoints: [" + endpoints + "]"
	}
	node := func(name, ip, ready string) string {
		return fmt.Sprintf("Node/%s status: {addresses: [{type: InternalIP, address: %s}], conditions: [{type: Ready, status: '%s'}]}", name, ip, ready)
	}
	const (
		ready       = "{addresses: [10.0.0.1], nodeName: a}"
		terminating = "{addresses: [10.0.0.2], conditions: {ready: false, serving: true, terminating: true}}"
		starting    = "{addresses: [10.0.0.3], conditions: {ready: false}}"
	)
	for name, c := range map[string]struct {
		slices       []string
		policy, want string
	}{
		"ready pods only":            {[]string{slice("a", ready+","+terminating+","+starting)}, "", "[10.0.0.1:8080]"},
		"terminating as last resort": {[]string{slice("a", terminating+","+starting)}, "", "[10.0.0.2:8080]"},
		"a pod in two slices":        {[]string{slice("a", ready), slice("b", ready)}, "", "[10.0.0.1:8080]"},
		"dual stack":                 {[]string{slice("a", ready), slice("b", "{addresses: ['fd00::1']}")}, "", "[10.0.0.1:8080]"},
		"IPv6 and a hostname":        {[]string{slice("a", "{addresses: ['fd00::1']}, {addresses: [a.example]}")}, "", "[[fd00::1]:8080]"},
		"ready nodes":                {[]string{slice("a", ready)}, "Cluster", "[10.1.0.1:30080 10.1.0.2:30080]"},
		"nodes with a pod":           {[]string{slice("a", ready)}, "Local", "[10.1.0.1:30080]"},
		"no nodes without pods":      {[]string{slice("a", starting)}, "Cluster", "[]"},
	} {
		all := newCache(t, append(c.slices, node("a", "10.1.0.1", "True"), node("b", "10.1.0.2", "True"), node("c", "10.1.0.3", "False"),
			"Service/shop/web spec: {externalTrafficPolicy: '"+c.policy+"', ports: [{name: http, port: 80, protocol: TCP, nodePort: 30080}]}")...)
		l := &leader{Controller: &Controller{Config: Config{ReachNodes: c.policy != ""}, objects: all}}
		if got := fmt.Sprint(l.addresses(parseEndpointsName("shop/web:80"))); got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

// FuzzNames checks that every Gateway gets names that the nodes and the API server accept.
func FuzzNames(f *testing.F) {
	f.Add("shop", "edge", int32(80))
	f.Add(strings.Repeat("n", 63), "0.example.com", int32(65535))
	f.Add("a", strings.Repeat("long-", 50)+"x", int32(1))
	validFleet := regexp.MustCompile(`^[a-z0-9]([-a-z0-9._]{0,61}[a-z0-9])?$`)
	f.Fuzz(func(t *testing.T, namespace, name string, port int32) {
		parseEndpointsName(name)
		if validation.IsDNS1123Label(namespace) != nil || validation.IsDNS1123Subdomain(name) != nil {
			return
		}
		gateway := &object{}
		gateway.Namespace, gateway.Name = namespace, name
		service := serviceName(name)
		if !validFleet.MatchString(fleetName(gateway)) || validation.IsDNS1035Label(service) != nil || validcontent.IsLabelValue(shorten(name)) != nil {
			t.Errorf("fleet %q, Service %q, label %q", fleetName(gateway), service, shorten(name))
		}
		id, parsed := parseEndpointsName(endpointsName(namespace, service, port))
		if validation.IsValidPortNum(int(port)) == nil && (id != idOf(kindService, namespace, service) || parsed != port) {
			t.Errorf("the endpoints of %s/%s:%d are read as %s:%d", namespace, service, port, id, parsed)
		}
	})
}

// FuzzDocument checks that a document which is read back from a fleet does not count as a change.
func FuzzDocument(f *testing.F) {
	f.Add(`{"parentRefs":[{"name":"edge"}],"rules":[{"backendRefs":[{"name":"web","port":80},{"group":"ecp.internal","kind":"Cluster"}]}]}`)
	f.Add(`{"listeners":[{"tls":{"certificateRefs":[{"name":"<tls>","namespace":7},null]}}]}`)
	f.Fuzz(func(t *testing.T, spec string) {
		var u unstructured.Unstructured
		if u.UnmarshalJSON([]byte(`{"kind":"Gateway","metadata":{"namespace":"a","name":"b"},"spec":`+spec+`}`)) != nil || strings.Contains(spec, "-0") {
			return // the API server would store -0.0 as 0
		}
		o := fromGatewayAPI(kindGateway, &u)
		stored, err := parseDocument(o.document)
		if err != nil || !same(o, stored) || len(stored.refs) != len(o.refs) {
			t.Fatalf("%s is read back as %+v, %v", o.document, stored, err)
		}
		problems := map[string]string{}
		for _, ref := range o.refs {
			problems[ref.id] = spec
		}
		if marked, err := parseDocument(markSecrets(o, problems).document); err != nil || len(marked.refs) > 0 {
			t.Errorf("marking leaves %+v, %v", marked, err)
		}
	})
}

func TestGatewayKeepsOnlyThePassThroughLabel(t *testing.T) {
	o := put(t, newCache(t), "Gateway/shop/edge metadata: {labels: {team: a, ecp.internal/pass-through: 'true'}}, spec: {}")
	if !bytes.Contains(o.document, []byte(`"labels":{"ecp.internal/pass-through":"true"}`)) {
		t.Errorf("got %s", o.document)
	}
}
