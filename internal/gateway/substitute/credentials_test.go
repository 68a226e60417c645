package substitute

import (
	"bytes"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/substitute/substitutetest"
)

func TestSecretsBeyondTheLimitAreLeftOut(t *testing.T) {
	c := Credentials{Open: func(*fsmpb.Secret) ([]byte, bool) {
		plain, err := proto.Marshal(substitutetest.APIKeySecret("key-1"))
		return plain, err == nil
	}}
	stored, secrets := substitutetest.APIKeyFilter(), map[string]*fsmpb.Secret{"keys": {Sealed: make([]byte, 100)}}
	x := template{stored, secrets, c.findInsertions(stored, secrets)}
	within := func(budget int) Filled {
		return c.fill(x, overBudget(fsm.NewRevision(&fsmpb.Revision{}, nil), []template{x}, budget)[stored.Name], nil)
	}
	fits, beyond := within(100), within(99)
	if fits.Truncated || !bytes.Contains(fits.Body, []byte("key-1")) {
		t.Errorf("within the limit: %v", fits)
	}
	if !beyond.Truncated || !bytes.Equal(beyond.Body, stored.Body) || beyond.Version == fits.Version {
		t.Errorf("beyond the limit: %v", beyond)
	}
}

func TestScriptCountsTowardsTheLimit(t *testing.T) {
	c := Credentials{Open: func(x *fsmpb.Secret) ([]byte, bool) { return x.GetSealed(), true }}
	for file, extra := range map[string]int{"ann:{SHA}x": 0, "ann:$apr1$x": len(passwordScript)} {
		x := &fsmpb.Secret{Sealed: []byte(file), Info: &fsmpb.SecretInfo{Keys: []string{".htpasswd"}}}
		got := c.findInsertions(substitutetest.APIKeyFilter(), map[string]*fsmpb.Secret{"keys": x})
		if got[0].size != len(file)+extra {
			t.Errorf("%s counts as %d bytes", file, got[0].size)
		}
	}
}

func TestNewcomerLosesItsCredentials(t *testing.T) {
	for name, c := range map[string]struct {
		// The objects are the policies of the namespaces a and b. The year 1 means no timestamp.
		years, kib [2]int
		loser      string
	}{
		"the newer one":          {[2]int{2025, 2024}, [2]int{15 << 10, 20 << 10}, "a"},
		"an old one that grew":   {[2]int{2024, 2025}, [2]int{32 << 10, 1}, "a"},
		"no timestamp is newest": {[2]int{2024, 1}, [2]int{20 << 10, 15 << 10}, "b"},
		"else the larger one":    {[2]int{1, 1}, [2]int{20 << 10, 15 << 10}, "a"},
	} {
		x, docs := template{Resource: &fsmpb.Resource{Name: "auth"}}, []*fsmpb.Resource{}
		for i, id := range []string{"SecurityPolicy/a/p", "SecurityPolicy/b/p"} {
			body, err := proto.Marshal(&fsmpb.Document{Json: fmt.Appendf(nil, `{"metadata":{"creationTimestamp":"%04d-01-01T00:00:00Z"}}`, c.years[i])})
			if err != nil {
				t.Fatal(err)
			}
			docs = append(docs, &fsmpb.Resource{TypeUrl: fsm.TypeDocument, Name: id, Body: body})
			x.insertions = append(x.insertions, insertion{resource: "auth", policy: id, size: c.kib[i] << 10})
		}
		got := overBudget(fsm.NewRevision(&fsmpb.Revision{}, docs), []template{x}, maxInsertedBytes)["auth"]
		if len(got) != 1 || !got["SecurityPolicy/"+c.loser+"/p"] {
			t.Errorf("%s: omitted %v, want the policy of %s", name, got, c.loser)
		}
	}
}
