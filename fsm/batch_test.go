package fsm_test

import (
	"bytes"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// batch returns a batch that also creates the fleet edge.
func batch(commands ...*fsmpb.Command) *fsmpb.Command {
	return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_Batch{Batch: &fsmpb.Batch{
		Tenant: "default", EnsureFleet: "edge", Commands: commands,
	}}}
}

// useService returns a change that gives a fleet a cluster with the endpoints of a service.
func useService(fleet, service string) *fsmpb.Command {
	c := resource(fsm.TypeCluster, service, "eds")
	c.References = []*fsmpb.Reference{{Kind: fsmpb.Reference_ENDPOINTS, Name: service, Path: "p", Ours: true}}
	return change(fleet, c)
}

func TestBatchIsAppliedOnce(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	all := batch(putSecret("s", "1"), putEndpoints("web", "1"), useService("edge", "web"))
	first := m.ok(keyed(proto.CloneOf(all), "k", "r"))
	if got := kinds(m.events); got != "fleet_put;secret_put;endpoints_put;revision_created;" || m.events[2].By != "ann" {
		t.Errorf("events %s: %v", got, m.events)
	}
	if !first.Created || len(first.Parts) != 3 || first.Parts[2].Revision != 1 || len(first.Parts[2].Warnings) > 0 {
		t.Errorf("result %v", first)
	}
	if again := m.ok(all); !again.Unchanged || again.Created || len(m.events) > 0 {
		t.Errorf("the same batch again: %v", again)
	}
	m.ok(putEndpoints("web", "2"))
	wantCounted(t, m.state)
	restored, err := fsm.ReadSnapshot(bytes.NewReader(snapshot(t, m.state)))
	if err != nil {
		t.Fatal(err)
	}
	m.state, first.Replayed = restored, true
	if retry := m.ok(keyed(all, "k", "r")); !proto.Equal(retry, first) || len(m.events) > 0 {
		t.Errorf("a retry got %v, want %v", retry, first)
	}
	for _, part := range parts(t, "a", batch(putEndpoints("web", "3"))) {
		m.ok(part)
	}
	if got := kinds(m.events); got != "endpoints_put;" {
		t.Errorf("a batch in parts emitted %s", got)
	}
}

func TestRejectedBatchWritesNothing(t *testing.T) {
	t.Parallel()
	stale := useService("edge", "web")
	stale.GetChangeFleet().ExpectRevision = proto.Uint64(7)
	foreign := putEndpoints("other", "1")
	foreign.GetPutEndpoints().Tenant = "acme"
	for name, c := range map[string]struct {
		last *fsmpb.Command
		code fsm.Code
	}{
		"conflict":      {stale, fsm.CodeRevisionConflict},
		"quota":         {putEndpoints("large", strings.Repeat("x", 5<<20)), fsm.CodeQuotaExceeded},
		"other tenant":  {foreign, fsm.CodeInvalid},
		"nested batch":  {batch(), fsm.CodeInvalid},
		"other command": {deleteTenant("default"), fsm.CodeInvalid},
	} {
		m := newMachine(t)
		m.ok(setBudget(8 << 20))
		m.ok(putTenant("acme"))
		used := m.state.UsedBy("default")
		m.refused(c.code, batch(putSecret("s", "1"), putEndpoints("web", "1"), c.last))
		_, fleet := m.state.Fleet("default", "edge")
		_, secret := m.state.Secret("default", "s")
		_, endpoints := m.state.Endpoints("default", "web")
		if fleet || secret || endpoints || m.state.UsedBy("default") != used {
			t.Errorf("%s: fleet %t, secret %t, endpoints %t, usage %+v", name, fleet, secret, endpoints, m.state.UsedBy("default"))
		}
	}
}

// A batch is admitted as a whole, even if it temporarily exceeds the quota or its events fill the outbox.
func TestBatchLimitsApplyToTheWhole(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ok(setBudget(8 << 20))
	large := strings.Repeat("x", 3<<20)
	m.ok(putEndpoints("a", large))
	m.ok(putSecret("old", "1"))
	m.ok(putSecret("tls", "1"))
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1 << 20}))
	m.ok(ack("e1", m.state.Seq()))
	m.ok(batch(putEndpoints("b", large), putEndpoints("a", "small"), deleteSecret("old")))
	next := keyed(batch(deleteSecret("tls")), "k", "r")
	m.refused(fsm.CodeOutboxFull, next)
	m.ok(ack("e1", m.state.Seq()))
	m.ok(next)
}

