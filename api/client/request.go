package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// maxAnswerBytes bounds what is read of one answer.
const maxAnswerBytes = 256 << 20

// request is one call, whatever the number of attempts.
type request struct {
	method string
	// path is escaped and without a server.
	path  string
	query url.Values
	body  []byte
	// key is the Idempotency-Key, empty for reads.
	key string
	// upload opens a body that is not JSON, once for each attempt.
	upload func() (io.ReadCloser, error)
	// long is the time for one attempt, if it is not the usual one.
	long time.Duration
	// endless: the time for one attempt ends when the answer begins.
	endless bool
	// wait is how long the server may delay the answer.
	wait time.Duration
	// reads marks a POST that only reads the state.
	reads bool
	// stateless: the path takes no min_index.
	stateless bool
	// once: there is no second attempt, and an answer of any status is a success unless it is
	// a problem document.
	once bool
	// rejectStale makes an attempt fail with errStale instead of reading a stale response.
	rejectStale bool
	// acceptStale makes a read take a stale response instead of looking for a current node.
	acceptStale bool
	// omitGenerated sets [wire.HeaderOmitGenerated].
	omitGenerated bool
	// onHeader, if set, receives the header of each response that is read.
	onHeader func(http.Header)
}

// changesState reports whether the request is a write other than a dry run or a diff.
func (r *request) changesState() bool {
	diff := r.method == http.MethodPost && (strings.HasSuffix(r.path, "/diff") || strings.HasSuffix(r.path, "/sites-diff"))
	return r.key != "" && !r.query.Has("dry_run") && !diff
}

// get reads one answer into out.
func (c *Client) get(ctx context.Context, path string, query url.Values, out any) error {
	return c.do(ctx, &request{method: http.MethodGet, path: path, query: query}, out)
}

// write sends in as JSON under a new Idempotency-Key; a nil in is no body.
func (c *Client) write(ctx context.Context, method, path string, query url.Values, in, out any) error {
	return c.writeRequest(ctx, &request{method: method, path: path, query: query}, in, out)
}

// writeRequest is like write, for a request with further settings.
func (c *Client) writeRequest(ctx context.Context, r *request, in, out any) error {
	r.key = newKey()
	if in != nil {
		body, err := json.Marshal(in)
		if err != nil {
			return fmt.Errorf("encode the request: %w", err)
		}
		r.body = body
	}
	if len(r.body) > wire.MaxBodyBytes {
		code := wire.CodeBodyTooLarge
		return &Error{
			Status: code.Status(), Code: code, Title: "Body too large",
			Detail: fmt.Sprintf("the request body is %d bytes, which exceeds the API limit of %d; nothing was sent",
				len(r.body), wire.MaxBodyBytes),
		}
	}
	return c.do(ctx, r, out)
}

// fetch reads one answer.
func fetch[T any](ctx context.Context, c *Client, path string, query url.Values) (*T, error) {
	var out T
	err := c.get(ctx, path, query, &out)
	return orNil(&out, err)
}

// send writes in as write does, and returns the answer.
func send[T any](ctx context.Context, c *Client, method, path string, query url.Values, in any) (*T, error) {
	var out T
	err := c.write(ctx, method, path, query, in, &out)
	return orNil(&out, err)
}

// newKey returns an Idempotency-Key that nobody else has.
func newKey() string {
	var key [16]byte
	_, _ = rand.Read(key[:]) // never fails
	return hex.EncodeToString(key[:])
}

// onlyReader hides every method but Read, so that net/http cannot send a body again.
type onlyReader struct{ io.Reader }

// tokenError is an error from Options.TokenFunc. The attempt was not sent.
type tokenError struct{ error }

func (e tokenError) Unwrap() error { return e.error }

