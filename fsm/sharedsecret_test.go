package fsm_test

import (
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// naming returns a change that makes a cluster refer to some secrets.
func naming(cluster string, secrets ...string) *fsmpb.Command {
	body := cluster
	var references []*fsmpb.Reference
	for _, name := range secrets {
		body += " " + name
		references = append(references, &fsmpb.Reference{Kind: fsmpb.Reference_SECRET, Name: name})
	}
	res := resource(fsm.TypeCluster, cluster, body)
	res.References = references
	return change("edge", res)
}

func byFleetOperator(c *fsmpb.Command) *fsmpb.Command {
	c.ByFleetOperator = true
	return c
}

func secretFor(name string, fleets ...string) *fsmpb.Command {
	c := putSecret(name, "1")
	c.GetPutSecret().Fleets = fleets
	return c
}

func TestFleetOperatorGetsNoSharedSecret(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.ok(secretFor("shared"))
	m.ok(secretFor("own", "edge"))
	m.refused(fsm.CodeForbidden, byFleetOperator(naming("a", "shared")))
	m.ok(byFleetOperator(naming("a", "own")))

	// A reference from an operator of the whole tenant stays, and can move.
	m.ok(naming("a", "shared"))
	m.ok(byFleetOperator(naming("a", "shared", "own")))
	m.ok(byFleetOperator(naming("b", "shared")))
}

func TestReferenceBeforeASharedSecret(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.ok(naming("a", "first"))
	m.ok(secretFor("first"))

	m.ok(byFleetOperator(naming("b", "later")))
	m.ok(putFleet("default", "edge"))
	m.configure(&fsmpb.FleetSettings{RevisionHistoryLimit: 50})
	m.refused(fsm.CodeInUse, secretFor("later"))
	m.ok(secretFor("unrelated"))
	m.ok(putSecret("first", "2"))
	m.ok(secretFor("later", "production"))
}

func TestReferenceBeforeASecretBecomesShared(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.ok(putIssuer("default", "ca", "https://ca.example.com"))
	m.ok(secretFor("restricted", "production"))
	m.ok(secretFor("own", "edge"))
	m.ok(byFleetOperator(naming("a", "restricted", "own", "unissued")))

	m.refused(fsm.CodeInUse, secretFor("restricted"))
	m.refused(fsm.CodeInUse, putCertificate("default", "restricted", "ca", "example.com"))
	m.refused(fsm.CodeInUse, putCertificate("default", "unissued", "ca", "example.com"))
	m.ok(putCertificate("default", "unrelated", "ca", "example.com"))
	m.ok(secretFor("own")) // the fleet has it already
	m.ok(secretFor("restricted", "edge", "production"))
}

func TestRollbackToAReference(t *testing.T) {
	t.Parallel()
	m := newRolling(t, 1)
	m.ok(secretFor("shared"))
	m.ok(naming("a", "shared"))
	m.finish()
	m.bake()

	// Until its removal is stable, the fleet still has the secret.
	m.ok(naming("a"))
	m.finish()
	m.ok(byFleetOperator(rollBackTo(2)))

	m.ok(naming("a"))
	m.finish()
	m.bake()
	m.bake()
	m.refused(fsm.CodeForbidden, byFleetOperator(rollBackTo(2)))
	m.ok(rollBackTo(2))
}

func TestSharedSecretBelowItsLevel(t *testing.T) {
	t.Parallel()
	m := rollingAt(t, fsm.LevelSafeDefaults-1, 1)
	m.ok(secretFor("shared"))
	m.ok(byFleetOperator(naming("a", "shared", "later")))
	m.ok(secretFor("later", "production"))
	m.ok(secretFor("later"))
}
