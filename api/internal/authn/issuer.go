package authn

import (
	"fmt"
	"strings"

	"github.com/golang-jwt/jwt/v5"
)

// GoogleIssuer is Google's issuer. Some of Google's tokens have it without the scheme.
const GoogleIssuer = "https://accounts.google.com"

// entraV1Prefix begins the issuer of Entra ID's version 1 access tokens, which are its default.
const entraV1Prefix = "https://sts.windows.net/"

// canonicalIssuer returns the usual spelling of an issuer.
func canonicalIssuer(issuer string) string {
	if "https://"+issuer == GoogleIssuer {
		return GoogleIssuer
	}
	return issuer
}

// SameIssuer compares issuer URLs. It ignores a trailing slash, which some providers add: both forms
// have the same discovery document.
func SameIssuer(a, b string) bool {
	return canonicalIssuer(strings.TrimSuffix(a, "/")) == canonicalIssuer(strings.TrimSuffix(b, "/"))
}

// checkIssuer rejects a token of another issuer than the required one, unless that is empty.
func checkIssuer(claims jwt.MapClaims, required string) error {
	issuer := asString(claims["iss"])
	if required == "" || canonicalIssuer(issuer) == canonicalIssuer(required) {
		return nil
	}
	err := fmt.Errorf("%w: its iss claim is %.200q, but this node requires %q", jwt.ErrTokenInvalidIssuer, issuer, required)
	if strings.HasPrefix(issuer, entraV1Prefix) && strings.HasSuffix(required, "/v2.0") {
		return fmt.Errorf("%w; set requestedAccessTokenVersion to 2 in the manifest of the Entra ID application", err)
	}
	return err
}
