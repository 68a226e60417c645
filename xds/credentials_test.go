package xds

import (
	"bytes"
	"math"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/substitute/substitutetest"
	"github.com/org/envoy-control-plane/xds/content"
)

func (f *fixture) putAPIKey(keyID, key string) { f.putSecret(keyID, substitutetest.APIKeySecret(key)) }

// wantAPIKey returns the next response, which must have only this key; "" means none.
func wantAPIKey(t *testing.T, c *client, key string) *response {
	t.Helper()
	r := c.want("extension auth")
	body := marshal(t, r.bodies["auth"])
	if key == "" && !bytes.Equal(body, substitutetest.APIKeyFilter().Body) || key != "" && (bytes.Count(body, []byte("key-")) != 1 || !bytes.Contains(body, []byte(key))) {
		t.Fatalf("want the key %q in %q", key, body)
	}
	return r
}

func TestCredentialsFollowTheirSecret(t *testing.T) {
	t.Parallel()
	for _, method := range []string{adsDelta, adsState} {
		t.Run(method, func(t *testing.T) {
			simulated(t, func(t *testing.T) {
				f := newFixture(t)
				f.replace(substitutetest.APIKeyFilter())
				c := f.connect(method)
				c.subscribe(fsm.TypeExtension, "auth")
				c.ack(wantAPIKey(t, c, ""), "auth")
				for _, key := range []string{"key-1", "key-2"} {
					f.putAPIKey("k1", key)
					c.ack(wantAPIKey(t, c, key), "auth")
				}
				f.secret("unrelated", "x")
				f.replace(substitutetest.APIKeyFilter(), listener(t, "l", 80))
				c.wantNothing()

				f.putAPIKey("unknown", "key-3") // this node cannot decrypt it
				c.ack(wantAPIKey(t, c, ""), "auth")
				f.putAPIKey("k1", "key-4")
				c.ack(wantAPIKey(t, c, "key-4"), "auth")
				f.do(&fsmpb.Command{Op: &fsmpb.Command_DeleteSecret{DeleteSecret: &fsmpb.DeleteSecret{Tenant: "default", Name: "keys", Force: true}}})
				c.ack(wantAPIKey(t, c, ""), "auth")
			})
		})
	}
}

func TestCredentialsNeedACertificate(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t, func(c *Config) { c.PlainSecrets = false })
		f.putAPIKey("k1", "key-1")
		f.replace(substitutetest.APIKeyFilter())
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeExtension, "auth")
		wantAPIKey(t, c, "")
	})
}

func TestRejectedCredentialsAreNotRecorded(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFixture(t)
		f.putAPIKey("k1", "key-1")
		f.replace(substitutetest.APIKeyFilter())
		c := f.connect(adsDelta)
		c.subscribe(fsm.TypeExtension, "auth")
		c.nack(wantAPIKey(t, c, "key-1"), "Duplicated credential key: 'key-1'")
		c.wantNothing()
		st := f.server.hub.streams("default", "")[0]
		st.mu.Lock()
		defer st.mu.Unlock()
		if got := st.session.Types()[0].RejectedDetail; !strings.Contains(got, "withheld") || strings.Contains(got, "key-1") {
			t.Errorf("the rejection is recorded as %q", got)
		}
	})
}

// A node that may be stale keeps the resources whose version is newer than its own.
func TestCredentialsAreNeverOlderThanAStaleNode(t *testing.T) {
	version := fsm.VariantVersion(fsm.Version(1, make([]byte, 16)), make([]byte, 32))
	if got := content.VersionIndex(version); got != math.MaxUint64 {
		t.Errorf("%s has the index %d", version, got)
	}
}
