package envoyproxy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
)

// patch is the JSON of a strategic merge patch.
type patch = json.RawMessage

// reserved has the fields that no patch may change. The controller finds its objects by them, and
// applying replicas would undo scaling.
var reserved = []string{
	"apiVersion", "kind", "metadata.name", "metadata.namespace", "metadata.ownerReferences", "spec.selector", "spec.replicas",
}

// PatchDeployment returns a Deployment with the administrator's patches applied.
func (s Spec) PatchDeployment(d *appsv1.Deployment) (*appsv1.Deployment, error) {
	return applyAll(deploymentPath, d, s.Deployment.patches)
}

func applyAll[T any](path string, object *T, patches []patch) (_ *T, err error) {
	for _, p := range patches {
		if object, err = apply(object, p); err != nil {
			return nil, fmt.Errorf("%s.patch: %w", path, err)
		}
	}
	return object, nil
}

func apply[T any](object *T, p patch) (patched *T, err error) {
	defer func() {
		if cause := recover(); cause != nil { // strategicpatch panics on some malformed lists
			patched, err = nil, fmt.Errorf("malformed patch: %v", cause)
		}
	}()
	before, err := json.Marshal(object)
	if err != nil {
		return nil, err
	}
	after, err := strategicpatch.StrategicMergePatch(before, p, object)
	if err != nil {
		return nil, err
	}
	patched = new(T)
	var old, changed map[string]any
	if err := cmp.Or(unmarshal(after, patched), json.Unmarshal(before, &old), json.Unmarshal(after, &changed)); err != nil {
		return nil, err
	}
	for _, path := range reserved {
		a, _, _ := unstructured.NestedFieldNoCopy(old, strings.Split(path, ".")...)
		b, _, _ := unstructured.NestedFieldNoCopy(changed, strings.Split(path, ".")...)
		if !reflect.DeepEqual(a, b) {
			return nil, fmt.Errorf("must not change %s", path)
		}
	}
	return patched, nil
}

// readPatch tries a patch on an example, so that most errors are found before any Gateway uses it.
func readPatch[T any](patches *[]patch, example *T) func([]byte) error {
	type typedPatch struct {
		Type  string `json:"type"`
		Value patch  `json:"value"`
	}
	return into(new(typedPatch), func(p typedPatch) error {
		if p.Type != "" && p.Type != "StrategicMerge" {
			return fmt.Errorf("the type %q is not supported; use StrategicMerge", p.Type)
		}
		if !strings.HasPrefix(string(p.Value), "{") {
			return errors.New("value must be an object")
		}
		*patches = []patch{p.Value}
		_, err := apply(example, p.Value)
		return err
	})
}

func exampleMeta() metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: "-", Namespace: "-", OwnerReferences: []metav1.OwnerReference{{UID: "-"}}}
}

func exampleDeployment() *appsv1.Deployment {
	return &appsv1.Deployment{
		TypeMeta: metav1.TypeMeta{APIVersion: "apps/v1", Kind: "Deployment"}, ObjectMeta: exampleMeta(),
		Spec: appsv1.DeploymentSpec{
			Selector: &metav1.LabelSelector{},
			Template: corev1.PodTemplateSpec{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "envoy"}}}},
		},
	}
}

func exampleService() *corev1.Service {
	return &corev1.Service{
		TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"}, ObjectMeta: exampleMeta(),
		Spec: corev1.ServiceSpec{Selector: map[string]string{"-": "-"}, Ports: []corev1.ServicePort{{Port: 80}}},
	}
}
