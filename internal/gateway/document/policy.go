package document

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Extension is the decoded form of an object of one of Envoy Gateway's kinds.
type Extension[Spec any] struct {
	metav1.ObjectMeta `json:"metadata"`

	Spec Spec `json:"spec"`
}

// The supported kinds of Envoy Gateway.
type (
	// SecurityPolicy controls access to routes.
	SecurityPolicy = Extension[policyapi.SecurityPolicySpec]
	// BackendTrafficPolicy configures routes and their clusters.
	BackendTrafficPolicy = Extension[policyapi.BackendTrafficPolicySpec]
	// ClientTrafficPolicy configures listeners.
	ClientTrafficPolicy = Extension[policyapi.ClientTrafficPolicySpec]
	// HTTPRouteFilter is the target of a route's ExtensionRef filter.
	HTTPRouteFilter = Extension[policyapi.HTTPRouteFilterSpec]
	// Backend is an alternative to a Service.
	Backend = Extension[policyapi.BackendSpec]
)

// extensionFields describes the fields of Envoy Gateway's kinds that a schema lacks. Their paths are
// relative to spec, and have no list indexes.
type extensionFields struct {
	// Alternatives says what to use instead of a field.
	Alternatives map[string]string `json:"x-alternatives"`
	// IgnoredDefaults has the values that Envoy Gateway's CRDs add to objects in Kubernetes. They
	// describe what we do anyway, so they are removed. Other values are refused.
	IgnoredDefaults map[string]any `json:"x-ignored-defaults"`
	// Definitions holds YAML anchors.
	Definitions json.RawMessage `json:"x-definitions"`
}

// IsExtension reports whether a kind is one of Envoy Gateway's.
func IsExtension(kind string) bool {
	k, _ := kinds.Lookup(kind)
	return k.Group == kinds.EnvoyGatewayGroup
}

func (e *extensionFields) removeDefaults(object map[string]any) {
	for path, value := range e.IgnoredDefaults {
		removeValue(child(object, "spec"), path, value)
	}
}

func removeValue(object map[string]any, path string, value any) {
	key, rest, nested := strings.Cut(path, ".")
	if !nested {
		if found, ok := object[key]; ok && fmt.Sprint(found) == fmt.Sprint(value) {
			delete(object, key)
		}
		return
	}
	for _, item := range append(items(object, key), child(object, key)) {
		removeValue(item, rest, value)
	}
}

// refusal explains a field that the schema lacks. It may be misspelled, or exist in Envoy Gateway.
func (e *extensionFields) refusal(path, name string, known []string) string {
	path = strings.TrimPrefix(listIndex.ReplaceAllString(path, ""), "spec.")
	if value, ok := e.IgnoredDefaults[path]; ok {
		return fmt.Sprintf("%s can only be %v; %s", name, value, cmp.Or(e.Alternatives[path], "remove it"))
	}
	advice := e.Alternatives[path]
	switch {
	case advice != "":
	case len(known) == 0:
		advice = "this object must be empty"
	default:
		advice = "the supported fields here are " + strings.Join(known, ", ") +
			lint.Suggestion(lint.ClosestName(name, slices.Values(known)))
	}
	return fmt.Sprintf("%s is not supported; %s", shorten(name), advice)
}
