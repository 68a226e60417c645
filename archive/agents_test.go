package archive_test

import (
	"crypto/sha256"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestRemovedAgentsStayRemovedInANewCluster(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	join := func(fleet, id, machine string) {
		secret, key := sha256.Sum256([]byte("token of "+machine)), sha256.Sum256([]byte(machine))
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
			Tenant: "default", Fleet: fleet, Name: machine, Hash: secret[:], TtlMs: 1e9, Uses: 1, Proxy: id, CreateFleet: true,
		}}})
		l.do(&fsmpb.Command{Op: &fsmpb.Command_JoinAgent{JoinAgent: &fsmpb.JoinAgent{TokenHash: secret[:], KeyHash: key[:], Enrolment: machine}}})
	}
	join("edge", "removed", "m1")
	join("edge", "replaced", "m2")
	join("deleted", "of-deleted-fleet", "m3")
	join("edge", "stays", "m4")
	l.start(dsn, 1)
	l.drained()
	child := l.branch(&fsmpb.Identity{ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})

	l.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: "removed"}}})
	join("edge", "replaced", "m5")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteFleet{DeleteFleet: &fsmpb.DeleteFleet{Tenant: "default", Name: "deleted", Force: true}}})
	l.drained()

	child.start(dsn, 1)
	testkit.Until(t, "only one agent is left", func() bool {
		var left string
		for agent := range child.State().Access().AllAgents() {
			left += agent.Id
		}
		return left == "stays"
	})
}
