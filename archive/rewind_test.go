package archive_test

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// rewindBy corrects a clock that was ahead.
func (l *log) rewindBy(d time.Duration) {
	l.advance(-d)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RewindTime{RewindTime: &fsmpb.RewindTime{}}})
}

func TestReportsContinueAfterARewind(t *testing.T) {
	t.Parallel()
	const wrongBy = 3 * 24 * time.Hour
	morning := time.Now().UTC().Truncate(24 * time.Hour).Add(time.Hour)
	dsn, l := local.TestDatabase(t), newLogAt(t, "c", "e", morning)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelTime}}})
	l.start(dsn, 1)
	d := open(t, dsn)
	l.report(connected("early", 1))
	l.advance(wrongBy)
	l.report(connected("future", 1))
	d.digested(l)

	l.rewindBy(wrongBy)
	l.advance(time.Minute)
	l.report(disconnected("future", 1))
	d.digested(l)
	if got := d.text(`SELECT connected::text FROM proxy_status WHERE proxy = 'future'`); got != "false" {
		t.Error("the disconnection after the rewind was ignored")
	}
	if got := d.text(`SELECT count(*)::text FROM fleet_days WHERE connected_us < 0 OR day > $1 AND connected_us > 0`, morning); got != "0" {
		t.Errorf("%s daily aggregates are negative, or count time in the future", got)
	}
}

// A role that was granted under a wrong clock, and then withdrawn, stays withdrawn in a restored cluster.
func TestPermissionsAreReplayedInOrderAfterARewind(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelTime}}})
	bind := func(name string) {
		grant := &fsmpb.Grant{Role: fsmpb.Grant_ADMIN}
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{Name: name, Subject: name, Grant: grant}}})
	}
	l.start(dsn, 1)
	l.drained()
	child := l.branch(&fsmpb.Identity{ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})

	l.advance(2 * time.Hour)
	bind("withdrawn")
	l.rewindBy(2 * time.Hour)
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: "withdrawn"}}})
	l.advance(3 * time.Hour)
	bind("last")
	l.drained()

	child.start(dsn, 1)
	testkit.Until(t, "the replay has ended", func() bool {
		_, replayed := child.State().Access().Binding("last")
		return replayed
	})
	if _, granted := child.State().Access().Binding("withdrawn"); granted {
		t.Error("the withdrawn role is back")
	}
}
