package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// Default values for [Options].
const (
	DefaultTenant   = wire.DefaultTenant
	DefaultRetryFor = 15 * time.Second
)

const (
	// Timeouts for one attempt at an ordinary request, with and without other servers to try.
	attemptOneOfMany = 12 * time.Second
	attemptOnly      = 35 * time.Second
	dialTimeout      = 3 * time.Second
)

// Options configures a client's servers and credentials.
type Options struct {
	// Servers are the base URLs of nodes in one cluster, such as "https://host:8080". At least one
	// is required. See [ServerURL] for an address without a scheme.
	Servers []string
	// CheckServers makes writes fail if two of Servers report different clusters. The first write waits
	// up to a second for the servers' responses.
	CheckServers bool
	// Tenant is used by all tenant-scoped calls. Empty means DefaultTenant.
	Tenant string
	// Token is sent as a bearer token when it is not empty.
	Token string
	// TokenFunc, if set, supplies the token instead of Token. It is called before every attempt,
	// possibly concurrently. If it returns an error, the call fails with that error.
	TokenFunc func(context.Context) (string, error)
	// TokenRejected, if set, is called when a node first rejects a call's token. The call is then
	// repeated once, so that TokenFunc can supply another token.
	TokenRejected func()
	// BeforeWrite, if set, is called before each call that may change the cluster. It is not called
	// for dry runs or retries.
	BeforeWrite func()
	// OnStale, if set, makes a read try the other servers when a node marks its response as possibly
	// out of date. If none is current, the read returns the stale response, and OnStale is called.
	OnStale func(server string)
	// OnMissing, if set, is called for each node whose reports a page of proxies, agents or expiries lacks.
	OnMissing func(wire.MissingNode)
	// Strong makes every read reflect all writes acknowledged before it. Strong reads fail without
	// a quorum.
	Strong bool
	// RetryFor limits how long a call keeps retrying. Zero means DefaultRetryFor.
	RetryFor time.Duration
	// WaitForReady makes a call retry for all of RetryFor while no server accepts a connection. By
	// default it fails after a few attempts, because the addresses are probably wrong.
	WaitForReady bool
	// Authorities are the root CAs that verify server certificates. Nil means the system roots.
	Authorities *x509.CertPool
	// UserAgent is sent as the User-Agent header.
	UserAgent string
	// Findings makes dry runs include findings ([wire.FieldError.IsFinding]) in their notices.
	Findings bool
	// Review makes writes and dry runs return every finding; see [wire.HeaderReview].
	Review bool
	// Transport sends the requests. If it is nil, the client creates its own.
	Transport http.RoundTripper
}

// Client sends requests to one cluster, for one tenant.
type Client struct {
	*session
	tenant string
}

// session is what the clients of one cluster share.
type session struct {
	servers   []string
	token     string
	strong    bool
	retryFor  time.Duration
	attempt   time.Duration
	userAgent string
	http      *http.Client

	tokenFunc     func(context.Context) (string, error)
	tokenRejected func()
	beforeWrite   func()
	onStale       func(string)
	onMissing     func(wire.MissingNode)

	// schemeless are those of servers that were given without a scheme.
	schemeless []string

	waitForReady bool
	findings     bool
	review       bool

	// checkServers is [Options.CheckServers]. mixed is the result, which checkOnce sets.
	checkServers bool
	checkOnce    sync.Once
	mixed        error

	// current is the index in servers of the one to ask first.
	current atomic.Int64
	// allStaleAt is when a search last found no current node, in Unix nanoseconds.
	allStaleAt atomic.Int64

	mu sync.Mutex
	// index is the highest Ecp-Index seen in epoch, "" while none is known.
	index uint64
	epoch string
}

// New returns a client. It opens no connection until the first call.
func New(o Options) (*Client, error) {
	s := &session{
		token: o.Token, strong: o.Strong, retryFor: o.RetryFor, attempt: attemptOneOfMany, userAgent: o.UserAgent,
		http:      &http.Client{Transport: o.Transport, CheckRedirect: noRedirect},
		tokenFunc: o.TokenFunc, tokenRejected: o.TokenRejected, beforeWrite: o.BeforeWrite, waitForReady: o.WaitForReady,
		onStale: o.OnStale, onMissing: o.OnMissing, findings: o.Findings, review: o.Review, checkServers: o.CheckServers,
	}
	for _, server := range o.Servers {
		base, err := ServerURL(server)
		if err != nil {
			return nil, err
		}
		if !hasScheme(server) {
			s.schemeless = append(s.schemeless, base)
		}
		s.servers = append(s.servers, base)
	}
	if len(s.servers) == 0 {
		return nil, errors.New("no server specified")
	}
	if len(s.servers) == 1 {
		s.attempt = attemptOnly
	}
	if s.retryFor == 0 {
		s.retryFor = DefaultRetryFor
	}
	if o.Transport == nil {
		s.http.Transport = newTransport(o.Authorities)
	}
	return (&Client{session: s}).InTenant(o.Tenant), nil
}

// InTenant returns a client for another tenant that shares everything else with c. An empty tenant
// means DefaultTenant.
func (c *Client) InTenant(tenant string) *Client {
	if tenant == "" {
		tenant = DefaultTenant
	}
	return &Client{session: c.session, tenant: tenant}
}

// Tenant returns the client's tenant.
func (c *Client) Tenant() string {
	return c.tenant
}

// Index returns the highest log index seen in any response in the current epoch.
func (c *Client) Index() uint64 {
	index, _ := c.seen()
	return index
}

// Close closes idle connections. The client may still be used.
func (c *Client) Close() {
	c.http.CloseIdleConnections()
}

func newTransport(authorities *x509.CertPool) *http.Transport {
	dialer := &net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second}
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         dialer.DialContext,
		TLSClientConfig:     &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12},
		ForceAttemptHTTP2:   true,
		TLSHandshakeTimeout: dialTimeout,
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     time.Minute,
	}
}

// noRedirect returns a redirect as an answer. The API has none, so the server is not a node.
func noRedirect(*http.Request, []*http.Request) error {
	return http.ErrUseLastResponse
}
