package config

import (
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/jwks"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestKeysOfAnIdentityProvider: a token cannot choose where its key comes from. While the provider is down, nodes
// start, known keys go on, and unknown ones verify nothing.
func TestKeysOfAnIdentityProvider(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	foreign, own, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	set := func(id string, key ed25519.PublicKey) string {
		return fmt.Sprintf(`{"keys":[{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q}]}`, id, base64.RawURLEncoding.EncodeToString(key))
	}
	var down atomic.Bool
	down.Store(true)
	idp := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		time.Sleep(50 * time.Millisecond) // a provider is not on this machine
		fmt.Fprint(w, set("k1", public))
	}))
	defer idp.Close()
	evil := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		t.Error("the node asks whom a token names")
		fmt.Fprint(w, set("evil", foreign))
	}))
	defer evil.Close()

	i := provider{url: idp.URL}
	keys, err := i.keys(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatalf("the provider is down: %v", err)
	}
	verifies := func(header map[string]any, key ed25519.PrivateKey) bool {
		t.Helper()
		token := jwt.New(jwt.SigningMethodEdDSA)
		for name, value := range header {
			token.Header[name] = value
		}
		signed, err := token.SignedString(key)
		if err != nil {
			t.Fatal(err)
		}
		_, err = jwt.Parse(signed, keys)
		return err == nil
	}
	known := map[string]any{"kid": "k1"}
	down.Store(false)
	if !verifies(known, private) {
		t.Error("a key that the provider has published meanwhile is unknown")
	}
	down.Store(true)
	if !verifies(known, private) {
		t.Error("a known key does not outlive the provider")
	}
	for name, header := range map[string]map[string]any{
		"another key": known, "no name": nil, "an unknown name": {"kid": "evil"},
		"an address":     {"kid": "evil", "jku": evil.URL, "x5u": evil.URL},
		"its own key":    {"kid": "evil", "jwk": map[string]string{"kty": "OKP", "crv": "Ed25519", "x": base64.RawURLEncoding.EncodeToString(foreign)}},
		"a file":         {"kid": "../../../../dev/null"},
		"a name of SQL":  {"kid": "x' UNION SELECT 'secret"},
		"a strange name": {"kid": []string{"k1"}},
	} {
		if verifies(header, own) {
			t.Errorf("a token with %s is accepted", name)
		}
	}
}

// TestKeyReplacedUnderTheSameID: a bad signature makes the node refetch the keys, but not each time.
func TestKeyReplacedUnderTheSameID(t *testing.T) {
	t.Parallel()
	var published atomic.Value
	var fetches atomic.Int64
	rotate := func() string {
		public, private, err := ed25519.GenerateKey(nil)
		if err != nil {
			t.Fatal(err)
		}
		published.Store(base64.RawURLEncoding.EncodeToString(public))
		token := jwt.New(jwt.SigningMethodEdDSA)
		token.Header["kid"] = "main"
		signed, err := token.SignedString(private)
		if err != nil {
			t.Fatal(err)
		}
		return signed
	}
	old := rotate()
	idp := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fetches.Add(1)
		fmt.Fprintf(w, `{"keys": [{"kty": "OKP", "crv": "Ed25519", "kid": "main", "x": %q}]}`, published.Load())
	}))
	defer idp.Close()
	keys, err := remoteKeys(t.Context(), slog.New(slog.DiscardHandler), idp.URL, http.DefaultTransport)
	if err != nil {
		t.Fatal(err)
	}
	current := rotate()
	testkit.Eventually(t, "the new key is accepted", func() error {
		_, err := jwt.Parse(current, keys)
		return err
	})
	for range 100 {
		if _, err := jwt.Parse(old, keys); err == nil {
			t.Fatal("the replaced key is still accepted")
		}
	}
	if n := fetches.Load(); n > 50 {
		t.Errorf("the keys were fetched %d times", n)
	}
	testkit.Until(t, "the rate limit is explained", func() bool {
		_, err := keys(&jwt.Token{Header: map[string]any{"alg": "EdDSA", "kid": "next"}})
		return errors.Is(err, jwks.ErrUnknownKey)
	})
}
