//go:build full

package files_test

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// kinds are all kinds that the chart creates, with the types of the newest
// Kubernetes. Kinds that are not its own are maps.
var kinds = map[string]func() any{
	"v1/Namespace":                            func() any { return &corev1.Namespace{} },
	"v1/ConfigMap":                            func() any { return &corev1.ConfigMap{} },
	"v1/Secret":                               func() any { return &corev1.Secret{} },
	"v1/Service":                              func() any { return &corev1.Service{} },
	"v1/ServiceAccount":                       func() any { return &corev1.ServiceAccount{} },
	"v1/Pod":                                  func() any { return &corev1.Pod{} },
	"apps/v1/StatefulSet":                     func() any { return &appsv1.StatefulSet{} },
	"apps/v1/Deployment":                      func() any { return &appsv1.Deployment{} },
	"batch/v1/Job":                            func() any { return &batchv1.Job{} },
	"autoscaling/v2/HorizontalPodAutoscaler":  func() any { return &autoscalingv2.HorizontalPodAutoscaler{} },
	"networking.k8s.io/v1/NetworkPolicy":      func() any { return &networkingv1.NetworkPolicy{} },
	"networking.k8s.io/v1/Ingress":            func() any { return &networkingv1.Ingress{} },
	"policy/v1/PodDisruptionBudget":           func() any { return &policyv1.PodDisruptionBudget{} },
	"monitoring.coreos.com/v1/ServiceMonitor": func() any { return &map[string]any{} },
	"monitoring.coreos.com/v1/PrometheusRule": func() any { return &map[string]any{} },
	"gateway.networking.k8s.io/v1/HTTPRoute":  func() any { return &map[string]any{} },

	"gateway.networking.k8s.io/v1/GatewayClass":       func() any { return &map[string]any{} },
	"rbac.authorization.k8s.io/v1/Role":               func() any { return &rbacv1.Role{} },
	"rbac.authorization.k8s.io/v1/RoleBinding":        func() any { return &rbacv1.RoleBinding{} },
	"rbac.authorization.k8s.io/v1/ClusterRole":        func() any { return &rbacv1.ClusterRole{} },
	"rbac.authorization.k8s.io/v1/ClusterRoleBinding": func() any { return &rbacv1.ClusterRoleBinding{} },
}

// objects are the objects of one installation, by kind and name.
type objects map[string]any

// decode reads the documents of a file strictly: it refuses unknown fields,
// duplicate keys and duplicate objects.
func decode(t *testing.T, text string) objects {
	t.Helper()
	found := objects{}
	for part := range strings.SplitSeq("\n"+text, "\n---\n") {
		var head struct {
			APIVersion string `json:"apiVersion"`
			Kind       string `json:"kind"`
			Metadata   struct {
				Name string `json:"name"`
			} `json:"metadata"`
		}
		if err := yaml.Unmarshal([]byte(part), &head); err != nil {
			t.Fatalf("%v\n%s", err, part)
		}
		if head.Kind == "" {
			continue // only a comment
		}
		made, ok := kinds[head.APIVersion+"/"+head.Kind]
		if !ok {
			t.Fatalf("%s %s has an unknown kind", head.APIVersion, head.Kind)
		}
		object, name := made(), head.Kind+"/"+head.Metadata.Name
		if err := yaml.UnmarshalStrict([]byte(part), object); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		if found[name] != nil {
			t.Errorf("%s exists twice", name)
		}
		found[name] = object
	}
	return found
}

// each calls do for all objects of a type.
func each[T any](all objects, do func(name string, object *T)) {
	for name, object := range all {
		if o, ok := object.(*T); ok {
			do(name, o)
		}
	}
}

// only returns the object with this kind and name.
func only[T any](t *testing.T, all objects, name string) *T {
	t.Helper()
	o, ok := all[name].(*T)
	if !ok {
		t.Fatalf("there is no %s", name)
	}
	return o
}

// helm returns the path of Helm, which make builds if it is missing.
var helm = sync.OnceValues(func() (string, error) {
	paths, err := local.Make(context.Background(), "helm")
	if err != nil {
		return "", err
	}
	return paths[0], nil
})

