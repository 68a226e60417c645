package archive_test

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// A new cluster from a backup gives nobody back what was taken away after the backup.
func TestRevokedStaysRevokedInANewCluster(t *testing.T) {
	t.Parallel()
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.SupportedLevel}}})
	grant := func(role fsmpb.Grant_Role) *fsmpb.Grant { return &fsmpb.Grant{Role: role, Tenant: "default"} }
	token := func(name string) {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutToken{PutToken: &fsmpb.PutToken{Name: name, Hash: []byte("x"), Grant: grant(fsmpb.Grant_ADMIN)}}})
	}
	bind := func(name string, role fsmpb.Grant_Role) {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{Name: name, Subject: name, Grant: grant(role)}}})
	}
	token("leaked")
	token("good")
	bind("left", fsmpb.Grant_ADMIN)
	bind("moved", fsmpb.Grant_ADMIN)
	l.start(dsn, 1)
	l.drained()
	child := l.branch(&fsmpb.Identity{ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})

	ends := l.stamp.Add(time.Hour).UnixNano()
	for _, c := range []*fsmpb.Command{
		{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "leaked"}}},
		{Op: &fsmpb.Command_DeleteBinding{DeleteBinding: &fsmpb.DeleteBinding{Name: "left"}}},
		{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{Fingerprint: "f", Message: "stolen", NotAfter: ends}}},
		{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{Fingerprint: "sha256:1", Token: true, NotAfter: ends}}},
	} {
		l.do(c)
	}
	token("later")
	l.do(&fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "later"}}}) // the backup has no such token
	bind("moved", fsmpb.Grant_VIEWER)
	l.drained()

	child.start(dsn, 1)
	testkit.Until(t, "the rights are those of now", func() bool {
		now := child.State().Access()
		_, leaked := now.Token("leaked")
		_, left := now.Binding("left")
		moved, _ := now.Binding("moved")
		return !leaked && !left && moved.Grant.Role == fsmpb.Grant_VIEWER && now.Revoked("f") && now.TokenRevoked("sha256:1")
	})
	if _, good := child.State().Access().Token("good"); !good {
		t.Error("a good token is gone")
	}
	for r := range child.State().Access().Revocations("") {
		if r.NotAfter != ends || r.Message != "stolen" {
			t.Errorf("%v", r)
		}
	}
}

// A binding that was given to an email address after the backup is replayed, even if the backup's
// feature level cannot store the address. The replay waits until the cluster has reached the floor.
func TestEmailBindingInANewCluster(t *testing.T) {
	t.Parallel()
	raise := func(level uint32) *fsmpb.Command {
		return &fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: level}}}
	}
	dsn, l := local.TestDatabase(t), newLog(t, "c", "e")
	bind := func(subject, email string) {
		l.do(&fsmpb.Command{Op: &fsmpb.Command_PutBinding{PutBinding: &fsmpb.PutBinding{
			Name: "lead", Subject: subject, Email: email, Grant: &fsmpb.Grant{Role: fsmpb.Grant_ADMIN},
		}}})
	}
	l.do(raise(fsm.LevelOperations - 1))
	bind("eve", "")
	l.start(dsn, 1)
	l.drained()
	child := l.branch(&fsmpb.Identity{ClusterId: "c2", Epoch: "e2", ParentClusterId: "c", ParentEpoch: "e", ParentSeq: l.State().Seq()})
	l.do(raise(fsm.SupportedLevel))
	bind("", "kim@example.com")
	l.drained()

	// The level rises while the first proposal waits, after the replay was planned.
	child.start(dsn, 1, beforeProposals(func(*fsmpb.Command) error {
		if child.State().FeatureLevel() >= fsm.FloorLevel {
			return nil
		}
		_, err := child.Propose(t.Context(), raise(fsm.FloorLevel))
		return err
	}))
	testkit.Until(t, "the address has the role instead of the previous holder", func() bool {
		b, _ := child.State().Access().Binding("lead")
		return b.GetSubject() == "" && b.GetEmail() == "kim@example.com"
	})
}
