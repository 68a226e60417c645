package gateway

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// fleetWith returns a fleet of sites with some edits for the sites 1 and 2.
func fleetWith(t *testing.T, edits ...string) *splitFleet {
	t.Helper()
	f := newSplitFleet(t, splitSites)
	for _, name := range edits {
		f.put(f.edit(t, name).documents(t, 1, 2))
	}
	return f
}

// The routes of the parts match the callback, although the root's only route does not.
func TestCallbackOfSharedLoginIsInAPart(t *testing.T) {
	f := fleetWith(t, "OIDC for the Gateway by selector")
	f.put(admit(t, `
kind: HTTPRoute
metadata: {name: api}
spec:
  parentRefs: [{name: edge}]
  hostnames: [own.test]
  rules: [{matches: [{path: {value: /api}}], backendRefs: [{name: web, port: 80}]}]`))
	translateBoth(t, splittingTranslator(), f.input())
}

// Only a listener in the root makes the Gateway's policy invalid, but all sites must then fail closed.
func TestRootInvalidatesSharedPolicy(t *testing.T) {
	f := fleetWith(t, "client certificates for the Gateway", "other ports")
	f.put(admit(t, `
kind: Gateway
metadata: {name: edge}
spec:
  gatewayClassName: any
  allowedListeners: {namespaces: {from: All}}
  listeners: [{name: http, protocol: HTTP, port: 80}]
  tls:
    frontend:
      default: {}
      perPort: [{port: 8443, tls: {validation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}}]
---
kind: ClientTrafficPolicy
metadata: {name: edge}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: edge}]
  tls: {clientValidation: {caCertificateRefs: [{group: "", kind: ConfigMap, name: ca}]}}`))
	translateBoth(t, splittingTranslator(), f.input())
}

// countdownContext is cancelled after a number of checks.
type countdownContext struct {
	context.Context
	checks int
}

func (c *countdownContext) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

// A translation that is cancelled in a part or in the root leaves nothing incomplete in the cache.
func TestCancelledPartsAreNotReused(t *testing.T) {
	before := fleetWith(t).input()
	after := before
	f := fleetWith(t, "tokens", "a route on the Gateway")
	for id, doc := range f.docs {
		if !slices.ContainsFunc(before.Documents, func(d *document.Document) bool { return d.ID == id }) {
			after.Documents = append(slices.Clip(after.Documents), doc)
		}
	}
	translator := splittingTranslator()
	_, whole := translateBoth(t, translator, after)
	for checks := 0; ; checks = 4*checks + 5 {
		if _, err := translator.Translate(t.Context(), before); err != nil {
			t.Fatal(err)
		}
		_, err := translator.Translate(&countdownContext{t.Context(), checks}, after)
		if err == nil {
			return
		}
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		translator.ShareMemory(nil)
		got, err := translator.Translate(t.Context(), after)
		if err != nil || !got.wasSplit() {
			t.Fatalf("after %d checks, the next translation fails or is not split: %v", checks, err)
		}
		compareResults(t, after, got, whole)
	}
}

// Each case needs a guard that no single edit reaches.
func TestGuardsOfParts(t *testing.T) {
	challenges := func(secret string, names ...string) func(*Input, *editableEnvironment) {
		return func(_ *Input, env *editableEnvironment) { env.challenges[secret] = names }
	}
	allAreWritten := inputChanges(0, 1)["Written"]
	for name, c := range map[string]struct {
		edits []string
		input func(*Input, *editableEnvironment)
	}{
		"a challenge for another site":        {input: challenges(siteName(1), strings.ToUpper(siteHost(2)))},
		"challenges beside a site for a port": {[]string{"a site for a port"}, challenges(siteName(1), "a.test", "b.test")},
		"HTTP/3 with one certificate":         {edits: []string{"HTTP/3", "the certificate of another site"}},
		"HTTP/3 with its UDP port taken":      {edits: []string{"HTTP/3", "UDP on the HTTPS port"}},
		"a warning for a shared login":        {edits: []string{"a login for the Gateway", "passthrough"}},
		"a site that replaces a shared login": {edits: []string{"a login for the Gateway", "a password"}},
		"a login for unknown hosts": {
			[]string{"a route on the Gateway for all hosts", "a login for the route for all hosts"}, allAreWritten,
		},
		"a newer setting in a shared policy": {[]string{"upgrades for the Gateway", "a login for one path"}, allAreWritten},
		"too few certificates for a crowded port": {input: func(_ *Input, env *editableEnvironment) {
			for i := range splitSites - maxListedListeners {
				env.missingSecrets[siteName(i)] = true
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			in := fleetWith(t, c.edits...).input()
			if env, _ := in.Environment.(*editableEnvironment); c.input != nil {
				c.input(&in, env)
			}
			translateBoth(t, splittingTranslator(), in)
		})
	}
}

// The status of a BackendTLSPolicy depends on all users of its target, so that is never shared.
func TestPopularServiceWithTLS(t *testing.T) {
	f := newSplitFleet(t, maxReaders+2)
	for i := range maxReaders + 1 {
		f.put(f.edit(t, "a route to that Service").documents(t, i, 0))
	}
	f.put(f.edit(t, "a Service that most sites use").documents(t, 0, 0))
	f.put(admit(t, `
kind: BackendTLSPolicy
metadata: {name: popular}
spec:
  targetRefs: [{group: "", kind: Service, name: popular}]
  validation: {hostname: backend.test, wellKnownCACertificates: System}`))
	translateBoth(t, splittingTranslator(), f.input())
}
