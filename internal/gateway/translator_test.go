package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"
	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// validator is shared, because compiling the schemas is slow.
var validator = sync.OnceValue(document.NewValidator)

// admit returns the documents in a YAML text, which may omit apiVersion.
func admit(tb testing.TB, text string) (docs []*document.Document) {
	tb.Helper()
	for part := range strings.SplitSeq(text, "\n---\n") {
		var object map[string]any
		if err := yaml.Unmarshal([]byte(part), &object); err != nil {
			tb.Fatal(err)
		}
		kind, _ := kinds.Lookup(fmt.Sprint(object["kind"]))
		object["apiVersion"] = kind.APIVersion()
		raw, err := json.Marshal(object)
		doc, errs := validator().Admit(tb.Context(), raw)
		if doc == nil {
			tb.Fatalf("%s: %v %v", raw, err, errs)
		}
		docs = append(docs, doc)
	}
	return docs
}

// testEnvironment has everything that is not named "missing". Secrets named "acme" use HTTP-01.
type testEnvironment struct{}

func (testEnvironment) KeyedSecret(name string) *KeyedSecret {
	if name == "missing" {
		return nil
	}
	return AssumeKeyedSecret(name)
}

func (testEnvironment) HasSecret(name string) bool  { return name != "missing" }
func (testEnvironment) HasCluster(name string) bool { return name != "missing" }
func (testEnvironment) Thumbprint() string          { return "THUMBPRINT" }

func (testEnvironment) CertificateNames(secret string) []string { return []string{secret + ".test"} }

func (testEnvironment) ChallengeNames(secret string) []string {
	if strings.HasSuffix(secret, "acme") {
		return []string{"shop.example.com"}
	}
	return nil
}

func (testEnvironment) FilterType(name string) string {
	if name == "missing" {
		return ""
	}
	return fsm.TypePrefix + "envoy.extensions.filters.http.local_ratelimit.v3.LocalRateLimit"
}

func translate(tb testing.TB, in Input) *Result {
	tb.Helper()
	if in.Environment == nil {
		in.Environment = testEnvironment{}
	}
	r, err := new(Translator).Translate(tb.Context(), in)
	if err != nil {
		tb.Fatal(err)
	}
	return r
}

// describe returns a result as YAML.
func describe(t *testing.T, docs []*document.Document, r *Result) string {
	t.Helper()
	var resources []json.RawMessage
	for _, res := range r.Resources {
		raw, err := resource.New().JSON(res.TypeUrl, res.Body)
		if err != nil {
			t.Fatal(err)
		}
		resources = append(resources, raw)
	}
	status := map[string]any{}
	for _, doc := range docs {
		if s := r.Status(doc.ID); s != nil {
			status[doc.ID] = s
		}
	}
	text, err := yaml.Marshal(map[string]any{"resources": resources, "problems": r.Problems, "status": status})
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func eachExample(t *testing.T, f func(t *testing.T, file string, docs []*document.Document)) {
	t.Helper()
	files, _ := filepath.Glob("testdata/*.yaml")
	if len(files) == 0 {
		t.Fatal("no examples")
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			f(t, file, admit(t, string(text)))
		})
	}
}

// TestGolden pins the output. `make generate` does not update the files, because a change to them
// changes users' fleets. To fix a bug, run this test with ECP_GENERATE=1 and add a changelog entry.
func TestGolden(t *testing.T) {
	eachExample(t, func(t *testing.T, file string, docs []*document.Document) {
		testkit.Generated(t, strings.TrimSuffix(file, "yaml")+"golden", describe(t, docs, translate(t, Input{Documents: docs})))
	})
}

func TestOrderAndReplayDoNotMatter(t *testing.T) {
	eachExample(t, func(t *testing.T, _ string, docs []*document.Document) {
		first := translate(t, Input{Documents: docs})
		want := describe(t, docs, first)
		for seed := range short.Seeds(t, 10) {
			rand.New(rand.NewPCG(seed, 0)).Shuffle(len(docs), func(i, j int) { docs[i], docs[j] = docs[j], docs[i] })
			again := translate(t, Replay(docs, first.Inputs))
			sameResource := func(x, y *fsmpb.Resource) bool { return proto.Equal(x, y) }
			if describe(t, docs, again) != want || !proto.Equal(again.Inputs, first.Inputs) ||
				!slices.EqualFunc(again.Resources, first.Resources, sameResource) {
				t.Fatalf("seed %d gives another result", seed)
			}
		}
	})
}

// flakyEnvironment lacks all secrets, raw clusters or raw filters, depending on the bits of its value.
type flakyEnvironment struct {
	testEnvironment

	missing int
}

func (e flakyEnvironment) HasSecret(string) bool  { return e.missing&1 == 0 }
func (e flakyEnvironment) HasCluster(string) bool { return e.missing&2 == 0 }

func (e flakyEnvironment) FilterType(name string) string {
	if e.missing&4 != 0 {
		return ""
	}
	return e.testEnvironment.FilterType(name)
}

