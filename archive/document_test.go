package archive_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestDocuments(t *testing.T) {
	t.Parallel()
	stored := func(url, name string, m proto.Message) *fsmpb.Resource {
		body, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return &fsmpb.Resource{TypeUrl: url, Name: name, Body: body, Hash: fsm.ResourceHash(body, nil, 0)}
	}
	// The inputs of a simple fleet have no bytes at all.
	upsert := []*fsmpb.Resource{cluster("gateway/a", "1"), stored(fsm.TypeTranslationInputs, "inputs", &fsmpb.TranslationInputs{})}
	for i := range 101 {
		upsert = append(upsert, stored(fsm.TypeDocument, fmt.Sprint("Namespace/", i), &fsmpb.Document{Json: []byte(`{"kind":"Namespace"}`)}))
	}
	dsn, l := local.TestDatabase(t), raised(t, "c", "e", time.Now().Add(-time.Minute))
	l.putFleet("default", "edge", "ann")
	for _, c := range []*fsmpb.ChangeFleet{
		{Upsert: upsert},
		{Delete: []*fsmpb.ResourceKey{{TypeUrl: fsm.TypeDocument, Name: "Namespace/7"}}},
	} {
		c.Tenant, c.Fleet, c.Translated = "default", "edge", true
		l.do(&fsmpb.Command{By: "ann", Op: &fsmpb.Command_ChangeFleet{ChangeFleet: c}})
	}
	w := l.start(dsn, 1, func(_ *archive.Config, d *archive.Deps, _ *archive.Archive) {
		d.JSON = func(string, []byte) (json.RawMessage, error) { return []byte("{}"), nil }
	})
	l.drained()

	for want := range l.State().Revisions("default", "edge", 0) {
		got, err := w.Revision(t.Context(), "default", "edge", want.Info.Revision)
		if diff := fsm.Diff(want, got); err != nil || len(diff) > 0 {
			t.Errorf("revision %d: %v, %v", want.Info.Revision, diff, err)
		}
	}

	report, err := w.Changes(t.Context(), "default", wire.ReportQuery{Kind: "revision_created"})
	if err != nil || len(report.Items) != 2 {
		t.Fatalf("%v, %v", report, err)
	}
	if c := report.Items[0]; c.Changes != 0 || c.DocumentChanges != 1 || c.Documents[0].Type != wire.TypeDocument ||
		c.Documents[0].Name != "Namespace/7" || c.Documents[0].Op != wire.OpRemoved {
		t.Errorf("revision 2: %+v", c)
	}
	if c := report.Items[1]; c.Changes != 1 || len(c.Changed) != 1 || c.DocumentChanges != 101 || len(c.Documents) != 100 ||
		strings.Contains(string(c.Data), "Namespace") {
		t.Errorf("revision 1: %+v", c)
	}

	d := open(t, dsn)
	d.want("1", "SELECT sum(changes) FROM fleet_revisions")
	d.want("101", "SELECT count(*) FROM fleet_revision_resources WHERE content->>'kind' = 'Namespace'")
	d.want("0", "SELECT count(*) FROM fleet_events WHERE data::text ILIKE '%inputs%'")
}
