package archive_test

import (
	"crypto/sha256"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
)

func TestAuditDescribesUpgrades(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	hash, origin := sha256.Sum256(nil), &fsmpb.Origin{Address: "192.0.2.1"}
	l.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: "edge", Name: "k", Hash: hash[:], TtlMs: 1e9, Uses: 1, CreateFleet: true,
	}}})
	l.do(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: hash[:], Id: "a", KeyHash: hash[:], Enrolment: "m"}}})
	start := func(order, version, running string) {
		l.do(&fsmpb.Command{By: "ann", Origin: origin, Op: &fsmpb.Command_StartUpgrade{StartUpgrade: &fsmpb.StartUpgrade{
			Tenant: "default", Fleet: "edge", Order: order, Version: version, Revert: version == "",
			Machines: []*fsmpb.MachineReadiness{{Enrolment: "m", Running: running}},
		}}})
	}
	start("o1", "1.40.2", "1.39.3")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_AdvanceUpgrade{AdvanceUpgrade: &fsmpb.AdvanceUpgrade{
		Tenant: "default", Fleet: "edge", Order: "o1", Results: []*fsmpb.UpgradeMachine{{Id: "a", State: fsmpb.UpgradeMachine_UPGRADED}},
	}}})
	start("o2", "", "1.40.2")
	w := l.start(dsn, 1)
	l.drained()
	page, err := w.Audit(t.Context(), wire.AuditQuery{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, e := range page.Items {
		got = append(got, e.What+": "+e.Detail)
	}
	if want := []string{"upgrade_moved: revert of Envoy 1.40.2 running", "upgrade_moved: Envoy 1.40.2 running"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
