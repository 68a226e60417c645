package api_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const snapshotPath = "/api/v1/cluster/snapshot"

// TestBackup: the head of a backup says what its bytes are.
func TestBackup(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	r.put("/api/v1/cluster/read-only", `{"read_only": true}`)
	got := r.get(snapshotPath)
	if got.status != 200 || got.header.Get("Content-Type") != wire.MediaSnapshot {
		t.Fatalf("%d %v", got.status, got.header)
	}
	sum := sha256.Sum256(got.raw)
	for name, want := range map[string]string{
		wire.HeaderDigest:  "sha-256=:" + base64.StdEncoding.EncodeToString(sum[:]) + ":",
		"Content-Length":   strconv.Itoa(len(got.raw)),
		wire.HeaderCluster: "c1", wire.HeaderEpoch: "e1", wire.HeaderTerm: "7",
		wire.HeaderIndex: strconv.FormatUint(r.ledger.state().Index(), 10),
	} {
		if got.header.Get(name) != want {
			t.Errorf("%s is %q, not %q", name, got.header.Get(name), want)
		}
	}
	st, err := fsm.ReadSnapshot(bytes.NewReader(got.raw))
	if err != nil || st.Index() != r.ledger.state().Index() {
		t.Fatal(err)
	}
	if r.ledger.state().ReadOnly() == nil || st.ReadOnly() != nil {
		t.Error("what is taken up from the backup is read-only")
	}
	r.get(snapshotPath+"?min_index=x").refused(wire.CodeInvalidParameter, "query.min_index")
}

func TestStartingNodeWritesNoEmptyBackup(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.ledger.st = fsm.New()
	r.get(snapshotPath).refused(wire.CodeUnavailable)
}

// TestRestore: what came after the backup is gone, a dry run changes nothing.
func TestRestore(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	backup := string(r.get(snapshotPath).raw)
	octets := []string{"Content-Type", wire.MediaSnapshot}
	r.put("/api/v1/tenants/later", "{}")
	try := decoded[wire.Restored](r.put(snapshotPath+"?dry_run=true", backup, octets...), 200)
	if !try.DryRun || try.Index != 0 || try.Epoch != "e1" || try.From.Cluster != "c1" || try.From.Index == 0 {
		t.Errorf("dry run: %+v", try)
	}
	if _, ok := r.ledger.state().Tenant("later"); !ok {
		t.Fatal("the dry run was none")
	}
	keyed := append([]string{wire.HeaderIdempotencyKey, "once"}, octets...)
	done := decoded[wire.Restored](r.put(snapshotPath, backup, keyed...), 200)
	if done.DryRun || done.Index != r.ledger.state().Index() || done.Epoch == "e1" || done.Epoch == "" || done.SHA256 != try.SHA256 {
		t.Errorf("restored: %+v", done)
	}
	if _, ok := r.ledger.state().Tenant("later"); ok {
		t.Error("a tenant is there that the backup has not")
	}
	again := r.put(snapshotPath, backup, keyed...)
	if got := decoded[wire.Restored](again, 200); got.Epoch != done.Epoch || again.header.Get(wire.HeaderReplayed) != "true" {
		t.Errorf("again: %+v", got)
	}

	r.put(snapshotPath, backup[:len(backup)-1], octets...).refused(wire.CodeInvalidSnapshot)
	r.put(snapshotPath, "{}", octets...).refused(wire.CodeInvalidSnapshot)
	r.put(snapshotPath, backup, "Content-Type", wire.MediaJSON).refused(wire.CodeUnsupportedMedia)
	r.node.set(func(n *node) { n.clusterErr = fsm.Refusal(fsm.CodeUnavailable, "too few voters") })
	r.put(snapshotPath, backup, octets...).refused(wire.CodeUnavailable)
}

// TestRestoreUnsigned needs force, unless the node has no key to sign with.
func TestRestoreUnsigned(t *testing.T) {
	t.Parallel()
	with := func(key testkit.Signer) option { return func(_ *rig, _ *api.Config, d *api.Deps) { d.Signer = key } }
	r := newRig(t, with("ours")).withFleet()
	octets := []string{"Content-Type", wire.MediaSnapshot}
	ours := string(r.get(snapshotPath).raw)
	r.put(snapshotPath, ours, octets...).is(200)
	for name, from := range map[string]*rig{"no": newRig(t), "another": newRig(t, with("theirs"))} {
		t.Run(name+" key", func(t *testing.T) {
			backup := string(from.withFleet().get(snapshotPath).raw)
			before := r.ledger.state().Index()
			r.put(snapshotPath, backup, octets...).refused(wire.CodeUnsignedSnapshot)
			r.put(snapshotPath+"?dry_run=true", backup, octets...).refused(wire.CodeUnsignedSnapshot)
			if r.ledger.state().Index() != before {
				t.Error("something was written")
			}
			r.put(snapshotPath+"?force=true", backup, octets...).is(200)
		})
	}
	newRig(t).put(snapshotPath, ours, octets...).is(200)
}