func TestBatchChecksWhoUsesEndpoints(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	asOperator := func(commands ...*fsmpb.Command) *fsmpb.Command {
		c := batch(commands...)
		c.GetBatch().Within = []string{"edge"}
		return c
	}
	m.refused(fsm.CodeForbidden, asOperator(putEndpoints("web", "1")))
	m.ok(asOperator(putEndpoints("web", "1"), useService("edge", "web")))
	m.ok(asOperator(putEndpoints("web", "2")))
	m.ok(putFleet("default", "mesh"))
	m.ok(useService("mesh", "web"))
	m.refused(fsm.CodeForbidden, asOperator(putEndpoints("web", "3"), useService("edge", "api")))
	m.ok(asOperator(putEndpoints("web", "2"), useService("edge", "api")))
}

func TestExpectedVersion(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.ok(batch(putEndpoints("web", "1"), putSecret("s", "1")))
	e, _ := m.state.Endpoints("default", "web")
	s, _ := m.state.Secret("default", "s")
	endpoints, secret := putEndpoints("web", "2"), putSecret("s", "2")
	endpoints.GetPutEndpoints().ExpectVersion, secret.GetPutSecret().ExpectVersion = e.Version, s.Version
	m.ok(endpoints)
	m.ok(secret)
	m.ok(batch(putEndpoints("web", "1"), putSecret("s", "1"))) // the same content, but another version
	m.refused(fsm.CodeRevisionConflict, endpoints)
	m.refused(fsm.CodeRevisionConflict, secret)

	old := founded(t, fsm.LevelSources)
	old.ok(endpoints)
	old.ok(secret)
}

func TestExpectedAbsence(t *testing.T) {
	t.Parallel()
	endpoints, secret := putEndpoints("web", "1"), putSecret("s", "1")
	endpoints.GetPutEndpoints().ExpectVersion = fsm.VersionNone
	secret.GetPutSecret().ExpectVersion = fsm.VersionNone
	for _, create := range []*fsmpb.Command{endpoints, secret} {
		m := founded(t, fsm.LevelOutcomes)
		m.ok(create)
		m.refused(fsm.CodeRevisionConflict, create)
		founded(t, fsm.LevelOutcomes-1).refused(fsm.CodeRevisionConflict, create) // as on older binaries
	}
}

// Below its level, a batch leaves the same state as on a binary that does not know the command.
func TestBatchBelowItsLevel(t *testing.T) {
	t.Parallel()
	known, unknown := founded(t, fsm.LevelSources), founded(t, fsm.LevelSources)
	known.refused(fsm.CodeInvalid, keyed(batch(putEndpoints("web", "1")), "k", "r"))
	unknown.refused(fsm.CodeInvalid, keyed(&fsmpb.Command{By: "ann"}, "k", "r"))
	if !bytes.Equal(snapshot(t, known.state), snapshot(t, unknown.state)) {
		t.Error("the states differ")
	}
	var last *fsmpb.Result
	for _, part := range parts(t, "a", batch(putEndpoints("web", "1"))) {
		last = known.do(part)
	}
	if last.Detail != "the parts are no command that may come in parts" {
		t.Errorf("in parts: %v", last)
	}
}

func TestChangeExpectsSecrets(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	expecting := func(version, content string) *fsmpb.Command {
		c := useService("edge", "web")
		c.GetChangeFleet().ExpectSecrets = []*fsmpb.SecretVersion{{Name: "s", Version: version}}
		return batch(putSecret("s", content), c)
	}
	m.ok(expecting("", "1"))
	first, _ := m.state.Secret("default", "s")
	m.refused(fsm.CodeRevisionConflict, expecting("", "2"))
	m.ok(expecting(first.Version, "2"))
	m.refused(fsm.CodeRevisionConflict, expecting(first.Version, "2"))
}
