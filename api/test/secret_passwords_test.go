package api_test

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

func TestPasswordFormatsBeforeFinalization(t *testing.T) {
	t.Parallel()
	const sha, apr1 = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", "bob:$apr1$salt$0123456789abcdefghijkl"
	secret := func(file string) string {
		return string(credentials.Secret("x", map[string][]byte{credentials.PasswordsKey: []byte(file)}))
	}
	old := newRigOn(t, newNode(newLedgerAt(fsm.LevelApplications-1)), withEnvoy, withSealer).withFleet()
	current := newRigOn(t, newNode(newLedgerAt(fsm.LevelApplications)), withEnvoy, withSealer)
	for _, r := range []*rig{old, current} {
		r.put(secretsPath+"/x", secret("# "+apr1+"\r\n"+sha+"\r\n")).is(http.StatusCreated)
	}
	for _, file := range []string{sha + "\n" + apr1, sha + ":Ann"} {
		contains(t, old.put(secretsPath+"/x", secret(file)).refused(wire.CodeInvalidResource), "ecpctl cluster finalize")
		contains(t, old.post(applyPath+"edge", `{"secrets":[`+secret(file)+`]}`).refused(wire.CodeInvalidResource), "ecpctl cluster finalize")
		current.put(secretsPath+"/x", secret(file)).is(http.StatusOK)
	}
}
