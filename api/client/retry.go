package client

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

const (
	firstPause = 100 * time.Millisecond
	maxPause   = time.Second
	// maxDeafRounds is how often all servers are tried while no connection succeeds: the
	// addresses are probably wrong.
	maxDeafRounds = 3
)

// verdict is the meaning of an attempt's error for the call.
type verdict struct {
	// final: another attempt would have the same result.
	final bool
	// unknown: the attempt may have been applied.
	unknown bool
	// decided: a node has refused the call, including all earlier attempts with its key.
	decided bool
	// deaf: there was no connection to the server.
	deaf bool
	// after is the pause before the same server is asked again.
	after time.Duration
}

// do makes attempts until one decides the call. It goes through all servers
// without a pause, and pauses between the rounds.
func (s *session) do(ctx context.Context, r *request, out any) error {
	if s.beforeWrite != nil && r.changesState() {
		s.beforeWrite()
	}
	if s.checkServers && r.changesState() {
		s.checkOnce.Do(func() { s.mixed = s.compareClusters(ctx) })
		if s.mixed != nil {
			return s.mixed
		}
	}
	giveUp := time.Now().Add(s.retryFor + r.wait)
	unknown, mayRenew := false, s.tokenRejected != nil && !r.once
	for round := 0; ; round++ {
		pause, deaf := pauseAfter(round), true
		var last, untrusted error
		for range s.servers {
			place := s.current.Load()
			err := s.tryCurrent(ctx, place, r, out)
			if mayRenew && CodeOf(err) == wire.CodeUnauthenticated {
				mayRenew = false
				s.tokenRejected()
				err = s.tryCurrent(ctx, place, r, out)
			}
			if err == nil {
				return nil
			}
			v := judge(ctx, r, err, round)
			unknown = (unknown || v.unknown) && !v.decided
			deaf, pause = deaf && v.deaf, max(pause, v.after)
			if isTLS(err) {
				untrusted = err
			} else {
				last = err
			}
			if v.final {
				return ended(err, unknown)
			}
			s.current.CompareAndSwap(place, (place+1)%int64(len(s.servers)))
		}
		if last == nil { // waiting fixes no certificate
			return ended(untrusted, unknown)
		}
		if deaf {
			last = cmp.Or(untrusted, last)
		}
		if deaf && !unknown && !s.waitForReady && round+1 >= maxDeafRounds || time.Now().Add(pause).After(giveUp) {
			return ended(last, unknown)
		}
		if !sleep(ctx, pause) {
			return ended(fmt.Errorf("%w; last error: %w", context.Cause(ctx), last), unknown)
		}
	}
}

func ended(err error, unknown bool) error {
	if unknown {
		return fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
	}
	return err
}

// judge returns the verdict on an attempt's error.
func judge(ctx context.Context, r *request, err error, round int) verdict {
	if _, ok := errors.AsType[tokenError](err); ok {
		return verdict{final: true}
	}
	writes := r.key != ""
	if ctx.Err() != nil {
		// The caller has ended it.
		return verdict{final: true, unknown: writes && !isDial(err)}
	}
	if r.once {
		return verdict{final: true}
	}
	if e, ok := errors.AsType[*Error](err); ok {
		return judgeAnswer(writes, e, round)
	}
	if isDial(err) || isTLS(err) {
		return verdict{deaf: true}
	}
	return verdict{unknown: writes}
}

func judgeAnswer(writes bool, e *Error, round int) verdict {
	switch {
	case e.Code == wire.CodeReadOnly:
		// The mode may last long. An earlier attempt may have been applied.
		return verdict{final: true}
	case e.Code == wire.CodeProviderUnavailable:
		// The node has already waited for the provider, and the caller may still have a valid token.
		return verdict{final: true}
	case mayComeBack(e):
		return verdict{after: max(e.retryAfter, 0)}
	case e.Status == http.StatusInternalServerError:
		// A defect stays: each server is asked once, a single one twice.
		return verdict{unknown: writes, final: round > 0}
	case e.Status > http.StatusInternalServerError && e.Status != http.StatusNotImplemented:
		return verdict{unknown: writes}
	case e.Status == http.StatusUnauthorized, e.Status == http.StatusForbidden, e.Code == "":
		// The node refused it without looking at the key.
		return verdict{final: true}
	default:
		return verdict{final: true, decided: true}
	}
}

