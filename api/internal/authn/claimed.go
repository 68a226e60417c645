package authn

import (
	"net/http"
	"strings"
	"unicode"

	"github.com/golang-jwt/jwt/v5"

	"github.com/org/envoy-control-plane/internal/apitoken"
)

// ClaimedName returns the subject that a request's token claims, or "" if there is none. It verifies
// nothing, so the name is only for the record of a rejected token. It never includes a secret.
func ClaimedName(r *http.Request) string {
	token := bearerToken(r)
	var subject string
	if value, ok := apitoken.Parse(token); !ok {
		subject = unverifiedSubject(token)
	} else if !value.NameMayContainSecret() {
		subject = tokenSubject(value.Name)
	}
	if len(subject) > MaxSubjectBytes || strings.ContainsFunc(subject, unicode.IsControl) {
		return ""
	}
	return subject
}

// unverifiedSubject returns the claim "sub" of a JWT, or "".
func unverifiedSubject(token string) string {
	claims := jwt.MapClaims{}
	if _, _, err := jwt.NewParser().ParseUnverified(token, claims); err != nil {
		return ""
	}
	return asString(claims["sub"])
}
