package fsm_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func document(id, body string) *fsmpb.Resource { return resource(fsm.TypeDocument, id, body) }

func referring(res *fsmpb.Resource, kind fsmpb.Reference_Kind, name string) *fsmpb.Resource {
	res.References = append(res.References, &fsmpb.Reference{Kind: kind, Name: name, Ours: true})
	return res
}

// translated returns a translated change of the fleet edge.
func translated(upsert ...*fsmpb.Resource) *fsmpb.Command {
	c := change("edge", upsert...)
	c.GetChangeFleet().Translated = true
	return c
}

func from(index uint64, c *fsmpb.Command) *fsmpb.Command {
	c.GetChangeFleet().TranslatedFrom = &index
	return c
}

func forced(c *fsmpb.Command) *fsmpb.Command {
	c.GetChangeFleet().Force = true
	return c
}

func replacing(c *fsmpb.Command) *fsmpb.Command {
	c.GetChangeFleet().Mode = fsmpb.ChangeFleet_REPLACE
	return c
}

func deleting(c *fsmpb.Command, resources ...*fsmpb.Resource) *fsmpb.Command {
	for _, res := range resources {
		c.GetChangeFleet().Delete = append(c.GetChangeFleet().Delete, removal(res.TypeUrl, res.Name))
	}
	return c
}

// gateway returns a Gateway with its inputs and generated resources.
func gateway() []*fsmpb.Resource {
	l := resource(fsm.TypeListener, "gateway/tcp-80", "1")
	l.Binds = []string{"tcp/0.0.0.0:80"}
	return []*fsmpb.Resource{
		document("Gateway/default/web", "1"), resource(fsm.TypeTranslationInputs, "inputs", ""),
		l, resource(fsm.TypeRoute, "gateway/tcp-80", "1"),
	}
}

// withDocuments returns a machine whose fleet edge has a Gateway and other resources.
func withDocuments(t *testing.T, others ...*fsmpb.Resource) *machine {
	m := newMachine(t)
	m.ok(batch(from(0, translated(append(others, gateway()...)...))))
	return m
}

func (m *machine) current() *fsm.Revision {
	r, _ := m.state.Revision("default", "edge", 0)
	return r
}

func TestStaleTranslation(t *testing.T) {
	t.Parallel()
	m := withDocuments(t)
	first := m.current().Info.Index
	edit := func(index uint64) *fsmpb.Command {
		return from(index, translated(document("Gateway/default/web", "2")))
	}
	m.ok(change("edge", resource(fsm.TypeCluster, "raw", "1")))
	second := m.current().Info.Index

	m.refused(fsm.CodeTranslationStale, keyed(edit(first), "k", "request"))
	m.refused(fsm.CodeTranslationStale, keyed(batch(putEndpoints("web", "1"), edit(0)), "k", "request"))
	expecting := edit(first)
	expecting.GetChangeFleet().ExpectRevision = new(uint64(1))
	m.refused(fsm.CodeRevisionConflict, expecting)

	if r := m.ok(keyed(edit(second), "k", "request")); r.Replayed || r.Revision != 3 {
		t.Errorf("the second translation: %v", r)
	}
	if r := m.ok(keyed(edit(second), "k", "request")); !r.Replayed || r.Revision != 3 {
		t.Errorf("the client's retry: %v", r)
	}

	// The same revision number in a new fleet is another revision.
	m.ok(deleteFleet("default", "edge", true))
	m.refused(fsm.CodeTranslationStale, batch(edit(first)))
	if _, ok := m.state.Fleet("default", "edge"); ok {
		t.Error("a stale batch created the fleet")
	}
	m.ok(batch(from(0, translated(gateway()...))))
	m.refused(fsm.CodeTranslationStale, edit(first))
}

func TestRawChangesLeaveGeneratedResourcesAlone(t *testing.T) {
	t.Parallel()
	m := withDocuments(t, resource(fsm.TypeCluster, "raw", "1"))
	doc, inputs, listener := gateway()[0], gateway()[1], gateway()[2]
	other := resource(fsm.TypeCluster, "other", "1")
	for _, c := range []struct {
		command      *fsmpb.Command
		path, detail string
	}{
		{change("edge", other, resource(fsm.TypeListener, listener.Name, "2")), "upsert[1]", "is generated from documents"},
		{replacing(change("edge", resource(fsm.TypeRoute, listener.Name, "2"))), "upsert[0]", "is generated from documents"},
		{change("edge", resource(fsm.TypeCluster, "gateway/mine", "1")), "upsert[0]", "needs another name"},
		{deleting(change("edge"), other, listener), "delete[1]", "is generated from documents"},
		{change("edge", doc), "upsert[0]", "not an Envoy resource type"},
		{deleting(change("edge"), doc), "delete[0]", "not an Envoy resource type"},
		{deleting(change("edge"), inputs), "delete[0]", "not an Envoy resource type"},
	} {
		r := m.refused(fsm.CodeGeneratedResource, forced(c.command))
		if len(r.Errors) != 1 || r.Errors[0].Path != c.path || !strings.Contains(r.Errors[0].Detail, c.detail) ||
			!strings.Contains(r.Detail, "`ecpctl delete document --fleet edge ID`") {
			t.Errorf("%v: %v", c.command, r)
		}
	}
	if r := m.ok(deleting(change("edge", listener), resource(fsm.TypeCluster, "gateway/absent", ""))); !r.Unchanged {
		t.Errorf("an identical upsert: %v", r)
	}
	if got := changes(m.ok(replacing(change("edge", other))).Changed); got != "ADDED cluster/other;REMOVED cluster/raw;" {
		t.Errorf("pruning: %s", got)
	}
}

