package api_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// A write applies only after the cluster has risen to the floor, so a dry run must predict that result.
func TestDryRunsBelowTheFloor(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.BaseLevel)), withEnvoy, withSealer).withFleet()
	before := r.ledger.state()
	for _, path := range []string{applyPath + "new&dry_run=true", diffPath + "new"} {
		if got := decoded[wire.Applied](r.post(path, bundleOf("100", "x")), 200); !got.FleetCreated || len(got.LiveChanges) != 2 {
			t.Errorf("%s: %+v", path, got)
		}
	}
	documents := withDocuments(`"strategy":"now",`, gatewayWith(plainListener))
	contains(t, decoded[wire.Changed](r.post(changePath+"?dry_run=true", documents), 200), gatewayID)
	r.put("/api/v1/tenants/default/endpoints/web?expect_version=1-a&dry_run=true", "{}").refused(wire.CodeRevisionConflict)
	if r.ledger.state() != before {
		t.Error("something was written")
	}
}

func TestAbortIsPreviewedBelowTheFloor(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelCanaries-1))).withFleet()
	for v := range 3 {
		r.change(listener("in", fmt.Sprintf(`,"v":%d`, v)))
		r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	}
	dry := decoded[wire.Changed](r.post(rolloutPath+"/abort?dry_run=true", ""), 200)
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.FloorLevel}}})
	written := decoded[wire.Changed](r.post(rolloutPath+"/abort", ""), 200)
	sameRevisions := dry.Restored == written.Restored && slices.Equal(dry.Reverted, written.Reverted)
	if !sameRevisions || dry.Restored == 0 || len(dry.Changed) != 1 {
		t.Errorf("the dry run gives %+v, and the write %+v", dry, written)
	}
}

// Only the cluster knows whether it will reach the floor in time, and what prevents that.
func TestWritesBelowTheFloorAreLeftToTheCluster(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.BaseLevel)), withEnvoy).withFleet()
	const reason = "n2 does not respond"
	r.node.set(func(n *node) { n.proposeErr = fsm.Refusal(fsm.CodeUnavailable, reason) })
	for _, got := range []*reply{
		r.put(readOnlyPath, `{"read_only":true}`),
		r.post(applyPath+"edge", withDocuments("", gatewayWith(plainListener))),
		r.patchSite("", plainSite),
	} {
		contains(t, got.refused(wire.CodeUnavailable), reason)
	}
}
