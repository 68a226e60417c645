package gateway

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// edit is a section of testdata/parts/edits.yaml.
type edit struct {
	name      string
	templates []*document.Document
}

func (e edit) preventsSplit() bool { return strings.HasSuffix(e.name, "(whole)") }

// documents returns the edit's documents for two sites.
func (e edit) documents(tb testing.TB, a, b int) (docs []*document.Document) {
	tb.Helper()
	names := strings.NewReplacer("site-a", siteName(a), "site-b", siteName(b))
	for _, template := range e.templates {
		doc, err := document.Load(names.Replace(template.ID), []byte(names.Replace(string(template.JSON))))
		if err != nil {
			tb.Fatal(err)
		}
		docs = append(docs, doc)
	}
	return docs
}

func siteName(i int) string { return "site-" + strconv.Itoa(i) }

func siteHost(i int) string { return siteName(i) + ".example.test" }

// splitFleet is a fleet of sites that tests edit.
type splitFleet struct {
	edits []edit
	docs  map[string]*document.Document
}

// newSplitFleet returns a Gateway with some sites, of which none has an option.
func newSplitFleet(tb testing.TB, sites int) *splitFleet {
	tb.Helper()
	text, err := os.ReadFile("testdata/parts/edits.yaml")
	if err != nil {
		tb.Fatal(err)
	}
	values := strings.NewReplacer("CERTIFICATE", strconv.Quote(testCA(tb)), "LARGE", strings.Repeat("x", 2*defaultResponseBodyBytes))
	f := &splitFleet{docs: map[string]*document.Document{}}
	for _, section := range strings.Split(values.Replace(string(text)), "\n# edit: ")[1:] {
		name, documents, _ := strings.Cut(section, "\n")
		f.edits = append(f.edits, edit{name, admit(tb, documents)})
	}
	f.put(f.edits[0].documents(tb, 0, 0))
	for i := range sites {
		f.put(f.edits[1].documents(tb, i, 0))
	}
	return f
}

func (f *splitFleet) edit(tb testing.TB, name string) edit {
	tb.Helper()
	i := slices.IndexFunc(f.edits, func(e edit) bool { return e.name == name })
	if i < 0 {
		tb.Fatalf("there is no edit %q", name)
	}
	return f.edits[i]
}

func (f *splitFleet) put(docs []*document.Document) {
	for _, doc := range docs {
		f.docs[doc.ID] = doc
	}
}

func (f *splitFleet) clone() *splitFleet { return &splitFleet{f.edits, maps.Clone(f.docs)} }

// input returns the input for a fleet with all features, whose inline sites have been chosen.
func (f *splitFleet) input() Input {
	in := Input{
		Fleet:       "edge",
		Environment: newEditableEnvironment(),
		Features:    []string{wire.FeatureDiscoveredManagers, wire.FeaturePolicies, wire.FeatureRequests},
		OIDCProviders: map[string]wire.OIDCProvider{
			"https://login.test": {AuthorizationEndpoint: "https://login.test/auth", TokenEndpoint: "https://login.test/token"},
		},
		Written: map[string]bool{},
	}
	for i := range maxInlineSites {
		in.InlineSites = append(in.InlineSites, (&listener{port: &port{portKey: portKey{"tcp", 443}}, hostname: siteHost(2 * i)}).httpsRoutesName())
	}
	slices.Sort(in.InlineSites)
	for _, id := range sortedKeys(f.docs) {
		in.Documents = append(in.Documents, f.docs[id])
	}
	return in
}

// editableEnvironment has every secret, raw cluster and raw filter until a test removes it.
type editableEnvironment struct {
	*answers
	clientID string
}

func newEditableEnvironment() *editableEnvironment {
	env := &editableEnvironment{answers: newAnswers(), clientID: "first"}
	env.thumbprint = "first"
	env.filters["raw"] = testEnvironment{}.FilterType("raw")
	return env
}

func (e *editableEnvironment) KeyedSecret(name string) *KeyedSecret {
	if e.missingSecrets[name] {
		return nil
	}
	secret := AssumeKeyedSecret(name)
	secret.ClientId = e.clientID
	return secret
}

func (r *Result) wasSplit() bool { return r.layout != nil }

// translateBoth translates an input with a translator that may split it, and fails the test unless the whole
// fleet has the same result. It returns both results.
func translateBoth(t *testing.T, translator *Translator, in Input) (got, whole *Result) {
	t.Helper()
	got, err := translator.Translate(t.Context(), in)
	whole, wholeErr := new(Translator).translate(t.Context(), in, nil)
	if fmt.Sprint(err) != fmt.Sprint(wholeErr) {
		t.Fatalf("the error is %v, but that of the whole fleet is %v", err, wholeErr)
	}
	if err == nil {
		compareResults(t, in, got, whole)
	}
	return got, whole
}

// compareResults compares everything that a result offers; see [TestPartsKnowEveryField].
func compareResults(t *testing.T, in Input, got, whole *Result) {
	t.Helper()
	compare := func(what string, got, whole any) {
		t.Helper()
		gotJSON, _ := json.Marshal(got)
		wholeJSON, _ := json.Marshal(whole)
		if !bytes.Equal(gotJSON, wholeJSON) {
			t.Fatalf("%s is\n%s\nbut the whole fleet has\n%s", what, gotJSON, wholeJSON)
		}
	}
	coverageOf := func(r *Result, id string) string {
		c, measured := r.detailsOf(id).coverage[id]
		return fmt.Sprint(c, measured)
	}
	names := func(r *Result) (all []string) {
		for _, res := range r.Resources {
			all = append(all, res.GetName())
		}
		return all
	}
	compare("the list of resources", names(got), names(whole))
	for i, res := range whole.Resources {
		if !proto.Equal(got.Resources[i], res) {
			t.Fatalf("%s differs from that of the whole fleet", res.GetName())
		}
		compare("Sources of "+res.GetName(), got.Sources(res.GetTypeUrl(), res.GetName()), whole.Sources(res.GetTypeUrl(), res.GetName()))
	}
	for _, doc := range in.Documents {
		compare("Status of "+doc.ID, got.Status(doc.ID), whole.Status(doc.ID))
		compare("coverage of "+doc.ID, coverageOf(got, doc.ID), coverageOf(whole, doc.ID))
	}
	compare("Inputs", got.Inputs, whole.Inputs)
	compare("Problems", got.Problems, whole.Problems)
	if !reflect.DeepEqual(got.Problems, whole.Problems) {
		t.Fatal("a field of Problems that has no JSON differs from that of the whole fleet")
	}
	compare("Endpoints", got.Endpoints, whole.Endpoints)
	compare("Certificates", got.Certificates, whole.Certificates)
	compare("Newer", fmt.Sprint(got.Newer), fmt.Sprint(whole.Newer))
	compare("the size", []any{got.Oversized, got.Usage, got.ExpandedBytes}, []any{whole.Oversized, whole.Usage, whole.ExpandedBytes})
	compare("exposure", fmt.Sprint(got.exposure), fmt.Sprint(whole.exposure))
	compare("history", fmt.Sprint(got.history), fmt.Sprint(whole.history))
	compare("lackedSecrets", got.lackedSecrets, whole.lackedSecrets)
}
