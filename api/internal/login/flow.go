package login

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

var errNoIDToken = errors.New("the identity provider returned no ID token")

// Start begins the authorization code flow with PKCE.
func (p *Provider) Start(ctx context.Context, redirectURI string) (*wire.LoginStarted, error) {
	m, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	out := &wire.LoginStarted{State: rand.Text(), Verifier: oauth2.GenerateVerifier()}
	cfg := p.oauth(m, oauth2.AuthStyleInParams)
	cfg.RedirectURL = redirectURI
	// Keycloak issues refresh tokens without offline_access. With it, Keycloak replaces the browser's
	// session, which new tabs need, with an offline session that outlives the tab by weeks.
	if m.isKeycloak() && strings.HasSuffix(redirectURI, wire.ConsoleCallback) {
		cfg.Scopes = slices.DeleteFunc(cfg.Scopes, func(scope string) bool { return scope == scopeOfflineAccess })
	}
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(out.Verifier), oauth2.SetAuthURLParam("nonce", nonce(out.Verifier))}
	// OpenID Connect requires prompt=consent for a refresh token. Entra ID does not, and would
	// turn away every user who is not allowed to consent.
	switch {
	case authn.SameIssuer(p.cfg.Issuer, authn.GoogleIssuer): // has no offline_access scope
		options = append(options, oauth2.AccessTypeOffline, oauth2.ApprovalForce)
	case slices.Contains(cfg.Scopes, scopeOfflineAccess) && m.GraphHost == "":
		options = append(options, oauth2.ApprovalForce)
	}
	out.URL = cfg.AuthCodeURL(out.State, options...)
	return out, nil
}

// nonce derives the nonce from the verifier, so that neither the node nor the client stores it.
func nonce(verifier string) string { return oauth2.S256ChallengeFromVerifier("nonce " + verifier) }

// StartDevice begins the device authorization flow (RFC 8628).
func (p *Provider) StartDevice(ctx context.Context) (*wire.LoginStarted, error) {
	m, err := p.discover(ctx)
	if err != nil {
		return nil, err
	}
	if m.Device == "" {
		return nil, problem.New(wire.CodeLoginFailed,
			"the identity provider %s does not support device codes; sign in with a browser", p.cfg.Issuer)
	}
	// Keycloak requires PKCE here too if the client enforces it. Other providers ignore it.
	verifier := oauth2.GenerateVerifier()
	body, err := p.post(ctx, m.Device, url.Values{
		"scope":          {strings.Join(p.scopes(m), " ")},
		"code_challenge": {oauth2.S256ChallengeFromVerifier(verifier)}, "code_challenge_method": {"S256"},
	})
	var device oauth2.DeviceAuthResponse
	if err == nil {
		err = json.Unmarshal(body, &device)
	}
	if err != nil {
		return nil, p.explain(err)
	}
	return &wire.LoginStarted{
		URL: cmp.Or(device.VerificationURIComplete, device.VerificationURI), Verifier: verifier,
		DeviceCode: device.DeviceCode, UserCode: device.UserCode, Interval: cmp.Or(device.Interval, 5),
		ExpiresIn: secondsUntil(device.Expiry),
	}, nil
}

