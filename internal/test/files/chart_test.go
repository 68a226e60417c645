//go:build full

package files_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/pki"
)

// TestChartPodsAreRestricted: every pod meets the restricted pod security
// standard, writes only to its volumes and has no Kubernetes token, unless
// its service account is granted a role.
func TestChartPodsAreRestricted(t *testing.T) {
	forEachCase(t, func(t *testing.T, all objects) {
		bound := map[string]bool{}
		each(all, func(_ string, b *rbacv1.ClusterRoleBinding) { bound[b.Subjects[0].Name] = true })
		each(all, func(_ string, b *rbacv1.RoleBinding) { bound[b.Subjects[0].Name] = true })
		for name, pod := range pods(all) {
			s := pod.Spec.SecurityContext
			if s == nil || s.RunAsNonRoot == nil || !*s.RunAsNonRoot || s.RunAsUser != nil && *s.RunAsUser == 0 ||
				s.SeccompProfile == nil || s.SeccompProfile.Type != corev1.SeccompProfileTypeRuntimeDefault {
				t.Errorf("%s: the pod may run as root, or use any system call: %+v", name, s)
			}
			want := bound[pod.Spec.ServiceAccountName]
			if mounted := pod.Spec.AutomountServiceAccountToken; mounted == nil || *mounted != want {
				t.Errorf("%s: automountServiceAccountToken is not %t", name, want)
			}
			if pod.Spec.HostNetwork || pod.Spec.HostPID || pod.Spec.HostIPC {
				t.Errorf("%s is in the host's namespaces", name)
			}
			for _, v := range pod.Spec.Volumes {
				if v.HostPath != nil {
					t.Errorf("%s mounts the host's %s", name, v.HostPath.Path)
				}
			}
			for _, c := range containers(pod) {
				s := c.SecurityContext
				if s == nil || s.AllowPrivilegeEscalation == nil || *s.AllowPrivilegeEscalation || s.ReadOnlyRootFilesystem == nil ||
					!*s.ReadOnlyRootFilesystem || s.Capabilities == nil || !slices.Equal(s.Capabilities.Drop, []corev1.Capability{"ALL"}) {
					t.Errorf("%s: %s: %+v", name, c.Name, s)
				}
				if strings.HasSuffix(c.Image, ":latest") || !strings.ContainsAny(c.Image, ":@") {
					t.Errorf("%s: %s: the image %s has no fixed version", name, c.Name, c.Image)
				}
			}
		}
	})
}

// TestChartMemoryLimits: GOMEMLIMIT is nine tenths of the memory limit.
func TestChartMemoryLimits(t *testing.T) {
	for file, want := range map[string]string{"default": "1843MiB", "everything": "5529MiB"} {
		all := render(t, helmCases+file+".yaml")
		set, _ := nodes(t, all)
		if got := podEnvironment(t, all, podName(set, 0))["GOMEMLIMIT"]; got != want {
			t.Errorf("%s: GOMEMLIMIT is %s, want %s", file, got, want)
		}
	}
}

func TestChartSpreadsNodesByRegionLabel(t *testing.T) {
	const region, zone, host = "topology.kubernetes.io/region", "topology.kubernetes.io/zone", "kubernetes.io/hostname"
	for value, want := range map[string][]string{
		"regionLabel=" + region: {region, zone, host},
		"regionLabel=" + zone:   {zone, host},
		"region=eu":             {zone, host},
	} {
		set, _ := nodes(t, render(t, helmCases+"default.yaml", value))
		var keys []string
		for _, c := range set.Spec.Template.Spec.TopologySpreadConstraints {
			keys = append(keys, c.TopologyKey)
		}
		if !slices.Equal(keys, want) {
			t.Errorf("%s: the pods are spread by %v, want %v", value, keys, want)
		}
	}
}

