package site

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// oidcOption makes visitors sign in at an OpenID Connect provider.
func oidcOption() option {
	return option{
		fields: []string{"oidc_issuer", "oidc_client_id", "oidc_client_secret"}, kind: security, path: "oidc",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			u, err := url.Parse(patch.OIDCIssuer)
			if patch.OIDCIssuer != "" && (err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User != nil) {
				fail("oidc_issuer", "must be a URL such as https://accounts.example.com")
			}
			if patch.OIDCClientSecret == "" {
				return
			}
			patch.OIDCClientSecret = credentials.Value([]byte(patch.OIDCClientSecret))
			if patch.OIDCClientSecret == "" || strings.ContainsAny(patch.OIDCClientSecret, "\r\n\x00") {
				fail("oidc_client_secret", "must be one line of UTF-8 text")
			}
		},
		read: func(_ site, from object, to *wire.SiteSpec) {
			to.OIDCIssuer, to.OIDCClientID = get[string](from, "oidc", "provider", "issuer"), get[string](from, "oidc", "clientID")
		},
		write: (*Plan).writeOIDC,
	}
}

// Issuer returns the OIDC issuer of a site, or "". It looks up only the site's SecurityPolicy.
func Issuer(host string, documents Lookup) string {
	s := site{host: host, Lookup: documents}
	return get[string](s.decode(s.id(security)), "spec", "oidc", "provider", "issuer")
}

// warnOfPlainOIDC reports a sign-in that cannot finish. Envoy marks its cookies as Secure, and browsers
// accept those over plain HTTP only from localhost.
func (p *Plan) warnOfPlainOIDC() {
	local := strings.HasSuffix("."+p.after.host, ".localhost")
	if p.secret == "" && !local && (p.patch.TLS != nil || p.patch.OIDCIssuer != "") && Issuer(p.after.host, p.after.Lookup) != "" {
		p.warnings = append(p.warnings, wire.FieldError{
			Path: "tls", Detail: "browsers can sign in only over HTTPS; turn on TLS, unless a load balancer in front of the proxies terminates it",
		})
	}
}

func (p *Plan) writeOIDC(to object) error {
	in, old := p.patch, get[string](to, "oidc", "provider", "issuer")
	issuer := cmp.Or(in.OIDCIssuer, old)
	switch {
	case p.resets("oidc_issuer") && in.OIDCClientID+in.OIDCClientSecret == "":
		delete(to, "oidc")
		return nil
	case issuer == "" || p.resets("oidc_issuer"):
		return invalid("oidc_issuer", "OIDC needs an issuer")
	case to["basicAuth"] != nil:
		return invalid("oidc_issuer", "the site uses basic authentication, and can have only one kind of login")
	case issuer != old && in.OIDCClientID == "" || p.resets("oidc_client_id"):
		return invalid("oidc_client_id", "OIDC needs the site's client ID at %s", issuer)
	case issuer != old && in.OIDCClientSecret == "" || p.resets("oidc_client_secret"):
		// The old secret must not be sent to another provider.
		return invalid("oidc_client_secret", "OIDC needs the site's client secret at %s", issuer)
	}
	oidc := at(to, "oidc")
	if old == "" {
		oidc["scopes"] = []string{"openid", "email", "profile"}
	}
	if issuer != old {
		oidc["provider"] = object{"issuer": issuer} // any endpoints were those of the old issuer
		origin := URL(p.after.host, p.after.Lookup)
		if p.after.isPort() {
			origin = "of each hostname that visitors use, such as " + origin
		}
		p.notice("oidc_issuer", "the provider must allow the redirect URL %soauth2/callback", origin)
	}
	if in.OIDCClientID != "" {
		oidc["clientID"] = in.OIDCClientID
		delete(oidc, "clientIDRef")
	}
	if in.OIDCClientSecret == "" {
		return nil
	}
	return p.useSecret(oidc, "clientSecret", Credential{
		Field: "oidc_client_secret", Secret: p.after.secretName("oidc", p.change.Fleet), Key: credentials.ClientSecretKey, Value: in.OIDCClientSecret,
	})
}
