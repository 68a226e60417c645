package client

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// ErrOutcomeUnknown indicates that a write may or may not have been applied: one attempt ended
// without a definitive response, and so did every retry.
var ErrOutcomeUnknown = errors.New("it is not known whether the write was applied")

// Error is a non-2xx response.
type Error struct {
	Status int
	// Code is empty if the response did not come from a node (for example, from a load balancer).
	Code   wire.Code
	Title  string
	Detail string
	// Errors lists every validation error in the request.
	Errors []wire.FieldError
	// Oldest is set with events_gone to the number of the oldest event that still exists.
	Oldest uint64
	// Readiness is set with site_not_found if a rollback has removed the site.
	Readiness *wire.SiteReadiness
	RequestID string
	// Server is the base URL of the server that responded.
	Server string

	// retryAfter is the time in Retry-After; negative without that header.
	retryAfter time.Duration
}

// Error returns the code and detail, followed by one line for each validation error.
func (e *Error) Error() string {
	var b strings.Builder
	b.WriteString(e.Summary())
	for _, f := range e.Errors {
		fmt.Fprintf(&b, "\n  %s: %s", f.Path, f.Detail)
	}
	return b.String()
}

// Summary returns the code and detail without the validation errors.
func (e *Error) Summary() string {
	name := string(e.Code)
	if name == "" {
		name = fmt.Sprintf("%s returned %d %s", e.Server, e.Status, http.StatusText(e.Status))
	}
	if e.Detail == "" {
		return name
	}
	return name + ": " + e.Detail
}

// CodeOf returns the API error code in err, or "" if there is none.
func CodeOf(err error) wire.Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// answerError reads an answer that is not 2xx.
func answerError(server string, answer *http.Response, body []byte) *Error {
	e := &Error{Status: answer.StatusCode, Server: server, retryAfter: retryAfter(answer.Header)}
	var p wire.Problem
	if err := json.Unmarshal(body, &p); err == nil && p.Code != "" {
		e.Code, e.Title, e.Detail, e.Errors, e.RequestID, e.Oldest = p.Code, p.Title, p.Detail, p.Errors, p.RequestID, p.Oldest
		e.Readiness = p.Readiness
		return e
	}
	e.Detail = excerpt(body)
	return e
}

func retryAfter(h http.Header) time.Duration {
	seconds, err := strconv.Atoi(h.Get("Retry-After"))
	if err != nil || seconds < 0 {
		return -1
	}
	return time.Duration(seconds) * time.Second
}

// excerpt returns the beginning of an unexpected body, on one line.
func excerpt(body []byte) string {
	const most = 200
	text := strings.Join(strings.Fields(strings.ToValidUTF8(string(body[:min(len(body), 4*most)]), "")), " ")
	if runes := []rune(text); len(runes) > most {
		text = string(runes[:most]) + "..."
	}
	return text
}
