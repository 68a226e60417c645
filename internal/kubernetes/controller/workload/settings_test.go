package workload

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/kubernetes/controller/envoyproxy"
)

// configured returns an input with the spec of an EnvoyProxy.
func configured(t *testing.T, spec string) Input {
	t.Helper()
	text, err := yaml.YAMLToJSON([]byte(spec))
	check(t, err)
	in := example()
	in.Spec, _, err = envoyproxy.Parse(text, envoyproxy.Administrator)
	check(t, err)
	return in
}

func envoyDeployment(fields string) string {
	return "provider: {kubernetes: {envoyDeployment: {" + fields + "}}}"
}

func TestSettings(t *testing.T) {
	const selector = `"labelSelector":{"matchLabels":{"app.kubernetes.io/name":"ecp-proxy","gateway.networking.k8s.io/gateway-name":"public"}}`
	resources := func(fields string) string { return envoyDeployment("container: {resources: {" + fields + "}}") }
	pod := func(fields string) string { return envoyDeployment("pod: {" + fields + "}") }
	// Each spec has parts of the resulting Deployment's JSON, or of the error.
	for spec, wanted := range map[string][]string{
		"{concurrency: 7, logging: {level: {default: debug}}}": {`"--concurrency","7","--log-level","debug"`},

		"shutdown: {minDrainDuration: 20s}":                      {`sleep 20\n`, `GracePeriodSeconds":130`},
		"shutdown: {minDrainDuration: 1500ms, drainTimeout: 1m}": {`sleep 2\n`, `GracePeriodSeconds":60`},
		"shutdown: {minDrainDuration: 30s, drainTimeout: 5s}":    {`sleep 30\n`, `GracePeriodSeconds":30`},
		"shutdown: {minDrainDuration: 0s, drainTimeout: 0s}":     {`sleep 0\n`, `GracePeriodSeconds":1,`},

		resources("requests: {memory: 64Mi}"):         {`{"limits":{"memory":"512Mi"},"requests":{"cpu":"100m","memory":"64Mi"}}`},
		resources("requests: {memory: 1Gi}"):          {`{"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","memory":"1Gi"}}`},
		resources("limits: {memory: 96Mi, cpu: 50m}"): {`"requests":{"cpu":"50m","memory":"96Mi"}`, `"--concurrency","2"`},
		resources("limits: {cpu: 3500m}"):             {`"--concurrency","4"`},

		envoyDeployment("container: {imageRepository: registry.example/envoy}"): {`"registry.example/envoy:` + envoyTag + `"`},
		envoyDeployment("container: {image: 'envoy:mine'}"):                     {`"image":"envoy:mine"`},
		envoyDeployment("container: {image: 'envoy:distroless-v1.40.2'}"):       {"has no bash"},
		envoyDeployment("container: {image: 'envoy:distroless-v1.40.2'}, patch: {value: {spec: {template: {spec: " +
			"{containers: [{name: envoy, lifecycle: {preStop: {exec: null, sleep: {seconds: 9}}}}]}}}}}"): {`"preStop":{"sleep":{"seconds":9}}`},
		envoyDeployment("patch: {value: {spec: {template: {spec: {securityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}}}}}}"): {
			`"securityContext":{"runAsNonRoot":true,"sysctls"`,
		},
		envoyDeployment("patch: {value: {spec: {template: {spec: {containers: [{name: envoy, livenessProbe: {tcpSocket: {port: 80}}}]}}}}}"): {
			`"livenessProbe":{"tcpSocket"`,
		},

		pod("topologySpreadConstraints: [{maxSkew: 2, topologyKey: zone, whenUnsatisfiable: DoNotSchedule}]"): {
			`hostname","whenUnsatisfiable":"ScheduleAnyway",` + selector, `"zone","whenUnsatisfiable":"DoNotSchedule",` + selector,
		},
		pod("nodeSelector: {a: b}, affinity: {podAffinity: {}}, tolerations: [{key: k}], priorityClassName: p, imagePullSecrets: [{name: s}]"): {
			`"nodeSelector":{"a":"b"}`, `"affinity":{"podAffinity":{}}`, `"tolerations":[{"key":"k"}]`,
			`"priorityClassName":"p"`, `"imagePullSecrets":[{"name":"s"}]`,
		},
	} {
		in := configured(t, spec)
		before := fmt.Sprint(in)
		d, err := Deployment(in)
		text, _ := json.Marshal(d)
		for _, part := range wanted {
			if !strings.Contains(fmt.Sprint(string(text), err), part) {
				t.Errorf("%s: the result lacks %s: %v", spec, part, err)
			}
		}
		if fmt.Sprint(in) != before {
			t.Errorf("%s: the input was modified", spec)
		}
	}
}

func TestReplicasAreNotApplied(t *testing.T) {
	in := configured(t, envoyDeployment("replicas: 0"))
	d, err := Deployment(in)
	check(t, err)
	if Replicas(example()) != 2 || Replicas(in) != 0 || d.Spec.Replicas != nil {
		t.Errorf("got %d by default, %d instead of 0, and %v in the Deployment", Replicas(example()), Replicas(in), d.Spec.Replicas)
	}
}

func TestInfrastructureMetadata(t *testing.T) {
	in := configured(t, envoyDeployment("pod: {labels: {tier: edge, app.kubernetes.io/name: other}}"))
	in.Infrastructure = &gatewayv1.GatewayInfrastructure{
		Labels:      map[gatewayv1.LabelKey]gatewayv1.LabelValue{"team": "shop", gatewayv1.GatewayNameLabelKey: "other"},
		Annotations: map[gatewayv1.AnnotationKey]gatewayv1.AnnotationValue{"note": "$(POD_IP)", "prometheus.io/scrape": "false"},
	}
	d, err := Deployment(in)
	check(t, err)
	pod := d.Spec.Template
	labels := map[string]string{LabelName: AppName, gatewayv1.GatewayNameLabelKey: "public", "team": "shop"}
	if !maps.Equal(d.Labels, labels) || d.Annotations["note"] != "$(POD_IP)" {
		t.Errorf("the Deployment has %v and %v", d.Labels, d.Annotations)
	}
	labels["tier"] = "edge"
	if !maps.Equal(pod.Labels, labels) || pod.Annotations["note"] != "$(POD_IP)" || pod.Annotations["prometheus.io/scrape"] != "false" {
		t.Errorf("the pods have %v and %v", pod.Labels, pod.Annotations)
	}

	secret, err := Secret(in, openCAs(t, t.TempDir()))
	check(t, err)
	if account := ServiceAccount(in); len(secret.Labels) != 1 || len(account.Labels) != 1 || secret.Annotations != nil || account.Annotations != nil {
		t.Errorf("the Secret has %v, and the ServiceAccount %v", secret.ObjectMeta, account.ObjectMeta)
	}

	in.Infrastructure.Annotations["container.apparmor.security.beta.kubernetes.io/envoy"] = "unconfined"
	if _, err := Deployment(in); err == nil || !strings.Contains(err.Error(), "spec.infrastructure.annotations") {
		t.Errorf("an AppArmor annotation: got %v", err)
	}
}