func TestCacheDoesNotChangeResults(t *testing.T) {
	eachExample(t, func(t *testing.T, _ string, docs []*document.Document) {
		translator := &Translator{}
		for seed := range short.Seeds(t, 200) {
			random := rand.New(rand.NewPCG(seed, 0))
			in := Input{
				Documents:           slices.DeleteFunc(slices.Clone(docs), func(*document.Document) bool { return random.IntN(6) == 0 }),
				KubernetesSemantics: random.IntN(4) == 0, Environment: flakyEnvironment{missing: random.IntN(8) & random.IntN(8)},
			}
			if random.IntN(2) == 0 {
				in.Features = []string{wire.FeatureRequests}
			}
			cached, err := translator.Translate(t.Context(), in)
			if err != nil {
				t.Fatal(err)
			}
			if !slices.EqualFunc(cached.Resources, translate(t, in).Resources, func(x, y *fsmpb.Resource) bool { return proto.Equal(x, y) }) {
				t.Fatalf("seed %d: the result depends on the previous translation", seed)
			}
		}
	})
}

// checkLikeRaw checks that a generated resource passes the validation of raw ones, and that it
// would be stored in the same way.
func checkLikeRaw(t *testing.T, res *fsmpb.Resource) {
	t.Helper()
	decoder := resource.New()
	text, err := decoder.JSON(res.TypeUrl, res.Body)
	if err != nil {
		t.Fatal(err)
	}
	raw, errs := decoder.Decode(t.Context(), "", text)
	if raw == nil {
		t.Fatalf("%s is invalid: %v", res.Name, errs)
	}
	references := func(res *fsmpb.Resource) (out []string) {
		for _, ref := range res.References {
			out = append(out, fmt.Sprint(ref.Kind, ref.Name, ref.Ours))
		}
		slices.Sort(out)
		return slices.Compact(out)
	}
	if !bytes.Equal(raw.Hash, res.Hash) || !slices.Equal(raw.Binds, res.Binds) || !slices.Equal(references(raw), references(res)) {
		t.Errorf("%s: generated %x %v %v, raw %x %v %v", res.Name, res.Hash, res.Binds, references(res), raw.Hash, raw.Binds, references(raw))
	}
}

func TestResourcesAreLikeRawOnes(t *testing.T) {
	eachExample(t, func(t *testing.T, _ string, docs []*document.Document) {
		for _, res := range translate(t, Input{Documents: docs}).Resources {
			checkLikeRaw(t, res)
		}
	})
}

const plainGateway = `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}]}}`

// sites returns a Gateway, and routes with one hostname each. It skips admission, which is slow.
func sites(tb testing.TB, n int) []*document.Document {
	tb.Helper()
	docs := admit(tb, plainGateway+`
---
{kind: HTTPRoute, metadata: {name: site-x}, spec: {parentRefs: [{name: edge}], hostnames: [site-x.example.com], rules: [{backendRefs: [{name: web, port: 80}]}]}}`)
	template := docs[1]
	docs = docs[:1]
	for i := range n {
		name := fmt.Sprintf("site-%05d", i)
		doc, err := document.Load("HTTPRoute/default/"+name, bytes.ReplaceAll(template.JSON, []byte("site-x"), []byte(name)))
		if err != nil {
			tb.Fatal(err)
		}
		docs = append(docs, doc)
	}
	return docs
}

func TestRouteChangesKeepListeners(t *testing.T) {
	listener := func(docs []*document.Document) []byte {
		resources := translate(t, Input{Documents: docs}).Resources
		return resources[slices.IndexFunc(resources, func(r *fsmpb.Resource) bool { return r.TypeUrl == fsm.TypeListener })].Body
	}
	cors := admit(t, `{kind: HTTPRoute, metadata: {name: cors}, spec: {parentRefs: [{name: edge}], rules: [{filters: [{type: CORS, cors: {}}]}]}}`)
	if !bytes.Equal(listener(sites(t, 0)), listener(append(sites(t, 3), cors...))) {
		t.Error("adding routes changed the listener")
	}
}

func TestMultiplyingInputIsRefused(t *testing.T) {
	// Each match of a route without hostnames is repeated for every site.
	matches := strings.Repeat(`{path: {value: /`+strings.Repeat("a", 1000)+`}},`, 64)
	wide := admit(t, `{kind: HTTPRoute, metadata: {name: wide}, spec: {parentRefs: [{name: edge}], rules: [{matches: [`+matches+`]}]}}`)

	var listeners, hostnames string
	for i := range 64 {
		listeners += fmt.Sprintf("{name: l%d, protocol: TLS, port: %d, tls: {mode: Passthrough}},", i, 1000+i)
	}
	for i := range 1000 {
		hostnames += fmt.Sprintf("h%d.example.com,", i)
	}
	attached := `{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, listeners: [` + listeners + `]}}`
	for i := range 4 {
		attached += fmt.Sprintf("\n---\n{kind: TLSRoute, metadata: {name: r%d}, spec: {parentRefs: [{name: edge}], hostnames: [%s], "+
			"rules: [{backendRefs: [{name: web, port: 443}]}]}}", i, hostnames)
	}
	for want, docs := range map[string][]*document.Document{"MiB": append(sites(t, 2000), wide...), "hostnames in total": admit(t, attached)} {
		_, err := new(Translator).Translate(t.Context(), Input{Documents: docs, Environment: testEnvironment{}})
		if !errors.Is(err, ErrTooLarge) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

func BenchmarkTranslate(b *testing.B) {
	for _, n := range []int{500, 5000} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			translator, in := &Translator{}, Input{Documents: sites(b, n), Environment: testEnvironment{}}
			b.ReportAllocs()
			for b.Loop() {
				if _, err := translator.Translate(b.Context(), in); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
