package authn

import (
	"net/http"
	"strings"
	"testing"
	"unicode"

	"github.com/org/envoy-control-plane/internal/apitoken"
)

func claimedBy(token string) string {
	return ClaimedName(&http.Request{Header: http.Header{"Authorization": {"Bearer " + token}}})
}

func FuzzClaimedName(f *testing.F) {
	const secret = "0123456789_0123456789-0123456789_0123456789"
	f.Add("ecp_ci_" + secret)
	f.Add("_" + secret)
	f.Add("eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhbm4ifQ.c2ln")
	f.Add("eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhXG5iIn0.c2ln")
	f.Fuzz(func(t *testing.T, text string) {
		if name := claimedBy(text); len(name) > MaxSubjectBytes || strings.ContainsFunc(name, unicode.IsControl) {
			t.Errorf("%q claims the name %q", text, name)
		}
		if name := claimedBy("ecp_ci_" + secret + text); strings.Contains(name, secret) {
			t.Errorf("the name %q has the secret", name)
		}
	})
}

func TestNewTokensClaimTheirName(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"a", "ci_eu.1", strings.Repeat("x", 63)} {
		if got := claimedBy(apitoken.New(name).Text()); got != tokenSubject(name) {
			t.Errorf("the token %s claims the name %q", name, got)
		}
	}
}
