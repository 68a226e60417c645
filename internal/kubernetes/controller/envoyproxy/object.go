package envoyproxy

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// crdDefaults has the supported fields that the API server fills in, with their values.
var crdDefaults = []struct {
	path, value string
	field       func(*Spec) *string
}{
	{logLevelPath, "warn", func(s *Spec) *string { return &s.LogLevel }},
	{servicePath + ".type", "LoadBalancer", func(s *Spec) *string { return (*string)(&s.Service.Type) }},
	{servicePath + ".externalTrafficPolicy", "Local", func(s *Spec) *string { return (*string)(&s.Service.ExternalTrafficPolicy) }},
}

// Object is an EnvoyProxy from the API server.
type Object struct {
	// Written has the settings that the author has chosen.
	Written Spec
	// Defaulted has the values that the CRD may have filled in. They rank below all written settings:
	// adding a label to an administrator's ClusterIP Service must not make it a public load balancer.
	Defaulted Spec
	Warnings  []string
}

// Read is like [Parse] for a whole object, including its managed fields.
func Read(u *unstructured.Unstructured, trust Trust) (o Object, _ error) {
	spec, err := json.Marshal(u.Object["spec"])
	if err != nil {
		return o, fmt.Errorf("spec: %w", err)
	}
	if o.Written, o.Warnings, err = Parse(spec, trust); err != nil {
		return o, err
	}
	for _, d := range crdDefaults {
		if written := d.field(&o.Written); *written == d.value && !wasApplied(u, d.path, d.value) {
			*written, *d.field(&o.Defaulted) = "", d.value
		}
	}
	return o, nil
}

// wasApplied reports whether a field was in a manifest, as recorded by client-side or server-side
// apply. The managed fields of other writes include the defaults, and so prove nothing.
func wasApplied(u *unstructured.Unstructured, path, value string) bool {
	find := func(text []byte, path string) any {
		var root map[string]any
		_ = json.Unmarshal(text, &root) // an unreadable record proves nothing either
		found, _, _ := unstructured.NestedFieldNoCopy(root, strings.Split(path, ".")...)
		return found
	}
	return find([]byte(u.GetAnnotations()[corev1.LastAppliedConfigAnnotation]), path) == value ||
		slices.ContainsFunc(u.GetManagedFields(), func(e metav1.ManagedFieldsEntry) bool {
			return e.Operation == metav1.ManagedFieldsOperationApply && e.FieldsV1 != nil &&
				find(e.FieldsV1.GetRawBytes(), "f:"+strings.ReplaceAll(path, ".", ".f:")) != nil
		})
}

// Overridden describes the object's defaulted values that differ from the merged settings, since its
// author may have meant them.
func (o Object) Overridden(merged Spec) (notes []string) {
	for _, d := range crdDefaults {
		if actual := *d.field(&merged); *d.field(&o.Defaulted) != "" && actual != d.value {
			notes = append(notes, fmt.Sprintf("%s stays %s, because %s is the CRD's default and was not set with `kubectl apply`",
				d.path, actual, d.value))
		}
	}
	return notes
}