// build makes the HTTP request of one attempt. A write always has a body, and no GetBody.
// Otherwise net/http would itself repeat a request with an Idempotency-Key when a connection
// breaks, and the client could not tell whether it was applied.
func (s *session) build(ctx context.Context, server string, r *request) (*http.Request, error) {
	token := s.token
	if s.tokenFunc != nil {
		var err error
		if token, err = s.tokenFunc(ctx); err != nil {
			return nil, tokenError{err}
		}
	}
	var body io.Reader
	switch {
	case r.upload != nil:
		file, err := r.upload()
		if err != nil {
			return nil, err
		}
		body = file
	case r.method != http.MethodGet:
		body = onlyReader{bytes.NewReader(r.body)}
	}
	target := server + r.path
	query, epoch := s.queryFor(r)
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	req, err := http.NewRequestWithContext(ctx, r.method, target, body)
	if err != nil {
		return nil, err
	}
	if len(r.body) > 0 {
		req.ContentLength = int64(len(r.body))
		req.Header.Set("Content-Type", wire.MediaJSON)
	}
	if r.upload != nil {
		req.Header.Set("Content-Type", wire.MediaSnapshot)
	}
	req.Header.Set("Accept", wire.MediaJSON)
	if r.endless {
		req.Header.Set("Accept", wire.MediaEvents)
	}
	if s.findings {
		req.Header.Set(wire.HeaderFindings, "true")
	}
	if s.review {
		req.Header.Set(wire.HeaderReview, "true")
	}
	if r.omitGenerated {
		req.Header.Set(wire.HeaderOmitGenerated, "true")
	}
	if r.key != "" {
		req.Header.Set(wire.HeaderIdempotencyKey, r.key)
	}
	if epoch != "" {
		req.Header.Set(wire.HeaderEpoch, epoch)
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	if s.userAgent != "" {
		req.Header.Set("User-Agent", s.userAgent)
	}
	return req, nil
}

// queryFor returns the parameters of an attempt. A read asks for a state that is not older than
// the last answer, and of the same epoch.
func (s *session) queryFor(r *request) (query url.Values, epoch string) {
	if r.method != http.MethodGet && !r.reads || r.stateless {
		return r.query, ""
	}
	query = maps.Clone(r.query)
	if query == nil {
		query = url.Values{}
	}
	if s.strong {
		query.Set("consistency", "strong")
		return query, ""
	}
	index, epoch := s.seen()
	asked, _ := strconv.ParseUint(query.Get("min_index"), 10, 64) // "" is 0
	if index > asked {
		query.Set("min_index", strconv.FormatUint(index, 10))
	}
	return query, epoch
}

// seen returns the highest index of the present epoch.
func (s *session) seen() (index uint64, epoch string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index, s.epoch
}

// saw remembers the index and the epoch of an answer. A lower index is ignored: the node may lag
// behind a restore.
func (s *session) saw(h http.Header) {
	index, err := strconv.ParseUint(h.Get(wire.HeaderIndex), 10, 64)
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil || index < s.index {
		return
	}
	s.index = index
	if epoch := h.Get(wire.HeaderEpoch); epoch != "" {
		s.epoch = epoch
	}
}

// forget drops the index and the epoch: later answers cannot be compared with them.
func (s *session) forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index, s.epoch = 0, ""
}

// pathOf joins and escapes the segments of a path below the API's prefix.
func pathOf(segments ...string) string {
	var b strings.Builder
	b.WriteString(wire.Prefix)
	for _, segment := range segments {
		b.WriteByte('/')
		switch segment {
		case ".", "..": // these would change the path
			b.WriteString(strings.ReplaceAll(segment, ".", "%2E"))
		default:
			b.WriteString(url.PathEscape(segment))
		}
	}
	return b.String()
}

// ofTenant is pathOf below the client's tenant.
func (c *Client) ofTenant(segments ...string) string {
	return pathOf(append([]string{"tenants", c.tenant}, segments...)...)
}

// delete deletes the item at a path; force is "true" or empty.
func (c *Client) delete(ctx context.Context, path, force string) (*wire.Deleted, error) {
	return send[wire.Deleted](ctx, c, http.MethodDelete, path, queryOf("force", force), nil)
}

// orNil returns no value beside an error.
func orNil[T any](out *T, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	return out, nil
}
