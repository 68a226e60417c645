package fsm_test

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestStoppedRenewal(t *testing.T) {
	order := putCertificate("default", "shop", "ca", "shop.example")
	release := deleteCertificate("default", "shop")
	release.GetDeleteCertificate().ReleasedBy = "edge"
	for _, level := range []uint32{fsm.LevelProbes - 1, fsm.LevelProbes} {
		m := founded(t, level)
		m.ok(putIssuer("default", "ca", "https://ca.example"))
		m.ok(putSecret("shop", "first"))
		for i, step := range []struct {
			command  *fsmpb.Command
			recorded bool
		}{
			{order, false},
			{release, true},
			{order, false},
			{deleteCertificate("default", "shop"), false},
			{order, false},
			{release, true},
			{putSecret("shop", "second"), false},
		} {
			m.ok(step.command)
			secret, _ := m.state.Secret("default", "shop")
			recorded := secret.GetStoppedRenewal().GetSpec().GetIssuer() == "ca"
			if recorded != (step.recorded && level == fsm.LevelProbes) {
				t.Errorf("level %d, step %d: the secret is %v", level, i, secret)
			}
			m.snapshotHolds()
			if got, want := m.state.UsedBy("default"), m.reread(m.state).UsedBy("default"); got != want {
				t.Errorf("level %d, step %d: the usage is %v, but %v after a snapshot", level, i, got, want)
			}
		}
	}
}
