package envoyproxy

import (
	"encoding/json"
	"fmt"
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestMergeKeepsTheAdministratorsSettings(t *testing.T) {
	classFields := deployment("replicas: 3, container: {image: a, resources: {limits: {cpu: 1, memory: 1Gi}}}, pod: {" +
		"nodeSelector: {pool: edge}, affinity: {nodeAffinity: {}}, topologySpreadConstraints: [{topologyKey: zone}, {topologyKey: host}]}")
	class := mustParse(t, classFields)
	got := Merge(class, mustParse(t, deployment("replicas: 0, container: {imageRepository: b, resources: {limits: {cpu: 2}}}, pod: {"+
		"nodeSelector: {disk: ssd}, affinity: {podAffinity: {}}, topologySpreadConstraints: [{topologyKey: zone, maxSkew: 2}]}")))
	want := mustParse(t, deployment("replicas: 0, container: {imageRepository: b, resources: {limits: {cpu: 2, memory: 1Gi}}}, pod: {"+
		"nodeSelector: {pool: edge, disk: ssd}, affinity: {nodeAffinity: {}, podAffinity: {}}, "+
		"topologySpreadConstraints: [{topologyKey: host}, {topologyKey: zone, maxSkew: 2}]}"))
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got  %+v\nwant %+v", got, want)
	}
	if !reflect.DeepEqual(class, mustParse(t, classFields)) {
		t.Errorf("Merge has modified its argument: %+v", class)
	}
	if Merge(class, mustParse(t, deployment("container: {resources: {requests: {cpu: 2}}}"))).Check() == nil {
		t.Error("a request above the inherited limit is accepted")
	}
}

func TestPatchesAccumulate(t *testing.T) {
	patched := func(pod string) Spec {
		return mustParse(t, deployment("patch: {value: {spec: {template: {spec: {"+pod+"}}}}}"))
	}
	d := exampleDeployment()
	d.Spec.Template.Spec.SecurityContext = &corev1.PodSecurityContext{RunAsUser: new(int64(101)), RunAsNonRoot: new(true)}
	d, err := Merge(
		patched("securityContext: {runAsUser: null}, containers: [{name: envoy, workingDir: /a}]"),
		patched("containers: [{name: envoy, workingDir: /b}, {name: sidecar}]"),
	).PatchDeployment(d)
	if err != nil {
		t.Fatal(err)
	}
	wantJSON(t, d.Spec.Template.Spec, "securityContext: {runAsNonRoot: true}, "+
		"containers: [{name: envoy, workingDir: /b, resources: {}}, {name: sidecar, resources: {}}]")
}

func wantJSON[T any](t *testing.T, got T, fields string) {
	t.Helper()
	var want T
	if err := unmarshal(toJSON(t, fields), &want); err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(got, want) {
		text, _ := json.Marshal(got)
		t.Errorf("got  %s\nwant %s", text, fields)
	}
}

func TestTuneService(t *testing.T) {
	const (
		balancer = "externalTrafficPolicy: Local, loadBalancerClass: lb, loadBalancerSourceRanges: [10.0.0.0/8], "
		ports    = "ports: [{port: 443, protocol: TCP}, {port: 443, protocol: UDP}], "
	)
	own := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Labels: map[string]string{"own": "1"}, Annotations: map[string]string{"own": "2"}},
		Spec: corev1.ServiceSpec{
			LoadBalancerIP: "192.0.2.1", Ports: []corev1.ServicePort{{Port: 443, Protocol: "TCP"}, {Port: 443, Protocol: "UDP"}},
		},
	}
	for fields, want := range map[string]string{
		service(balancer + "type: LoadBalancer, loadBalancerIP: 192.0.2.2"): ports + balancer + "type: LoadBalancer, loadBalancerIP: 192.0.2.1",
		service(balancer + "type: NodePort"):                                ports + "type: NodePort, externalTrafficPolicy: Local",
		service(balancer + "type: ClusterIP"):                               ports + "type: ClusterIP",
		service("labels: {own: x}, annotations: {own: x}"):                  ports,
		service("patch: {value: {metadata: {labels: null}}}"):               ports,
		service("patch: {value: {spec: {ports: [{port: 443, nodePort: 30443}]}}}"): "ports: " +
			"[{port: 443, protocol: TCP, nodePort: 30443}, {port: 443, protocol: UDP}]",

		"ipFamily: IPv6":            ports + "ipFamilyPolicy: SingleStack, ipFamilies: [IPv6]",
		"ipFamily: DualStack":       ports + "ipFamilyPolicy: RequireDualStack",
		"ipFamily: PreferDualStack": ports + "ipFamilyPolicy: PreferDualStack",
	} {
		got, err := mustParse(t, fields).TuneService(own)
		if err != nil {
			t.Fatal(err)
		}
		wantJSON(t, got.Spec, want)
		wantJSON(t, got.ObjectMeta, "labels: {own: '1'}, annotations: {own: '2'}")
	}
}

func TestDefaultsOfTheCRD(t *testing.T) {
	const owned = "fieldsV1: {'f:spec': {'f:provider': {'f:kubernetes': {'f:envoyService': {'f:type': {}}}}}}"
	lastApplied := func(fields string) string {
		return fmt.Sprintf("annotations: {%s: '%s'}", corev1.LastAppliedConfigAnnotation, toJSON(t, "spec: {"+service(fields)+"}"))
	}
	administrator := mustParse(t, service("type: ClusterIP"))
	for metadata, want := range map[string]corev1.ServiceType{
		"": "ClusterIP",
		"managedFields: [{operation: Update, " + owned + "}]": "ClusterIP",
		"managedFields: [{operation: Apply, fieldsV1: {}}]":   "ClusterIP",
		lastApplied("labels: {a: b}"):                         "ClusterIP",
		"managedFields: [{operation: Apply, " + owned + "}]":  "LoadBalancer",
		lastApplied("type: LoadBalancer"):                     "LoadBalancer",
	} {
		var u unstructured.Unstructured
		err := u.UnmarshalJSON(toJSON(t, "kind: EnvoyProxy, metadata: {"+metadata+"}, spec: {logging: {level: {default: warn}}, "+
			service("type: LoadBalancer, externalTrafficPolicy: Local")+"}"))
		if err != nil {
			t.Fatal(err)
		}
		o, err := Read(&u, GatewayOwner)
		got := Merge(o.Defaulted, administrator, o.Written)
		if err != nil || got.Service.Type != want || got.Service.ExternalTrafficPolicy != "Local" || got.LogLevel != "warn" {
			t.Errorf("%s: got %+v, %v", metadata, got, err)
		}
		if notes := o.Overridden(got); (len(notes) == 1) != (want == "ClusterIP") {
			t.Errorf("%s: got the notes %q", metadata, notes)
		}
	}
}
