// Package policyapi has the specs of the supported kinds of gateway.envoyproxy.io/v1alpha1, with the
// JSON names that Envoy Gateway gives their fields. It has only the fields that we implement. The
// nodes, the Kubernetes controller and the CLI share it, so it imports only the standard library.
//
// The types are plain data. Their schemas, with defaults and limits, are in internal/gateway/document,
// where a test checks that both have the same fields.
package policyapi

import (
	"encoding/json"
	"math"
	"strconv"
	"strings"
	"time"
)

// APIVersion is the apiVersion of all five kinds.
const APIVersion = "gateway.envoyproxy.io/v1alpha1"

// Names of the kinds.
const (
	KindSecurityPolicy       = "SecurityPolicy"
	KindBackendTrafficPolicy = "BackendTrafficPolicy"
	KindClientTrafficPolicy  = "ClientTrafficPolicy"
	KindHTTPRouteFilter      = "HTTPRouteFilter"
	KindBackend              = "Backend"
)

// Targets names the objects that a policy applies to. They are in the policy's namespace.
type Targets struct {
	TargetRef       *TargetRef       `json:"targetRef,omitzero"`
	TargetRefs      []TargetRef      `json:"targetRefs,omitzero"`
	TargetSelectors []TargetSelector `json:"targetSelectors,omitzero"`
}

// Refs returns targetRef or targetRefs, which exclude each other.
func (t Targets) Refs() []TargetRef {
	if t.TargetRef != nil {
		return []TargetRef{*t.TargetRef}
	}
	return t.TargetRefs
}

// TargetRef names a Gateway, ListenerSet or route, and optionally one of its listeners or rules.
type TargetRef struct {
	Group       string `json:"group"`
	Kind        string `json:"kind"`
	Name        string `json:"name"`
	SectionName string `json:"sectionName,omitzero"`
}

// TargetSelector selects the objects of one kind by their labels.
type TargetSelector struct {
	Group            string             `json:"group,omitzero"`
	Kind             string             `json:"kind"`
	MatchLabels      map[string]string  `json:"matchLabels,omitzero"`
	MatchExpressions []LabelRequirement `json:"matchExpressions,omitzero"`
}

// LabelRequirement is a Kubernetes label selector requirement.
type LabelRequirement struct {
	Key      string   `json:"key"`
	Operator string   `json:"operator"` // In, NotIn, Exists or DoesNotExist
	Values   []string `json:"values,omitzero"`
}

// SecretRef names a Secret. An empty namespace means that of the policy.
type SecretRef struct {
	Group     string `json:"group,omitzero"`
	Kind      string `json:"kind,omitzero"`
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name"`
}

// BackendRef names a Service or a Backend. An empty namespace means that of the policy.
type BackendRef struct {
	Group     string `json:"group,omitzero"`
	Kind      string `json:"kind,omitzero"`
	Namespace string `json:"namespace,omitzero"`
	Name      string `json:"name"`
	Port      int32  `json:"port,omitzero"` // a Backend needs none
}

// LocalRef names a ConfigMap in the same namespace.
type LocalRef struct {
	Group string `json:"group"`
	Kind  string `json:"kind"`
	Name  string `json:"name"`
}

// BodyKey is the key of a ConfigMap that holds a [Body].
const BodyKey = "response.body"

// Body is the body of a response that Envoy sends itself.
type Body struct {
	Type     string    `json:"type,omitzero"` // Inline or ValueRef
	Inline   *string   `json:"inline,omitzero"`
	ValueRef *LocalRef `json:"valueRef,omitzero"`
}

// TCPKeepalive enables keepalive probes. The operating system has the defaults.
type TCPKeepalive struct {
	Probes   *uint32  `json:"probes,omitzero"`
	IdleTime Duration `json:"idleTime,omitzero"`
	Interval Duration `json:"interval,omitzero"`
}

// Duration is a duration in the Gateway API's format, such as "1m30s". It is empty if it is not set.
type Duration string

// Value returns the duration, or 0 if it is not set.
func (d Duration) Value() time.Duration {
	value, _ := time.ParseDuration(string(d)) // the schemas allow only valid ones
	return value
}

// Quantity is a size in Kubernetes' format, such as "10Mi" or "4096". It is empty if it is not set.
type Quantity string

// UnmarshalJSON accepts a string or a number.
func (q *Quantity) UnmarshalJSON(text []byte) error {
	if json.Unmarshal(text, (*json.Number)(q)) == nil {
		return nil
	}
	return json.Unmarshal(text, (*string)(q))
}

// Bytes returns the size in whole bytes, or 0 if it is not set or invalid.
func (q Quantity) Bytes() uint64 {
	number := strings.TrimRight(string(q), "kKMGi")
	units := map[string]float64{"": 1, "k": 1e3, "M": 1e6, "G": 1e9, "Ki": 1 << 10, "Mi": 1 << 20, "Gi": 1 << 30}
	value, _ := strconv.ParseFloat(number, 64)
	value *= units[string(q[len(number):])]
	if value > 0 && value < 1<<62 {
		return uint64(math.Round(value))
	}
	return 0
}