// Redeem exchanges a grant for tokens. verify reports whether the API accepts a bearer token. If
// sessions is nil, UserInfo is not read.
func (p *Provider) Redeem(ctx context.Context, g wire.LoginGrant, sessions *authn.Authenticator, verify func(string) error,
) (*wire.LoginTokens, error) {
	m, err := p.metadataOf(ctx, g.Issuer)
	if err != nil {
		return nil, err
	}
	var issued *oauth2.Token
	err = p.authenticated(func(style oauth2.AuthStyle) (err error) {
		issued, err = exchange(context.WithValue(ctx, oauth2.HTTPClient, p.client), m, p.oauth(m, style), g)
		return err
	})
	if code := errorCode(err); code == "authorization_pending" || code == "slow_down" {
		return &wire.LoginTokens{Pending: true, SlowDown: code == "slow_down"}, nil
	}
	if err != nil {
		return nil, p.explain(err, g.Code, g.DeviceCode, g.RefreshToken)
	}
	idToken, _ := issued.Extra("id_token").(string)
	out := &wire.LoginTokens{RefreshToken: issued.RefreshToken, LogoutURL: p.logoutURL(m, idToken)}
	out.Token, out.ExpiresIn, err = bearerToken(idToken, issued.AccessToken, g, verify)
	switch {
	case sessions == nil || m.UserInfo == "":
	case err == nil && sessions.NeedsUserInfo(out.Token):
		// The ID token may be all that the user needs. Otherwise a refresh fails, rather than leave the
		// user without a role.
		if cause := p.addUserInfo(ctx, m, issued, sessions, out); cause != nil && g.RefreshToken != "" && !sessions.HasRole(out.Token) {
			out.Token, out.ExpiresIn = "", 0
			err = fmt.Errorf("your groups cannot be read from the identity provider's UserInfo: %w", cause)
		} else if cause != nil {
			out.Warning = fmt.Sprintf("Bindings for your groups or address may not apply, "+
				"because the identity provider's UserInfo was not used: %v.", cause)
		}
	case errors.Is(err, errNoIDToken) && g.RefreshToken != "":
		out.Token, out.ExpiresIn, err = p.refreshedSession(ctx, m, issued, sessions)
	}
	if size := len(out.Token); size > wire.MaxTokenBytes {
		out.Token, out.ExpiresIn = "", 0
		err = fmt.Errorf("your token is too large: it has %d KiB, and the limit is %d KiB; an administrator must configure "+
			"the identity provider to send only the groups that this cluster uses", (size+1023)>>10, wire.MaxTokenBytes>>10)
	}
	switch {
	case err == nil:
	case g.RefreshToken != "": // the old refresh token may be spent, so the client must get the new one
		out.Reason = err.Error()
	default:
		return nil, problem.New(wire.CodeLoginFailed, "%v", err)
	}
	return out, nil
}

func exchange(ctx context.Context, m *metadata, cfg *oauth2.Config, g wire.LoginGrant) (*oauth2.Token, error) {
	if g.Code != "" {
		cfg.RedirectURL = g.RedirectURI
		return cfg.Exchange(ctx, g.Code, oauth2.VerifierOption(g.Verifier))
	}
	// Config.DeviceAccessToken would poll until the user is done, and Config.TokenSource sends no scopes.
	once := clientcredentials.Config{
		ClientID: cfg.ClientID, ClientSecret: cfg.ClientSecret, TokenURL: cfg.Endpoint.TokenURL, AuthStyle: cfg.Endpoint.AuthStyle,
	}
	if g.DeviceCode != "" {
		once.EndpointParams = url.Values{
			"grant_type":  {"urn:ietf:params:oauth:grant-type:device_code"},
			"device_code": {g.DeviceCode}, "code_verifier": {g.Verifier},
		}
		return once.Token(ctx)
	}
	once.EndpointParams = url.Values{"grant_type": {"refresh_token"}, "refresh_token": {g.RefreshToken}}
	// Some providers return an ID token only if the scopes are repeated. Keycloak does not need them,
	// and its scopes differ between the console and ecpctl.
	if !m.isKeycloak() {
		once.Scopes = cfg.Scopes
		if token, err := once.Token(ctx); errorCode(err) != "invalid_scope" && errorCode(err) != "invalid_request" {
			return token, err
		}
		once.Scopes = nil // the user was granted fewer, or the provider rejects the parameter
	}
	return once.Token(ctx)
}

