package gateway

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

func TestRetryHeaderIsOmittedWhereItDoesNotFit(t *testing.T) {
	docs := httpsSites(t, 3)
	for _, doc := range docs {
		doc.Object.SetLabels(map[string]string{wire.LabelExpose: "site"})
	}
	docs = append(docs, admit(t, `
kind: HTTPRoute
metadata: {name: own}
spec:
  parentRefs: [{kind: ListenerSet, name: site-00001}]
  rules: [{matches: [{path: {value: /own}}], backendRefs: [{name: own, port: 80}]}]`)...)

	// generate returns the number of headers, and the bytes that are charged, if some are used already.
	generate := func(used int) (headers, size int) {
		translator := &Translator{}
		b := newBuilder(t.Context(), Input{Documents: docs, Environment: testEnvironment{}})
		b.regexes, b.expansions = &translator.regexes, &translator.ingresses
		translator.regexes.begin()
		translator.routes.begin()
		translator.resources.begin()
		if err := b.build(); err != nil {
			t.Fatal(err)
		}
		g := newGenerator(b, translator)
		g.size = used
		if err := g.generate(); err != nil {
			t.Fatal(err)
		}
		for _, table := range g.retryTables {
			body := table.resource.Body
			headers += bytes.Count(body, []byte(generated.RetryReads))
			var decoded routev3.RouteConfiguration
			if err := proto.Unmarshal(body, &decoded); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(table.resource.Hash, fsm.ResourceHash(encoded.Marshal(&decoded), nil, 0)) {
				t.Errorf("an export of %s would have another hash", decoded.Name)
			}
		}
		return headers, g.size
	}
	_, size := generate(0)
	for room, want := range map[int]int{0: 0, 100: 1, 1000: 3} {
		if got, _ := generate(maxGeneratedBytes - size - room); got != want {
			t.Errorf("with room for %d bytes, %d sites retry, want %d", room, got, want)
		}
	}
}

func TestReadsAreRetriedByPolicyWherePossible(t *testing.T) {
	const site = `
kind: Gateway
metadata: {name: edge}
spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: Backend
metadata: {name: app}
spec: {endpoints: [{ip: {address: 10.0.0.5, port: 80}}]}`
	const (
		address = "{group: gateway.envoyproxy.io, kind: Backend, name: app}"
		service = "{name: app, port: 80}"
		ofSite  = wire.LabelExpose + ": site"
	)
	route := func(name, labels, backend string) string {
		return fmt.Sprintf(`
---
kind: HTTPRoute
metadata: {name: %[1]s, labels: {%[2]s}}
spec:
  parentRefs: [{name: edge}]
  rules: [{matches: [{path: {value: /%[1]s}}], backendRefs: [%[3]s]}]`, name, labels, backend)
	}
	withHeader := func(name string) string {
		const filter = "%s], filters: [{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: %s, value: unavailable}]}}"
		return route("a", ofSite, fmt.Sprintf(filter, address, name))
	}
	for name, c := range map[string]struct {
		routes, retryOn string
		headers         int
	}{
		"one address":     {route("a", ofSite, address), "reset", 0},
		"failover":        {route("a", ofSite, address) + route("b", ofSite, service), connectionFailures, 1},
		"a foreign route": {route("a", ofSite, address) + route("b", "", address), "", 1},
		"gRPC retries":    {withHeader("X-Envoy-Retry-Grpc-On"), "", 1},
		"another header":  {withHeader("X-Other"), "reset", 0},
		"no site":         {route("a", "", address), "", 0},
	} {
		result, err := new(Translator).Translate(t.Context(), Input{Documents: admit(t, site+c.routes), Environment: testEnvironment{}})
		if err != nil {
			t.Fatal(err)
		}
		isTable := func(r *fsmpb.Resource) bool { return r.TypeUrl == fsm.TypeRoute }
		body := result.Resources[slices.IndexFunc(result.Resources, isTable)].Body
		var table routev3.RouteConfiguration
		if err := proto.Unmarshal(body, &table); err != nil {
			t.Fatal(err)
		}
		retryOn := table.VirtualHosts[0].GetRetryPolicy().GetRetryOn()
		headers := bytes.Count(body, []byte(generated.RetryReads))
		if retryOn != c.retryOn || headers != c.headers {
			t.Errorf("%s: got the policy %q and %d headers, want %q and %d", name, retryOn, headers, c.retryOn, c.headers)
		}
		if !bytes.Equal(body, encoded.Marshal(&table)) {
			t.Errorf("%s: an export would have another hash", name)
		}
	}
}
