package api_test

import (
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// TestExpiries: certificates of proxies and secrets are in one list, by when they expire.
func TestExpiries(t *testing.T) {
	t.Parallel()
	r := newRig(t, withSealer).withFleet()
	certificate := func(from, until time.Duration) *fsmpb.Certificate {
		now := time.Now()
		return &fsmpb.Certificate{NotBefore: now.Add(from).UnixNano(), NotAfter: now.Add(until).UnixNano()}
	}
	for n, c := range []*fsmpb.Certificate{nil, certificate(-time.Hour, 100*time.Hour), certificate(-time.Hour, time.Minute)} {
		report(t, r.ledger, uint64(n+1), &fsmpb.ProxyReport{Tenant: "default", Id: string(rune('a' + n)), Stream: uint64(n + 1), Report: &fsmpb.ProxyReport_Connected_{
			Connected: &fsmpb.ProxyReport_Connected{Fleet: "edge", Credential: c},
		}})
	}
	for name, certs := range map[string][]*fsmpb.Certificate{
		"site": {certificate(-time.Hour, 9000*time.Hour), certificate(-1000*time.Hour, 50*time.Hour)}, "old": {certificate(-9*time.Hour, -time.Hour)}, "password": nil,
	} {
		if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_PutSecret{PutSecret: &fsmpb.PutSecret{
			Tenant: "default", Name: name, KeyId: "k1", Sealed: []byte("x"), Hash: []byte(name), Info: &fsmpb.SecretInfo{Certificates: certs},
		}}}); result.GetCode() != "" {
			t.Fatal(result)
		}
	}
	var got []string
	for path := secretsPath[:len(secretsPath)-len("secrets")] + "expiries?limit=2"; ; {
		page := decoded[wire.List[wire.Expiry]](r.get(path), 200)
		for _, x := range page.Items {
			soon := ""
			if x.Soon {
				soon = " soon"
			}
			got = append(got, x.Kind+" "+x.Name+soon)
		}
		if page.Next == "" {
			break
		}
		path = secretsPath[:len(secretsPath)-len("secrets")] + "expiries?limit=2&cursor=" + page.Next
	}
	if want := []string{"secret old soon", "proxy c soon", "secret site soon", "proxy b"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