func TestReferencedRawResourcesStay(t *testing.T) {
	t.Parallel()
	cluster, filter := resource(fsm.TypeCluster, "raw", "1"), resource(fsm.TypeExtension, "jwt", "1")
	route := referring(resource(fsm.TypeRoute, "gateway/tcp-81", "1"), fsmpb.Reference_CLUSTER, "raw")
	listener := referring(resource(fsm.TypeListener, "gateway/tcp-81", "1"), fsmpb.Reference_EXTENSION, "jwt")
	m := withDocuments(t, cluster, filter, route, listener)
	for want, c := range map[string]*fsmpb.Command{
		`cluster "raw"`:   deleting(change("edge"), cluster),
		`extension "jwt"`: replacing(change("edge", cluster)),
	} {
		// ecpctl looks for "even with force" before it suggests --force.
		if r := m.refused(fsm.CodeInUse, forced(c)); !strings.HasPrefix(r.Detail, want+" cannot be removed, even with force") {
			t.Errorf("%s: %s", want, r.Detail)
		}
	}
	m.ok(change("edge", resource(fsm.TypeCluster, "raw", "2")))
	m.ok(deleting(translated(resource(fsm.TypeListener, listener.Name, "2")), filter))
}

func TestFirstDocumentReservesThePrefix(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ok(putFleet("default", "edge"))
	raw := []*fsmpb.Resource{resource(fsm.TypeListener, "gateway/tcp-80", "mine"), resource(fsm.TypeCluster, "c", "1")}
	m.ok(change("edge", raw...))
	m.refused(fsm.CodeGeneratedResource, change("edge", gateway()[0]))
	for _, c := range []*fsmpb.Command{translated(gateway()...), deleting(translated(gateway()[:2]...), raw[0])} {
		if r := m.refused(fsm.CodeGeneratedResource, forced(c)); !strings.Contains(r.Detail, `listener "gateway/tcp-80"`) {
			t.Error(r.Detail)
		}
	}
	m.ok(translated(resource(fsm.TypeCluster, "c", "2"))) // key rotation adds no document
	m.ok(forced(deleting(change("edge"), raw[0])))
	m.ok(translated(gateway()...))

	// Rollbacks work in both directions, from memory and from the archive.
	wantDocuments := func(n int) {
		t.Helper()
		l, _ := m.current().Resource(fsm.TypeListener, "gateway/tcp-80")
		if m.current().Len(fsm.TypeDocument) != n || m.current().Len(fsm.TypeTranslationInputs) != n ||
			(string(l.GetBody()) == "mine") != (n == 0) {
			t.Fatalf("want %d documents: %s", n, changes(fsm.Diff(nil, m.current())))
		}
	}
	m.ok(rollback("edge", 1))
	wantDocuments(0)
	m.ok(rollback("edge", 4))
	wantDocuments(1)
	m.ok(replacing(translated(raw...)))
	wantDocuments(0)
	m.ok(replacing(translated(append(gateway(), raw[1])...)))
	wantDocuments(1)
}

func TestGeneratedResourcesGetNoWarnings(t *testing.T) {
	t.Parallel()
	m := withDocuments(t)
	broken := func(name string) *fsmpb.Resource {
		res := referring(resource(fsm.TypeCluster, name, "1"), fsmpb.Reference_CLUSTER, "absent")
		return referring(referring(res, fsmpb.Reference_ENDPOINTS, "absent"), fsmpb.Reference_EXTENSION, "jwt")
	}
	filter := resource(fsm.TypeExtension, "jwt", "1")
	for range 2 { // the second time, nothing changes
		r := m.ok(translated(filter, broken("raw"), broken("gateway/c")))
		if len(r.Warnings) != 2 || !strings.HasPrefix(r.Warnings[0].Path, "upsert[1]") || !strings.HasPrefix(r.Warnings[1].Path, "upsert[1]") {
			t.Errorf("%v", r.Warnings)
		}
	}
	if r := m.ok(deleting(translated(), filter)); len(r.Warnings) != 1 || !strings.HasPrefix(r.Warnings[0].Detail, `cluster "raw"`) {
		t.Errorf("%v", r.Warnings)
	}
}

