package backup

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func keepTwo(cfg *Config) { cfg.Keep = 2 }

// Either branch may be production, so each has its own schedule and retention.
func TestBranchesShareATarget(t *testing.T) {
	for _, idle := range []bool{false, true} {
		t.Run(fmt.Sprint("idle=", idle), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dir := t.TempDir()
				parent := newLeading(t, "c1", 1)
				stored(t, dir, parent.State(), time.Now().Add(-2*time.Hour))
				revert := &fsmpb.RecordRevert{Epoch: "e1", NewEpoch: "e2", SharedSeq: parent.State().Seq()}
				forked, _, _ := parent.State().Apply(parent.State().Index()+1, &fsmpb.Entry{
					Stamp:    time.Now().Add(-time.Hour).UnixNano(),
					Commands: []*fsmpb.Command{{Op: &fsmpb.Command_RecordRevert{RecordRevert: revert}}},
				})
				if !idle {
					parent.put(t, "later")
				}
				defer runs(t, newKeeper(t, &directory{dir}, parent, keepTwo))()
				time.Sleep(10 * time.Minute)
				defer runs(t, newKeeper(t, &directory{dir}, &leading{state: forked}, keepTwo))()
				time.Sleep(150 * time.Minute)
				equal(t, "kept", madeAt(t, dir, "c1"), []string{"01:00:00", "01:10:00", "02:00:00", "02:10:00"})
			})
		})
	}
}

// A clone's first round can precede the archive's check.
func TestBackupsAheadOfTheStateStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		production := newLeading(t, "c1", 1)
		clone := &leading{state: production.State()}
		production.put(t, "later")
		stored(t, dir, production.State(), time.Now().Add(-time.Minute))
		defer runs(t, newKeeper(t, &directory{dir}, clone, keepTwo))()
		time.Sleep(150 * time.Minute)
		equal(t, "kept", madeAt(t, dir, "c1"), []string{"01:00:00", "02:00:00", "23:59:00"})
	})
}

// The backups of ancestors count, also across an epoch without a backup.
func TestRetentionAcrossEpochs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		c := newLeading(t, "c1", 1)
		stored(t, dir, c.State(), time.Now().Add(-30*time.Minute))
		c.state = c.state.Recovered("e2").Recovered("e3")
		defer runs(t, newKeeper(t, &directory{dir}, c, keepTwo))()
		time.Sleep(2 * time.Hour)
		equal(t, "kept", madeAt(t, dir, "c1"), []string{"00:30:00", "01:30:00"})
	})
}