// bearerToken returns the ID token, because access tokens are often opaque or meant for the
// provider's own API. A refresh need not return an ID token; the access token is then tried instead.
func bearerToken(token, accessToken string, g wire.LoginGrant, verify func(string) error) (string, int64, error) {
	if token == "" {
		if token = accessToken; g.RefreshToken == "" || verify(token) != nil {
			return "", 0, errNoIDToken
		}
	}
	var claims struct {
		jwt.RegisteredClaims

		Nonce string `json:"nonce"`
	}
	parsed, _, err := jwt.NewParser().ParseUnverified(token, &claims)
	if err != nil || claims.ExpiresAt == nil {
		return "", 0, errors.New("the identity provider's ID token is malformed or encrypted")
	}
	if _, symmetric := parsed.Method.(*jwt.SigningMethodHMAC); symmetric {
		return "", 0, errors.New("the identity provider signs ID tokens with " + parsed.Method.Alg() +
			"; an administrator must configure it to use a key pair, such as RS256")
	}
	if err := verify(token); errors.Is(err, jwt.ErrTokenExpired) || errors.Is(err, jwt.ErrTokenNotValidYet) {
		return "", 0, errClocks(claims.RegisteredClaims)
	} else if err != nil {
		return "", 0, errors.New("the identity provider's ID token was not accepted: " + err.Error())
	}
	if g.Code != "" && claims.Nonce != nonce(g.Verifier) {
		return "", 0, errors.New("the identity provider's ID token belongs to another sign-in: the nonce differs")
	}
	return token, secondsUntil(claims.ExpiresAt.Time), nil
}

// errClocks explains why a token that was issued a moment ago is outside its validity period.
func errClocks(claims jwt.RegisteredClaims) error {
	format := func(t time.Time) string { return t.UTC().Format(time.RFC3339) }
	valid := "until " + format(claims.ExpiresAt.Time)
	if from := cmp.Or(claims.NotBefore, claims.IssuedAt); from != nil {
		valid = "from " + format(from.Time) + " " + valid
	}
	return fmt.Errorf("the identity provider's new ID token has expired or is not valid yet: it is valid %s, and this "+
		"node's time is %s; an administrator must synchronize the clocks of the nodes and the provider", valid, format(time.Now()))
}

// logoutURL returns the page that ends the browser's session at the provider, or "". An ID token is
// a bearer token, so it goes into the URL, and thus the browser's history, only for Okta, which requires it.
func (p *Provider) logoutURL(m *metadata, idToken string) string {
	u, err := url.Parse(m.EndSession)
	if err != nil || m.EndSession == "" {
		return ""
	}
	query := u.Query()
	query.Set("client_id", p.cfg.ClientID)
	if strings.Contains(u.Path, "/oauth2/") && strings.HasSuffix(u.Path, "/v1/logout") {
		if idToken == "" {
			return ""
		}
		query.Set("id_token_hint", idToken)
	}
	u.RawQuery = query.Encode()
	return u.String()
}

// Revoke revokes a refresh token (RFC 7009), if the provider supports that.
func (p *Provider) Revoke(ctx context.Context, in wire.Logout) (*wire.LoggedOut, error) {
	m, err := p.metadataOf(ctx, in.Issuer)
	if err != nil {
		return nil, err
	}
	out := &wire.LoggedOut{Revoked: m.Revocation != "", LogoutURL: p.logoutURL(m, "")}
	if !out.Revoked {
		return out, nil
	}
	form := url.Values{"token": {in.RefreshToken}, "token_type_hint": {"refresh_token"}}
	if _, err := p.post(ctx, m.Revocation, form); err != nil {
		return nil, p.explain(err, in.RefreshToken)
	}
	return out, nil
}

// metadataOf is like discover, but fails if a credential comes from another provider. The
// credential may outlast a misconfiguration, so that counts as an outage.
func (p *Provider) metadataOf(ctx context.Context, issuer string) (*metadata, error) {
	if !authn.SameIssuer(issuer, p.cfg.Issuer) {
		return nil, problem.New(wire.CodeLoginFailed, "the cluster's identity provider is %s, not %q", p.cfg.Issuer, issuer)
	}
	m, err := p.discover(ctx)
	if err != nil {
		return nil, p.errUnavailable()
	}
	return m, nil
}

func (p *Provider) oauth(m *metadata, style oauth2.AuthStyle) *oauth2.Config {
	return &oauth2.Config{
		ClientID: p.cfg.ClientID, ClientSecret: p.cfg.ClientSecret, Scopes: p.scopes(m),
		Endpoint: oauth2.Endpoint{AuthURL: m.Authorization, TokenURL: m.Token, AuthStyle: style},
	}
}

