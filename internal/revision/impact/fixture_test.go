package impact

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/site"
)

var validator = sync.OnceValue(document.NewValidator)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func toJSON(t testing.TB, text string) []byte {
	t.Helper()
	raw, err := yaml.YAMLToJSON([]byte(text))
	must(t, err)
	return raw
}

func typed(name, fields string) string {
	return fmt.Sprintf(`{"@type": type.googleapis.com/envoy.%s, %s}`, name, fields)
}

func object(kind, name, spec string) string {
	version := "gateway.networking.k8s.io/v1"
	if strings.HasSuffix(kind, "Policy") || kind == "HTTPRouteFilter" {
		version = "gateway.envoyproxy.io/v1alpha1"
	}
	return fmt.Sprintf(`{apiVersion: %s, kind: %s, metadata: {name: %s}, spec: {%s}}`, version, kind, name, spec)
}

// environment has every certificate, and the raw filter "script".
type environment struct{}

func (environment) KeyedSecret(string) *gateway.KeyedSecret { return nil }
func (environment) HasSecret(string) bool                   { return true }
func (environment) CertificateNames(string) []string        { return nil }
func (environment) ChallengeNames(secret string) []string   { return []string{secret} }
func (environment) Thumbprint() string                      { return "thumbprint" }
func (environment) HasCluster(string) bool                  { return false }

func (environment) FilterType(name string) string {
	return map[string]string{"script": fsm.TypePrefix + "envoy.extensions.filters.http.lua.v3.Lua"}[name]
}

// revisionOf applies steps to an empty fleet. A step is a raw resource, a document, "HOST PATCH" to
// expose a site, or "HOST" to remove it.
func revisionOf(t testing.TB, steps ...string) *fsm.Revision {
	t.Helper()
	return revisionWith(t, gateway.Input{Features: []string{wire.FeatureRequests}}, steps...)
}

// revisionWith is like revisionOf, for a fleet with the features in an input.
func revisionWith(t testing.TB, in gateway.Input, steps ...string) *fsm.Revision {
	t.Helper()
	return newFleet().with(t, steps...).revision(t, in)
}

// fleet has raw resources and documents. It is immutable.
type fleet struct {
	resources []*fsmpb.Resource
	stored    map[string][]byte
	documents map[string]*document.Document
}

func newFleet() fleet {
	return fleet{stored: map[string][]byte{}, documents: map[string]*document.Document{}}
}

// with returns the fleet after some steps; see revisionOf.
func (f fleet) with(t testing.TB, steps ...string) fleet {
	t.Helper()
	resources, stored, documents := slices.Clone(f.resources), maps.Clone(f.stored), maps.Clone(f.documents)
	put := func(raw []byte) {
		doc, errs := validator().Admit(t.Context(), raw)
		if doc == nil {
			t.Fatalf("%v in %s", errs, raw)
		}
		stored[doc.ID], documents[doc.ID] = doc.JSON, doc
	}
	for _, step := range steps {
		switch {
		case step == "":
		case strings.HasPrefix(step, `{"@type"`):
			res, errs := resource.New().Decode(t.Context(), "", toJSON(t, step))
			if res == nil {
				t.Fatalf("%v in %s", errs, step)
			}
			resources = append(resources, res)
		case step[0] == '{':
			put(toJSON(t, step))
		default:
			host, patch, exposed := strings.Cut(step, " ")
			c := &site.Change{Host: host, Fleet: "edge"}
			if exposed {
				c.Patch = &wire.SitePatch{}
				must(t, json.Unmarshal(toJSON(t, "{"+patch+"}"), c.Patch))
				if errs := site.Normalize(c.Patch); errs != nil {
					t.Fatal(errs)
				}
			}
			plan, err := c.Plan(maps.Clone(stored))
			must(t, err)
			for _, d := range plan.Documents {
				put(d.JSON)
			}
			for _, id := range plan.Delete {
				delete(stored, id)
				delete(documents, id)
			}
		}
	}
	return fleet{resources, stored, documents}
}

func (f fleet) revision(t testing.TB, in gateway.Input) *fsm.Revision {
	t.Helper()
	resources := slices.Clone(f.resources)
	for id, body := range f.stored {
		sum := sha256.Sum256(body)
		resources = append(resources, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: id, Hash: sum[:16]})
	}
	in.Environment, in.Validator = environment{}, validator()
	in.Documents = slices.Collect(maps.Values(f.documents))
	result, err := new(gateway.Translator).Translate(t.Context(), in)
	must(t, err)
	return fsm.NewRevision(&fsmpb.Revision{}, append(resources, result.Resources...))
}

// check compares a Diff with its expected changes, and a part of Unsafe.
func check(t *testing.T, d Diff, changes, unsafe string) {
	t.Helper()
	var lines []string
	for _, c := range d.Changes {
		flags := ""
		for i, letter := range "BPRTSOL" { // S is Protection
			if c.Aspects&(1<<i) != 0 {
				flags += string(letter)
			}
		}
		if c.SiteDeleted {
			flags += "deleted"
		}
		if c.New != nil && c.New.Fixed {
			flags += " fixed"
		}
		lines = append(lines, fmt.Sprintf("%s %s [%s] %s", c.Site, c.Rule, flags, c.Detail))
	}
	if got := strings.Join(lines, " | "); got != changes {
		t.Errorf("changes:\n got %s\nwant %s", got, changes)
	}
	if (d.Unsafe == "") != (unsafe == "") || !strings.Contains(d.Unsafe, unsafe) {
		t.Errorf("Unsafe is %q, want %q", d.Unsafe, unsafe)
	}
}
