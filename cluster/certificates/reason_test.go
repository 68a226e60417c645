package certificates

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/mholt/acmez/v3/acme"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestReasonOf(t *testing.T) {
	challenge := func(kind string) error {
		failed := acme.Challenge{Status: acme.StatusInvalid, Error: &acme.Problem{Type: kind, Detail: "DNS problem"}}
		return failureOf(acme.Authorization{Status: acme.StatusInvalid, Challenges: []acme.Challenge{failed}})
	}
	response := func(status int, kind string) error {
		return fmt.Errorf("new order: %w", acme.Problem{Status: status, Type: kind, Detail: "DNS problem"})
	}
	for want, errs := range map[fsmpb.CertificateProgress_Reason][]error{
		fsmpb.CertificateProgress_DNS: {
			challenge(acme.ProblemTypeDNS), challenge(acme.ProblemTypeConnection), challenge(acme.ProblemTypeUnauthorized),
		},
		fsmpb.CertificateProgress_REFUSED: {
			challenge(acme.ProblemTypeCAA),
			response(http.StatusBadRequest, acme.ProblemTypeRejectedIdentifier),
			response(http.StatusForbidden, acme.ProblemTypeUnauthorized),
		},
		fsmpb.CertificateProgress_RATE_LIMITED: {
			response(http.StatusTooManyRequests, "about:blank"),
			response(http.StatusForbidden, acme.ProblemTypeRateLimited),
			&pausedError{detail: "later"},
		},
		fsmpb.CertificateProgress_ERROR: {
			errors.New("cannot reach the CA: DNS problem"),
			challenge(acme.ProblemTypeServerInternal),
			failureOf(acme.Authorization{Status: acme.StatusExpired}),
			response(http.StatusInternalServerError, acme.ProblemTypeServerInternal),
			response(http.StatusNotFound, acme.ProblemTypeMalformed),
		},
	} {
		for _, err := range errs {
			if got := reasonOf(err); got != want {
				t.Errorf("%v: got %v, want %v", err, got, want)
			}
		}
	}
}