func TestAddressConflictWithAGateway(t *testing.T) {
	t.Parallel()
	binding := func(name, port string) *fsmpb.Resource {
		l := resource(fsm.TypeListener, name, port)
		l.Binds = []string{"tcp/0.0.0.0:" + port}
		return l
	}
	m := withDocuments(t, binding("http", "81"))
	for _, c := range []struct {
		command    *fsmpb.Command
		port, path string
	}{
		{change("edge", binding("http", "80")), "80", "upsert[0].address"},
		{translated(binding("gateway/tcp-81", "81")), "81", ""},
		{translated(binding("http", "82"), binding("gateway/tcp-82", "82")), "82", "upsert[0].address"},
	} {
		want := fmt.Sprintf(`listener "http" and listener "gateway/tcp-%s", which is generated from a Gateway, `+
			`both bind tcp/0.0.0.0:%[1]s: give one of them another port, or delete listener "http"`, c.port)
		if r := m.refused(fsm.CodeAddressConflict, c.command); len(r.Errors) != 1 || r.Errors[0].Path != c.path || r.Errors[0].Detail != want {
			t.Errorf("port %s: %v", c.port, r.Errors)
		}
	}
}

// Older binaries ignore the new fields, and treat documents like any other resource.
func TestDocumentsBelowTheirLevel(t *testing.T) {
	t.Parallel()
	marked, plain := founded(t, fsm.LevelDocuments-1), founded(t, fsm.LevelDocuments-1)
	route := referring(resource(fsm.TypeRoute, "gateway/tcp-80", "2"), fsmpb.Reference_CLUSTER, "absent")
	for _, m := range []*machine{marked, plain} {
		mark := func(c *fsmpb.Command) *fsmpb.Command {
			if m == marked {
				from(99, c).GetChangeFleet().Translated = true
			}
			return c
		}
		m.ok(keyed(batch(mark(change("edge", gateway()[2:]...))), "k", "request"))
		m.ok(mark(change("edge", gateway()...)))
		if r := m.ok(mark(change("edge", route))); len(r.Warnings) != 1 {
			t.Errorf("%v", r)
		}
		m.refused(fsm.CodeWouldGrow, mark(change("edge", numbered(fsm.TypeDocument, "Service/default/", 100)...)))
		if r := m.ok(mark(replacing(change("edge", gateway()[2])))); len(r.Changed) != 3 {
			t.Errorf("%v", r)
		}
	}
	if !bytes.Equal(snapshot(t, marked.state), snapshot(t, plain.state)) {
		t.Error("the new fields changed the state")
	}
	for _, c := range []*fsmpb.Command{from(0, translated()), batch(from(0, translated())), translated(gateway()...)} {
		if fsm.RequiredLevel(c) != fsm.LevelDocuments {
			t.Errorf("%v could be proposed before the upgrade is finalized", c)
		}
	}
	if fsm.RequiredLevel(translated(route)) != fsm.BaseLevel {
		t.Error("a rollback from the archive needs the new level even without documents")
	}
}

func TestDocumentsAreCountedAndRestored(t *testing.T) {
	t.Parallel()
	m := withDocuments(t)
	used := m.state.UsedBy("default").Content
	m.ok(translated(document("Namespace/shop", strings.Repeat("x", 50_000))))
	if grown := m.state.UsedBy("default").Content - used; grown < 50_000 {
		t.Errorf("a document counts as %d bytes", grown)
	}
	wantCounted(t, m.state)
	want, backup := m.current(), m.take(m)
	m.ok(forced(replacing(translated())))
	m.ok(restore(backup, "e2"))
	if diff := fsm.Diff(want, m.current()); len(diff) > 0 {
		t.Errorf("after a restore: %s", changes(diff))
	}
	m.refused(fsm.CodeGeneratedResource, deleting(change("edge"), gateway()[3]))
}

func TestDocumentsAreNotInService(t *testing.T) {
	t.Parallel()
	m := withDocuments(t)
	var types []string
	for _, res := range m.state.InService("default", "edge", "") {
		types = append(types, res.TypeUrl)
	}
	if !slices.Equal(types, []string{fsm.TypeListener, fsm.TypeRoute}) {
		t.Errorf("in service: %v", types)
	}
	doc, _ := m.current().Resource(fsm.TypeDocument, "Gateway/default/web")
	if _, ok := m.state.Content("default", "edge", removal(doc.TypeUrl, doc.Name), doc.Version); ok {
		t.Error("CSDS could show a document")
	}
}

func TestEventsListDocumentsSeparately(t *testing.T) {
	t.Parallel()
	route, inputs, doc := gateway()[3], gateway()[1], document("Namespace/shop", "1")
	m := withDocuments(t, doc)
	for _, c := range []struct {
		removed []*fsmpb.Resource
		want    string
	}{
		{
			[]*fsmpb.Resource{doc, route},
			`{"changed":[{"name":"gateway/tcp-80","op":"removed","type":"route"}],` +
				`"documents":[{"name":"Namespace/shop","op":"removed","type":"document"}],"message":"why","revision":2}`,
		},
		{[]*fsmpb.Resource{inputs}, `{"message":"why","revision":3}`},
	} {
		m.ok(deleting(translated(), c.removed...))
		if data, err := fsm.EventData(m.events[0]); err != nil || string(data) != c.want {
			t.Errorf("%s, %v", data, err)
		}
	}
}
