package api_test

import (
	"bytes"
	"crypto/ed25519"
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

// publishedKeys is a provider's key set, as a node has last fetched it.
type publishedKeys struct {
	set atomic.Pointer[jwt.VerificationKeySet]
}

func (p *publishedKeys) publish(keys ...ed25519.PrivateKey) {
	set := &jwt.VerificationKeySet{}
	for _, key := range keys {
		set.Keys = append(set.Keys, key.Public())
	}
	p.set.Store(set)
}

func (p *publishedKeys) lookup(*jwt.Token) (any, error) {
	if set := p.set.Load(); len(set.Keys) > 0 {
		return *set, nil
	}
	return nil, errors.New("its signing key is unknown")
}

func providerWithKey(t *testing.T, issuer string, seed byte) *fakeProvider {
	return &fakeProvider{t: t, url: issuer, key: ed25519.NewKeyFromSeed(bytes.Repeat([]byte{seed}, ed25519.SeedSize))}
}

func TestWithdrawnKeyEndsItsTokens(t *testing.T) {
	t.Parallel()
	old, next := providerWithKey(t, "https://id.invalid", 1), providerWithKey(t, "https://id.invalid", 2)
	keys := &publishedKeys{}
	keys.publish(old.key)
	r := newRig(t, withSecret, func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Provider.Keys = keys.lookup })
	admin := claims{"role": "admin"}
	withdrawn, kept := "Bearer "+old.sign(admin), "Bearer "+next.sign(admin)
	ending := r.events("", "Authorization", withdrawn)

	keys.publish(next.key, old.key)
	staying := r.events("", "Authorization", kept)
	r.put(fleetPath, "", "Authorization", withdrawn).is(201)
	take(t, ending, 1)

	keys.publish(next.key)
	r.get("/api/v1/whoami", "Authorization", withdrawn).refused(wire.CodeUnauthenticated)
	r.put("/api/v1/tenants/default/fleets/later", "", "Authorization", kept).is(201)
	take(t, staying, 2)
	ends(t, ending, wire.CodeUnauthenticated)

	keys.publish()
	r.get("/api/v1/whoami", "Authorization", kept).refused(wire.CodeUnauthenticated)
}

func TestWithdrawnKeyEndsItsSessions(t *testing.T) {
	t.Parallel()
	keys := &publishedKeys{}
	r, p := newUserInfoRig(t, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login.Keys = func(string) (jwt.Keyfunc, error) { return keys.lookup, nil }
	})
	next := providerWithKey(t, p.url, 2)
	keys.publish(next.key, p.key)
	session := func(signer *fakeProvider, subject string) string {
		return p.refresh(r, signer.sign(claims{"sub": subject}), claims{"sub": subject, "groups": []string{"ops"}}).Token
	}
	used, unused, kept := session(p, "ann"), session(p, "bob"), session(next, "cy")
	r.get("/api/v1/tenants", "Authorization", "Bearer "+used).is(200)

	keys.publish(next.key)
	for _, token := range []string{used, unused, p.sign(nil)} {
		r.get("/api/v1/whoami", "Authorization", "Bearer "+token).refused(wire.CodeUnauthenticated)
	}
	r.get("/api/v1/tenants", "Authorization", "Bearer "+kept).is(200)
}

func TestIssuerOfAProvider(t *testing.T) {
	t.Parallel()
	const google, entra = "https://accounts.google.com", "https://login.microsoftonline.com/t/v2.0"
	for _, c := range []struct{ configured, claimed, refusal string }{
		{google, google, ""},
		{google, "accounts.google.com", ""},
		{google, "http://accounts.google.com", "issuer"},
		{"https://id.invalid", "id.invalid", "issuer"},
		{"https://id.invalid", "accounts.google.com", "issuer"},
		{"https://id.invalid", "", "iss"},
		{entra, "https://sts.windows.net/t/", "requestedAccessTokenVersion"},
	} {
		p, keys := providerWithKey(t, c.claimed, 1), &publishedKeys{}
		keys.publish(p.key)
		r := newRig(t, func(_ *rig, cfg *api.Config, _ *api.Deps) {
			cfg.Signed.Provider = api.Provider{Issuer: c.configured, Keys: keys.lookup}
		})
		got := r.get("/api/v1/whoami", "Authorization", "Bearer "+p.sign(nil))
		if c.refusal == "" {
			got.is(200)
			continue
		}
		detail := got.refused(wire.CodeUnauthenticated).Detail
		for _, want := range []string{c.configured, `"` + c.claimed + `"`, c.refusal} {
			if !strings.Contains(detail, want) {
				t.Errorf("%q lacks %s", detail, want)
			}
		}
	}
}

