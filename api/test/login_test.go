package api_test

import (
	"crypto/ed25519"
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	loginPath       = "/api/v1/login"
	consoleRedirect = "https://cp.invalid" + wire.ConsoleCallback
)

// fakeProvider is an OIDC provider whose responses a test sets.
type fakeProvider struct {
	t   *testing.T
	url string
	key ed25519.PrivateKey

	mu        sync.Mutex
	discovery map[string]any
	status    int
	response  map[string]any
	// basicOnly is the body of a 401 for requests without an Authorization header, or nil.
	basicOnly map[string]any
	requests  []url.Values
	// userInfo is the response of /userinfo: a status code, a string or claims.
	userInfo any
}

// newLoginRig returns a node with single sign-on. In discovery, "~" stands for the provider's URL.
func newLoginRig(t *testing.T, discovery map[string]any, options ...option) (*rig, *fakeProvider) {
	t.Helper()
	p := &fakeProvider{t: t, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)), discovery: map[string]any{
		"issuer": "~", "authorization_endpoint": "~/auth", "token_endpoint": "~/token", "jwks_uri": "~/keys",
	}}
	maps.Copy(p.discovery, discovery)
	server := httptest.NewServer(p)
	t.Cleanup(server.Close)
	p.url = server.URL
	return newRig(t, append([]option{withSecret, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login = api.Login{Issuer: p.url, ClientID: "ecp", Keys: func(string) (jwt.Keyfunc, error) {
			return func(*jwt.Token) (any, error) { return p.key.Public(), nil }, nil
		}}
	}}, options...)...), p
}

func (p *fakeProvider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set("Content-Type", wire.MediaJSON)
	if r.URL.Path == "/userinfo" && r.Header.Get("Authorization") == "Bearer access" {
		switch info := p.userInfo.(type) {
		case int:
			w.WriteHeader(info)
		case string:
			_, _ = w.Write([]byte(info))
		default:
			_ = json.NewEncoder(w).Encode(info)
		}
		return
	}
	status, body := p.status, p.response
	if r.Method == http.MethodGet {
		status, body = http.StatusOK, p.discovery
	} else if _ = r.ParseForm(); p.basicOnly != nil && r.Header.Get("Authorization") == "" {
		status, body = http.StatusUnauthorized, p.basicOnly
	} else {
		p.requests = append(p.requests, r.PostForm)
	}
	raw, _ := json.Marshal(body)
	w.WriteHeader(status)
	_, _ = w.Write([]byte(strings.ReplaceAll(string(raw), "~", "http://"+r.Host)))
}

// responds sets the response to POST requests, and returns those since the last call.
func (p *fakeProvider) responds(status int, body map[string]any) []url.Values {
	p.mu.Lock()
	defer p.mu.Unlock()
	requests := p.requests
	p.status, p.response, p.requests = status, body, nil
	return requests
}

func (p *fakeProvider) sign(more jwt.MapClaims) string {
	claims := jwt.MapClaims{"iss": p.url, "aud": "ecp", "sub": "ann", "exp": time.Now().Add(time.Hour).Unix()}
	maps.Copy(claims, more)
	token, err := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims).SignedString(p.key)
	if err != nil {
		p.t.Fatal(err)
	}
	return token
}

func (r *rig) redeem(g wire.LoginGrant) *reply {
	raw, _ := json.Marshal(g)
	return r.post(loginPath+"/token", string(raw))
}

func (r *rig) startLogin() (wire.LoginStarted, url.Values) {
	started := decoded[wire.LoginStarted](r.post(loginPath+"/start", `{"redirect_uri": "`+consoleRedirect+`"}`), 200)
	u, err := url.Parse(started.URL)
	if err != nil {
		r.t.Fatal(err)
	}
	return started, u.Query()
}

