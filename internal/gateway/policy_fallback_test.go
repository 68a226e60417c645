package gateway

import (
	"crypto/sha256"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/revision"
)

// Package revision reads the translator's output, so it is tested against that.
func TestNewAccessRulesAreNoticed(t *testing.T) {
	const fleet = `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any,
  listeners: [{name: http, protocol: HTTP, port: 80}, {name: tcp, protocol: TCP, port: 5432}]}}
---
{kind: Gateway, metadata: {name: inner, labels: {hops: none}}, spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 81}]}}
---
{kind: HTTPRoute, metadata: {name: shop, labels: {web: open}}, spec: {parentRefs: [{name: edge}], hostnames: [shop.test],
  rules: [{backendRefs: [{name: shop, port: 80}]}]}}
---
{kind: HTTPRoute, metadata: {name: wiki}, spec: {parentRefs: [{name: inner}], rules: [{backendRefs: [{name: wiki, port: 80}]},
  {name: status, matches: [{path: {value: /status}}], backendRefs: [{name: status, port: 80}]}]}}
---
{kind: TCPRoute, metadata: {name: db, labels: {db: open}}, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: db, port: 80}]}]}}
---
{kind: SecurityPolicy, metadata: {name: staff}, spec: {authorization: {defaultAction: Deny},
  targetRef: {group: gateway.networking.k8s.io, kind: Gateway, name: inner},
  targetSelectors: [{kind: HTTPRoute, matchLabels: {web: staff}}, {kind: TCPRoute, matchLabels: {db: staff}}]}}
---
{kind: SecurityPolicy, metadata: {name: held, annotations: {ecp.internal/invalid: held}}, spec: {
  targetSelectors: [{kind: HTTPRoute, matchLabels: {web: held}}, {kind: TCPRoute, matchLabels: {db: held}}]}}
---
{kind: ClientTrafficPolicy, metadata: {name: hops}, spec: {clientIPDetection: {xForwardedFor: {numTrustedHops: 1}},
  targetSelectors: [{kind: Gateway, matchLabels: {hops: one}}]}}
---
{kind: ClientTrafficPolicy, metadata: {name: tuning}, spec: {connection: {bufferLimit: 64Ki}, targetSelectors: [{kind: Gateway, matchLabels: {a: b}}]}}`
	const optOut = `
---
{kind: SecurityPolicy, metadata: {name: status}, spec: {targetRef: {group: gateway.networking.k8s.io, kind: HTTPRoute, name: wiki, sectionName: status}}}`
	revisionOf := func(text string) *fsm.Revision {
		docs := admit(t, text)
		resources := slices.Clone(translate(t, Input{Documents: docs}).Resources)
		for _, doc := range docs {
			hash := sha256.Sum256(doc.JSON)
			resources = append(resources, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: doc.ID, Body: doc.JSON, Hash: hash[:]})
		}
		return fsm.NewRevision(&fsmpb.Revision{}, resources)
	}
	stable := revisionOf(fleet + optOut)
	var fallbacks revision.Fallbacks
	for _, c := range []struct {
		old, text string
		want      bool
	}{
		{"defaultAction: Deny", "defaultAction: Allow", true},
		{"web: open", "web: staff", true},
		{"web: open", "web: held", true},
		{"db: open", "db: staff", true},
		{"db: open", "db: held", true},
		{"[{name: edge}], hostnames", "[{name: inner}], hostnames", true},
		{optOut, "", true},
		{"value: /status", "value: /status/public", true},
		{"numTrustedHops: 1", "numTrustedHops: 2", true},
		{"hops: none", "hops: one", true},
		{"connection: {bufferLimit: 64Ki}", "tls: {clientValidation: {caCertificateRefs: [{kind: ConfigMap, name: ca}]}}", true},
		{"64Ki", "32Ki", false},
		{"shop.test", "store.test", false},
		{"name: wiki, port", "name: new-wiki, port", false},
		{"name: db, port", "name: new-db, port", false},
	} {
		if got := fallbacks.HasNewAccessRules(revisionOf(strings.Replace(fleet+optOut, c.old, c.text, 1)), stable); got != c.want {
			t.Errorf("changing %q to %q gives %v", c.old, c.text, got)
		}
	}
}
