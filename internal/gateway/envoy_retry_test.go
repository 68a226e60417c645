package gateway

import (
	"bytes"
	"testing"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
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