func TestLoginAdaptsToTheProvider(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		discovery     map[string]any
		scope, prompt string
	}{
		"no advertised scopes": {nil, "openid profile email offline_access", "consent"},
		"Dex": {
			map[string]any{"scopes_supported": strings.Fields("openid email groups profile offline_access")},
			"openid profile email groups offline_access", "consent",
		},
		"no offline_access":      {map[string]any{"scopes_supported": strings.Fields("openid email")}, "openid email", ""},
		"Entra ID":               {map[string]any{"msgraph_host": "graph.example"}, "openid profile email offline_access", ""},
		"Keycloak":               {map[string]any{"token_endpoint": "~/protocol/openid-connect/token"}, "openid profile email", ""},
		"Auth0's trailing slash": {map[string]any{"issuer": "~/"}, "openid profile email offline_access", "consent"},
	} {
		r, _ := newLoginRig(t, c.discovery)
		started, q := r.startLogin()
		if q.Get("scope") != c.scope || q.Get("prompt") != c.prompt || q.Get("code_challenge_method") != "S256" ||
			q.Get("state") != started.State || strings.Contains(started.URL, started.Verifier) {
			t.Errorf("%s: %s", name, started.URL)
		}
	}
}

func TestLoginRejectsUnsafeDiscovery(t *testing.T) {
	t.Parallel()
	for _, discovery := range []map[string]any{
		{"authorization_endpoint": "javascript:alert(1)"}, {"authorization_endpoint": "http://id.invalid/auth"},
	} {
		r, _ := newLoginRig(t, discovery)
		r.post(loginPath+"/start", `{"redirect_uri": "`+consoleRedirect+`"}`).refused(wire.CodeProviderUnavailable)
		r.get("/api/v1/whoami", "Authorization", mint(t, "root", "*", "admin")).is(200)
	}
}

func TestLoginChecksTheIDToken(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil)
	started, q := r.startLogin()
	grant := wire.LoginGrant{Issuer: p.url, Code: "c", Verifier: started.Verifier, RedirectURI: consoleRedirect}
	nonce := q.Get("nonce")
	for reason, token := range map[string]string{
		"no ID token": "",
		"nonce":       p.sign(jwt.MapClaims{"nonce": "other"}),
		"audience":    p.sign(jwt.MapClaims{"nonce": nonce, "aud": "other"}),
		"RS256":       strings.TrimPrefix(mint(t, "root", "*", "admin"), "Bearer "),
		"azp":         p.sign(jwt.MapClaims{"nonce": nonce, "aud": []string{"other", "ecp"}, "azp": "other"}),
		"token:":      p.sign(jwt.MapClaims{"nonce": nonce, "sub": "token:ci"}),
		"issuer":      p.sign(jwt.MapClaims{"nonce": nonce, "iss": p.url + "/other"}),
		"expired":     p.sign(jwt.MapClaims{"nonce": nonce, "exp": 1}),
	} {
		p.responds(200, map[string]any{"access_token": p.sign(nil), "id_token": token})
		if got := r.redeem(grant).refused(wire.CodeLoginFailed); !strings.Contains(got.Detail, reason) {
			t.Errorf("%s: %s", reason, got.Detail)
		}
	}
	token := p.sign(jwt.MapClaims{"nonce": nonce, "iss": p.url + "/", "groups": []string{"ops"}})
	p.responds(200, map[string]any{"access_token": "opaque", "id_token": token})
	if got := decoded[wire.LoginTokens](r.redeem(grant), 200); got.Token != token || got.ExpiresIn == 0 {
		t.Errorf("got %+v", got)
	}
	if who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", "Bearer "+token), 200); !slices.Equal(who.Groups, []string{"ops"}) {
		t.Errorf("got %+v", who)
	}
}

