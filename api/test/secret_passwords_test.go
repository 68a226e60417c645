package api_test

import (
	"net/http"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

func TestPasswordFormats(t *testing.T) {
	t.Parallel()
	const sha, apr1 = "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=", "bob:$apr1$salt$0123456789abcdefghijkl"
	secret := func(file string) string {
		return string(credentials.Secret("x", map[string][]byte{credentials.PasswordsKey: []byte(file)}))
	}
	r := newRig(t, withEnvoy, withSealer)
	r.put(secretsPath+"/x", secret("# "+apr1+"\r\n"+sha+"\r\n")).is(http.StatusCreated)
	for _, file := range []string{sha + "\n" + apr1, sha + ":Ann"} {
		r.put(secretsPath+"/x", secret(file)).is(http.StatusOK)
	}
}