const chart = "helm/envoy-control"

// render renders the chart with a file of values and more values, NAME=VALUE.
func render(t *testing.T, values string, set ...string) objects {
	t.Helper()
	return decode(t, manifests(t, values, set...))
}

// manifests is like render, and returns the text.
func manifests(t *testing.T, values string, set ...string) string {
	t.Helper()
	path, err := helm()
	if err != nil {
		t.Fatalf("build Helm: %v", err)
	}
	args := []string{"template", "envoy-control", chart, "--namespace", "envoy-control", "--kube-version", "1.30", "--values", values}
	for _, s := range set {
		args = append(args, "--set", s)
	}
	out, err := exec.Command(path, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return string(out)
}

// renderedCases caches the manifests of each values file, which many tests read.
var renderedCases sync.Map

// forEachCase runs a test for each file of values, with the rendered chart.
func forEachCase(t *testing.T, test func(t *testing.T, all objects)) {
	t.Helper()
	files, err := filepath.Glob(helmCases + "*.yaml")
	if err != nil || len(files) < 4 {
		t.Fatalf("%v, %v", files, err)
	}
	for _, file := range append(files, "helm/plain.yaml", gatewayValues) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			text, ok := renderedCases.Load(file)
			if !ok {
				text = manifests(t, file)
				renderedCases.Store(file, text)
			}
			test(t, decode(t, text.(string)))
		})
	}
}

// nodes returns the StatefulSet of the nodes and its container.
func nodes(t *testing.T, all objects) (*appsv1.StatefulSet, *corev1.Container) {
	t.Helper()
	var found []*appsv1.StatefulSet
	each(all, func(_ string, s *appsv1.StatefulSet) {
		if s.Labels["app.kubernetes.io/component"] == "node" {
			found = append(found, s)
		}
	})
	if len(found) != 1 || len(found[0].Spec.Template.Spec.Containers) != 1 {
		t.Fatalf("%d StatefulSets of nodes", len(found))
	}
	return found[0], &found[0].Spec.Template.Spec.Containers[0]
}

// pods returns all pod templates, by the name of the object that creates the
// pods.
func pods(all objects) map[string]*corev1.PodTemplateSpec {
	out := map[string]*corev1.PodTemplateSpec{}
	each(all, func(name string, o *appsv1.StatefulSet) { out[name] = &o.Spec.Template })
	each(all, func(name string, o *appsv1.Deployment) { out[name] = &o.Spec.Template })
	each(all, func(name string, o *batchv1.Job) { out[name] = &o.Spec.Template })
	each(all, func(name string, o *corev1.Pod) {
		out[name] = &corev1.PodTemplateSpec{ObjectMeta: o.ObjectMeta, Spec: o.Spec}
	})
	return out
}

// containers returns all containers of a pod, with its init containers.
func containers(pod *corev1.PodTemplateSpec) []corev1.Container {
	return slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers)
}

// podEnvironment returns the environment of a node's container, without the secret.
func podEnvironment(t *testing.T, all objects, pod string) map[string]string {
	t.Helper()
	set, c := nodes(t, all)
	env := map[string]string{}
	for _, from := range c.EnvFrom {
		if from.ConfigMapRef != nil {
			env = with(env, only[corev1.ConfigMap](t, all, "ConfigMap/"+from.ConfigMapRef.Name).Data)
		}
	}
	fields := map[string]string{"metadata.name": pod, "metadata.namespace": set.Namespace}
	for _, v := range c.Env {
		value := v.Value
		if v.ValueFrom != nil && v.ValueFrom.FieldRef != nil {
			value = fields[v.ValueFrom.FieldRef.FieldPath]
		}
		for name, earlier := range env {
			value = strings.ReplaceAll(value, "$("+name+")", earlier)
		}
		env[v.Name] = value
	}
	return env
}

func podName(s *appsv1.StatefulSet, ordinal int) string { return fmt.Sprintf("%s-%d", s.Name, ordinal) }
