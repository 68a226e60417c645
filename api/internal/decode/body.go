package decode

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Body is the body of one request, together with the budget that it has reserved. It is not safe
// for concurrent use.
type Body struct {
	w       http.ResponseWriter
	r       *http.Request
	budgets *Budgets

	yaml     []byte   // the original text, if the body is YAML
	reserved []func() // release the reservations
	endTurn  func()   // releases the CPU slot; nil for a small body
}

// NewBody returns the body of r without reading it. The caller must call Release.
func NewBody(w http.ResponseWriter, r *http.Request, budgets *Budgets) Body {
	return Body{w: w, r: r, budgets: budgets}
}

// Read reads a JSON or YAML body and returns it as valid JSON, or nil if the body is empty. It calls
// received with the text before decoding it.
func (b *Body) Read(ctx context.Context, received func(text []byte)) ([]byte, error) {
	yaml, err := b.isYAML()
	if err != nil {
		return nil, err
	}
	raw, err := b.readLimited(ctx)
	if err != nil {
		return nil, err
	}
	raw = bytes.TrimPrefix(raw, []byte("\ufeff")) // some editors write a byte order mark
	if len(bytes.TrimSpace(raw)) == 0 {
		return nil, nil
	}
	received(raw)
	if err := b.awaitTurn(ctx, raw); err != nil {
		return nil, err
	}
	if yaml {
		b.yaml = raw
		raw, err = b.convert(ctx, raw)
	} else {
		err = CheckJSON(raw)
	}
	if raw == nil || err != nil {
		return nil, err
	}
	release, err := b.reserve(ctx, raw)
	if err != nil {
		return nil, err
	}
	b.reserved = append(b.reserved, release)
	return raw, nil
}

// convert converts a YAML body to JSON. It returns nil for an empty document.
func (b *Body) convert(ctx context.Context, raw []byte) ([]byte, error) {
	release, err := b.reserve(ctx, raw)
	if err != nil {
		return nil, err
	}
	defer release()
	return FromYAML(ctx, raw)
}

// Locate returns errs with line numbers added, if the body was YAML.
func (b *Body) Locate(ctx context.Context, errs []wire.FieldError) []wire.FieldError {
	if b.yaml == nil || len(errs) == 0 {
		return errs
	}
	release, err := b.reserve(ctx, b.yaml)
	if err != nil {
		return errs // the paths are enough
	}
	defer release()
	paths, located := make([]string, len(errs)), slices.Clone(errs)
	for i, e := range errs {
		paths[i] = e.Path
	}
	for i, line := range envoyfile.Lines(ctx, b.yaml, paths) {
		located[i].Line = line
	}
	return located
}

// isYAML reports whether the body is YAML. Content-Type is required, because browsers send a
// cross-origin request that lacks it without a CORS preflight.
func (b *Body) isYAML() (bool, error) {
	header := b.r.Header.Get("Content-Type")
	if header == "" && b.r.ContentLength == 0 {
		return false, nil
	}
	media, params, err := mime.ParseMediaType(header)
	charset := params["charset"]
	if err == nil && (charset == "" || strings.EqualFold(charset, "utf-8")) {
		switch media {
		case wire.MediaJSON:
			return false, nil
		case wire.MediaYAML, "application/x-yaml", "text/yaml":
			return true, nil
		}
	}
	return false, problem.New(wire.CodeUnsupportedMedia,
		"Content-Type must be %s or %s in UTF-8, not %q", wire.MediaJSON, wire.MediaYAML, header)
}

// readLimited returns the decompressed body, subject to the size limit and the read deadline.
func (b *Body) readLimited(ctx context.Context) ([]byte, error) {
	raw, err := b.decompress(ctx)
	control := http.NewResponseController(b.w)
	if err == nil {
		// From here on, net/http reads only to detect a closed connection.
		_ = control.SetReadDeadline(time.Time{}) // fails only for test writers
		return raw, nil
	}
	if errors.Is(err, errTooLarge) {
		b.discard(control)
		return nil, problem.New(wire.CodeBodyTooLarge, "the request body must not exceed %d bytes, before or after decompression", wire.MaxBodyBytes)
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, problem.New(wire.CodeRequestTimeout, "timed out reading the request body")
	}
	if _, refused := errors.AsType[*wire.Problem](err); refused || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return nil, err
	}
	return nil, problem.New(wire.CodeMalformedJSON, "cannot read the request body: %v", err)
}

