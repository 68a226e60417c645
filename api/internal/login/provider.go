// Package login signs users in with an OpenID Connect provider, for the console and ecpctl.
//
// Browsers visit the provider's pages, but every other request to the provider comes from a node.
// The client secret and the provider's CA therefore stay on the nodes, the provider needs no CORS
// settings, and the console keeps its Content Security Policy. Nodes store nothing about a sign-in:
// the client holds the state, the PKCE verifier and the tokens, so any node can serve any step.
//
// The bearer token is the ID token or, if the provider's UserInfo response adds to it, a session token
// that package authn signs.
//
// All methods are safe for concurrent use.
package login

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/api/internal/authn"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

const (
	discoveryTimeout = 5 * time.Second
	// discoveryPause is the minimum time between two attempts at discovery, and discoveryInterval
	// the time between attempts when no request needs the provider.
	discoveryPause    = time.Second
	discoveryInterval = 10 * time.Second
	// requestTimeout is shorter than the time after which package client tries the next node.
	requestTimeout = 10 * time.Second
	// maxRequests is the number of concurrent requests from a node to the identity provider. Further
	// sign-in requests get provider_unavailable.
	maxRequests = 256
	// maxResponseBytes is how much of the provider's response is read.
	maxResponseBytes = 1 << 20
)

// scopeOfflineAccess requests a refresh token.
const scopeOfflineAccess = "offline_access"

// Config describes the provider and this cluster's client. The fields are documented at api.Login.
type Config struct {
	Issuer, ClientID, ClientSecret string
	Scopes                         []string
	Transport                      http.RoundTripper
	Keys                           func(jwksURL string) (jwt.Keyfunc, error)
}

// Provider is an OpenID Connect provider.
type Provider struct {
	cfg Config
	log *slog.Logger
	// client follows no redirects, because its requests carry credentials.
	client *http.Client
	// basicAuth is set once the provider has accepted the client secret only in a header.
	basicAuth atomic.Bool
	// requests counts the requests in flight, and failures limits how often their errors are logged.
	requests atomic.Int64
	failures rate.Sometimes

	// discovered is nil until a discovery has succeeded, and hasFailed is set once one has failed.
	discovered atomic.Pointer[metadata]
	hasFailed  atomic.Bool

	mu       sync.Mutex // held during discovery
	failedAt time.Time
	// misconfigured is set if the last discovery failed for a reason that waiting does not fix.
	misconfigured settingError
}

// settingError is a discovery error that an administrator must fix. Its text is shown to anyone.
type settingError string

func (e settingError) Error() string { return string(e) }

// metadata is the provider's discovery document.
type metadata struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Device        string   `json:"device_authorization_endpoint"`
	Revocation    string   `json:"revocation_endpoint"`
	UserInfo      string   `json:"userinfo_endpoint"`
	EndSession    string   `json:"end_session_endpoint"`
	JWKS          string   `json:"jwks_uri"`
	Scopes        []string `json:"scopes_supported"`
	// GraphHost identifies Microsoft Entra ID, in any of its clouds.
	GraphHost string `json:"msgraph_host"`

	keys jwt.Keyfunc
}

// isKeycloak recognizes Keycloak by its endpoint, whose path is fixed.
func (m *metadata) isKeycloak() bool {
	return strings.HasSuffix(m.Token, "/protocol/openid-connect/token")
}

