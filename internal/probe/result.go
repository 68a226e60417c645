package probe

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

const (
	// maxFailures is how many attempts must fail before a backend counts as failing.
	maxFailures = 3
	// patience is how long a name may take to resolve, a connection to open, or a backend to respond.
	patience = 5 * time.Second
	// timerSlack allows for a busy Envoy, whose timeouts expire early by the durations in its log. A
	// second attempt would outlast the probe.
	timerSlack = time.Second
)

// progress is what is known about one request.
type progress struct {
	backend  backend
	began    time.Time // zero before the first attempt
	failures int
	done     bool
	result   Result
	// cause is that of the attempt that gave the result.
	cause probepb.Attempt_Cause
}

// Add records an attempt that has ended at about the given time.
func (p *Plan) Add(a *probepb.Attempt, now time.Time) {
	if int(a.GetRequest()) >= len(p.requests) {
		return
	}
	if r := &p.requests[a.GetRequest()]; !r.done {
		r.add(a, now)
	}
}

func (r *progress) add(a *probepb.Attempt, now time.Time) {
	duration := time.Duration(a.GetDurationMs()) * time.Millisecond
	if r.began.IsZero() {
		r.began = now.Add(-duration)
	}
	// An unresolved name looks the same whether the name server has said no or has yet to respond.
	if a.GetCause() != probepb.Attempt_NO_ADDRESS {
		r.failures++
	}
	outOfTime := now.Sub(r.began) >= patience || duration >= patience-timerSlack
	result := Result{Outcome: Unreachable, Reason: r.backend.explain(a)}
	if a.GetCause() == probepb.Attempt_CLOSED || a.GetCause() == probepb.Attempt_PROTOCOL_ERROR {
		result.Outcome = Closed
	}
	switch {
	case a.GetCause() == probepb.Attempt_RESPONDED:
		result.Outcome = Responded
		result.Status = int(a.GetStatus())
	case r.failures >= maxFailures:
	case !outOfTime:
		return
	case a.GetCause() == probepb.Attempt_RESPONSE_TIMEOUT:
		result.Outcome = Silent
	}
	r.result = result
	r.cause = a.GetCause()
	r.done = true
}

// Done reports whether all requests have their results.
func (p *Plan) Done() bool {
	return !slices.ContainsFunc(p.requests, func(r progress) bool { return !r.done })
}

// Attempted reports whether the proxy has logged any attempt.
func (p *Plan) Attempted() bool {
	return slices.ContainsFunc(p.requests, func(r progress) bool { return !r.began.IsZero() })
}

// Report returns the results so far.
func (p *Plan) Report() *probepb.Report {
	report := &probepb.Report{}
	for _, r := range p.requests {
		report.Results = append(report.Results, &probepb.Result{
			Outcome: uint32(r.result.Outcome), Status: uint32(r.result.Status), Reason: r.result.Reason, Cause: r.cause,
		})
	}
	return report
}

// reasons explains the causes that mean the same for every backend.
var reasons = map[probepb.Attempt_Cause]string{
	probepb.Attempt_NO_ADDRESS:            "does not resolve",
	probepb.Attempt_REFUSED:               "refused the connection",
	probepb.Attempt_NO_SOCKET:             "does not exist",
	probepb.Attempt_CONNECT_FAILED:        "is unreachable",
	probepb.Attempt_RESPONSE_TIMEOUT:      "accepted the connection, but did not respond in time",
	probepb.Attempt_RETRY_TIMEOUT:         "responded with 502, 503 or 504, and then timed out",
	probepb.Attempt_NOT_TLS:               "does not use TLS",
	probepb.Attempt_HANDSHAKE_FAILED:      "failed the TLS handshake",
	probepb.Attempt_CERTIFICATE_EXPIRED:   "has a certificate that has expired or is not valid yet",
	probepb.Attempt_CERTIFICATE_UNTRUSTED: "has a certificate from an untrusted CA",
	probepb.Attempt_CERTIFICATE_MISNAMED:  "has a certificate for another server name",
	probepb.Attempt_CLIENT_CERTIFICATE:    "requires a client certificate that it trusts",
	probepb.Attempt_UNKNOWN_SERVER_NAME:   "does not know the TLS server name",
	probepb.Attempt_NO_COMMON_PROTOCOL:    "does not support the HTTP version",
	// Older Envoys do not say which.
	probepb.Attempt_CERTIFICATE_INVALID: "has a certificate that is from an untrusted CA, for another server name, or expired",
}

// explain returns the reason for a result whose last attempt is a.
func (b backend) explain(a *probepb.Attempt) string {
	switch a.GetCause() {
	case probepb.Attempt_RESPONDED:
		reason := "responds with " + strconv.Itoa(int(a.GetStatus()))
		if a.GetStatus() == http.StatusBadRequest && !b.tls {
			reason += " (it may expect TLS)" // as Go's and NGINX's servers do
		}
		return reason
	case probepb.Attempt_CONNECT_TIMEOUT:
		if b.tls {
			return "timed out on the connection or its TLS handshake (packets may be dropped)"
		}
		return "timed out on the connection (packets may be dropped)"
	case probepb.Attempt_CLOSED:
		return "closed the connection without a response" + b.mismatch()
	case probepb.Attempt_PROTOCOL_ERROR:
		return "sent an invalid response" + b.mismatch()
	}
	return reasons[a.GetCause()]
}

// mismatch suggests the protocols on which the backend may disagree with its cluster.
func (b backend) mismatch() string {
	switch {
	case b.tls && b.http2:
		return " (it may not support HTTP/2)"
	case b.tls:
		return " (it may expect HTTP/2)"
	case b.http2:
		return " (it may expect TLS, or not support HTTP/2)"
	}
	return " (it may expect TLS or HTTP/2)"
}

// String returns the outcome in lower case.
func (o Outcome) String() string {
	switch o {
	case Responded:
		return "responded"
	case Unreachable:
		return "unreachable"
	case Silent:
		return "silent"
	case Closed:
		return "closed"
	default:
		return "unfinished"
	}
}
