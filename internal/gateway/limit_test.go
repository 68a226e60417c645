package gateway

import (
	"crypto/ed25519"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// shape has the dimensions of a fleet that the translator could multiply. All of its documents are
// within the limits of the schemas.
type shape struct {
	ports, listenerSets, labels                 int
	caBytes, caRefs, policies                   int
	routes, hostnames, rules, matches, backends int
	nameBytes, reservedInPath                   int
	// filter is a key of ruleFilters, and service one of serviceAnnotations.
	filter, service string
	wrongSection    bool
}

// each joins n copies of a text, in which # stands for the number of the copy.
func each(n int, text string) string {
	items := make([]string, n)
	for i := range items {
		items[i] = strings.ReplaceAll(text, "#", fmt.Sprint(i))
	}
	return strings.Join(items, ",")
}

// ruleFilters has the filters of a rule, and those of each of its backends.
var ruleFilters = map[string][2]string{
	"none":    {},
	"missing": {"{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: missing}}"},
	"mirrors": {each(15, "{type: RequestMirror, requestMirror: {backendRef: {name: m#, port: 80}}}"), "{type: CORS, cors: {}}"},
	"cors":    {"{type: CORS, cors: {allowOrigins: [" + each(64, "'https://*.#.example.com'") + "]}}", "{type: URLRewrite, urlRewrite: {}}"},
	"removed": {
		"{type: RequestHeaderModifier, requestHeaderModifier: {set: [" + each(8, "{name: h#, value: '"+strings.Repeat("%", 4096)+"'}") + "]}}",
		"{type: RequestHeaderModifier, requestHeaderModifier: {remove: [" + each(8, "h#") + "]}}",
	},
	"redirect": {"{type: RequestRedirect, requestRedirect: {scheme: https}}"},
}

var serviceAnnotations = map[string]string{
	"none":      "",
	"addresses": "ecp.internal/addresses: '" + each(3000, "h#:80") + "'",
	"invalid":   "ecp.internal/addresses: " + strings.Repeat("x", 200_000),
}

func testCA(tb testing.TB) string {
	tb.Helper()
	key, template := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	der, err := x509.CreateCertificate(rand.NewChaCha8([32]byte{}), template, template, key.Public(), key)
	if err != nil {
		tb.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}))
}

// documents returns the documents and their size. It adds routes only up to a megabyte.
func (s shape) documents(t *testing.T) (docs []*document.Document, size int) {
	t.Helper()
	add := func(n int, id, text string) {
		template, err := yaml.YAMLToJSON([]byte(text))
		if err != nil {
			t.Fatal(err)
		}
		for i := 0; i < n && (i == 0 || size < 1<<20 || !strings.HasPrefix(id, "HTTPRoute")); i++ {
			number := strings.NewReplacer("NUMBER", fmt.Sprint(i))
			doc, err := document.Load(number.Replace(id), []byte(number.Replace(string(template))))
			if err != nil {
				t.Fatal(err)
			}
			docs, size = append(docs, doc), size+len(doc.JSON)
		}
	}
	const group = "group: gateway.networking.k8s.io, " // Load applies no defaults
	object := func(n int, kind, name, rest string) {
		add(n, kind+"/default/"+name, fmt.Sprintf("{metadata: {namespace: default, name: %s}, %s}", name, rest))
	}
	long, ca := strings.Repeat("n", s.nameBytes), testCA(t)
	bundle, _ := json.Marshal(strings.Repeat(ca, 1+s.caBytes/len(ca)))
	caRefs := "caCertificateRefs: [" + each(max(1, s.caRefs), "{group: '', kind: ConfigMap, name: ca}") + "]"
	allowed := "allowedRoutes: {namespaces: {from: Selector, selector: {}}}"
	add(1, "Namespace/default", "{metadata: {name: default, labels: {"+each(s.labels, "l#: a")+"}}}")
	object(1, "ConfigMap", "ca", "data: {ca.crt: "+string(bundle)+"}")
	object(1, "Gateway", "edge", "spec: {allowedListeners: {namespaces: {from: All}}, tls: {frontend: {default: {validation: {"+caRefs+"}}}}, "+
		"listeners: ["+each(s.ports, "{name: "+long+"#, protocol: HTTP, port: 80#, "+allowed+"}")+"]}")
	object(s.listenerSets, "ListenerSet", "setNUMBER", "spec: {parentRef: {"+group+"name: edge}, listeners: ["+
		each(64, "{name: l#, protocol: HTTPS, port: 443, hostname: l#.sNUMBER.test, tls: {certificateRefs: [{name: cert}]}, "+allowed+"}")+"]}")
	object(s.policies, "BackendTLSPolicy", "pNUMBER",
		"spec: {targetRefs: [{group: '', kind: Service, name: "+long+"0-NUMBER}], validation: {hostname: a.test, "+caRefs+"}}")
	add(1, "Service/default/"+long+"0-0",
		"{metadata: {namespace: default, name: "+long+"0-0, annotations: {"+serviceAnnotations[s.service]+"}}}")

	parents := "{" + group + "name: edge}," + each(s.listenerSets, "{"+group+"kind: ListenerSet, name: set#}")
	if s.wrongSection {
		parents = each(32, "{"+group+"name: edge, sectionName: x#}")
	}
	var rules []string
	for i := range s.rules {
		backend := fmt.Sprintf("%s%d-#", long, i)
		if s.service != "none" {
			backend = long + "0-0"
		}
		filters := ruleFilters[s.filter]
		if i == 1 { // filters that depend on the path make the translator add routes
			filters = ruleFilters["none"]
		}
		rules = append(rules, fmt.Sprintf("{matches: [%s], filters: [%s], backendRefs: [%s]}",
			each(min(s.matches, 128/s.rules), fmt.Sprintf("{path: {value: '/NUMBER/%d/#%s'}}", i, strings.Repeat(";", s.reservedInPath))), filters[0],
			each(s.backends, "{name: "+backend+", port: 80, filters: ["+filters[1]+"]}")))
	}
	object(s.routes, "HTTPRoute", "rNUMBER", fmt.Sprintf("spec: {parentRefs: [%s], hostnames: [%s], rules: [%s]}",
		parents, each(s.hostnames, "h#.rNUMBER.test"), strings.Join(rules, ",")))
	return docs, size
}