// TestRestoreWithoutTheKey uses a backup that is accepted, although its secret needs a retired key.
func TestRestoreWithoutTheKey(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer)
	r.put(secretsPath+"/x", secretOf("one")).is(201)
	old, octets := string(r.get(snapshotPath).raw), []string{"Content-Type", wire.MediaSnapshot}
	warning := func(on *rig) string {
		backup := string(r.get(snapshotPath).raw)
		return decoded[wire.Restored](on.put(snapshotPath+"?dry_run=true", backup, octets...), 200).Warning
	}
	rotated := newRigOn(t, r.node, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) { d.Secrets = rotatedSealer{} })
	if with, without := warning(r), warning(rotated); with != "" || !strings.Contains(without, "key k1") {
		t.Errorf("with the key: %q; without it: %q", with, without)
	}
	rotated.put(secretsPath+"/x", secretOf("two")).is(200)
	if got := warning(rotated); got != "" {
		t.Errorf("only a previous version needs the key: %q", got)
	}
	rotated.put(snapshotPath, old, octets...).refused(wire.CodeKeyMissing)
	rotated.put(snapshotPath+"?force=true", old, octets...).is(200)
	rotated.put(snapshotPath, old, octets...).is(200) // nothing gets worse
}

// TestRestoreOfAnotherCluster has to be meant.
func TestRestoreOfAnotherCluster(t *testing.T) {
	t.Parallel()
	backup := string(newRig(t).withFleet().get(snapshotPath).raw)
	r := newRig(t)
	r.ledger.st = fsm.New()
	r.ledger.apply(initCluster("c2", "e9"))
	octets := []string{"Content-Type", wire.MediaSnapshot}
	r.put(snapshotPath, backup, octets...).refused(wire.CodeForeignSnapshot)
	r.put(snapshotPath+"?from_cluster=c3", backup, octets...).refused(wire.CodeForeignSnapshot)
	done := decoded[wire.Restored](r.put(snapshotPath+"?from_cluster=c1", backup, octets...), 200)
	if id := r.ledger.state().Identity(); id.ClusterId != "c2" || id.Epoch != done.Epoch || done.From.Cluster != "c1" {
		t.Errorf("%v after %+v", id, done)
	}
	if _, ok := r.ledger.state().Fleet("default", "edge"); !ok {
		t.Error("no fleet")
	}
}

// TestRestoreRefusalNamesEveryStep checks that the first refusal names all that the restore needs.
func TestRestoreRefusalNamesEveryStep(t *testing.T) {
	t.Parallel()
	stable := string(newRig(t).withFleet().get(snapshotPath).raw)
	rolling := newRolling(t)
	rolling.change(cluster("new", ""))
	unstable := string(rolling.get(snapshotPath).raw)
	withKey := func(_ *rig, _ *api.Config, d *api.Deps) { d.Signer = testkit.Signer("ours") }

	for _, c := range []struct {
		name, backup, query string
		options             []option
		force, resume       bool
	}{
		{name: "a node without a key", backup: stable},
		{name: "unsigned", backup: stable, options: []option{withKey}, force: true},
		{name: "already forced", backup: stable, query: "?force=true", options: []option{withKey}},
		{name: "unsigned and unstable", backup: unstable, options: []option{withKey}, force: true, resume: true},
	} {
		r := newRig(t, c.options...)
		r.ledger.st = fsm.New()
		r.ledger.apply(initCluster("c2", "e9"))
		detail := r.put(snapshotPath+c.query, c.backup, "Content-Type", wire.MediaSnapshot).refused(wire.CodeForeignSnapshot).Detail
		for text, want := range map[string]bool{
			"from_cluster=c1 ": true,
			"force=true ":      c.force,
			"resume the rollout of fleet default/edge": c.resume,
		} {
			if strings.Contains(detail, text) != want {
				t.Errorf("%s: the refusal should contain %q: %v, but it is: %s", c.name, text, want, detail)
			}
		}
	}
}

