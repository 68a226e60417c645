package config

import (
	"bytes"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/jwks"
)

// testKey is a provider's key with an ID.
type testKey struct {
	id      string
	private ed25519.PrivateKey
}

func newTestKey(id string, seed byte) testKey {
	return testKey{id, ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))}
}

// jwk returns the public key with further members, each of which starts with a comma.
func (k testKey) jwk(more string) string {
	public := base64.RawURLEncoding.EncodeToString(k.private[ed25519.SeedSize:])
	return fmt.Sprintf(`{"kty":"OKP","crv":"Ed25519","kid":%q,"x":%q%s}`, k.id, public, more)
}

// verify checks a token that the key has signed.
func (k testKey) verify(keys jwt.Keyfunc) error {
	token := jwt.New(jwt.SigningMethodEdDSA)
	if k.id != "" {
		token.Header["kid"] = k.id
	}
	text, err := token.SignedString(k.private)
	if err != nil {
		return err
	}
	_, err = jwt.Parse(text, keys)
	return err
}

func keySet(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

// keyServer is a provider that takes a second to respond. It also collects the node's log.
type keyServer struct {
	mu      sync.Mutex
	body    string
	fetches int
	log     strings.Builder
}

func (s *keyServer) RoundTrip(*http.Request) (*http.Response, error) {
	time.Sleep(time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fetches++
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(s.body))}, nil
}

func (s *keyServer) Write(line []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.log.Write(line)
}

func (s *keyServer) logged(text string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return strings.Count(s.log.String(), text)
}

func (s *keyServer) publish(body string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.body = body
}

// watchKeys returns a provider, and the node's view of its keys. It needs simulated time.
func watchKeys(t *testing.T, body string) (*keyServer, jwt.Keyfunc) {
	t.Helper()
	s := &keyServer{body: body}
	keys, err := remoteKeys(t.Context(), slog.New(slog.NewTextHandler(s, nil)), "https://id.invalid/keys", s)
	if err != nil {
		t.Fatal(err)
	}
	return s, keys
}

func TestWhichKeysVerify(t *testing.T) {
	key, twin := newTestKey("k1", 1), newTestKey("k1", 2)
	for name, c := range map[string]struct {
		set      string
		verifies bool
	}{
		"malformed certificates":    {keySet(key.jwk(`,"x5t":"not base64!","x5c":["AAAA"],"x5u":"x"`)), true},
		"members of the wrong type": {keySet(key.jwk(`,"x5c":"AAAA","x5t#S256":1`)), true},
		"an encryption key first":   {keySet(twin.jwk(`,"use":"enc"`), key.jwk(`,"use":"sig"`)), true},
		"another algorithm first":   {keySet(twin.jwk(`,"alg":"ECDH-ES"`), key.jwk(`,"alg":"EdDSA"`)), true},
		"two keys with one ID":      {keySet(twin.jwk(""), key.jwk("")), true},
		"only for encryption":       {keySet(key.jwk(`,"use":"enc"`), twin.jwk("")), false},
		"only for wrapping keys":    {keySet(key.jwk(`,"key_ops":["wrapKey"]`)), false},
		"for another algorithm":     {keySet(key.jwk(`,"alg":"ES256"`)), false},
	} {
		t.Run(name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "jwks.json")
			if err := os.WriteFile(file, []byte(c.set), 0o600); err != nil {
				t.Fatal(err)
			}
			static, err := (&provider{file: file}).keys(t.Context(), slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			synctest.Test(t, func(t *testing.T) {
				_, remote := watchKeys(t, c.set)
				for source, keys := range map[string]jwt.Keyfunc{"file": static, "URL": remote} {
					for _, signer := range []testKey{key, {private: key.private}} {
						if err := signer.verify(keys); (err == nil) != c.verifies {
							t.Errorf("from a %s, with the ID %q: %v", source, signer.id, err)
						}
					}
				}
			})
		})
	}
}

func TestDroppedKeysAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, _ := watchKeys(t, keySet(oddKeys, `{"kty":"RSA","kid":"broken"}`, goodKey))
		time.Sleep(time.Hour)
		for _, id := range []string{"pq", "coin", "broken"} {
			if n := s.logged("kid=" + id); n != 1 {
				t.Errorf("the key %s was logged %d times", id, n)
			}
		}
	})
}