// TestChartScales: the autoscaler keeps 3 to 20 pods, uses the wanted metrics and
// scales down slowly. With it, the StatefulSet does not set the number of pods.
func TestChartScales(t *testing.T) {
	all := render(t, helmCases+"default.yaml")
	set, c := nodes(t, all)
	if set.Spec.Replicas != nil {
		t.Errorf("the StatefulSet asks for %d pods although there is an autoscaler", *set.Spec.Replicas)
	}
	hpa := only[autoscalingv2.HorizontalPodAutoscaler](t, all, "HorizontalPodAutoscaler/envoy-control-hpa").Spec
	if hpa.ScaleTargetRef.Kind != "StatefulSet" || hpa.ScaleTargetRef.Name != set.Name || *hpa.MinReplicas != 3 || hpa.MaxReplicas != 20 {
		t.Errorf("the autoscaler has %v to %d of %+v", *hpa.MinReplicas, hpa.MaxReplicas, hpa.ScaleTargetRef)
	}
	down := hpa.Behavior.ScaleDown
	if len(down.Policies) != 1 || down.Policies[0].Type != autoscalingv2.PodsScalingPolicy || down.Policies[0].Value != 1 || down.Policies[0].PeriodSeconds < 120 {
		t.Errorf("the autoscaler scales down by %+v", down.Policies)
	}
	if _, ok := c.Resources.Requests[corev1.ResourceCPU]; !ok {
		t.Error("the nodes request no CPU, so there is no CPU percentage")
	}
	want := []string{"cpu", "ecp_xds_streams", "http_requests_per_second"}
	if got := triggers(hpa.Metrics); !slices.Equal(got, want) {
		t.Errorf("the autoscaler uses %v, want %v", got, want)
	}
	everything := render(t, helmCases+"everything.yaml")
	hpa = only[autoscalingv2.HorizontalPodAutoscaler](t, everything, "HorizontalPodAutoscaler/envoy-control-hpa").Spec
	if got := triggers(hpa.Metrics); !slices.Contains(got, "memory") {
		t.Errorf("the autoscaler must use memory, it uses %v", got)
	}
	fixed := render(t, helmCases+"five.yaml")
	if set, _ := nodes(t, fixed); set.Spec.Replicas == nil || *set.Spec.Replicas != 7 || fixed["HorizontalPodAutoscaler/envoy-control-hpa"] != nil {
		t.Error("without the autoscaler there must be 7 pods")
	}
}

func triggers(metrics []autoscalingv2.MetricSpec) []string {
	var out []string
	for _, m := range metrics {
		if m.Resource != nil {
			out = append(out, string(m.Resource.Name))
		}
		if m.Pods != nil {
			out = append(out, m.Pods.Metric.Name)
		}
	}
	slices.Sort(out)
	return out
}

// TestChartAdapterMakesTheMetrics: the adapter provides the metrics of the
// autoscaler, from metrics that the nodes have.
func TestChartAdapterMakesTheMetrics(t *testing.T) {
	all := render(t, helmCases+"default.yaml")
	var config struct {
		Rules []struct {
			SeriesQuery, MetricsQuery string
			Resources                 struct {
				Overrides map[string]struct{ Resource string }
			}
			Name struct{ As string }
		}
	}
	text := only[corev1.ConfigMap](t, all, "ConfigMap/envoy-control-adapter-rules").Data["config.yaml"]
	if err := yaml.UnmarshalStrict([]byte(text), &config); err != nil {
		t.Fatal(err)
	}
	sources, err := exec.Command("grep", "-rhoE", `"(http|ecp)_[a-z_]+"`, "--include=metrics.go", "../api", "../xds").Output()
	if err != nil {
		t.Fatal(err)
	}
	var made []string
	for _, rule := range config.Rules {
		made = append(made, rule.Name.As)
		series, _, _ := strings.Cut(rule.SeriesQuery, "{")
		if !strings.Contains(string(sources), `"`+series+`"`) {
			t.Errorf("the nodes have no metric %s", series)
		}
		if rule.Resources.Overrides["instance"].Resource != "pod" || rule.Resources.Overrides["namespace"].Resource != "namespace" ||
			!strings.Contains(rule.MetricsQuery, "by (<<.GroupBy>>)") {
			t.Errorf("%s is not grouped by pod: %+v", series, rule)
		}
	}
	for _, name := range triggers(only[autoscalingv2.HorizontalPodAutoscaler](t, all, "HorizontalPodAutoscaler/envoy-control-hpa").Spec.Metrics) {
		if name != "cpu" && !slices.Contains(made, name) {
			t.Errorf("no rule provides %s", name)
		}
	}
}

func TestChartRetriesHooks(t *testing.T) {
	for _, want := range []bool{false, true} {
		all := render(t, helmCases+"default.yaml", fmt.Sprintf("networkPolicy.retryHooks=%t", want))
		args := only[batchv1.Job](t, all, "Job/envoy-control-voters").Spec.Template.Spec.Containers[0].Args
		if !slices.Contains(args, "--timeout=30s") {
			t.Errorf("with retryHooks=%t, the voters hook has the arguments %v", want, args)
		}
		policy := only[corev1.Pod](t, all, "Pod/envoy-control-test").Spec.RestartPolicy
		if (policy == corev1.RestartPolicyOnFailure) != want {
			t.Errorf("with retryHooks=%t, the test pod has the restart policy %s", want, policy)
		}
	}
}

