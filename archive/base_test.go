package archive_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const countBaseResources = `SELECT count(*) FROM fleet_base_resources`

// baseFixture has a fleet "edge" that keeps three revisions in memory.
type baseFixture struct {
	*log
	url  string
	db   db
	made map[uint64]*fsm.Revision
}

func newBaseFixture(t *testing.T) *baseFixture {
	f := &baseFixture{log: newLog(t, "c", "e"), made: map[uint64]*fsm.Revision{}}
	f.url, f.db = prepared(t, `ALTER TABLE fleet_revision_resources ADD CHECK (name <> 'poison' OR op = 'removed');
		ALTER TABLE fleet_base_resources ADD CHECK (name <> 'poison' OR op = 'removed')`)
	f.createFleet()
	return f
}

func (f *baseFixture) createFleet() {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{RevisionHistoryLimit: 3},
	}}})
}

func (f *baseFixture) replaceFleet() {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "edge"}}})
	f.createFleet()
}

// revise creates revisions that each add, update and remove resources.
func (f *baseFixture) revise(count int) {
	for range count {
		fleet, _ := f.State().Fleet("default", "edge")
		n := fleet.Revision + 1
		body := fmt.Sprint(f.State().Index())
		upsert := []*fsmpb.Resource{cluster("kept"+body, body), cluster("updated", body), cluster(fmt.Sprint("brief", n), body)}
		f.change("edge", upsert, &fsmpb.ResourceKey{TypeUrl: fsm.TypeCluster, Name: fmt.Sprint("brief", n-1)})
		f.made[n], _ = f.State().Revision("default", "edge", n)
	}
}

// archiveAll stores the pending events with a writer that then stops.
func (f *baseFixture) archiveAll() {
	w := f.start(f.url, f.term+1)
	f.drained()
	w.stop()
}

// dropEvents empties the outbox, as if a database that no longer exists had stored the events.
func (f *baseFixture) dropEvents() {
	f.do(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
		Settings: &fsmpb.ArchiveSettings{Enabled: true},
	}}})
	f.advance(time.Hour)
	st := f.State()
	f.do(&fsmpb.Command{Op: &fsmpb.Command_AckArchived{AckArchived: &fsmpb.AckArchived{
		Epoch: st.Identity().GetEpoch(), ThroughSeq: st.Seq(),
	}}})
	if f.State().FirstSeq() <= st.Seq() {
		f.t.Fatal("the outbox still has events")
	}
}

// wantRevisions waits until the archive has the revisions from first to last.
func (f *baseFixture) wantRevisions(w *writer, first, last uint64) {
	f.t.Helper()
	for n := first; n <= last; n++ {
		testkit.Eventually(f.t, fmt.Sprint("the archive has revision ", n), func() error {
			got, err := w.Revision(f.t.Context(), "default", "edge", n)
			if err != nil {
				return err
			}
			want := f.made[n]
			got.Info.At = want.Info.At // Postgres has only microseconds
			if diff := fsm.Diff(want, got); len(diff) > 0 || !proto.Equal(got.Info, want.Info) {
				return fmt.Errorf("got %v, want %v; the resources differ by %v", got.Info, want.Info, diff)
			}
			return nil
		})
	}
}

func (f *baseFixture) wantLost(w *writer, n uint64) {
	f.t.Helper()
	if _, err := w.Revision(f.t.Context(), "default", "edge", n); fsm.CodeOf(err) != fsm.CodeRevisionNotFound {
		f.t.Fatalf("revision %d: got %v, want revision_not_found", n, err)
	}
}

// A gap loses only the revisions that had left memory when the writer noticed it.
func TestBaseAfterGap(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(2)
	f.archiveAll()
	f.revise(5)
	f.dropEvents()
	f.revise(1)
	w := f.start(f.url, 2)
	f.drained()
	f.revise(5)
	f.wantRevisions(w, 1, 2)
	f.wantRevisions(w, 6, 13)
	f.wantLost(w, 5)
	f.db.want("0", "SELECT count(*) FROM fleet_revision_resources LEFT JOIN fleet_revisions USING (cluster, epoch, seq) WHERE fleet IS NULL")
	f.db.run("DELETE FROM fleet_events") // as retention does
	f.wantRevisions(w, 6, 13)
}

// The database loses events and a base while the writer stays connected.
func TestBaseAfterDatabaseRestore(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(4)
	f.dropEvents()
	w := f.start(f.url, 1)
	f.wantRevisions(w, 2, 4)
	f.db.run(`UPDATE archive_cursor SET seq = 0; DELETE FROM fleet_base_revisions; DELETE FROM fleet_base_resources; DELETE FROM archive_gaps`)
	f.wantRevisions(w, 2, 4)
}

