package api

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/api/internal/decode"
	"github.com/org/envoy-control-plane/api/wire"
)

// maxRequestIDLen is the length of the longest X-Request-Id that the node accepts.
const maxRequestIDLen = 128

// writeSlack is the extra time after the request timeout in which a slow client may read the
// response.
const writeSlack = 30 * time.Second

// serve answers one request.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	start := time.Now()
	c := &call{
		w: w, r: r, id: requestID(r), address: s.addressOf(r), deadline: start.Add(s.cfg.RequestLimit),
		payload: decode.NewBody(w, r, s.bodies),
	}
	w.Header().Set(wire.HeaderRequestID, c.id)
	c.ctx = r.Context()
	c.limitTime(s.cfg.RequestLimit)
	defer c.release()
	defer c.payload.Release()
	defer c.turn.End()
	if r.ContentLength != 0 {
		// Even if no handler reads the body: net/http does, to find its end.
		_ = http.NewResponseController(w).SetReadDeadline(c.deadline) // only test writers have no deadlines
	}

	a, err := s.handle(c)
	status := s.write(c, a, c.explainTimeout(err))
	took := time.Since(start)
	s.metrics.observe(c, status, took)
	s.log.LogAttrs(r.Context(), slog.LevelDebug, "request",
		slog.String("method", r.Method), slog.String("path", r.URL.EscapedPath()),
		slog.Int("status", status), slog.Duration("took", took),
		slog.String("by", c.principal.Shown()), slog.String("request_id", c.id))
}

// limitTime sets the call's time limit, from now on. It replaces an earlier one.
func (c *call) limitTime(limit time.Duration) {
	ctx, cancel := context.WithTimeout(c.r.Context(), limit)
	c.release()
	c.ctx, c.cancel = ctx, cancel
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Now().Add(limit + writeSlack)) // as in serve
}

// unlimitTime removes the call's time limit: a stream limits each of its writes.
func (c *call) unlimitTime() {
	ctx, cancel := context.WithCancel(c.r.Context())
	c.release()
	c.ctx, c.cancel = ctx, cancel
	_ = http.NewResponseController(c.w).SetWriteDeadline(time.Time{}) // as in serve
}

func (c *call) release() {
	if c.cancel != nil {
		c.cancel()
	}
}

// handle finds the route, checks browser, caller, query, names and rights, and calls the handler. A panic
// becomes an error.
func (s *Server) handle(c *call) (a *answer, err error) {
	defer func() {
		if p := recover(); p != nil {
			a, err = nil, fmt.Errorf("panic: %v\n%s", p, debug.Stack())
		}
	}()
	if err := checkHeaderSize(c.r); err != nil {
		return nil, err
	}
	c.route, c.params = s.router.find(c.r.Method, c.r.URL.EscapedPath())
	if c.route == nil {
		return s.router.unrouted(c)
	}
	if err := s.checkBrowser(c); err != nil {
		return nil, err
	}
	if err := s.authenticate(c); err != nil {
		return nil, err
	}
	if err := c.parseQuery(); err != nil {
		return nil, err
	}
	c.waits = c.route.Kind == KindLong || c.route.Kind == KindStream || c.route.Kind == KindWait && c.query.Has("wait")
	if err := c.checkNames(); err != nil {
		return nil, err
	}
	if err := c.authorize(); err != nil && !s.grantedSince(c) {
		return nil, err
	}
	if tenant := c.param("tenant"); tenant != "" {
		c.turn = s.turns.Request(tenant)
	}
	c.limitPeerWait()
	return c.route.handle(s, c)
}

// grantedSince reports whether a refused caller has the right in a newer state: this node may lag behind the one that has
// granted it.
func (s *Server) grantedSince(c *call) bool {
	before := s.deps.Cluster.State().Index()
	st, err := s.confirmed(c.ctx)
	return err == nil && st.Index() > before && s.authenticate(c) == nil && c.authorize() == nil
}

