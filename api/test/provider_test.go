package api_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"maps"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

// TestTokensOfProviders: tokens as the large identity providers write them, by their documentation, with the settings
// that the guide gives for each.
func TestTokensOfProviders(t *testing.T) {
	t.Parallel()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	hour := time.Now().Add(time.Hour).Unix()
	for name, p := range map[string]struct {
		issuer, audience string
		names            api.ClaimNames
		claims           jwt.MapClaims
		// What is bound, and who the person is in history.
		subject, group, shown string
	}{
		"Entra ID": {
			issuer: "https://login.microsoftonline.com/72f9/v2.0", audience: "6cb04018",
			names: api.ClaimNames{Groups: "roles", Name: "preferred_username"},
			claims: jwt.MapClaims{
				"sub": "AAAAAAAAAAAAAAAAAAAAAIkzqFVr", "oid": "00000000-0000-0000-66f3-3332eca7ea81", "preferred_username": "ann@example.com",
				"roles": []string{"Fleet.Operators"}, "_claim_names": map[string]string{"groups": "src1"}, "ver": "2.0",
			},
			group: "Fleet.Operators", shown: "ann@example.com",
		},
		"Auth0": {
			issuer: "https://example.eu.auth0.com/", audience: "https://ecp.example.com",
			names:  api.ClaimNames{Groups: "https://example.com/groups", Name: "https://example.com/email"},
			claims: jwt.MapClaims{"sub": "auth0|5f7c8ec7", "https://example.com/groups": "operators", "https://example.com/email": "ann@example.com", "scope": "openid"},
			group:  "operators", shown: "ann@example.com",
		},
		"Keycloak": {
			issuer: "https://id.example.com/realms/main", audience: "ecp",
			names: api.ClaimNames{Groups: "realm_access.roles", Name: "preferred_username"},
			claims: jwt.MapClaims{
				"sub": "f6f5c5a8-8f62-4b0e", "preferred_username": "ann", "azp": "ecp", "typ": "Bearer",
				"realm_access": map[string]any{"roles": []string{"offline_access", "operators"}},
			},
			group: "operators", shown: "ann",
		},
		"Google": {
			issuer: "https://accounts.google.com", audience: "1234.apps.googleusercontent.com",
			names:   api.ClaimNames{Name: "email"},
			claims:  jwt.MapClaims{"sub": "110169484474386276334", "email": "ann@example.com", "email_verified": true},
			subject: "110169484474386276334", shown: "ann@example.com",
		},
		"a role for something else": {
			issuer: "https://db.example.com/auth/v1", audience: "ecp",
			claims: jwt.MapClaims{"sub": "7f1c", "role": "authenticated", "groups": []any{"operators", 7}},
			group:  "operators", shown: "7f1c",
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, withSecret, func(_ *rig, c *api.Config, _ *api.Deps) {
				c.Signed.Provider = api.Provider{
					Keys: func(*jwt.Token) (any, error) { return key.Public(), nil }, Issuer: p.issuer, Audience: p.audience, Claims: p.names,
				}
			})
			root := mint(t, "root", "", "admin") // the cluster's own tokens have neither issuer nor audience
			r.put(bindingPath+"them", `{"subject":"`+p.subject+`","group":"`+p.group+`","role":"operator","tenant":"default"}`, "Authorization", root).is(201)
			token := func(change jwt.MapClaims) string {
				all := maps.Clone(p.claims)
				maps.Copy(all, jwt.MapClaims{"iss": p.issuer, "aud": p.audience, "exp": hour})
				maps.Copy(all, change)
				signed, err := jwt.NewWithClaims(jwt.SigningMethodES256, all).SignedString(key)
				if err != nil {
					t.Fatal(err)
				}
				return "Bearer " + signed
			}
			r.put(fleetPath, "", "Authorization", token(nil)).is(201)
			history := decoded[wire.History](r.get("/api/v1/tenants/default/history", "Authorization", token(nil)), 200)
			if got := history.Items[0].By; got != p.shown {
				t.Errorf("history shows %q, want %q", got, p.shown)
			}
			r.get("/api/v1/tenants", "Authorization", token(jwt.MapClaims{"aud": "another-application"})).refused(wire.CodeUnauthenticated)
			r.get("/api/v1/tenants", "Authorization", token(jwt.MapClaims{"iss": "https://other.example"})).refused(wire.CodeUnauthenticated)
		})
	}
}
