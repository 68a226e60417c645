package fsm

import "github.com/org/envoy-control-plane/fsm/fsmpb"

// recordRevert starts a new epoch after the nodes' data was reverted to an earlier copy. The events
// after the shared one keep their numbers and move to the new epoch. It works while the cluster is
// read-only or the outbox is full, because the archive stores nothing until it has been applied.
func (t *transition) recordRevert(c *fsmpb.RecordRevert) (*fsmpb.Result, *Error) {
	switch {
	case t.identity == nil:
		return nil, Refusal(CodeInvalid, "the cluster has no identity yet")
	case c.GetEpoch() != t.identity.Epoch:
		return nil, Refusal(CodeEpochChanged, "the epoch is %q, not %q", t.identity.Epoch, c.GetEpoch())
	case c.NewEpoch == "" || c.NewEpoch == c.Epoch:
		return nil, Refusal(CodeInvalid, "a revert needs a new epoch")
	case c.SharedSeq > t.outbox.seq:
		return nil, Refusal(CodeInvalid, "event %d does not exist yet", c.SharedSeq)
	}
	t.identity = &fsmpb.Identity{
		ClusterId: t.identity.ClusterId, Epoch: c.NewEpoch, ParentEpoch: c.Epoch, ParentSeq: c.SharedSeq,
		Revert: &fsmpb.Revert{At: t.stamp, LostEvents: c.LostEvents},
	}
	if t.outbox.archived > c.SharedSeq {
		// The archive has other events under these numbers, so the outbox must keep its own.
		t.outbox.archived = c.SharedSeq
		t.outbox.recount()
	}
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_StateReverted{StateReverted: &fsmpb.StateReverted{Identity: t.identity}}})
	// Like a backup, the copy does not know which invitations were redeemed after it was taken.
	t.voidInvitations()
	return &fsmpb.Result{}, nil
}