func TestLoginRefresh(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil)
	grant, token := wire.LoginGrant{Issuer: p.url, RefreshToken: "old"}, p.sign(nil)
	for name, c := range map[string]struct {
		response       map[string]any
		token, refresh string
	}{
		"rotated":                 {map[string]any{"access_token": "a", "id_token": token, "refresh_token": "new"}, token, "new"},
		"no new refresh token":    {map[string]any{"access_token": "a", "id_token": token}, token, "old"},
		"only a JWT access token": {map[string]any{"access_token": token}, token, "old"},
		"no usable token":         {map[string]any{"access_token": "a", "refresh_token": "new"}, "", "new"},
		"an invalid ID token":     {map[string]any{"access_token": "a", "id_token": "x", "refresh_token": "new"}, "", "new"},
	} {
		p.responds(200, c.response)
		got := decoded[wire.LoginTokens](r.redeem(grant), 200)
		if got.Token != c.token || got.RefreshToken != c.refresh || (got.Reason == "") == (c.token == "") {
			t.Errorf("%s: got %+v", name, got)
		}
	}
	p.responds(400, map[string]any{"error": "invalid_grant"})
	r.redeem(grant).refused(wire.CodeLoginFailed)
	if sent := p.responds(500, map[string]any{"error": "server_error"}); len(sent) != 1 {
		t.Errorf("the refresh token was sent %d times", len(sent))
	}
	r.redeem(grant).refused(wire.CodeProviderUnavailable)
}

func TestLoginForwardsNothingToAnotherProvider(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, map[string]any{"revocation_endpoint": "~/revoke"})
	for _, path := range []string{loginPath + "/token", "/api/v1/logout"} {
		r.post(path, `{"issuer": "https://previous.invalid", "refresh_token": "r"}`).refused(wire.CodeLoginFailed)
	}
	if sent := p.responds(200, nil); len(sent) > 0 {
		t.Errorf("the provider received %v", sent)
	}
}

func TestLoginWithDeviceAndSecret(t *testing.T) {
	t.Parallel()
	for _, basicOnly := range []map[string]any{nil, {"error": "invalid_client"}, {"error": "unauthorized_client"}, {}} {
		r, p := newLoginRig(t, map[string]any{"device_authorization_endpoint": "~/device"},
			func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.ClientSecret = "hunter2" })
		p.basicOnly = basicOnly
		if body := r.get(loginPath).is(200).raw; strings.Contains(string(body), "hunter2") {
			t.Errorf("the secret is public: %s", body)
		}
		p.responds(200, map[string]any{"device_code": "d", "user_code": "U", "verification_url": "~/confirm", "expires_in": 600})
		started := decoded[wire.LoginStarted](r.post(loginPath+"/start", `{"device": true}`), 200)
		if started.URL != p.url+"/confirm" || started.Interval != 5 {
			t.Errorf("got %+v", started)
		}
		sent := p.responds(400, map[string]any{"error": "slow_down"})
		if len(sent) != 1 || sent[0].Has("client_secret") != (basicOnly == nil) {
			t.Errorf("basic only: %v; the provider received %v", basicOnly, sent)
		}
		grant := wire.LoginGrant{Issuer: p.url, DeviceCode: "d", Verifier: started.Verifier}
		if got := decoded[wire.LoginTokens](r.redeem(grant), 200); !got.Pending || !got.SlowDown {
			t.Errorf("got %+v", got)
		}
	}
}

func TestLoginLimits(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil)
	r.post(loginPath+"/start", `{"device": true}`).refused(wire.CodeLoginFailed)
	if decoded[wire.LoggedOut](r.post("/api/v1/logout", `{"issuer": "`+p.url+`", "refresh_token": "r"}`), 200).Revoked {
		t.Error("revoked without a revocation endpoint")
	}
	r.post(loginPath+"/start", `{}`).refused(wire.CodeInvalid)
	r.post(loginPath+"/start", `{`).refused(wire.CodeMalformedJSON)
	r.redeem(wire.LoginGrant{Issuer: p.url, Code: "c"}).refused(wire.CodeInvalid)
	r.redeem(wire.LoginGrant{Issuer: p.url, RefreshToken: strings.Repeat("r", 1<<16)}).refused(wire.CodeBodyTooLarge)
	r.get(wire.ConsoleCallback + "?code=c&state=s&session_state=x").is(200)
	for tries := 0; r.post(loginPath+"/start", `{}`).status != http.StatusTooManyRequests; tries++ {
		if tries == 10_000 {
			t.Fatal("anonymous callers are not rate-limited")
		}
	}
	newRig(t, withSecret).post(loginPath+"/start", `{"device": true}`).refused(wire.CodeLoginDisabled)
}

