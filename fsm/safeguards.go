package fsm

import (
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
)

// A node decides in its review whether a write may end a safeguard of an unfinished revision. A pause
// creates no revision, so an expected revision cannot tell that the review has missed one. From
// LevelSafeDefaults on, a command can state the safeguards that its review has considered.

// checkSafeguards rejects a performed command that has ended a safeguard, inherited a kept pause or
// followed a revision that it does not expect. The node then reviews it again.
func (t *transition) checkSafeguards(c *fsmpb.Command, r *fsmpb.Result) *Error {
	expected := c.GetExpectSafeguards()
	if expected == nil || t.level < LevelSafeDefaults {
		return nil
	}
	old, _ := t.before.Fleet(tenantOf(c), expected.Fleet)
	f, _ := t.Fleet(tenantOf(c), expected.Fleet)
	if f.GetRevision() == old.GetRevision() {
		return nil
	}
	override := OverrideOf(r)
	running, _ := t.RunningRollout(f)
	endsAnother := override != nil && !proto.Equal(override, expected.Override)
	inheritsAnother := rolloutstate.IsPauseKept(running) && running.KeptSince != expected.KeptSince
	followsAnother := expected.Revision != 0 && expected.Revision != old.GetRevision()
	if !endsAnother && !inheritsAnother && !followsAnother {
		return nil
	}
	return Refusal(CodeTranslationStale,
		"fleet %q changed while the write was being reviewed; nothing was written, so it is safe to retry",
		expected.Fleet)
}

// OverrideOf returns the safeguard that a command or a part of a batch has ended, or nil.
func OverrideOf(r *fsmpb.Result) *fsmpb.Override {
	for _, part := range r.GetParts() {
		if part.Override != nil {
			return part.Override
		}
	}
	return r.GetOverride()
}
