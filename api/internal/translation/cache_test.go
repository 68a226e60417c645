package translation

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
	"github.com/org/envoy-control-plane/internal/gateway/document"
)

// fixture is a cache with a state, and counts the translations.
type fixture struct {
	*Cache
	t            *testing.T
	st           *fsm.State
	translations int
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, st: fsm.New()}
	f.Cache = NewCache(func(time.Duration) { f.translations++ })
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.SupportedLevel,
	}}})
	return f
}

func (f *fixture) apply(c *fsmpb.Command) {
	f.t.Helper()
	st, results, _ := f.st.Apply(f.st.Index()+1, &fsmpb.Entry{Commands: []*fsmpb.Command{c}})
	if err := fsm.ResultError(results[0]); err != nil {
		f.t.Fatal(err)
	}
	f.st = st
}

// plan plans adding Namespace documents with the given names.
func (f *fixture) plan(fleet string, names ...string) *Plan {
	f.t.Helper()
	var objects []json.RawMessage
	for _, name := range names {
		objects = append(objects, fmt.Appendf(nil, `{"apiVersion":"v1","kind":"Namespace","metadata":{"name":%q}}`, name))
	}
	docs, _ := f.Admit(f.t.Context(), objects)
	plan, err := f.Plan(f.t.Context(), f.st, &Request{Tenant: "default", Fleet: fleet, Documents: docs, With: &wire.LiveNames{}})
	if err != nil {
		f.t.Fatal(err)
	}
	return plan
}

func (f *fixture) write(fleet string, names ...string) *Plan {
	f.t.Helper()
	plan := f.plan(fleet, names...)
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: fleet}}})
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: fleet, Upsert: plan.Upsert, Delete: plan.Delete, Translated: true, TranslatedFrom: &plan.From,
	}}})
	return plan
}

func (f *fixture) wantTranslations(n int, when string) {
	f.t.Helper()
	if f.translations != n {
		f.t.Errorf("%s: %d translations, want %d", when, f.translations, n)
	}
	f.translations = 0
}

func TestChangeReusesWork(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	first := f.write("edge", "d", "b")
	second := f.write("edge", "e", "a", "b", "c")
	f.wantTranslations(2, "two changes")
	if len(second.Upsert) != 3 || second.after.entries[1].doc != first.after.entries[0].doc || second.after.entries[3].doc != first.after.entries[1].doc {
		t.Errorf("unchanged documents were stored or decoded again: %v", second.Upsert)
	}
	f.plan("edge", "x")
	f.plan("edge", "y")
	for n := range uint64(2) { // the latest revision, then the first
		rev, _ := f.st.Revision("default", "edge", n)
		for range 2 {
			if _, err := f.Statuses(t.Context(), f.st, rev); err != nil {
				t.Fatal(err)
			}
		}
	}
	f.write("edge", "z")
	f.wantTranslations(3, "two dry runs, reads of the last two revisions and a change")
	f.write("edge", "w")
	f.write("edge", "v")
	for range 2 {
		rev, _ := f.st.Revision("default", "edge", 2)
		if _, err := f.Statuses(t.Context(), f.st, rev); err != nil {
			t.Fatal(err)
		}
	}
	f.wantTranslations(3, "two changes and reads of an older revision")
}

func TestEviction(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.write("one", "a")
	f.limit = f.Bytes()
	f.write("two", "a") // was validated before, but is not in this fleet's cache
	if f.Bytes() != f.limit || f.fleets.Len() != 1 {
		t.Errorf("the cache has %d fleets and %d bytes, with a limit of %d", f.fleets.Len(), f.Bytes(), f.limit)
	}
	f.wantTranslations(2, "two changes")
	for range 3 {
		for _, fleet := range []string{"one", "two", "absent"} {
			if f.NeedsRetranslation(t.Context(), f.st, "default", fleet) {
				t.Errorf("fleet %s needs retranslation", fleet)
			}
		}
	}
	f.wantTranslations(2, "listing the fleets repeatedly")
}

func TestTranslatorPanic(t *testing.T) {
	t.Parallel()
	f := &fleet{observe: func(time.Duration) {}}
	if _, err := f.translate(t.Context(), &f.translator, gateway.Input{Documents: []*document.Document{nil}}); err == nil {
		t.Error("translating a nil document succeeded")
	}
}