// TestLoginBesideAnotherProvider: each provider's keys verify only that provider's tokens.
func TestLoginBesideAnotherProvider(t *testing.T) {
	t.Parallel()
	ci := &fakeProvider{t: t, url: "https://ci.invalid", key: ed25519.NewKeyFromSeed([]byte(strings.Repeat("c", ed25519.SeedSize)))}
	r, p := newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Provider = api.Provider{Issuer: ci.url, Keys: func(*jwt.Token) (any, error) { return ci.key.Public(), nil }}
	})
	for token, status := range map[string]int{
		p.sign(nil): 200, ci.sign(nil): 200, ci.sign(jwt.MapClaims{"iss": p.url}): 401, p.sign(jwt.MapClaims{"iss": ci.url}): 401,
	} {
		r.get("/api/v1/whoami", "Authorization", "Bearer "+token).is(status)
	}
}

// TestStaticKeysOutliveTheLoginProvider: enabling single sign-on must not make tokens that a key file
// verifies depend on the provider's availability.
func TestStaticKeysOutliveTheLoginProvider(t *testing.T) {
	t.Parallel()
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	r, p := newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login.Keys = func(string) (jwt.Keyfunc, error) { return nil, errors.New("down") }
		c.Signed.Provider = api.Provider{
			Issuer: c.Signed.Login.Issuer, Keys: func(*jwt.Token) (any, error) { return key.Public(), nil },
		}
	})
	r.get("/api/v1/whoami", "Authorization", "Bearer "+p.sign(nil)).is(200)
}

func TestLoginClaims(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.Claims.Name = "email" })
	const email = "ann@example.com"
	for name, c := range map[string]struct {
		claims jwt.MapClaims
		name   string
	}{
		"another application's admin":  {jwt.MapClaims{"role": "admin"}, ""},
		"another application's viewer": {jwt.MapClaims{"role": "viewer"}, ""},
		"several audiences":            {jwt.MapClaims{"aud": []string{"project", "ecp"}, "azp": "ecp"}, ""},
		"hundreds of groups":           {jwt.MapClaims{"groups": slices.Repeat([]string{strings.Repeat("g", 36)}, 800)}, ""},
		"a clock that is ahead":        {jwt.MapClaims{"nbf": time.Now().Add(20 * time.Second).Unix()}, ""},
		"verified":                     {jwt.MapClaims{"email": email, "email_verified": true}, email},
		"no email_verified":            {jwt.MapClaims{"email": email}, email},
		"unverified":                   {jwt.MapClaims{"email": email, "email_verified": false}, ""},
		"unverified, as a string":      {jwt.MapClaims{"email": email, "email_verified": "false"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			var who wire.Whoami
			got := r.get("/api/v1/whoami", "Authorization", "Bearer "+p.sign(c.claims))
			if json.Unmarshal(got.raw, &who) != nil || who.Subject != "ann" || who.Name != c.name || len(who.Grants) > 0 {
				t.Errorf("got %.300s", got.raw)
			}
		})
	}
	r, p = newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.Claims.Role = "ecp_role" })
	token := p.sign(jwt.MapClaims{"ecp_role": "admin"})
	if who := decoded[wire.Whoami](r.get("/api/v1/whoami", "Authorization", "Bearer "+token), 200); len(who.Grants) != 1 {
		t.Errorf("a mapped role claim: got %+v", who)
	}
}

