package substitute

import (
	"bytes"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/substitute/substitutetest"
)

func TestSecretsBeyondTheLimitAreLeftOut(t *testing.T) {
	c := Credentials{Open: func(*fsmpb.Secret) ([]byte, bool) {
		plain, err := proto.Marshal(substitutetest.APIKeySecret("key-1"))
		return plain, err == nil
	}}
	stored, secrets := substitutetest.APIKeyFilter(), map[string]*fsmpb.Secret{"keys": {Sealed: make([]byte, 100)}}
	fits, beyond := c.fill(stored, secrets, 100), c.fill(stored, secrets, 99)
	if fits.Truncated || !bytes.Contains(fits.Body, []byte("key-1")) {
		t.Errorf("within the limit: %v", fits)
	}
	if !beyond.Truncated || !bytes.Equal(beyond.Body, stored.Body) || beyond.Version == fits.Version {
		t.Errorf("beyond the limit: %v", beyond)
	}
}
