package fsm

import (
	"bytes"
	"crypto/sha256"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A node invitation is signed with the node CA's key, so creating one needs no write. The state only
// records redemptions, which makes each invitation single-use.

// maxInvitations is the maximum number of redeemed node invitations that have not expired yet.
// Further redemptions get quota_exceeded.
const maxInvitations = 1000

// maxIssuedAhead is how far in the future an invitation may be dated once the log time has been
// rewound. A later date comes from the wrong clock, and would extend the invitation's life.
const maxIssuedAhead = int64(10 * time.Minute)

// redeemInvitation works while the cluster is read-only or the outbox is full, because replacing a
// node may be the remedy.
func (t *transition) redeemInvitation(c *fsmpb.RedeemInvitation) (*fsmpb.Result, *Error) {
	const advice = "create a new one with `envoy-control-plane invite`"
	old, redeemed := t.invitations.Get(key(c.GetId()))
	switch {
	case c.GetId() == "" || c.Node == "" || len(c.KeyHash) != sha256.Size:
		return nil, Refusal(CodeInvalid, "an invitation needs an ID, a node ID and the hash of the node's key")
	case c.ExpiresAt <= t.stamp:
		return nil, Refusal(CodeTokenExpired, "the invitation expired at %s; "+advice, formatStamp(c.ExpiresAt))
	case t.rewound > 0 && (c.IssuedAt < t.restoredAt || c.IssuedAt > t.stamp+maxIssuedAhead):
		return nil, Refusal(CodeTokenExpired, "the invitation is void, because it was created before the cluster's time was "+
			"rewound or a backup was restored, at %s; "+advice, formatStamp(t.restoredAt))
	case c.IssuedAt < t.restoredAt:
		return nil, Refusal(CodeTokenExpired, "the invitation is void, because the cluster was restored from a backup at %s; "+advice,
			formatStamp(t.restoredAt))
	case redeemed && bytes.Equal(old.KeyHash, c.KeyHash):
		return unchanged(), nil
	case redeemed:
		return nil, Refusal(CodeTokenUsed, "the invitation was already used by another machine; "+advice)
	}
	for _, row := range expiredToPrune(&t.State, t.invitations, maxInvitations, (*fsmpb.Invitation).GetExpiresAt) {
		t.invitations = t.invitations.Delete(key(row.Id))
	}
	if t.invitations.Len() >= maxInvitations {
		return nil, Refusal(CodeQuotaExceeded, "%d invitations were used recently, which is the limit; wait until they expire", maxInvitations)
	}
	t.invitations = t.invitations.Insert(key(c.Id), &fsmpb.Invitation{Id: c.Id, Node: c.Node, KeyHash: c.KeyHash, ExpiresAt: c.ExpiresAt})
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_InvitationRedeemed{InvitationRedeemed: &fsmpb.InvitationRedeemed{Name: c.Node}}})
	return &fsmpb.Result{Created: true}, nil
}

// voidInvitations runs at every restore, because a backup does not know which invitations were
// redeemed after it was taken. It also runs at a rewind of the log time, which would otherwise revive
// invitations that have expired.
func (t *transition) voidInvitations() {
	if t.level >= LevelAgents {
		t.restoredAt = t.stamp
	}
}
