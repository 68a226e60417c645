package translation

import (
	"encoding/json"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func (f *fixture) compact() { f.Compact(f.t.Context(), func() *fsm.State { return f.st }) }

func (f *fixture) writeGateway(fleet string) {
	f.t.Helper()
	docs, _ := f.Admit(f.t.Context(), []json.RawMessage{[]byte(`{"apiVersion":"gateway.networking.k8s.io/v1","kind":"Gateway",
		"metadata":{"name":"public"},"spec":{"gatewayClassName":"any","listeners":[{"name":"http","port":80,"protocol":"HTTP"}]}}`)})
	plan, err := f.Plan(f.t.Context(), f.st, &Request{Tenant: "default", Fleet: fleet, Documents: docs, With: &wire.LiveNames{}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: &fsmpb.ChangeFleet{
		Tenant: "default", Fleet: fleet, Upsert: plan.Upsert, Translated: true, TranslatedFrom: &plan.From,
	}}})
}

func TestIdleFleetKeepsOnlyItsLatestTranslation(t *testing.T) {
	t.Parallel()
	for name, last := range map[string]func(*fixture){
		"change":  func(f *fixture) { f.write("edge", "b") },
		"dry run": func(f *fixture) { f.plan("edge", "b") },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			f.write("edge", "a")
			f.writeGateway("edge")
			last(f)
			cached, _ := f.fleets.Peek(fleetKey{"default", "edge"})
			f.compact()
			if cached.planned == nil || cached.previous == nil {
				t.Fatal("a fleet in use was compacted")
			}
			f.compact()
			rev, _ := f.st.Revision("default", "edge", 0)
			if cached.planned != nil || cached.previous != nil || !cached.current.describes(rev) {
				t.Fatalf("the idle fleet has %+v", cached)
			}
			wantShared(t, cached.current, rev)
			f.translations = 0
			if plan := f.write("edge", "c"); len(plan.Upsert) != 1 || len(plan.Delete) != 0 {
				t.Errorf("the next change writes %v, and deletes %v", plan.Upsert, plan.Delete)
			}
			f.wantTranslations(1, "the next change")
		})
	}
}

func TestCompactionKeepsTheDocumentsOfADryRun(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.write("edge", "a")
	tried := f.plan("edge", "b")
	f.compact()
	f.compact()
	if f.write("edge", "b").after.entries[1].doc != tried.after.entries[1].doc {
		t.Error("the document was validated again")
	}
}

func TestDeletedFleetIsEvicted(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.write("kept", "a")
	f.write("deleted", "a")
	f.plan("never-created", "a")
	for range maxAbsences {
		f.compact()
	}
	if f.fleets.Len() != 3 {
		t.Fatalf("the cache has only %v", f.fleets.Keys())
	}
	f.apply(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "deleted", Force: true}}})
	for range maxAbsences {
		f.compact()
	}
	if kept, ok := f.fleets.Peek(fleetKey{"default", "kept"}); !ok || f.fleets.Len() != 1 || f.Bytes() != kept.size {
		t.Errorf("the cache has %v, with %d bytes", f.fleets.Keys(), f.Bytes())
	}
}

func wantShared(t *testing.T, s *snapshot, rev *fsm.Revision) {
	t.Helper()
	if len(s.resources()) == 0 {
		t.Error("the snapshot has no resources")
	}
	for _, res := range s.resources() {
		if stored, _ := rev.Resource(res.GetTypeUrl(), res.GetName()); stored != res {
			t.Errorf("the snapshot has its own copy of %s", res.GetName())
		}
	}
	for _, e := range s.entries {
		stored, _ := rev.Resource(fsm.TypeDocument, e.doc.ID)
		if body := stored.GetBody(); &body[len(body)-1] != &e.doc.JSON[len(e.doc.JSON)-1] {
			t.Errorf("the snapshot has its own copy of %s", e.doc.ID)
		}
	}
}