func TestRequestsWaitForANewKey(t *testing.T) {
	for _, id := range []string{"new", "old"} { // some providers reuse an ID
		synctest.Test(t, func(t *testing.T) {
			s, keys := watchKeys(t, keySet(newTestKey("old", 1).jwk("")))
			key := newTestKey(id, 2)
			s.publish(keySet(key.jwk("")))
			var requests sync.WaitGroup
			for range 5 {
				requests.Go(func() {
					if err := key.verify(keys); err != nil {
						t.Errorf("with the ID %q: %v", id, err)
					}
				})
			}
			requests.Wait()

			began := time.Now()
			if err := newTestKey("unknown", 3).verify(keys); err == nil || s.fetches != 2 || time.Since(began) > 0 {
				t.Errorf("an unknown key gets %v after %d fetches and %s", err, s.fetches, time.Since(began))
			}
		})
	}
}

func TestOnlyAKeySetWithdrawsKeys(t *testing.T) {
	key := newTestKey("k1", 1)
	for body, withdraws := range map[string]bool{
		`{}`: false, `null`: false, `{"keys":null}`: false, `{"error":"try later"}`: false, `<html>`: false,
		keySet(`{"kty":"OKP","kid":"k1"}`): false,
		keySet():                           true,
		keySet(oddKeys):                    true,
		keySet(goodKey):                    true,
	} {
		synctest.Test(t, func(t *testing.T) {
			s, keys := watchKeys(t, keySet(key.jwk("")))
			s.publish(body)
			time.Sleep(11 * time.Minute)
			if failed := s.logged("cannot fetch") > 0; failed == withdraws {
				t.Errorf("after %s, the log has an error: %t", body, failed)
			}
			if err := key.verify(keys); (err != nil) != withdraws {
				t.Errorf("after %s: %v", body, err)
			}
		})
	}
}

func TestKeysAreRetriedUntilTheFirstFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := newTestKey("k1", 1)
		s, keys := watchKeys(t, "<html>down</html>")
		if err := key.verify(keys); !errors.Is(err, api.ErrKeysUnavailable) {
			t.Errorf("without keys: %v", err)
		}
		time.Sleep(time.Minute)
		s.publish(keySet(key.jwk("")))
		time.Sleep(12 * time.Second)
		causesNoFetch := &jwt.Token{Valid: true, Header: map[string]any{"alg": "EdDSA", "kid": "k1"}}
		if _, err := keys(causesNoFetch); err != nil {
			t.Errorf("after the outage: %v", err)
		}

		s.publish("<html>down</html>")
		failures := s.logged("cannot fetch")
		time.Sleep(5 * time.Minute)
		if s.logged("cannot fetch") > failures {
			t.Error("the retries continue although the node has keys")
		}
		if err := newTestKey("other", 2).verify(keys); !errors.Is(err, jwks.ErrUnknownKey) {
			t.Errorf("an unknown key during a later outage: %v", err)
		}
	})
}

func TestFileThatIsNoKeySetLacksKeys(t *testing.T) {
	file := filepath.Join(t.TempDir(), "jwks.json")
	if err := os.WriteFile(file, []byte(`{"jwks_uri": "https://id.invalid/keys"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	keys, err := (&provider{file: file}).keys(t.Context(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if err := newTestKey("k1", 1).verify(keys); !errors.Is(err, api.ErrKeysUnavailable) {
		t.Errorf("got %v, want %v", err, api.ErrKeysUnavailable)
	}
}

func TestKeysAreNotRedirectedToPlainHTTP(t *testing.T) {
	t.Parallel()
	key := newTestKey("k1", 1)
	publish := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, keySet(key.jwk(""))) })
	for target, want := range map[*httptest.Server]error{
		httptest.NewServer(publish):    api.ErrKeysUnavailable,
		httptest.NewTLSServer(publish): nil,
	} {
		front := httptest.NewTLSServer(http.RedirectHandler(target.URL, http.StatusFound))
		t.Cleanup(target.Close)
		t.Cleanup(front.Close)
		keys, err := remoteKeys(t.Context(), slog.New(slog.DiscardHandler), front.URL, front.Client().Transport)
		if err != nil {
			t.Fatal(err)
		}
		if err := key.verify(keys); !errors.Is(err, want) {
			t.Errorf("from %s: got %v, want %v", target.URL, err, want)
		}
	}
}