// An intact fleet needs no base, and an unchanged one is copied only once for several gaps.
func TestBaseOfUnchangedFleet(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(2)
	w := f.start(f.url, 1)
	f.db.digested(f.log)
	f.db.want("0", countBaseResources)
	for gaps := uint64(1); gaps <= 2; gaps++ {
		w.stop()
		f.putFleet("default", "other", "ann")
		f.dropEvents()
		w = f.start(f.url, 1+gaps)
		testkit.Until(t, "the base is stored", func() bool {
			return f.db.text("SELECT count(*) FROM fleet_base_revisions") == fmt.Sprint(gaps)
		})
		f.db.want("4", countBaseResources)
	}
	f.revise(1)
	f.wantRevisions(w, 1, 3)
}

func TestBaseOfFleetReplacedDuringGap(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(2)
	f.archiveAll()
	f.replaceFleet()
	f.revise(2)
	f.dropEvents()
	f.revise(1)
	f.wantRevisions(f.start(f.url, 2), 1, 3)
}

// The revision of a deleted fleet must not stand in for a lost one with the same number.
func TestLostRevisionOfReplacedFleet(t *testing.T) {
	t.Parallel()
	for _, source := range []string{"events", "base"} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			f := newBaseFixture(t)
			f.revise(2)
			if source == "base" {
				f.dropEvents()
			}
			w := f.start(f.url, 1)
			f.wantRevisions(w, 1, 2)
			w.stop()

			f.revise(4)
			f.dropEvents()
			w = f.start(f.url, 2)
			f.wantRevisions(w, 4, 6)
			f.wantRevisions(w, 1, 2) // a gap alone hides nothing
			w.stop()

			f.replaceFleet()
			f.revise(6)
			f.dropEvents()
			w = f.start(f.url, 3)
			f.wantRevisions(w, 4, 6)
			f.wantLost(w, 2)
		})
	}
}

// An upgraded follower reads revisions before the leader or a read replica has the tables for bases.
func TestRevisionsWithoutBaseTables(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(2)
	f.archiveAll()
	f.db.run("DROP TABLE fleet_base_revisions, fleet_base_resources")
	f.wantRevisions(f.start(f.url, 2), 1, 2)
}

func TestBaseError(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(1)
	f.change("edge", []*fsmpb.Resource{cluster("poison", "1")})
	f.dropEvents()
	w := f.start(f.url, 1)
	testkit.Until(t, "the failure is reported", func() bool { return w.BaseError() != nil })
	f.change("edge", nil, &fsmpb.ResourceKey{TypeUrl: fsm.TypeCluster, Name: "poison"})
	testkit.Until(t, "the failure has ended", func() bool { return w.BaseError() == nil })
}

// A new leader completes what its predecessor left. Older releases leave a gap without any base.
func TestBaseIsResumed(t *testing.T) {
	t.Parallel()
	for _, batches := range []int{0, 2} {
		t.Run(fmt.Sprint(batches, " batches"), func(t *testing.T) {
			t.Parallel()
			f := newBaseFixture(t)
			f.revise(6)
			f.dropEvents()
			died := make(chan struct{})
			die := sync.OnceFunc(func() { close(died) })
			started := 0
			small := with(func(c *archive.Config) { c.BatchBytes = 1 })
			w := f.start(f.url, 1, small, at(func(step string) error {
				if step != "base" {
					return nil
				}
				started++
				if started <= batches {
					return nil
				}
				die()
				return errDead
			}))
			<-died
			f.putFleet("default", "other", "ann")
			f.drained() // events do not wait for the base
			f.db.want(fmt.Sprint(batches), countBaseResources)
			f.wantLost(w, 4)
			w.stop()
			w = f.start(f.url, 2, small)
			f.wantRevisions(w, 4, 6)
			f.db.want("14", countBaseResources) // six resources, and twice four changes
		})
	}
}

// A fleet recovers as soon as it no longer has the resource that Postgres rejects.
func TestBaseAfterQuarantine(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(1)
	w := f.start(f.url, 1)
	f.drained()
	f.change("edge", []*fsmpb.Resource{cluster("poison", "1")})
	f.revise(1)
	f.drained()
	f.change("edge", nil, &fsmpb.ResourceKey{TypeUrl: fsm.TypeCluster, Name: "poison"})
	f.revise(2)
	f.wantRevisions(w, 5, 6)
	f.wantLost(w, 3)
}

// The revision of a deleted fleet must not stand in for a quarantined one with the same number.
func TestBaseOfReplacedFleetAfterQuarantine(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.revise(1)
	f.replaceFleet()
	f.change("edge", []*fsmpb.Resource{cluster("poison", "1"), cluster("web", "1")})
	f.change("edge", nil, &fsmpb.ResourceKey{TypeUrl: fsm.TypeCluster, Name: "poison"})
	f.revise(1)
	f.wantRevisions(f.start(f.url, 1), 3, 3)
}

// A backup from within a gap is older than the base, so it needs its own.
func TestBaseAfterRestoreIntoGap(t *testing.T) {
	t.Parallel()
	f := newBaseFixture(t)
	f.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	f.revise(2)
	backup := f.State()
	f.revise(4)
	f.dropEvents()
	w := f.start(f.url, 1)
	f.wantRevisions(w, 4, 6)
	f.restore(backup, "e2")
	f.revise(1)
	f.wantRevisions(w, 1, 3)
	f.wantLost(w, 6)
}
