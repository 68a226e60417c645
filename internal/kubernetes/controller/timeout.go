package controller

import (
	"context"
	"errors"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// tooSlow reports whether a write has timed out because of its changes. Repeating it would then block
// the fleet for good. An outage causes timeouts too, so the nodes must still translate the fleet without
// the changes, which also needs a quorum.
func (f *fleet) tooSlow(ctx context.Context, err error) bool {
	if client.CodeOf(err) != wire.CodeTimeout && !errors.Is(err, context.DeadlineExceeded) {
		return false
	}
	unchanged := wire.ChangeSet{ExpectRevision: new(f.revision), Semantics: wire.SemanticsKubernetes}
	_, err = f.API.Change(ctx, f.name, unchanged, client.ChangeOptions{Force: true, DryRun: true})
	return err == nil // a conflict means that the write has succeeded after all
}

// timedOut holds the change of a write that was too slow, or splits its changes.
func (f *fleet) timedOut(t trial) {
	if len(t.changes) == 0 {
		f.setBack(t, nil, &client.Error{Detail: "the write timed out"})
		return
	}
	if len(f.groups) > 0 {
		f.groups = f.groups[1:]
	}
	f.failed(t, hold{reasonRefused, "the control plane timed out while validating and translating this object; " +
		"split it, or use fewer matches, hostnames and regular expressions"}, release{})
}
