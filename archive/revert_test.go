package archive_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/archive"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// revertible is a cluster whose disks can be copied and put back. While no writer runs, the
// database counts as unreachable.
type revertible struct {
	disks
	t      *testing.T
	dsn    string
	writer *writer
	// written numbers the changes, across reverts.
	written int
}

// disks is everything that a revert takes back.
type disks struct {
	log  *log
	term uint64
	// changes has the author of each change that the state contains, oldest first.
	changes []string
}

func newRevertible(t *testing.T) *revertible {
	r := &revertible{t: t, dsn: local.TestDatabase(t), disks: disks{log: newLog(t, "c", "e")}}
	r.log.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	r.change(3)
	r.archive()
	return r
}

// change makes n changes, each by another author.
func (r *revertible) change(n int) {
	for range n {
		r.written++
		by := fmt.Sprint("author-", r.written)
		r.log.putFleet("default", "edge", by)
		r.changes = append(r.changes, by)
	}
}

func (r *revertible) disconnect() {
	if r.writer != nil {
		r.writer.stop()
	}
}

// elect starts the writer of the next term.
func (r *revertible) elect(options ...option) {
	r.disconnect()
	r.term++
	r.writer = r.log.start(r.dsn, r.term, options...)
}

// archive elects a leader, and waits until it has claimed the cursor and stored everything.
func (r *revertible) archive(options ...option) {
	r.t.Helper()
	r.elect(options...)
	testkit.Eventually(r.t, "the leader has stored everything", func() error {
		st := r.log.State()
		stored, err := r.writer.Inventory(r.t.Context())
		if err != nil {
			return err
		}
		c := stored.Cursor
		if c == nil || c.Term != r.term || c.Seq != st.Seq() || st.ArchivedSeq() != st.Seq() {
			return fmt.Errorf("term %d, cursor %+v, status %+v", r.term, c, r.writer.Status())
		}
		return nil
	})
}

// storeWithoutAck stores all events, but the cluster does not learn of it.
func (r *revertible) storeWithoutAck() {
	r.t.Helper()
	r.elect(at(func(step string) error {
		if step == "ack" {
			return errDead
		}
		return nil
	}))
	testkit.Until(r.t, "the events are stored", func() bool {
		stored, err := r.writer.Inventory(r.t.Context())
		return err == nil && stored.Cursor != nil && stored.Cursor.Term == r.term && stored.Cursor.Seq == r.log.State().Seq()
	})
	r.disconnect()
}

func (d disks) clone() disks {
	d.log = d.log.branch(d.log.State().Identity())
	d.changes = slices.Clone(d.changes)
	return d
}

func (r *revertible) copyDisks() disks {
	r.disconnect()
	return r.clone()
}

// revert puts a copy back. Only the clock keeps its value.
func (r *revertible) revert(to disks) {
	r.disconnect()
	now := r.log.stamp
	r.disks = to.clone()
	r.log.stamp = now
}

// wantHistory checks that the history lists exactly the changes that the state contains.
func (r *revertible) wantHistory() {
	r.t.Helper()
	var got []string
	for query := (wire.HistoryQuery{Kind: "fleet_put", Limit: 20}); ; {
		page, err := r.writer.History(r.t.Context(), "default", query)
		if err != nil {
			r.t.Fatal(err)
		}
		for _, ev := range page.Items {
			got = append(got, ev.By)
		}
		if page.Next == "" {
			break
		}
		query.Cursor = page.Next
	}
	slices.Reverse(got)
	if !slices.Equal(got, r.changes) {
		r.t.Fatalf("history:\n got %v\nwant %v", got, r.changes)
	}
}

// wantArchived checks the history, and that the database has each of its changes once.
func (r *revertible) wantArchived() {
	r.t.Helper()
	r.wantHistory()
	d := open(r.t, r.dsn)
	d.want(fmt.Sprintf("(%d,%d)", len(r.changes), len(r.changes)),
		"SELECT (count(*), count(DISTINCT by)) FROM fleet_events WHERE by = ANY($1)", r.changes)
	d.want("0", "SELECT count(*) FROM archive_gaps")
}

func (r *revertible) wantEpochs(n int) {
	r.t.Helper()
	open(r.t, r.dsn).want(fmt.Sprint(n), "SELECT count(*) FROM archive_epochs")
}