// write sends an answer, or the problem for an error, and returns the status.
func (s *Server) write(c *call, a *answer, err error) int {
	if err != nil {
		a = s.problem(c, err)
	}
	if a.status == 0 {
		a.status = http.StatusOK
	}
	body := a.raw
	if a.body != nil {
		encoded, err := json.Marshal(a.body)
		if err != nil {
			a = s.problem(c, fmt.Errorf("encode the response: %w", err))
			encoded, _ = json.Marshal(a.body) // a problem always encodes
		}
		body = append(encoded, '\n')
	}
	c.turn.End() // the client may read slowly
	header := c.w.Header()
	s.stamp(c)
	if c.replayed {
		header.Set(wire.HeaderReplayed, "true")
	}
	if a.hijack != nil {
		return a.hijack(c.w)
	}
	if body != nil || a.stream != nil {
		if header.Get("Content-Type") == "" {
			header.Set("Content-Type", wire.MediaJSON)
		}
		header.Set("X-Content-Type-Options", "nosniff")
		if header.Get("Cache-Control") == "" {
			header.Set("Cache-Control", "no-store")
		}
	}
	c.w.WriteHeader(a.status)
	if c.r.Method == http.MethodHead {
		return a.status
	}
	if a.stream == nil {
		a.stream = func(w io.Writer) error {
			_, err := w.Write(body)
			return err
		}
	}
	if err := a.stream(c.w); err != nil {
		s.log.Debug("client disconnected", "request_id", c.id, "error", err)
	}
	return a.status
}

// stamp sets the headers that say which state the answer reflects. The epoch is left out
// when this node has not reached the index yet.
func (s *Server) stamp(c *call) {
	st := s.deps.Cluster.State()
	if c.index == 0 {
		c.reflect(st)
	}
	if c.epoch == "" && st.Index() >= c.index {
		c.epoch = st.Identity().GetEpoch()
	}
	header := c.w.Header()
	header.Set(wire.HeaderIndex, strconv.FormatUint(c.index, 10))
	if c.epoch != "" {
		header.Set(wire.HeaderEpoch, c.epoch)
	}
	if s.deps.Stale != nil && s.deps.Stale() {
		header.Set("Connection", "close") // a load balancer chooses another node only for a new connection
		if c.query.Get("consistency") != "strong" {
			header.Set(wire.HeaderStale, "true")
		}
	}
}

// problem returns the answer for an error.
func (s *Server) problem(c *call, err error) *answer {
	p := s.problemFor(c, err)
	header := c.w.Header()
	header.Set("Content-Type", wire.MediaProblem)
	if after := retryAfter(p.Code); after != "" {
		header.Set("Retry-After", after)
	}
	if p.Status == http.StatusUnauthorized {
		header.Set("WWW-Authenticate", `Bearer realm="envoy-control-plane"`)
	}
	return &answer{status: p.Status, body: p}
}

// problemFor returns the problem for a call's error, and logs it if it is a defect.
func (s *Server) problemFor(c *call, err error) *wire.Problem {
	p := *problemOf(err)
	p.RequestID, p.Errors = c.id, c.locate(p.Errors)
	if c.route != nil && audited(p.Code) {
		s.recordRefusal(c, &p)
	}
	if p.Code == wire.CodeInternal {
		s.log.Error("request failed", "method", c.r.Method, "path", c.r.URL.EscapedPath(),
			"request_id", c.id, "error", err)
	}
	return &p
}

// requestID returns the client's request id, or a new one.
func requestID(r *http.Request) string {
	id := r.Header.Get(wire.HeaderRequestID)
	if id != "" && len(id) <= maxRequestIDLen && printableASCII(id) {
		return id
	}
	var random [8]byte
	_, _ = rand.Read(random[:]) // never fails
	return hex.EncodeToString(random[:])
}

func printableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return true
}
