package certificates

import (
	"errors"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// reasonOf classifies the error of an attempt, by its type and never by its text.
func reasonOf(err error) fsmpb.CertificateProgress_Reason {
	if invalid, ok := errors.AsType[*validationError](err); ok {
		return reasonOfChallenge(invalid.kind)
	}
	_, paused := errors.AsType[*pausedError](err)
	problem, _ := errors.AsType[acme.Problem](err)
	switch {
	case paused || isRateLimit(problem):
		return fsmpb.CertificateProgress_RATE_LIMITED
	case isRejection(err) && !isNotFound(err): // a CA's replica may lag behind its orders
		return fsmpb.CertificateProgress_REFUSED
	}
	return fsmpb.CertificateProgress_ERROR
}

// reasonOfChallenge classifies the problem type of a failed challenge (RFC 8555, section 6.7).
func reasonOfChallenge(kind string) fsmpb.CertificateProgress_Reason {
	switch kind {
	case acme.ProblemTypeDNS, acme.ProblemTypeConnection, acme.ProblemTypeTLS,
		acme.ProblemTypeUnauthorized, acme.ProblemTypeIncorrectResponse:
		// The name does not resolve, or it leads to a server that is not one of the proxies.
		return fsmpb.CertificateProgress_DNS
	case "", acme.ProblemTypeServerInternal:
		return fsmpb.CertificateProgress_ERROR
	}
	return fsmpb.CertificateProgress_REFUSED
}

func clearProblem(p *fsmpb.CertificateProgress) {
	p.Detail, p.Reason = "", fsmpb.CertificateProgress_REASON_UNSPECIFIED
}