func TestRevertStartsANewEpoch(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		unacknowledged int // changes in the outbox of the copy
		lost           int
		lostTerms      uint64
		offline        int // changes after the revert, before the database is reachable
	}{
		"the database has more events":        {lost: 30},
		"the database has as many events":     {lost: 30, offline: 30},
		"the database has fewer events":       {lost: 30, offline: 50},
		"the database has a later term":       {lost: 30, lostTerms: 5, offline: 50},
		"only the term is later":              {lostTerms: 5},
		"the copy has an outbox":              {unacknowledged: 7, lost: 30},
		"an outbox, and the database is down": {unacknowledged: 7, lost: 1, offline: 50},
		"an outbox of several pages":          {unacknowledged: 2500, lost: 1, offline: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRevertible(t)
			r.disconnect()
			r.change(c.unacknowledged)
			old := r.copyDisks()
			r.change(c.lost)
			r.term += c.lostTerms
			r.archive()

			r.revert(old)
			r.change(c.offline)
			r.archive()
			r.change(50)
			r.log.drained()
			r.wantArchived()
			r.wantEpochs(2)
			status := r.writer.Status()
			if status.State != wire.ArchiveOK || !strings.Contains(status.Reason, fmt.Sprintf("lost events: %d;", c.lost)) {
				t.Errorf("status %+v", status)
			}
			// The lost changes remain in the database.
			open(t, r.dsn).wantOnce("e", 0, old.log.State().Seq()+uint64(c.lost))
		})
	}
}

func TestRevertTwiceToTheSameCopy(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	old := r.copyDisks()
	for range 3 {
		r.change(10)
		r.archive()
		r.wantArchived()
		r.revert(old)
	}
	r.wantEpochs(3)
}

// The copy has acknowledged events that the database lost, and whose numbers it has reused since.
func TestRevertToACopyWhoseEventsWereReplaced(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	first := r.copyDisks()
	r.change(5)
	r.archive()
	second := r.copyDisks()
	open(t, r.dsn).run(`WITH e AS (DELETE FROM fleet_events WHERE seq > $1) UPDATE archive_cursor SET seq = $1`,
		int64(first.log.State().Seq()))
	r.revert(first)
	r.change(5)
	r.archive()

	r.revert(second)
	r.archive()
	r.wantArchived()
}

// While the clock is behind the log, a lost change and a new one can have the same index and time.
func TestRevertWhileTheLogTimeStandsStill(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	old := r.copyDisks()
	for _, request := range []string{"lost", "new"} {
		r.revert(old)
		r.log.advance(-time.Hour)
		r.changeIn(request)
		r.archive()
	}
	r.wantArchived()
	r.wantEpochs(2)
}

// Events that no request has caused then differ only in their content.
func TestRevertOfEventsWithoutARequest(t *testing.T) {
	t.Parallel()
	elect := func(node string, term uint64) *fsmpb.Command {
		members := []*fsmpb.Member{{ServerId: "a"}, {ServerId: "b"}}
		record := &fsmpb.RecordMembership{Membership: &fsmpb.Membership{Leader: node, Term: term, Members: members}}
		return &fsmpb.Command{Op: &fsmpb.Command_RecordMembership{RecordMembership: record}}
	}
	create := func(fleet string) *fsmpb.Command {
		return &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: fleet}}}
	}
	requested := create("b")
	requested.Origin = &fsmpb.Origin{RequestId: "new"}
	for name, c := range map[string]struct {
		lost, kept *fsmpb.Command
		epochs     int
	}{
		"another node":                 {elect("a", 5), elect("b", 5), 2},
		"another term":                 {elect("a", 5), elect("a", 6), 2},
		"another fleet":                {create("a"), create("b"), 2},
		"a request in its place":       {create("a"), requested, 2},
		"the same event":               {elect("a", 1<<63+1), elect("a", 1<<63+1), 1},
		"a name that Postgres changes": {elect("a\x00", 5), elect("a\x00", 5), 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRevertible(t)
			old := r.copyDisks()
			for _, command := range []*fsmpb.Command{c.lost, c.kept} {
				r.revert(old)
				r.log.advance(-time.Hour)
				r.log.do(command)
				r.archive()
			}
			r.wantEpochs(c.epochs)
			open(t, r.dsn).want(fmt.Sprint(c.epochs),
				"SELECT count(*) FROM fleet_events WHERE seq = $1", int64(old.log.State().Seq()+1))
		})
	}
}