// New returns a Provider without contacting it.
func New(cfg Config, log *slog.Logger) *Provider {
	return &Provider{cfg: cfg, log: log, failures: rate.Sometimes{Interval: time.Second}, client: &http.Client{
		Transport: cfg.Transport, Timeout: requestTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

// Prefetch retries discovery until it succeeds or ctx ends, so that the node has the provider's keys
// before an outage even if nobody has used them yet.
func (p *Provider) Prefetch(ctx context.Context) {
	for {
		if _, err := p.discover(ctx); err == nil {
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(discoveryInterval):
		}
	}
}

// Key returns the public key for one of the provider's tokens.
func (p *Provider) Key(token *jwt.Token) (any, error) {
	m, err := p.discover(context.Background())
	if err != nil {
		return nil, authn.ErrKeysUnavailable
	}
	return m.keys(token)
}

// LacksKeys reports whether all attempts to fetch the provider's keys have failed. It is false before the
// first attempt has ended, and never waits for one.
func (p *Provider) LacksKeys() bool {
	if m := p.discovered.Load(); m != nil {
		return authn.LacksKeys(m.keys)
	}
	return p.hasFailed.Load()
}

// discover returns the provider's metadata, which is fetched only once.
func (p *Provider) discover(ctx context.Context) (*metadata, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.discovered.Load() == nil && time.Since(p.failedAt) >= discoveryPause {
		m, err := p.fetchMetadata(ctx)
		p.discovered.Store(m)
		if err != nil && ctx.Err() == nil {
			p.hasFailed.Store(true)
			p.failedAt = time.Now()
			p.misconfigured, _ = errors.AsType[settingError](err)
			p.log.Error("OIDC discovery failed; single sign-on is unavailable", "issuer", p.cfg.Issuer, "error", p.brief(err.Error()))
		}
	}
	switch m := p.discovered.Load(); {
	case m != nil:
		return m, nil
	case p.misconfigured != "":
		return nil, problem.New(wire.CodeLoginFailed, "single sign-on is misconfigured: %s", p.brief(string(p.misconfigured)))
	}
	return nil, p.errUnavailable()
}

func (p *Provider) fetchMetadata(ctx context.Context) (*metadata, error) {
	ctx, cancel := context.WithTimeout(ctx, discoveryTimeout)
	defer cancel()
	status, body, err := p.get(ctx, strings.TrimSuffix(p.cfg.Issuer, "/")+"/.well-known/openid-configuration", "")
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return nil, fmt.Errorf("%w: %w", settingError("the nodes do not accept the certificate of "+p.cfg.Issuer+
			"; an administrator must check it, and --oidc-ca"), err)
	} else if err != nil {
		return nil, err
	}
	m := &metadata{}
	switch err := json.Unmarshal(body, m); {
	case status != http.StatusOK || err != nil || m.Issuer == "":
		return nil, settingError(fmt.Sprintf("%s has no OIDC discovery document (status %d); "+
			"an administrator must check the nodes' --oidc-issuer", p.cfg.Issuer, status))
	case !authn.SameIssuer(m.Issuer, p.cfg.Issuer):
		return nil, settingError(fmt.Sprintf("the nodes' --oidc-issuer is %s, but the provider's issuer is %q; "+
			"an administrator must make them match", p.cfg.Issuer, m.Issuer))
	}
	// Sign-in works without these two. Entra ID's UserInfo never has groups.
	if !isSecure(m.UserInfo) || m.GraphHost != "" {
		m.UserInfo = ""
	}
	if !isSecure(m.EndSession) {
		m.EndSession = ""
	}
	optional := slices.DeleteFunc([]string{m.Device, m.Revocation}, func(s string) bool { return s == "" })
	for _, endpoint := range append(optional, m.Authorization, m.Token, m.JWKS) {
		if !isSecure(endpoint) {
			return nil, fmt.Errorf("the endpoint %q is not an https URL", endpoint)
		}
	}
	if m.keys, err = p.cfg.Keys(m.JWKS); err != nil {
		return nil, err
	}
	return m, nil
}

// get reads a document from the provider, with an access token unless that is empty. An error means
// that the provider is unavailable.
func (p *Provider) get(ctx context.Context, endpoint, accessToken string) (status int, body []byte, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, endpoint, nil)
	if err != nil {
		return 0, nil, err
	}
	if accessToken != "" {
		req.Header.Set("Authorization", "Bearer "+accessToken)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	if isTemporary(resp.StatusCode) {
		return 0, nil, fmt.Errorf("%s responded with %s", endpoint, resp.Status)
	}
	body, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	return resp.StatusCode, body, err
}

func isTemporary(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests
}

// isSecure reports whether a URL uses https, or http on a loopback address.
func isSecure(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		return false
	}
	address, _ := netip.ParseAddr(u.Hostname()) // the zero address is not loopback
	return u.Scheme == "https" || u.Scheme == "http" && (u.Hostname() == "localhost" || address.IsLoopback())
}

// scopes returns the scopes to request. Providers reject scopes that they do not know, so the
// default has only those that the provider advertises.
func (p *Provider) scopes(m *metadata) []string {
	scopes := []string{"openid"}
	wanted := p.cfg.Scopes
	switch {
	case len(wanted) > 0:
	case len(m.Scopes) == 0:
		wanted = []string{"profile", "email", scopeOfflineAccess}
	default:
		wanted = slices.DeleteFunc([]string{"profile", "email", "groups", scopeOfflineAccess},
			func(scope string) bool { return !slices.Contains(m.Scopes, scope) })
	}
	for _, scope := range wanted {
		if !slices.Contains(scopes, scope) {
			scopes = append(scopes, scope)
		}
	}
	return scopes
}

// errUnavailable leaves out the cause, which may name internal addresses: callers are anonymous.
func (p *Provider) errUnavailable() error {
	return problem.New(wire.CodeProviderUnavailable,
		"the identity provider %s is unavailable; the node's log has the reason", p.cfg.Issuer)
}

// brief makes a provider's text safe to pass on. It may be a whole web page, or quote the client
// secret or the request's credentials.
func (p *Provider) brief(text string, credentials ...string) string {
	for _, secret := range append(credentials, p.cfg.ClientSecret) {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "[redacted]")
		}
	}
	return strings.ToValidUTF8(text[:min(len(text), 500)], "")
}
