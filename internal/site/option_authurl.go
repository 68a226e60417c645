package site

import (
	"net/url"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func checkAuthURL(patch *wire.SitePatch, fail failFunc) {
	switch _, err := authURLTarget(patch.AuthURL); {
	case patch.AuthURL == "":
	case patch.ForwardAuth != "":
		fail("auth_url", "cannot be combined with --forward-auth, which uses Envoy's protocol")
	case err != nil:
		fail("auth_url", "%v", err)
	}
	if _, err := policyapi.ParseSignIn(patch.AuthSignin); patch.AuthSignin != "" && err != nil {
		fail("auth_signin", "%v", err)
	}
}

func authURLTarget(text string) (string, error) {
	u, err := policyapi.ParseAuthURL(text)
	if err != nil {
		return "", err
	}
	return ParseTarget(u.Scheme + "://" + u.Host)
}

// authURLSettings returns the [policyapi.ExtAuthSettings] of a SecurityPolicy's spec, or nil.
func authURLSettings(spec object) object { return get[object](spec, settingsField, "extAuth") }

// authField returns the field of a patch that owns the extAuth of a spec.
func authField(spec object) string {
	if authURLSettings(spec) != nil {
		return "auth_url"
	}
	return "forward_auth"
}

// warnOfProtectedURL warns if a URL that must work without a login belongs to the site. Another route
// of the site may exempt it.
func (p *Plan) warnOfProtectedURL(field, text, remedy string) {
	own, err := url.Parse(URL(p.after.host, p.after.Lookup))
	if text == "" || err != nil {
		return
	}
	u, err := own.Parse(text)
	if err == nil && strings.EqualFold(u.Host, own.Host) && !p.after.isPublic(u.EscapedPath()) && !p.isShared(p.after.id("ListenerSet")) {
		p.warnings = append(p.warnings, wire.FieldError{
			Path: field, Detail: "nobody can sign in, because " + u.EscapedPath() + " on this site requires a login itself; " + remedy,
		})
	}
}

func (p *Plan) writeSignIn(settings object) error {
	switch {
	case p.patch.AuthSignin != "" && settings == nil:
		return invalid("auth_signin", "only a site with an authentication URL (--auth-url) can redirect to a sign-in URL")
	case p.patch.AuthSignin != "":
		settings["signIn"] = p.patch.AuthSignin
	case p.resets("auth_signin"):
		delete(settings, "signIn")
	}
	return nil
}