// check translates the documents, which may be refused as too large, and reports whether they were.
// They may allocate a multiple of the limit on generated bytes, since garbage counts too.
func (s shape) check(t *testing.T, multiple int) (refused bool) {
	t.Helper()
	docs, size := s.documents(t)
	written := map[string]bool{}
	for _, doc := range docs {
		written[doc.ID] = true
	}
	var err error
	got := testkit.Allocated(func() {
		_, err = new(Translator).Translate(t.Context(), Input{Documents: docs, Environment: testEnvironment{}, Written: written})
	})
	if err != nil && !errors.Is(err, ErrTooLarge) {
		t.Fatal(err)
	}
	// The race detector makes sync.Pool drop items, so regular expressions keep allocating their buffers.
	if limit := 50*size + multiple*maxGeneratedBytes; got > limit && !short.Racing() {
		t.Errorf("%+v: %d KiB of documents allocated %d MiB, want at most %d", s, size>>10, got>>20, limit>>20)
	}
	return err != nil
}

func TestKnownMultipliers(t *testing.T) {
	short.Skip(t)
	for name, c := range map[string]struct {
		change  func(*shape)
		refused bool
	}{
		"unused backend CAs": {func(s *shape) { s.caBytes, s.caRefs, s.policies = 900_000, 8, 100 }, false},
		"used backend CAs":   {func(s *shape) { s.caBytes, s.caRefs, s.policies, s.backends = 900_000, 8, 100, 16 }, true},
		"client CAs":         {func(s *shape) { s.caBytes, s.caRefs, s.listenerSets = 900_000, 8, 1 }, true},
		"quoted annotation":  {func(s *shape) { s.service, s.routes, s.rules, s.backends = "invalid", 10, 16, 16 }, false},
		"listener names":     {func(s *shape) { s.wrongSection, s.ports, s.nameBytes, s.routes = true, 64, 240, 300 }, false},
		"namespace labels":   {func(s *shape) { s.labels, s.ports, s.routes = 5000, 64, 20 }, false},
		"removed headers":    {func(s *shape) { s.filter, s.ports, s.matches, s.backends = "removed", 4, 64, 16 }, false},
		"other spellings":    {func(s *shape) { s.filter, s.ports, s.matches, s.rules, s.reservedInPath = "redirect", 64, 64, 2, 1000 }, true},
		"many ports":         {func(s *shape) { s.ports, s.routes, s.rules = 64, 150, 16 }, false},
		"references":         {func(s *shape) { s.filter, s.listenerSets, s.rules, s.backends = "missing", 31, 16, 16 }, true},
	} {
		t.Run(name, func(t *testing.T) {
			s := shape{ports: 1, routes: 1, rules: 1, matches: 1, backends: 1, nameBytes: 1, filter: "none", service: "none"}
			if c.change(&s); s.check(t, 10) != c.refused {
				t.Errorf("want refused: %v", c.refused)
			}
		})
	}
}

// TestAllocationsFollowInputAndOutputLimit makes each dimension minimal, maximal or something between.
func TestAllocationsFollowInputAndOutputLimit(t *testing.T) {
	shapes := short.Tiers{Quick: 1, Full: 20}
	for seed := range shapes.Seeds(t) {
		random := rand.New(rand.NewPCG(seed, 0))
		size := func(least, most int) int {
			return []int{least, least, most, least + random.IntN(most-least)}[random.IntN(4)]
		}
		shape{
			ports: size(1, 64), listenerSets: size(0, 31), labels: size(0, 5000),
			caBytes: size(0, 900_000), caRefs: size(1, 8), policies: size(0, 100),
			routes: size(1, 200), hostnames: size(0, 16), rules: size(1, 16), matches: size(1, 64), backends: size(1, 16),
			nameBytes: size(1, 50), reservedInPath: size(0, 1000), wrongSection: random.IntN(8) == 0,
			filter:  sortedKeys(ruleFilters)[random.IntN(len(ruleFilters))],
			service: sortedKeys(serviceAnnotations)[random.IntN(len(serviceAnnotations))],
		}.check(t, 32) // a route of 50 bytes is first a message of over a kilobyte
	}
}
