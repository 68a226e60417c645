package certificates

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxAnswer is the size limit of a CA's response, in bytes.
	maxAnswer = 1 << 20
	// maxDetail is the size limit of an error message in the status, in bytes.
	maxDetail = 1000
	// maxRetryAfter is the longest Retry-After that is honoured. Let's Encrypt's longest rate limit
	// window is a week.
	maxRetryAfter = 7 * 24 * time.Hour
)

// client is an ACME client for one attempt. It is not safe for concurrent use.
type client struct {
	*acme.Client

	transport *transport
}

// clientOf returns a client for an issuer's CA. It does not follow redirects to other hosts.
func clientOf(spec *fsmpb.IssuerSpec) (*client, error) {
	base := &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 30 * time.Second,
	}
	if spec.GetCa() != "" {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(spec.GetCa())) {
			return nil, errors.New("the issuer's CA is not a PEM certificate")
		}
		base.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}
	sameHost := func(req *http.Request, via []*http.Request) error {
		if req.URL.Host != via[0].URL.Host {
			return fmt.Errorf("the ACME server redirects to another host, %s", req.URL.Host)
		}
		return nil
	}
	t := &transport{base: base}
	return &client{transport: t, Client: &acme.Client{
		Directory: spec.GetDirectory(), UserAgent: "envoy-control-plane", PollTimeout: maxAttempt,
		// step-ca validates a challenge before it responds, and allows that 30 seconds.
		HTTPClient: &http.Client{Transport: t, Timeout: time.Minute, CheckRedirect: sameHost},
	}}, nil
}

// clientFor is like clientOf, but checks that the nodes allow the issuer's directory.
func (r *Renewer) clientFor(spec *fsmpb.IssuerSpec) (*client, error) {
	if !fsm.AllowsDirectory(r.Directories, spec.GetDirectory()) {
		return nil, fmt.Errorf("the nodes do not allow the ACME directory %s (--acme-directories)", spec.GetDirectory())
	}
	return clientOf(spec)
}

// ping checks that the CA responds. Call it first: acmez fetches directories under a process-wide
// lock, so an unresponsive CA would otherwise block the orders for all other CAs.
func (c *client) ping(ctx context.Context) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.Directory, http.NoBody)
	if err != nil {
		return err
	}
	req.Header.Set("User-Agent", c.UserAgent)
	resp, err := c.HTTPClient.Do(req)
	if err != nil {
		return fmt.Errorf("cannot reach the CA: %w", err)
	}
	return resp.Body.Close()
}

// retryAfter returns the pause that the CA asked for when it refused the last request, or 0. The client
// may be nil.
func (c *client) retryAfter() time.Duration {
	if c == nil || c.transport.throttled == nil {
		return 0
	}
	return c.transport.retryAfter
}

// repeatNotFound repeats a request for a few seconds while it gets 404. A CA may read from database
// replicas, which do not have a new order or certificate immediately.
func repeatNotFound[T any](ctx context.Context, request func() (T, error)) (T, error) {
	for pause := minPoll; ; pause *= 2 {
		result, err := request()
		if !isNotFound(err) || pause > maxPoll || !wait.Sleep(ctx, pause) {
			return result, err
		}
	}
}

func isNotFound(err error) bool {
	p, _ := errors.AsType[acme.Problem](err)
	return p.Status == http.StatusNotFound
}

// transport limits the size of responses and records their Retry-After, which acmez does not expose.
type transport struct {
	base http.RoundTripper
	// retryAfter is the value in the last response, or 0.
	retryAfter time.Duration
	// throttled is the last response if it told the client to back off, and body is its content.
	throttled *http.Response
	body      []byte
}

func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	// acmez repeats a request immediately after a 503. Spare the CA that if it asked for a pause.
	if t.throttled != nil && *t.throttled.Request.URL == *req.URL {
		if req.Body != nil {
			_ = req.Body.Close() // it is in memory
		}
		again := *t.throttled
		again.Body = io.NopCloser(bytes.NewReader(t.body))
		return &again, nil
	}
	if req.Method != http.MethodHead { // acmez may fetch a nonce before it repeats a request
		t.retryAfter, t.throttled = 0, nil
	}
	resp, err := t.base.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAnswer))
	if err != nil {
		return nil, err
	}
	out := *resp
	out.Body = io.NopCloser(bytes.NewReader(body))
	if pause := parseRetryAfter(resp.Header.Get("Retry-After"), time.Now()); pause > 0 {
		t.retryAfter = pause
		if resp.StatusCode == http.StatusTooManyRequests || resp.StatusCode >= 500 {
			t.throttled, t.body = resp, body
		}
	}
	return &out, nil
}

// parseRetryAfter returns the delay in a Retry-After header, or 0 if it is invalid or has passed.
func parseRetryAfter(header string, now time.Time) time.Duration {
	if seconds, err := strconv.ParseUint(header, 10, 64); err == nil {
		return time.Duration(min(seconds, uint64(maxRetryAfter/time.Second))) * time.Second
	}
	if at, err := http.ParseTime(header); err == nil {
		return min(max(at.Sub(now), 0), maxRetryAfter)
	}
	return 0
}

// isRejection reports whether the CA has refused a request, so that repeating it is pointless. Rate
// limits and outages are not rejections.
func isRejection(err error) bool {
	p, ok := errors.AsType[acme.Problem](err)
	return ok && p.Status/100 == 4 && p.Status != http.StatusTooManyRequests &&
		p.Type != acme.ProblemTypeRateLimited && p.Type != acme.ProblemTypeBadNonce
}

// detailOf returns the message for an error: the CA's own, if the error has one.
func detailOf(err error) string {
	text := err.Error()
	if p, ok := errors.AsType[acme.Problem](err); ok && p.Detail != "" {
		text = p.Detail
		for _, sub := range p.Subproblems {
			text += "; " + sub.Identifier.Value + ": " + sub.Detail
		}
	}
	return strings.ToValidUTF8(text[:min(len(text), maxDetail)], "")
}
