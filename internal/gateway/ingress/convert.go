// Package ingress converts Ingresses with the annotations of ingress-nginx to Gateway API documents, and
// reports every difference in behavior.
//
// No annotation is ignored silently: [annotations] classifies each name, and one that is not applied
// gets a finding. If access control or routing cannot be reproduced, the Ingress is blocked. Its paths
// then keep their place and respond with 500, so that no other rule serves them.
//
// [Convert] is a pure function, which goroutines may call concurrently. Its findings never quote the
// text of an annotation, which may be a credential. The package does not import the translator, so that the
// translator can import it.
package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// Input is everything that a conversion depends on. Maps have keys of the form NAMESPACE/NAME.
type Input struct {
	// Gateway serves the Ingresses. Its annotations of ingress-nginx are their defaults.
	Gateway *gatewayv1.Gateway
	// ConfigMap is that of ingress-nginx, or nil.
	ConfigMap *corev1.ConfigMap
	// Ingresses have distinct names. Their order does not matter.
	Ingresses []*Ingress
	// A Service or Secret that is missing here is assumed to exist, with a note.
	Services map[string]*corev1.ServiceSpec
	Secrets  map[string]*Secret
}

// Secret has the facts about a Secret, without any confidential value.
type Secret struct {
	// Certificate means that it has a certificate and a private key. Hosts are the certificate's names.
	Certificate bool
	Hosts       []string
	// PasswordError says why the key "auth" is not a usable password file. It is empty if it is one.
	PasswordError string
}

// Effect is the severity of a [Finding].
type Effect string

// The effects, in ascending order.
const (
	// Note is a difference that loses no feature.
	Note Effect = "note"
	// Partial means that a feature is dropped.
	Partial Effect = "partial"
	// Blocked means that access control or routing cannot be reproduced.
	Blocked Effect = "blocked"
)

// Ready is the verdict for findings that are all notes.
const Ready = "ready"

// Finding is a difference from ingress-nginx.
type Finding struct {
	// Field is a path such as "spec.rules[0].host".
	Field  string `json:"field"`
	Effect Effect `json:"effect"`
	Detail string `json:"detail"`
}

// Findings are the findings about one object.
type Findings []Finding

// Verdict returns the most severe effect, or [Ready].
func (fs Findings) Verdict() string {
	for _, effect := range []Effect{Blocked, Partial} {
		if slices.ContainsFunc(fs, func(f Finding) bool { return f.Effect == effect }) {
			return string(effect)
		}
	}
	return Ready
}

// Report is the result for one Ingress.
type Report struct {
	Ingress  *Ingress
	Findings Findings
}

// Document is a generated Kubernetes object.
type Document struct {
	Object map[string]any
	// Source is the report of the Ingress that needs the document. It is nil for the Gateway's documents.
	Source *Report
}

// Result is the output of a conversion.
type Result struct {
	// Documents start with the Gateway and its policies.
	Documents []Document
	// Reports are ordered by namespace and name.
	Reports []*Report
	// Settings are the findings about the ConfigMap, whose fields start with "data", and the Gateway.
	Settings Findings
	// ExternalHosts are the sorted hosts that the documents reach by name or address.
	ExternalHosts []string
	// Probes have a URL without a scheme for each host and literal path prefix, in ascending order.
	Probes []string
}

type object = map[string]any

// converter holds the state of [Convert].
type converter struct {
	Input
	settings

	// http and https are the Gateway's listeners without a hostname.
	http, https gatewayv1.Listener

	hosts         map[string]*host
	documents     []Document
	emitted       map[string]bool
	externalHosts map[string]bool
	probes        map[string]bool
}

// Convert returns the documents that serve the Ingresses, and the differences from ingress-nginx. It
// fails only if the Gateway lacks a listener.
func Convert(in Input) (*Result, error) {
	c := &converter{
		Input: in, hosts: map[string]*host{},
		emitted: map[string]bool{}, externalHosts: map[string]bool{}, probes: map[string]bool{},
	}
	if err := c.findListeners(); err != nil {
		return nil, err
	}
	result := &Result{Settings: c.readSettings()}
	c.emitGateway()

	var sources []*source
	for _, ingress := range slices.SortedFunc(slices.Values(in.Ingresses), compareNames) {
		s := c.newSource(ingress)
		sources, result.Reports = append(sources, s), append(result.Reports, s.Report)
	}
	slices.SortStableFunc(sources, compareAges)
	hosts := c.mergeHosts(sources)
	// Any host can block an Ingress, which closes its paths on all hosts.
	for _, h := range hosts {
		c.resolveHost(h)
	}
	for _, h := range hosts {
		c.emitHost(h)
	}
	result.Documents = c.documents
	result.ExternalHosts, result.Probes = slices.Sorted(maps.Keys(c.externalHosts)), slices.Sorted(maps.Keys(c.probes))
	return result, nil
}

func compareNames(a, b *Ingress) int {
	return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
}

// compareAges puts the oldest first. An Ingress without a timestamp is yet to be created.
func compareAges(a, b *source) int {
	x, y := a.Ingress.CreationTimestamp.Time, b.Ingress.CreationTimestamp.Time
	if x.IsZero() || y.IsZero() {
		return y.Compare(x)
	}
	return x.Compare(y)
}

func itemAt(list string, i int) string { return fmt.Sprintf("%s[%d]", list, i) }
