package envoyproxy

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"sigs.k8s.io/yaml"
)

// toJSON converts the inside of a YAML flow mapping.
func toJSON(t testing.TB, fields string) []byte {
	t.Helper()
	text, err := yaml.YAMLToJSON([]byte("{" + fields + "}"))
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func mustParse(t *testing.T, fields string) Spec {
	t.Helper()
	s, _, err := Parse(toJSON(t, fields), Administrator)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func provider(fields string) string {
	return "provider: {type: Kubernetes, kubernetes: {" + fields + "}}"
}
func deployment(fields string) string { return provider("envoyDeployment: {" + fields + "}") }
func service(fields string) string    { return provider("envoyService: {" + fields + "}") }

var everyField = "ipFamily: DualStack, concurrency: 4, logging: {level: {default: info}}, mergeType: StrategicMerge, " +
	"shutdown: {drainTimeout: 1m30s, minDrainDuration: 0s}, " + provider(`
  envoyDeployment: {replicas: 0, container: {image: "mirror.test/envoy:1", resources: {requests: {cpu: 0.5}, limits: {memory: 1Gi}}},
  pod: {labels: {a: b}, annotations: {c: d}, nodeSelector: {e: f}, affinity: {nodeAffinity: {}}, priorityClassName: high,
  topologySpreadConstraints: [{topologyKey: zone}], tolerations: [{key: edge}], imagePullSecrets: [{name: mirror}]}},
  envoyService: {type: LoadBalancer, labels: {g: h}, annotations: {i: j}, externalTrafficPolicy: Cluster,
  loadBalancerClass: example.com/lb, loadBalancerIP: 192.0.2.1, loadBalancerSourceRanges: [10.0.0.0/8]}`)

func TestEveryField(t *testing.T) {
	want := Spec{
		IPFamily: "DualStack", Concurrency: new(int32(4)), LogLevel: "info",
		DrainTimeout: new(90 * time.Second), MinDrainDuration: new(time.Duration(0)),
		Deployment: Deployment{
			Replicas: new(int32(0)), Image: "mirror.test/envoy:1",
			Resources: corev1.ResourceRequirements{
				Requests: corev1.ResourceList{"cpu": resource.MustParse("0.5")},
				Limits:   corev1.ResourceList{"memory": resource.MustParse("1Gi")},
			},
			PodLabels: map[string]string{"a": "b"}, PodAnnotations: map[string]string{"c": "d"}, NodeSelector: map[string]string{"e": "f"},
			Affinity: &corev1.Affinity{NodeAffinity: &corev1.NodeAffinity{}}, PriorityClassName: "high",
			TopologySpreadConstraints: []corev1.TopologySpreadConstraint{{TopologyKey: "zone"}},
			Tolerations:               []corev1.Toleration{{Key: "edge"}},
			ImagePullSecrets:          []corev1.LocalObjectReference{{Name: "mirror"}},
		},
		Service: Service{
			Type: "LoadBalancer", Labels: map[string]string{"g": "h"}, Annotations: map[string]string{"i": "j"},
			ExternalTrafficPolicy: "Cluster", LoadBalancerClass: "example.com/lb", LoadBalancerIP: "192.0.2.1",
			LoadBalancerSourceRanges: []string{"10.0.0.0/8"},
		},
	}
	got := mustParse(t, everyField)
	for _, s := range []Spec{got, Merge(got, Spec{}), Merge(Spec{}, got), Merge(got, got)} {
		if !reflect.DeepEqual(s, want) {
			t.Errorf("got  %+v\nwant %+v", s, want)
		}
	}
}

// privileged has the fields that only an administrator may set, by path.
var privileged = map[string]string{
	containerPath + ".image":           deployment("container: {image: other}"),
	containerPath + ".imageRepository": deployment("container: {imageRepository: 'mirror.test:5000/envoy'}"),
	podPath + ".tolerations":           deployment("pod: {tolerations: [{operator: Exists}]}"),
	podPath + ".priorityClassName":     deployment("pod: {priorityClassName: system-node-critical}"),
	podPath + ".imagePullSecrets":      deployment("pod: {imagePullSecrets: [{name: other}]}"),
	deploymentPath + ".patch":          deployment("patch: {value: {spec: {template: {spec: {serviceAccountName: admin}}}}}"),
	servicePath + ".patch":             service("patch: {type: StrategicMerge, value: {spec: {externalIPs: [192.0.2.1]}}}"),
}

func TestOnlyAdministratorsSetPrivilegedFields(t *testing.T) {
	for path, fields := range privileged {
		mustParse(t, fields)
		if _, _, err := Parse(toJSON(t, fields), GatewayOwner); err == nil || !strings.HasPrefix(err.Error(), path+": only") {
			t.Errorf("%s: got %v", path, err)
		}
	}
}

// refused has specs that nobody may write, with the parts of their errors.
var refused = map[string][]string{
	"mergeGateways: true, bootstrap: {value: x}, extraArgs: [-x]": {"spec.bootstrap: not", "spec.extraArgs: not", "spec.mergeGateways: not"},
	provider("envoyHpa: {maxReplicas: 5}, envoyDaemonSet: {}, envoyServiceAccount: {name: admin}, envoyService: {name: x}"): {
		"kubernetes.envoyHpa: not", "kubernetes.envoyDaemonSet: not", "kubernetes.envoyServiceAccount: not", "envoyService.name: not",
	},
	deployment("name: x, initContainers: [], pod: {volumes: [{name: v}], securityContext: {}}, container: {env: [], volumeMounts: []}"): {
		"envoyDeployment.name:", ".initContainers:", "pod.volumes:", "pod.securityContext:", "container.env:", "container.volumeMounts:",
	},
	"logging: {level: {default: loud, http: debug}}": {`spec.logging.level.default: "loud" is not`, "spec.logging.level.http: not"},
	"provider: {type: Host}, mergeType: Replace":     {`spec.provider.type: "Host"`, `spec.mergeType: "Replace"`},
	"Concurrency: 1, concurrency: 0, logging: []":    {"spec.Concurrency: not", "spec.concurrency: must be at least 1", "spec.logging: must be"},
	"provider.type: Kubernetes":                      {`spec["provider.type"]: not supported`},

	"shutdown: {drainTimeout: -1s, minDrainDuration: 5}":                           {"drainTimeout: \"-1s\" is not", "minDrainDuration: "},
	deployment("replicas: -1, pod: {labels: {a: 'b c'}, annotations: {'a b': c}}"): {"replicas: must", "pod.labels: ", "pod.annotations: "},
	deployment("pod: {affinity: {nodeAfinity: {}}}"):                               {`pod.affinity: unknown field "nodeAfinity"`},
	deployment("container: {image: a, imageRepository: b}"):                        {"either image or imageRepository"},
	deployment("container: {imageRepository: 'envoy:1'}"):                          {"imageRepository: must not have a tag"},
	service("loadBalancerIP: x, loadBalancerSourceRanges: [10.0.0.1]"):             {"loadBalancerIP: ", "loadBalancerSourceRanges: "},

	deployment("pod: {annotations: {container.apparmor.security.beta.kubernetes.io/envoy: unconfined}}"): {"pod.annotations: ", "AppArmor"},
	deployment("container: {resources: {claims: [], limits: {cpu: '1e999999999'}, requests: {cpu: -1}}}"): {
		"resources.claims: not", "resources.limits: cpu: ", "resources.requests: cpu: ",
	},
	deployment("container: {resources: {limits: {cpu: 1}, requests: {cpu: 2}}}"): {"the request of 2 for cpu exceeds the limit of 1"},

	deployment("patch: {type: JSONMerge, value: {}}"):                      {"patch: the type"},
	deployment("patch: {value: []}"):                                       {"patch: value must be an object"},
	deployment("patch: {value: {spec: {replicas: 3}}}"):                    {"must not change spec.replicas"},
	deployment("patch: {value: {metadata: {name: other}}}"):                {"must not change metadata.name"},
	deployment("patch: {value: {metadata: {ownerReferences: null}}}"):      {"must not change metadata.ownerReferences"},
	deployment("patch: {value: {spec: {template: {spec: {hostNet: 1}}}}}"): {`unknown field "spec.template.spec.hostNet"`},
	service("patch: {value: {spec: {$patch: replace}}}"):                   {"must not change spec.selector"},
	service("patch: {value: {spec: {ports: [{port: {}}, {port: {}}]}}}"):   {"envoyService.patch: "},
}

func TestRefusedFields(t *testing.T) {
	for fields, parts := range refused {
		_, _, err := Parse(toJSON(t, fields), Administrator)
		for _, part := range parts {
			if err == nil || !strings.Contains(err.Error(), part) {
				t.Errorf("%s: got %v, want %q", fields, err, part)
			}
		}
	}
}

func TestTelemetryIsAWarning(t *testing.T) {
	_, warnings, err := Parse(toJSON(t, "telemetry: {accessLog: {disable: true}}, bootstrap: null"), GatewayOwner)
	if err != nil || len(warnings) != 1 || !strings.Contains(warnings[0], "ecp.internal/access-log") {
		t.Errorf("got %q, %v", warnings, err)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(toJSON(f, everyField))
	for _, fields := range privileged {
		f.Add(toJSON(f, fields))
	}
	for fields := range refused {
		f.Add(toJSON(f, fields))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		trusted, _, trustedErr := Parse(text, Administrator)
		s, _, err := Parse(text, GatewayOwner)
		if err != nil {
			if _, _, again := Parse(text, GatewayOwner); again == nil || again.Error() != err.Error() {
				t.Fatalf("the error changes from %v to %v", err, again)
			}
			return
		}
		if !json.Valid(text) || trustedErr != nil || !reflect.DeepEqual(s, trusted) {
			t.Fatalf("a Gateway gets %+v, but an administrator %+v, %v", s, trusted, trustedErr)
		}
		if d := s.Deployment; d.Image+d.ImageRepository+d.PriorityClassName != "" ||
			len(d.Tolerations)+len(d.ImagePullSecrets)+len(d.patches)+len(s.Service.patches) > 0 {
			t.Fatalf("a Gateway has set a privileged field: %+v", s)
		}
	})
}