func TestIssuerOfSingleSignOn(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil)
	token := p.sign(claims{"iss": "https://other.invalid"})
	detail := r.get("/api/v1/whoami", "Authorization", "Bearer "+token).refused(wire.CodeUnauthenticated).Detail
	if !strings.Contains(detail, p.url) || !strings.Contains(detail, "https://other.invalid") {
		t.Errorf("%q lacks an issuer", detail)
	}
}

// keysAfterOutage returns a source that has no keys until isFetched is set.
func keysAfterOutage(isFetched *atomic.Bool, key ed25519.PrivateKey) jwt.Keyfunc {
	return func(*jwt.Token) (any, error) {
		if !isFetched.Load() {
			return nil, api.ErrKeysUnavailable
		}
		return key.Public(), nil
	}
}

func TestTokensBeforeTheProvidersKeys(t *testing.T) {
	t.Parallel()
	p := providerWithKey(t, "https://id.invalid", 1)
	var isFetched atomic.Bool
	r := newRig(t, withSecret, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Provider = api.Provider{Issuer: p.url, Keys: keysAfterOutage(&isFetched, p.key)}
	})
	whoami := func(header string) *reply { return r.get("/api/v1/whoami", "Authorization", header) }
	whoami("Bearer " + p.sign(nil)).is(503).refused(wire.CodeUnavailable)
	whoami("Bearer " + p.sign(claims{"iss": "https://other.invalid"})).refused(wire.CodeUnauthenticated)
	whoami("Bearer nonsense").refused(wire.CodeUnauthenticated)
	whoami(mint(t, "root", "", "admin")).is(200)
	r.get("/ready").is(200)
	if got := r.server.ProviderKeysProblem(); !strings.Contains(got, "--jwks-url") {
		t.Errorf("the problem is %q", got)
	}

	isFetched.Store(true)
	whoami("Bearer " + p.sign(nil)).is(200)
	whoami("Bearer " + providerWithKey(t, p.url, 2).sign(nil)).refused(wire.CodeUnauthenticated)
	if got := r.server.ProviderKeysProblem(); got != "" {
		t.Errorf("the problem is %q", got)
	}
}

func TestSingleSignOnBeforeTheProvidersKeys(t *testing.T) {
	t.Parallel()
	var isFetched atomic.Bool
	isFetched.Store(true)
	var keys jwt.Keyfunc
	r, p := newUserInfoRig(t, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login.Keys = func(string) (jwt.Keyfunc, error) {
			return func(token *jwt.Token) (any, error) { return keys(token) }, nil
		}
	})
	keys = keysAfterOutage(&isFetched, p.key)
	session := p.refresh(r, p.sign(nil), claims{"sub": "ann", "groups": []string{"ops"}}).Token

	isFetched.Store(false) // as on another node
	for _, token := range []string{session, p.sign(nil)} {
		r.get("/api/v1/whoami", "Authorization", "Bearer "+token).refused(wire.CodeUnavailable)
	}
	if got := r.server.ProviderKeysProblem(); !strings.Contains(got, "--oidc-issuer") {
		t.Errorf("the problem is %q", got)
	}
	isFetched.Store(true)
	r.get("/api/v1/tenants", "Authorization", "Bearer "+session).is(200)
}

func TestSingleSignOnBeforeDiscovery(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, map[string]any{"issuer": ""})
	r.get("/api/v1/whoami", "Authorization", "Bearer "+p.sign(nil)).refused(wire.CodeUnavailable)
	if got := r.server.ProviderKeysProblem(); !strings.Contains(got, "--oidc-issuer") {
		t.Errorf("the problem is %q", got)
	}
}