// authenticated sends a request with the client secret in the body or, if the provider rejects the
// client, in a header. Discovery does not say which of the two a client is registered for. Package
// oauth2 can also try both, but does so after any error, which could use a refresh token twice.
func (p *Provider) authenticated(send func(oauth2.AuthStyle) error) error {
	defer p.requests.Add(-1)
	if p.requests.Add(1) > maxRequests {
		return errors.New("too many requests are waiting for a response")
	}
	first, second := oauth2.AuthStyleInParams, oauth2.AuthStyleInHeader
	if p.basicAuth.Load() {
		first, second = second, first
	}
	err := send(first)
	if p.cfg.ClientSecret == "" || !rejectsClient(err) {
		return err
	}
	if err = send(second); !rejectsClient(err) {
		p.basicAuth.Store(second == oauth2.AuthStyleInHeader)
	}
	return err
}

// post calls an endpoint for which package oauth2 does not authenticate the client.
func (p *Provider) post(ctx context.Context, endpoint string, form url.Values) (body []byte, err error) {
	err = p.authenticated(func(style oauth2.AuthStyle) error {
		form := maps.Clone(form)
		form.Set("client_id", p.cfg.ClientID)
		if style == oauth2.AuthStyleInParams && p.cfg.ClientSecret != "" {
			form.Set("client_secret", p.cfg.ClientSecret)
		}
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(form.Encode()))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Accept", wire.MediaJSON)
		if style == oauth2.AuthStyleInHeader {
			req.SetBasicAuth(url.QueryEscape(p.cfg.ClientID), url.QueryEscape(p.cfg.ClientSecret))
		}
		resp, err := p.client.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes)); err != nil || resp.StatusCode/100 == 2 {
			return err
		}
		var e struct {
			Code        string `json:"error"`
			Description string `json:"error_description"`
		}
		_ = json.Unmarshal(body, &e) // without a code, the provider counts as unavailable
		return &oauth2.RetrieveError{Response: resp, ErrorCode: e.Code, ErrorDescription: e.Description}
	})
	return body, err
}

// errorCode returns the OAuth error code of a response, or "".
func errorCode(err error) string {
	if e, ok := errors.AsType[*oauth2.RetrieveError](err); ok {
		return e.ErrorCode
	}
	return ""
}

// rejectsClient reports whether the provider has rejected the client, rather than the grant.
func rejectsClient(err error) bool {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	return ok && (e.ErrorCode == "invalid_client" || e.ErrorCode == "unauthorized_client" || // as Keycloak says it
		e.ErrorCode == "" && e.Response.StatusCode == http.StatusUnauthorized)
}

// explain separates a rejection, after which the user must sign in again, from an outage, which a
// session survives. It keeps the request's credentials out of the result and the log.
func (p *Provider) explain(err error, credentials ...string) error {
	e, ok := errors.AsType[*oauth2.RetrieveError](err)
	if !ok || e.ErrorCode == "" || e.ErrorCode == "temporarily_unavailable" || isTemporary(e.Response.StatusCode) {
		if ok {
			e.Body = nil // an error page may quote the request in any encoding
		}
		p.failures.Do(func() {
			p.log.Warn("request to the identity provider failed", "issuer", p.cfg.Issuer, "error", p.brief(err.Error(), credentials...))
		})
		return p.errUnavailable()
	}
	reason := p.brief(strings.TrimSuffix(e.ErrorCode+": "+e.ErrorDescription, ": "), credentials...)
	if rejectsClient(err) {
		reason += "; an administrator must check the nodes' --oidc-client-id and client secret, and the client's grant types"
	}
	return problem.New(wire.CodeLoginFailed, "the identity provider rejected the request: %s", reason)
}

// secondsUntil returns 0 for the past and the zero time.
func secondsUntil(t time.Time) int64 { return int64(max(time.Until(t), 0) / time.Second) }
