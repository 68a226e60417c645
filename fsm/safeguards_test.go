package fsm_test

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestWriteExpectsSafeguards(t *testing.T) {
	t.Parallel()
	pause := control("edge", fsmpb.ControlRollout_PAUSE)
	write := func() *fsmpb.Command { return otherChange("1", nil) }
	batched := &fsmpb.Command{Op: &fsmpb.Command_Batch{Batch: &fsmpb.Batch{Tenant: "default", Commands: []*fsmpb.Command{write()}}}}
	for _, c := range []struct {
		name          string
		before, write *fsmpb.Command
		ends          fsmpb.Override_Safeguard
		keptSince     uint64
		revision      uint64
		isStale       bool
	}{
		{name: "another write", before: otherChange("0", nil), write: write()},
		{name: "an unexpected revision", before: otherChange("0", nil), write: write(), revision: 2, isStale: true},
		{name: "an expected revision", before: otherChange("0", nil), write: write(), revision: 3},
		{name: "a pause", before: pause, write: write(), isStale: true},
		{name: "a pause and a batch", before: pause, write: batched, isStale: true},
		{name: "a pause and its undo", before: pause, write: rollback("edge", 1)},
		{name: "an expected pause", before: pause, write: write(), ends: fsmpb.Override_PAUSE},
		{name: "a pause instead of a bake time", before: pause, write: write(), ends: fsmpb.Override_BAKE, isStale: true},
		{name: "a pause that has ended", before: otherChange("0", nil), write: write(), ends: fsmpb.Override_PAUSE},
		{name: "a kept pause", before: keepPause(), write: write(), isStale: true},
		{name: "an expected kept pause", before: keepPause(), write: write(), keptSince: 2},
		{name: "a kept pause and no change", before: keepPause(), write: change("edge", resource(fsm.TypeListener, "l", "2"))},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.write.ExpectSafeguards = &fsmpb.ExpectSafeguards{Fleet: "edge", KeptSince: c.keptSince, Revision: c.revision}
			if c.ends != fsmpb.Override_SAFEGUARD_UNSPECIFIED {
				c.write.ExpectSafeguards.Override = &fsmpb.Override{Revision: 2, Safeguard: c.ends}
			}
			for _, level := range []uint32{fsm.LevelSafeDefaults - 1, fsm.LevelSafeDefaults} {
				m := rollingAt(t, level, 3)
				m.change("2")
				m.ok(c.before)
				if c.isStale && level >= fsm.LevelSafeDefaults {
					m.refused(fsm.CodeTranslationStale, c.write)
				} else {
					m.ok(c.write)
				}
			}
		})
	}
}
