package authn

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/apitoken"
)

func TestRevocationCoversEverySpelling(t *testing.T) {
	secret := []byte("a secret of the tests, 32 bytes!")
	for _, c := range []struct {
		method    jwt.SigningMethod
		curve     elliptic.Curve
		name      string
		spellings int
	}{
		{jwt.SigningMethodHS256, nil, "", 4},
		{jwt.SigningMethodES256, elliptic.P256(), "", 32},
		{jwt.SigningMethodES384, elliptic.P384(), "Ann", 2},
		{jwt.SigningMethodES512, elliptic.P521(), "", 2},
	} {
		t.Run(c.method.Alg(), func(t *testing.T) {
			var key any = secret
			cfg := Config{Secrets: [][]byte{secret}, Provider: Provider{Claims: ClaimNames{Name: "name"}}}
			if c.curve != nil {
				private, _ := ecdsa.GenerateKey(c.curve, rand.Reader)
				key, cfg.Provider.Keys = private, func(*jwt.Token) (any, error) { return private.Public(), nil }
			}
			claims := jwt.MapClaims{"sub": "ann", "name": c.name, "exp": time.Now().Add(time.Hour).Unix()}
			token, err := jwt.NewWithClaims(c.method, claims).SignedString(key)
			if err != nil {
				t.Fatal(err)
			}
			forms := []string{token}
			if c.curve != nil {
				start := strings.LastIndexByte(token, '.') + 1
				signature, _ := base64.RawURLEncoding.DecodeString(token[start:])
				s := signature[len(signature)/2:]
				new(big.Int).Sub(c.curve.Params().N, new(big.Int).SetBytes(s)).FillBytes(s)
				forms = append(forms, token[:start]+base64.RawURLEncoding.EncodeToString(signature))
			}
			state := revoking("another token")
			a, _ := New(cfg, func() *fsm.State { return state })
			authenticate := func(token string) (fsm.Principal, error) {
				return a.Authenticate(&http.Request{Header: http.Header{"Authorization": {"Bearer " + token}}})
			}
			var valid, credentials []string
			for _, form := range forms {
				for last := '-'; last <= 'z'; last++ {
					text := form[:len(form)-1] + string(last)
					if who, err := authenticate(text); err == nil {
						// The audit log shows the first name, and ecpctl derives the second from a token.
						valid, credentials = append(valid, text), append(credentials, who.Credential, apitoken.SignedCredential(sha256.Sum256([]byte(text))))
					}
				}
			}
			if len(valid) != c.spellings {
				t.Fatalf("%d spellings are valid, want %d", len(valid), c.spellings)
			}
			for _, credential := range credentials {
				state = revoking(credential)
				for _, text := range append(valid, token+"=", token[:len(token)-1]+"\n"+token[len(token)-1:]) {
					if _, err := authenticate(text); err == nil {
						t.Fatalf("%q is accepted after the revocation of %s", text, credential)
					}
				}
			}
		})
	}
}

// revoking returns a state in which one token is revoked.
func revoking(credential string) *fsm.State {
	state, _, _ := fsm.New().Apply(1, &fsmpb.Entry{Commands: []*fsmpb.Command{
		{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelBounds}}},
		{Op: &fsmpb.Command_RevokeCertificate{RevokeCertificate: &fsmpb.RevokeCertificate{Fingerprint: credential, Token: true}}},
	}})
	return state
}

// The audit log adds the subject to the ID only if the token has a display name, which depends on
// the node's settings.
func TestRevocationByJTIIgnoresTheDisplayName(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	claims := jwt.MapClaims{"sub": "ann", "name": "Ann Lee", "jti": "id-1", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.NewWithClaims(jwt.SigningMethodES256, claims).SignedString(key)
	if err != nil {
		t.Fatal(err)
	}
	request := &http.Request{Header: http.Header{"Authorization": {"Bearer " + token}}}
	keys := func(*jwt.Token) (any, error) { return key.Public(), nil }
	for _, names := range []ClaimNames{{}, {Name: "name"}} {
		for id, want := range map[string]bool{"id-1": true, "ann id-1": true, "bea id-1": false, "ann": false} {
			state := revoking(id)
			a, _ := New(Config{Provider: Provider{Keys: keys, Claims: names}}, func() *fsm.State { return state })
			if _, err := a.Authenticate(request); (err != nil) != want {
				t.Errorf("with the name claim %q, revoking %q gives the error %v", names.Name, id, err)
			}
		}
	}
}
