package fsm_test

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func recordRevert(epoch, newEpoch string, shared, lost uint64) *fsmpb.Command {
	return &fsmpb.Command{Op: &fsmpb.Command_RecordRevert{RecordRevert: &fsmpb.RecordRevert{
		Epoch: epoch, NewEpoch: newEpoch, SharedSeq: shared, LostEvents: lost,
	}}}
}

func TestRecordRevertStartsAnEpoch(t *testing.T) {
	m := newMachine(t)
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true}))
	m.ok(putTenant("acme"))
	m.ok(ack("e1", 3))
	invitation := redeem("i", "n2", m.now)

	m.ok(recordRevert("e1", "e2", 2, 30))
	want := &fsmpb.Identity{
		ClusterId: "c1", Epoch: "e2", ParentEpoch: "e1", ParentSeq: 2, Revert: &fsmpb.Revert{At: m.now, LostEvents: 30},
	}
	if kinds(m.events) != "state_reverted;" || !proto.Equal(m.events[0].GetStateReverted().GetIdentity(), want) {
		t.Fatalf("events %v", m.events)
	}
	if m.state.ArchivedSeq() != 2 {
		t.Errorf("event %d counts as archived", m.state.ArchivedSeq())
	}
	var snapshot bytes.Buffer
	if err := m.state.WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	loaded, err := fsm.ReadSnapshot(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(loaded.Identity(), want) || loaded.OutboxBytes() != m.state.OutboxBytes() {
		t.Errorf("identity %v, outbox of %d bytes, want %d", loaded.Identity(), loaded.OutboxBytes(), m.state.OutboxBytes())
	}
	m.refused(fsm.CodeEpochChanged, ack("e1", 3))
	m.refused(fsm.CodeEpochChanged, recordRevert("e1", "e3", 2, 30))
	m.refused(fsm.CodeTokenExpired, invitation)
}

func TestRecordRevertIsValidated(t *testing.T) {
	m := newMachine(t)
	m.refused(fsm.CodeInvalid, recordRevert("e1", "", 1, 0))
	m.refused(fsm.CodeInvalid, recordRevert("e1", "e1", 1, 0))
	m.refused(fsm.CodeInvalid, recordRevert("e1", "e2", m.state.Seq()+1, 0))
	founded(t, fsm.LevelTime-1).refused(fsm.CodeInvalid, recordRevert("e1", "e2", 1, 0))
}

// Only the new epoch can empty the outbox.
func TestRecordRevertWithAFullOutbox(t *testing.T) {
	m := newMachine(t)
	m.ok(archive(&fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1}))
	m.refused(fsm.CodeOutboxFull, putTenant("acme"))
	m.ok(recordRevert("e1", "e2", 1, 0))
}