func TestLoginAcceptsOnlyItsOwnRedirects(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil, func(_ *rig, c *api.Config, _ *api.Deps) {
		c.Signed.Login.RedirectURIs = []string{"http://localhost:8085/callback", "http://127.0.0.1:0/any"}
	})
	for _, uri := range []string{consoleRedirect, "http://localhost:8085/callback", "http://127.0.0.1:4711/any"} {
		r.post(loginPath+"/start", `{"redirect_uri": "`+uri+`"}`).is(200)
	}
	for _, uri := range []string{
		"https://app.invalid/oauth", "http://localhost:8086/callback", "http://app.invalid:4711/any",
		consoleRedirect + "?next=x", "app:" + wire.ConsoleCallback,
	} {
		r.post(loginPath+"/start", `{"redirect_uri": "`+uri+`"}`).refused(wire.CodeInvalid)
		r.redeem(wire.LoginGrant{Issuer: p.url, Code: "c", Verifier: "v", RedirectURI: uri}).refused(wire.CodeInvalid)
	}
	if sent := p.responds(200, nil); len(sent) > 0 {
		t.Errorf("the provider received %v", sent)
	}
}

func TestLoginErrorsQuoteNoCredentials(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, map[string]any{"revocation_endpoint": "~/revoke"},
		func(_ *rig, c *api.Config, _ *api.Deps) { c.Signed.Login.ClientSecret = "hunter2-client" })
	p.responds(400, map[string]any{
		"error": "unauthorized_client", "error_description": "hunter2-client, hunter2-refresh " + strings.Repeat("x", 9000),
	})
	for _, path := range []string{loginPath + "/token", "/api/v1/logout"} {
		got := r.post(path, `{"issuer": "`+p.url+`", "refresh_token": "hunter2-refresh"}`).refused(wire.CodeLoginFailed).Detail
		if strings.Contains(got, "hunter2") || len(got) > 1000 || !strings.Contains(got, "--oidc-client-id") {
			t.Errorf("%s: %d bytes: %.200s", path, len(got), got)
		}
	}
}

func TestRefreshSendsTheScopes(t *testing.T) {
	t.Parallel()
	r, p := newLoginRig(t, nil)
	for _, code := range []string{"invalid_scope", "invalid_request"} {
		p.responds(400, map[string]any{"error": code})
		r.redeem(wire.LoginGrant{Issuer: p.url, RefreshToken: "r"}).refused(wire.CodeLoginFailed)
		sent := p.responds(200, nil)
		if len(sent) != 2 || sent[0].Get("scope") != "openid profile email offline_access" || sent[1].Has("scope") {
			t.Errorf("%s: the provider received %v", code, sent)
		}
	}
}

func TestLoginNamesTheCause(t *testing.T) {
	t.Parallel()
	for cause, issuer := range map[string]string{"/other": "~/other", "no OIDC discovery document": ""} {
		r, p := newLoginRig(t, map[string]any{"issuer": issuer})
		got := r.post(loginPath+"/start", `{"redirect_uri": "`+consoleRedirect+`"}`).refused(wire.CodeLoginFailed).Detail
		if !strings.Contains(got, cause) || !strings.Contains(got, "--oidc-issuer") {
			t.Errorf("%s: %s", cause, got)
		}
		r.redeem(wire.LoginGrant{Issuer: p.url, RefreshToken: "r"}).refused(wire.CodeProviderUnavailable) // sessions survive it
	}
	r, p := newLoginRig(t, nil)
	for _, skewed := range []claims{{"nbf": time.Now().Add(30 * time.Minute).Unix()}, {"exp": time.Now().Add(-time.Hour).Unix()}} {
		if got := p.refresh(r, p.sign(skewed), nil); !strings.Contains(got.Reason, "clocks") {
			t.Errorf("%v: got %+v", skewed, got)
		}
	}
}

func TestLogoutURL(t *testing.T) {
	t.Parallel()
	for endpoint, want := range map[string]string{
		"~/logout?p=1": "~/logout?client_id=ecp&p=1", "~/oauth2/v1/logout": "~/oauth2/v1/logout?client_id=ecp&id_token_hint=TOKEN",
		"javascript:alert(1)": "", "": "",
	} {
		r, p := newLoginRig(t, map[string]any{"end_session_endpoint": endpoint})
		token := p.sign(nil)
		if got := p.refresh(r, token, nil).LogoutURL; got != strings.NewReplacer("~", p.url, "TOKEN", token).Replace(want) {
			t.Errorf("%s: got %s", endpoint, got)
		}
	}
}