// TestChartLowersVoters: before an upgrade to three voters, a hook takes the
// votes of the other pods. The image has the commands that it runs.
func TestChartLowersVoters(t *testing.T) {
	all := render(t, helmCases+"default.yaml")
	job := only[batchv1.Job](t, all, "Job/envoy-control-voters")
	if hook := job.Annotations["helm.sh/hook"]; !strings.Contains(hook, "pre-upgrade") {
		t.Errorf("the hook is %q", hook)
	}
	pod := job.Spec.Template.Spec
	args := pod.Containers[0].Args
	if got := args[len(args)-2:]; !slices.Equal(got, []string{"envoy-control-3", "envoy-control-4"}) {
		t.Errorf("the hook demotes %v", got)
	}
	open := only[batchv1.Job](t, render(t, helmCases+"little.yaml", "config.INSECURE=true"), "Job/envoy-control-voters").Spec.Template.Spec
	if len(open.InitContainers) != 0 || strings.Contains(strings.Join(open.Containers[0].Args, " "), "token") {
		t.Errorf("there is no authentication, but the hook needs a secret for a token: %v", open.Containers[0].Args)
	}
	for name := range render(t, helmCases+"five.yaml") {
		if strings.HasPrefix(name, "Job/envoy-control-voters") {
			t.Error("five voters are the maximum, but the hook demotes some")
		}
	}

	dir := t.TempDir()
	if err := pki.Init(dir, pki.DefaultTrustDomain); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(dir, "token")
	in := func(args []string) []string {
		out := slices.Clone(args)
		for i := range out {
			out[i] = strings.ReplaceAll(out[i], "/run/token/token", file)
			out[i] = strings.ReplaceAll(out[i], "/run/authority", dir)
		}
		return out
	}
	ecpctl := filepath.Join(dir, "ecpctl")
	if out, err := exec.Command("go", "build", "-o", ecpctl, "../cmd/ecpctl").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	token := exec.Command(ecpctl, in(pod.InitContainers[0].Command[1:])...)
	token.Env = append(os.Environ(), "JWT_SECRET="+strings.Repeat("s", 64))
	if out, err := token.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	// No node answers: exit code 1. A wrong command line: 2.
	demote := exec.Command(ecpctl, append(in(args), "--timeout=10ms")...)
	if out, err := demote.CombinedOutput(); demote.ProcessState.ExitCode() != 1 {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestChartSecretsComeFromSecrets: the rendered chart contains no secret values.
func TestChartSecretsComeFromSecrets(t *testing.T) {
	secret := regexp.MustCompile(`(?i)password|secret$|access_key`)
	forEachCase(t, func(t *testing.T, all objects) {
		each(all, func(name string, _ *corev1.Secret) { t.Errorf("%s is rendered", name) })
		for name, pod := range pods(all) {
			for _, c := range containers(pod) {
				for _, v := range c.Env {
					if secret.MatchString(v.Name) && (v.ValueFrom == nil || v.ValueFrom.SecretKeyRef == nil) {
						t.Errorf("%s: %s does not come from a secret", name, v.Name)
					}
				}
			}
		}
	})
}

// TestChartPostgres: nodes write to the primary and read from the replicas, which
// copy the primary.
func TestChartPostgres(t *testing.T) {
	all := render(t, helmCases+"everything.yaml")
	set, _ := nodes(t, all)
	env := podEnvironment(t, all, podName(set, 0))
	for variable, service := range map[string]string{"DATABASE_URL": "envoy-control-postgresql", "DATABASE_READ_URL": "envoy-control-postgresql-read"} {
		only[corev1.Service](t, all, "Service/"+service)
		if want := "postgres://envoy_control@" + service + ".envoy-control.svc:5432/envoy_control?sslmode=disable"; env[variable] != want {
			t.Errorf("%s is %q, want %q", variable, env[variable], want)
		}
	}
	read := only[appsv1.StatefulSet](t, all, "StatefulSet/envoy-control-postgresql-read")
	if *read.Spec.Replicas != 2 || len(read.Spec.Template.Spec.InitContainers) != 1 {
		t.Errorf("%d read replicas", *read.Spec.Replicas)
	}
	if all := render(t, helmCases+"everything.yaml", "postgresql.readReplicas.replicaCount=0"); all["StatefulSet/envoy-control-postgresql-read"] != nil {
		t.Error("there are replicas, but the values ask for none")
	}
}
