// Package oidcdiscovery finds the endpoints of the OpenID Connect providers that SecurityPolicies
// name. Clients call it and send the result with their change, because nodes often have no egress.
//
// All functions are safe for concurrent use.
package oidcdiscovery

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/ssrf"
)

const (
	timeout          = 5 * time.Second
	maxDocumentBytes = 64 << 10
	concurrency      = 16
)

// Client fetches discovery documents. The zero value is ready to use.
type Client struct {
	// Guard refuses loopback, link-local and metadata addresses, for callers that act on documents
	// written by others. It also ignores HTTPS_PROXY, since a proxy would hide the address.
	Guard bool
	// Scopes sets NoGroupsScope in the results. Only sites need it.
	Scopes bool
	// RootCAs is nil for the system's certificate authorities.
	RootCAs *x509.CertPool
}

// FetchAll returns the providers that could be discovered, by issuer, and a notice for each other
// issuer. The map is nil if it would be empty.
func (c Client) FetchAll(ctx context.Context, issuers []string) (found map[string]wire.OIDCProvider, notices []wire.FieldError) {
	providers, errs := make([]wire.OIDCProvider, len(issuers)), make([]error, len(issuers))
	slots := make(chan struct{}, concurrency)
	var group sync.WaitGroup
	for i, issuer := range issuers {
		slots <- struct{}{}
		group.Go(func() {
			providers[i], errs[i] = c.Fetch(ctx, issuer)
			<-slots
		})
	}
	group.Wait()
	for i, issuer := range issuers {
		if errs[i] != nil {
			notices = append(notices, wire.FieldError{Detail: errs[i].Error() + "; the fleet keeps any endpoints that were discovered earlier"})
			continue
		}
		if found == nil {
			found = map[string]wire.OIDCProvider{}
		}
		found[issuer] = providers[i]
	}
	return found, notices
}

// Fetch returns the endpoints of one provider.
func (c Client) Fetch(ctx context.Context, issuer string) (provider wire.OIDCProvider, err error) {
	body, err := c.download(ctx, issuer)
	if err == nil {
		provider, err = parse(issuer, body)
	}
	if err != nil {
		return wire.OIDCProvider{}, fmt.Errorf("OIDC discovery of %q failed: %w", issuer, err)
	}
	provider.NoGroupsScope = provider.NoGroupsScope && c.Scopes
	return provider, nil
}

func (c Client) download(ctx context.Context, issuer string) ([]byte, error) {
	if CheckURL(issuer) != nil || !strings.HasPrefix(issuer, "https://") || strings.Contains(issuer, "?") {
		return nil, errors.New("the issuer must be an https:// URL without credentials, query or fragment")
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(issuer, "/")+"/.well-known/openid-configuration", nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := c.transport().RoundTrip(req) // unlike an http.Client, a transport follows no redirects
	if errors.Is(err, context.DeadlineExceeded) {
		return nil, fmt.Errorf("no response within %s", timeout)
	}
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s returned status %d instead of 200", req.URL, resp.StatusCode)
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxDocumentBytes+1))
	if len(body) > maxDocumentBytes {
		return nil, fmt.Errorf("the document is larger than %d KiB", maxDocumentBytes>>10)
	}
	return body, err
}

func (c Client) transport() *http.Transport {
	t := &http.Transport{
		TLSClientConfig:   &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: c.RootCAs},
		DisableKeepAlives: true, MaxResponseHeaderBytes: maxDocumentBytes, Proxy: http.ProxyFromEnvironment,
	}
	if c.Guard {
		// The check runs after name resolution, so a DNS response cannot bypass it.
		dialer := net.Dialer{Control: func(_, address string, _ syscall.RawConn) error { return checkAddress(address) }}
		t.Proxy, t.DialContext = nil, dialer.DialContext
	}
	return t
}

func checkAddress(address string) error {
	to, err := netip.ParseAddrPort(address)
	if err == nil && (to.Addr().IsLoopback() || ssrf.Blocked(to.Addr())) {
		return errors.New("loopback, link-local and metadata addresses are not allowed")
	}
	return err
}

func parse(issuer string, body []byte) (wire.OIDCProvider, error) {
	var doc struct {
		wire.OIDCProvider
		Issuer string `json:"issuer"`
		Scopes any    `json:"scopes_supported"` // a malformed list must not fail the discovery
	}
	if json.Unmarshal(body, &doc) != nil {
		return wire.OIDCProvider{}, errors.New("the response is not a discovery document")
	}
	if doc.Issuer != issuer {
		return wire.OIDCProvider{}, fmt.Errorf("the provider calls itself %.200q; the issuer must match exactly", doc.Issuer)
	}
	if field, err := Check(doc.OIDCProvider); err != nil {
		return wire.OIDCProvider{}, fmt.Errorf("%s %w", field, err)
	}
	scopes, _ := doc.Scopes.([]any)
	doc.NoGroupsScope = !slices.Contains(scopes, "groups")
	return doc.OIDCProvider, nil
}

// Check returns the JSON name of a provider's first invalid field, and the reason.
func Check(p wire.OIDCProvider) (field string, err error) {
	for _, f := range []struct {
		name, value string
		required    bool
	}{
		{"authorization_endpoint", p.AuthorizationEndpoint, true},
		{"token_endpoint", p.TokenEndpoint, true},
		{"end_session_endpoint", p.EndSessionEndpoint, false},
		{"jwks_uri", p.JWKSURI, false},
	} {
		if err := CheckURL(f.value); err != nil && (f.required || f.value != "") {
			return f.name, err
		}
	}
	return "", nil
}

// maxURLBytes is the length of an OIDC provider's URL. A longer one is refused.
const maxURLBytes = 2048

// CheckURL returns an error unless s can be an endpoint of a provider.
func CheckURL(s string) error {
	if len(s) > maxURLBytes {
		return fmt.Errorf("must have at most %d bytes", maxURLBytes)
	}
	u, err := url.Parse(s)
	if err != nil || !strings.HasPrefix(s, "https://") && !strings.HasPrefix(s, "http://") || u.Hostname() == "" || u.User != nil ||
		strings.ContainsFunc(s, func(r rune) bool { return r <= ' ' || r > '~' || r == '#' }) {
		return errors.New("must be an http:// or https:// URL in ASCII, without credentials or a fragment")
	}
	return nil
}
