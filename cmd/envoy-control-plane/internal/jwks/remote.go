package jwks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// refreshInterval is the time between regular fetches, and thus how long a withdrawn key can last.
	refreshInterval = 10 * time.Minute
	// retryInterval replaces refreshInterval until a fetch has succeeded.
	retryInterval = 10 * time.Second
	// demandInterval is the minimum time between the fetches that tokens cause. Anybody can send a token.
	demandInterval = 10 * time.Second
	fetchTimeout   = 5 * time.Second
	// maxSetBytes is how much of a response is read.
	maxSetBytes  = 4 << 20
	maxRedirects = 10
)

// ErrNotFetched means that no fetch has succeeded yet, so that no token can be checked.
var ErrNotFetched = errors.New("the keys have not been fetched yet")

// Remote is the key set at a URL.
type Remote struct {
	url    string
	client *http.Client
	log    *slog.Logger
	set    atomic.Pointer[Set] // nil until a fetch has succeeded
	demand *rate.Limiter
	// fetching has an element during a fetch, so that an older response never replaces a newer one.
	fetching chan struct{}
}

// NewRemote returns a Remote without contacting the provider.
func NewRemote(at *url.URL, transport http.RoundTripper, log *slog.Logger) *Remote {
	return &Remote{
		url: at.String(), client: &http.Client{Transport: transport, CheckRedirect: checkRedirect},
		log:    log.With("url", at.Redacted()),
		demand: rate.NewLimiter(rate.Every(demandInterval), 1), fetching: make(chan struct{}, 1),
	}
}

// checkRedirect keeps a fetch on HTTPS, because anybody on the network path could otherwise replace the keys.
func checkRedirect(next *http.Request, via []*http.Request) error {
	switch {
	case via[len(via)-1].URL.Scheme == "https" && next.URL.Scheme != "https":
		return errors.New("the provider redirects from HTTPS to plain HTTP")
	case len(via) >= maxRedirects:
		return errors.New("the provider redirects too often")
	}
	return nil
}

// Run refreshes the keys regularly until ctx ends.
func (r *Remote) Run(ctx context.Context) {
	for r.set.Load() == nil && wait.Sleep(ctx, retryInterval) {
		r.Refresh(ctx)
	}
	for wait.Sleep(ctx, refreshInterval) {
		r.Refresh(ctx)
	}
}

// Refresh fetches the keys. A failure is only logged.
func (r *Remote) Refresh(ctx context.Context) { r.refreshIf(ctx, func() bool { return true }) }

// Key is like [Set.Key], but fetches the keys again if none verifies the token. That also covers
// providers that reuse an ID for a new key. A token that is marked as valid causes no fetch.
func (r *Remote) Key(ctx context.Context, token *jwt.Token) (any, error) {
	if !token.Valid {
		if _, err := jwt.Parse(token.Raw, r.cachedKey, jwt.WithoutClaimsValidation()); err != nil {
			r.refreshIf(ctx, r.demand.Allow)
		}
	}
	return r.cachedKey(token)
}

func (r *Remote) cachedKey(token *jwt.Token) (any, error) {
	set := r.set.Load()
	if set == nil {
		return nil, ErrNotFetched
	}
	return set.Key(token)
}

// refreshIf waits for a running fetch, which may bring the caller's key, and then fetches if isDue.
func (r *Remote) refreshIf(ctx context.Context, isDue func() bool) {
	r.fetching <- struct{}{}
	defer func() { <-r.fetching }()
	if !isDue() {
		return
	}
	set, err := r.fetch(ctx)
	switch {
	case err == nil:
		set.LogDropped(r.log, cmp.Or(r.set.Swap(set), &Set{}))
	case ctx.Err() != nil:
	case r.set.Load() == nil:
		r.log.Error("cannot fetch the identity provider's keys, so this node cannot check its tokens", "error", err)
	default:
		r.log.Error("cannot fetch the identity provider's keys; cached keys remain valid", "error", err)
	}
}

func (r *Remote) fetch(ctx context.Context) (*Set, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, r.url, nil)
	if err != nil {
		return nil, err
	}
	resp, err := r.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the response has status %d", resp.StatusCode)
	}
	raw, err := io.ReadAll(io.LimitReader(resp.Body, maxSetBytes))
	if err != nil {
		return nil, fmt.Errorf("read the response: %w", err)
	}
	return Parse(raw)
}
