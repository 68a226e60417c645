package document

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// trim removes the fields that Kubernetes defines but the translator does not read. Anything else,
// including unknown fields and values of the wrong type, is left for validation to report.
func trim(kind string, object map[string]any) {
	delete(object, "status")
	trimMetadata(kind, child(object, "metadata"))
	switch kind {
	case "Service":
		trimService(child(object, "spec"))
		deleteEmpty(object, "spec")
	case "Namespace":
		delete(object, "spec")
	case "ConfigMap":
		keepFields[corev1.ConfigMap](object, "metadata", "data")
		maps.DeleteFunc(child(object, "data"), func(key string, _ any) bool { return !slices.Contains(configMapKeys(), key) })
	}
}

func trimMetadata(kind string, metadata map[string]any) {
	if metadata == nil {
		return
	}
	keepFields[metav1.ObjectMeta](metadata, "name", "namespace", "labels", "annotations", "creationTimestamp")
	if namespace := metadata["namespace"]; kind == "Namespace" {
		delete(metadata, "namespace")
	} else if namespace == nil || namespace == "" {
		metadata["namespace"] = metav1.NamespaceDefault
	}
	if text, ok := metadata["creationTimestamp"].(string); ok {
		if created, err := time.Parse(time.RFC3339, text); err == nil {
			metadata["creationTimestamp"] = created.UTC().Format(time.RFC3339)
		}
	}

	labels, annotations := child(metadata, "labels"), child(metadata, "annotations")
	delete(annotations, corev1.LastAppliedConfigAnnotation)
	if isCore(kind) {
		foreign := func(key string, _ any) bool { return !strings.HasPrefix(key, kinds.OwnPrefix) }
		maps.DeleteFunc(annotations, foreign)
		if kind != "Namespace" { // listeners select namespaces by label
			maps.DeleteFunc(labels, foreign)
		}
	}
	deleteEmpty(metadata, "labels")
	deleteEmpty(metadata, "annotations")
}

func trimService(spec map[string]any) {
	keepFields[corev1.ServiceSpec](spec, "ports", "type", "externalName")
	switch spec["type"] {
	case nil, "", "ClusterIP", "NodePort", "LoadBalancer":
		delete(spec, "type")
		delete(spec, "externalName")
	}
	if spec["ports"] == nil {
		delete(spec, "ports")
	}
	for _, port := range items(spec, "ports") {
		keepFields[corev1.ServicePort](port, "name", "port", "protocol", "appProtocol")
	}
}

// keepFields deletes the JSON fields of the struct T from an object, except the named ones.
func keepFields[T any](object map[string]any, keep ...string) {
	for field := range reflect.TypeFor[T]().Fields() {
		if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "" && !slices.Contains(keep, name) {
			delete(object, name)
		}
	}
}

func deleteEmpty(object map[string]any, key string) {
	if value := child(object, key); value != nil && len(value) == 0 {
		delete(object, key)
	}
}

// child returns the object in a field, or nil if the field holds anything else.
func child(object map[string]any, key string) map[string]any {
	value, _ := object[key].(map[string]any)
	return value
}

// items returns the objects in a list field.
func items(object map[string]any, key string) []map[string]any {
	list, _ := object[key].([]any)
	var objects []map[string]any
	for _, item := range list {
		if item, ok := item.(map[string]any); ok {
			objects = append(objects, item)
		}
	}
	return objects
}