func (b *Body) decompress(ctx context.Context) ([]byte, error) {
	if b.r.ContentLength > wire.MaxBodyBytes {
		return nil, errTooLarge
	}
	sent := &limitedReader{from: b.r.Body, left: wire.MaxBodyBytes}
	switch encoding := b.r.Header.Get("Content-Encoding"); strings.ToLower(encoding) {
	case "", "identity":
		return b.readAll(ctx, sent, b.r.ContentLength)
	case "gzip":
		zipped, err := gzip.NewReader(sent)
		if err != nil {
			return nil, fmt.Errorf("decompress: %w", err)
		}
		raw, err := b.readAll(ctx, &limitedReader{from: zipped, left: wire.MaxBodyBytes}, -1)
		if err != nil {
			return nil, fmt.Errorf("decompress: %w", err)
		}
		return raw, nil
	default:
		return nil, problem.New(wire.CodeUnsupportedMedia, "unsupported Content-Encoding %q; only gzip is supported", encoding)
	}
}

// readAll reads size bytes, or everything if size is -1. Beyond smallBody bytes, it first waits for
// memory.
func (b *Body) readAll(ctx context.Context, from io.Reader, size int64) ([]byte, error) {
	var text bytes.Buffer
	if _, err := io.CopyN(&text, from, smallBody); errors.Is(err, io.EOF) {
		return text.Bytes(), nil
	} else if err != nil {
		return nil, err
	}
	if size < 0 {
		size = wire.MaxBodyBytes
	}
	release, err := b.budgets.texts.acquire(ctx, size)
	if err != nil {
		return nil, err
	}
	b.reserved = append(b.reserved, release)
	text.Grow(int(size) - text.Len() + bytes.MinRead)
	_, err = text.ReadFrom(from)
	return text.Bytes(), err
}

// discard drains an oversized body, up to a limit. Many clients read the response only after they
// have sent the whole request, and would otherwise see a connection reset. Clients that wait for
// "100 Continue" get the response immediately.
func (b *Body) discard(control *http.ResponseController) {
	if b.r.Header.Get("Expect") != "" {
		return
	}
	_ = control.SetReadDeadline(time.Now().Add(maxDiscardTime))
	_, _ = io.CopyN(io.Discard, b.r.Body, maxDiscardBytes) // the response is the same either way
}

// Limits of discard.
const (
	maxDiscardBytes = 64 << 20
	maxDiscardTime  = 5 * time.Second
)

// errTooLarge means that the body exceeds the size limit.
var errTooLarge = errors.New("the request body is too large")

// limitedReader is like io.LimitedReader, but returns errTooLarge if there is more to read.
type limitedReader struct {
	from io.Reader
	left int64
}

func (r *limitedReader) Read(p []byte) (int, error) {
	if int64(len(p)) > r.left+1 {
		p = p[:r.left+1]
	}
	n, err := r.from.Read(p)
	if int64(n) > r.left {
		return int(r.left), errTooLarge
	}
	r.left -= int64(n)
	return n, err
}

// CheckJSON returns a problem with the position and cause of the error if raw is not valid JSON. The
// problem never quotes raw.
func CheckJSON(raw []byte) error {
	if err := envoyfile.CheckJSON(raw); err != nil {
		return problem.New(wire.CodeMalformedJSON, "%v", err)
	}
	return nil
}

// FromYAML converts one YAML document to JSON the way Envoy does, and the Kubernetes objects in it
// the way kubectl does. A second document is an error.
func FromYAML(ctx context.Context, raw []byte) ([]byte, error) {
	var out []byte
	for body, err := range envoyfile.Requests(ctx, raw, wire.MaxBodyBytes) {
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, envoyfile.ErrTooLarge):
			return nil, problem.New(wire.CodeBodyTooLarge, "the request body exceeds %d bytes when converted to JSON with its YAML aliases expanded", wire.MaxBodyBytes)
		case err != nil:
			return nil, problem.New(wire.CodeMalformedYAML, "%v", err)
		case out != nil:
			return nil, problem.New(wire.CodeMalformedYAML, "the request body contains more than one YAML document")
		}
		out = body
	}
	return out, nil
}

// Canonical re-encodes JSON so that equal values have equal bytes, for hashing.
func Canonical(raw []byte) ([]byte, error) {
	if raw == nil {
		return nil, nil
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.UseNumber()
	if err := decoder.Decode(&value); err != nil {
		return nil, fmt.Errorf("parse JSON for hashing: %w", err)
	}
	out, err := json.Marshal(value)
	if err != nil {
		return nil, fmt.Errorf("encode JSON for hashing: %w", err)
	}
	return out, nil
}
