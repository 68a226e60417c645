package console

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// tokenPause is how long a failure to get a token is remembered. An open page retries every second,
// and each attempt to refresh a login is a request to the identity provider.
const tokenPause = 5 * time.Second

// tokenError is a failure to get a token. The request was not sent.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

func isTokenError(err error) bool {
	_, is := errors.AsType[tokenError](err)
	return is
}

// credentials adds the user's token to requests.
type credentials struct {
	options client.Options
	next    http.RoundTripper

	mu       sync.Mutex
	failure  error
	failedAt time.Time
}

// RoundTrip repeats a request once with a new token if the node rejects it, as after a key rotation.
func (c *credentials) RoundTrip(req *http.Request) (*http.Response, error) {
	fitsInMemory := req.ContentLength >= 0 && req.ContentLength <= wire.MaxBodyBytes
	if c.options.TokenRejected == nil || !fitsInMemory {
		return c.send(req, req.Body)
	}
	newBody, err := bufferBody(req)
	if err != nil {
		return nil, err
	}
	response, err := c.send(req, newBody())
	if err != nil || response.StatusCode != http.StatusUnauthorized {
		return response, err
	}
	response.Body.Close()
	c.options.TokenRejected()
	return c.send(req, newBody())
}

// bufferBody returns a function that returns a copy of a request's body.
func bufferBody(req *http.Request) (func() io.ReadCloser, error) {
	if req.Body == nil {
		return func() io.ReadCloser { return nil }, nil
	}
	body, err := io.ReadAll(req.Body)
	return func() io.ReadCloser { return io.NopCloser(bytes.NewReader(body)) }, err
}

func (c *credentials) send(req *http.Request, body io.ReadCloser) (*http.Response, error) {
	token, err := c.token(req.Context())
	if err != nil {
		return nil, tokenError{err}
	}
	out := req.Clone(req.Context())
	out.Body = body
	if token != "" {
		out.Header.Set("Authorization", "Bearer "+token)
	}
	return c.next.RoundTrip(out)
}

func (c *credentials) token(ctx context.Context) (string, error) {
	if c.options.TokenFunc == nil {
		return c.options.Token, nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.failedAt) < tokenPause {
		return "", c.failure
	}
	token, err := c.options.TokenFunc(ctx)
	if err != nil && ctx.Err() == nil {
		c.failure = err
		c.failedAt = time.Now()
	}
	return token, err
}