// changeIn makes a change as a request with an ID.
func (r *revertible) changeIn(request string) {
	r.log.do(&fsmpb.Command{
		By: "ann " + request, Origin: &fsmpb.Origin{RequestId: request},
		Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{Tenant: "default", Name: "other"}},
	})
	r.changes = append(r.changes, clean("ann "+request))
}

// clean is a text as Postgres stores it.
func clean(text string) string { return strings.ReplaceAll(text, "\x00", "\uFFFD") }

// The lost events were never stored, but the cursor has moved past them.
func TestRevertOfAGap(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	old := r.copyDisks()
	tiny := with(func(c *archive.Config) { c.Overflow, c.MaxOutboxBytes = fsmpb.ArchiveSettings_GAP, 1 })
	r.archive(tiny)
	r.change(10)
	r.log.drained()

	r.revert(old)
	r.change(20)
	r.archive()
	r.wantHistory()
	r.wantEpochs(2)
}

// Each leader finds events in the database that the cluster has not acknowledged.
func TestFailoverKeepsTheEpoch(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	r.disconnect()
	r.changeIn("an ID that Postgres cannot store: \x00")
	for range 3 {
		r.change(5)
		r.storeWithoutAck()
	}
	r.archive()
	r.wantArchived()
	r.wantEpochs(1)
	if status := r.writer.Status(); status.Reason != "" {
		t.Errorf("status %+v", status)
	}
}

// A leader that has been replaced sees a database with a later term and more events, like a leader
// after a revert.
func TestDeposedLeaderKeepsTheEpoch(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	stale := r.copyDisks()
	r.change(5)
	r.archive()

	claims := make(chan struct{})
	deposed := r.log.start(r.dsn, stale.term, seeing(stale.log.State()), at(func(step string) error {
		if step == "claim" {
			select {
			case claims <- struct{}{}:
			case <-t.Context().Done():
			}
		}
		return nil
	}))
	for range 3 {
		<-claims
	}
	if status := deposed.Status(); status.State == wire.ArchiveDown {
		t.Errorf("status %+v", status)
	}
	if epoch := r.log.State().Identity().GetEpoch(); epoch != "e" {
		t.Errorf("the epoch is %s", epoch)
	}
}

// frozen is a node that applies no more entries.
type frozen struct {
	archive.Cluster
	st *fsm.State
}

func (f frozen) State() *fsm.State { return f.st }

func seeing(st *fsm.State) option {
	return func(_ *archive.Config, d *archive.Deps, _ *archive.Archive) { d.Cluster = frozen{d.Cluster, st} }
}

// TestRandomReverts mixes changes, failovers and outages with reverts to any earlier copy, including
// copies that an earlier revert has abandoned.
func TestRandomReverts(t *testing.T) {
	t.Parallel()
	for seed := range short.Seeds(t, 3) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			t.Parallel()
			random := rand.New(rand.NewPCG(seed, 0))
			r := newRevertible(t)
			copies := []disks{r.copyDisks()}
			reverted := false
			for range 16 {
				r.change(random.IntN(6))
				epoch := r.log.State().Identity().GetEpoch()
				switch random.IntN(5) {
				case 0:
					copies = append(copies, r.copyDisks())
				case 1:
					r.revert(copies[random.IntN(len(copies))])
					reverted = true
				case 2:
					r.storeWithoutAck()
				default:
					r.archive()
					r.wantHistory()
					if !reverted && r.log.State().Identity().GetEpoch() != epoch {
						t.Fatal("a failover has started a new epoch")
					}
					reverted = false
				}
			}
			r.archive()
			r.wantHistory()
			if status := r.writer.Status(); status.State != wire.ArchiveOK {
				t.Errorf("status %+v", status)
			}
		})
	}
}

// After a revert, a revocation can have a lower number than the backup that precedes it.
func TestRevocationAfterARevertReachesANewCluster(t *testing.T) {
	t.Parallel()
	r := newRevertible(t)
	token := &fsmpb.PutToken{Name: "leaked", Hash: []byte("x"), Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN}}
	r.log.do(&fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: token}})
	r.archive()
	earlier := r.copyDisks()
	r.change(30)
	r.archive()
	child := r.log.branch(&fsmpb.Identity{
		ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: r.log.State().Seq(),
	})

	r.revert(earlier)
	r.log.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "leaked"}}})
	r.archive()

	child.start(r.dsn, 1)
	testkit.Until(t, "the token is revoked in the new cluster", func() bool {
		_, valid := child.State().Access().Token("leaked")
		return !valid
	})
}