func TestRestoreListsPausedFleets(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	restore := func(query string) *[]wire.PausedFleet {
		backup := string(r.get(snapshotPath).raw)
		return decoded[wire.Restored](r.put(snapshotPath+query, backup, "Content-Type", wire.MediaSnapshot), 200).Paused
	}
	if got := restore("?dry_run=true"); got != nil {
		t.Errorf("a stable fleet is listed: %+v", got)
	}
	r.change(cluster("new", ""))
	want := wire.PausedFleet{Tenant: "default", Fleet: "edge", Revision: 2, Stable: 1}
	for _, query := range []string{"?dry_run=true", ""} {
		if got := restore(query); got == nil || len(*got) != 1 || (*got)[0] != want || query == "" && r.due()[1] != 4 {
			t.Errorf("restore%s lists %+v, and the proxies are due %v", query, got, r.due())
		}
	}
}

func TestRestoreKeepsNewAccessRules(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, change string
		served       uint64
	}{
		{name: "an allow list", change: `{"allow":["192.0.2.0/24"]}`, served: 2},
		{name: "another backend", change: `{"targets":["10.0.0.6:80"]}`},
	} {
		r := newRigForSites(t)
		connect(t, r.ledger, "default", "edge", "p0", "10.0.0.1:1", 1)
		for _, change := range []string{`{"targets":["10.0.0.5:80"],"tls":{"secret":"site"}}`, c.change} {
			r.expose("shop", change)
			for r.rollout().Spread.IsZero() {
				r.verdict(fsmpb.RolloutVerdict_ADVANCE)
			}
		}
		backup := string(r.get(snapshotPath).raw)
		got := decoded[wire.Restored](r.put(snapshotPath, backup, "Content-Type", wire.MediaSnapshot), 200).Paused
		want := wire.PausedFleet{Tenant: "default", Fleet: "edge", Revision: 2, Stable: 1, Served: c.served}
		if got == nil || (*got)[0] != want {
			t.Errorf("%s: the restore lists %+v, want %+v", c.name, got, want)
		}
		if due := r.due(); due[max(c.served, want.Stable)] != 1 {
			t.Errorf("%s: the proxy is assigned to %v", c.name, due)
		}
	}
}

func TestRestoreBacksUpFirst(t *testing.T) {
	t.Parallel()
	for _, failure := range []error{nil, errors.New("the bucket is down")} {
		saved := make(chan *fsm.State, 3)
		r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.BackUp = func(_ context.Context, st *fsm.State) (string, error) {
				saved <- st
				return "/backups/before", failure
			}
		})
		backup := string(r.get(snapshotPath).raw)
		r.put("/api/v1/tenants/later", "{}")
		headers := []string{"Content-Type", wire.MediaSnapshot, wire.HeaderIdempotencyKey, "once"}
		r.put(snapshotPath+"?dry_run=true", backup, headers[:2]...).is(200)
		done := decoded[wire.Restored](r.put(snapshotPath, backup, headers...), 200)
		if len(saved) != 1 {
			t.Fatalf("a dry run and a restore made %d backups", len(saved))
		}
		_, wasSaved := (<-saved).Tenant("later")
		if _, remains := r.ledger.state().Tenant("later"); remains || !wasSaved {
			t.Errorf("the newer tenant remains: %t, was saved: %t", remains, wasSaved)
		}
		failed := failure != nil
		if strings.Contains(done.Warning, "the bucket is down") != failed || (done.SavedTo == "") != failed {
			t.Errorf("with the error %v: %+v", failure, done)
		}
		if again := decoded[wire.Restored](r.put(snapshotPath, backup, headers...), 200); again.SavedTo != "" {
			t.Errorf("a replay names a backup of the restored state: %+v", again)
		}
	}
}

// Clients retry some refusals, and each needless backup would push an older one out of the retention.
func TestRefusedRestoreTakesNoBackup(t *testing.T) {
	t.Parallel()
	r := newRig(t, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.BackUp = func(context.Context, *fsm.State) (string, error) {
			t.Error("a refused restore has taken a backup")
			return "", nil
		}
	})
	backup := string(r.get(snapshotPath).raw)
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
		Settings: &fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1},
	}}})
	r.put(snapshotPath, backup, "Content-Type", wire.MediaSnapshot).refused(wire.CodeOutboxFull)
	r.put(readOnlyPath, `{"read_only":true}`).is(200)
	r.put(snapshotPath, backup, "Content-Type", wire.MediaSnapshot).refused(wire.CodeReadOnly)
}