// mayComeBack reports whether an answer means: not applied, ask again.
func mayComeBack(e *Error) bool {
	switch e.Status {
	case http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusInsufficientStorage:
		return e.retryAfter >= 0
	default:
		return false
	}
}

// isDial reports whether an attempt failed before anything was sent.
func isDial(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && (op.Op == "dial" || op.Op == "proxyconnect")
}

// isTLS reports whether the server has an invalid certificate or does not use TLS.
func isTLS(err error) bool {
	_, verify := errors.AsType[*tls.CertificateVerificationError](err)
	return verify || isPlaintext(err)
}

// isPlaintext reports whether the server has responded to a TLS handshake with another protocol.
func isPlaintext(err error) bool {
	_, record := errors.AsType[tls.RecordHeaderError](err)
	return record || errors.Is(err, http.ErrSchemeMismatch)
}

// limited bounds an attempt. An endless one is bounded until opened is called.
func (s *session) limited(ctx context.Context, r *request) (limited context.Context, opened, cancel func()) {
	limit := cmp.Or(r.long, s.attempt+r.wait)
	if !r.endless {
		limited, cancel = context.WithTimeout(ctx, limit)
		return limited, func() {}, cancel
	}
	limited, end := context.WithCancelCause(ctx)
	timer := time.AfterFunc(limit, func() { end(context.DeadlineExceeded) })
	return limited, func() { timer.Stop() }, func() { timer.Stop(); end(nil) }
}

// taker reads a body that is not JSON.
type taker interface {
	take(server string, answer *http.Response) error
}

// try makes one attempt and reads its answer into out.
func (s *session) try(ctx context.Context, server string, r *request, out any) error {
	ctx, opened, cancel := s.limited(ctx, r)
	defer cancel()
	req, err := s.build(ctx, server, r)
	if err != nil {
		return err
	}
	answer, err := s.http.Do(req)
	if err != nil {
		return explainLargeToken(req, s.explainScheme(server, err))
	}
	defer func() { _ = answer.Body.Close() }()
	if s.checksStale(r) && answer.StatusCode == http.StatusOK && answer.Header.Get(wire.HeaderStale) != "" {
		if r.rejectStale {
			return errStale
		}
		s.onStale(server)
	}
	if t, ok := out.(taker); ok && answer.StatusCode == http.StatusOK {
		s.saw(answer.Header)
		opened()
		return t.take(server, answer)
	}
	body, err := io.ReadAll(io.LimitReader(answer.Body, maxAnswerBytes+1))
	if err != nil {
		return fmt.Errorf("read the response from %s: %w", server, err)
	}
	s.saw(answer.Header)
	if r.onHeader != nil {
		r.onHeader(answer.Header)
	}
	if answer.StatusCode/100 != 2 && (!r.once || strings.HasPrefix(answer.Header.Get("Content-Type"), wire.MediaProblem)) {
		e := answerError(server, answer, body)
		if e.Code == wire.CodeEpochChanged {
			s.forget()
		}
		return explainLargeToken(req, e)
	}
	return decode(server, answer, body, out)
}

// decode reads a body into out; a *[]byte gets it as it is.
func decode(server string, answer *http.Response, body []byte, out any) error {
	if len(body) > maxAnswerBytes {
		return &Error{Status: answer.StatusCode, Server: server, Detail: "the response is too large"}
	}
	if raw, ok := out.(*[]byte); ok {
		*raw = body
		return nil
	}
	if err := json.Unmarshal(body, out); err != nil {
		e := answerError(server, answer, body)
		e.Detail = "not a valid API response: " + excerpt(body)
		return e
	}
	return nil
}

func pauseAfter(round int) time.Duration {
	pause := min(firstPause<<min(round, 8), maxPause)
	return pause/2 + rand.N(pause/2+1)
}

// sleep reports whether the time passed before the context was done.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}
