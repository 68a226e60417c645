package site

import (
	"errors"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

var headerName = regexp.MustCompile(`^[-_A-Za-z0-9]{1,256}$`)

// forwardAuthOption has a server admit each request, with the protocol of Envoy (forward_auth) or that
// of nginx (auth_url).
func forwardAuthOption() option {
	return option{
		fields: []string{"forward_auth", "auth_url", "auth_signin", "forward_auth_header"}, kind: security, path: "extAuth",
		normalize: func(patch *wire.SitePatch, fail failFunc) {
			if _, _, err := parseForwardAuth(patch.ForwardAuth); patch.ForwardAuth != "" && err != nil {
				fail("forward_auth", "%v", err)
			}
			checkAuthURL(patch, fail)
			for _, name := range patch.ForwardAuthHeader {
				if !headerName.MatchString(name) {
					fail("forward_auth_header", "must be the whole name of a header, such as Remote-User, not %.60q", name)
				}
			}
		},
		read: func(s site, from object, to *wire.SiteSpec) {
			http, addresses := get[object](from, "extAuth", "http"), backendAddresses(s.decode(s.authBackendID()))
			if !s.usesAuthBackend(http) || len(addresses) != 1 {
				return
			}
			if settings := authURLSettings(from); settings != nil {
				to.AuthURL, to.AuthSignin = get[string](settings, "url"), get[string](settings, "signIn")
			} else if to.ForwardAuth = addresses[0] + get[string](http, "path"); !usesTLS(to.ForwardAuth) {
				to.ForwardAuth = "http://" + to.ForwardAuth
			}
			if headers := texts(http, "headersToBackend"); !slices.Equal(headers, defaultAuthHeaders()) {
				to.ForwardAuthHeader = headers
			}
		},
		write: (*Plan).writeForwardAuth,
	}
}

func defaultAuthHeaders() []string {
	return []string{"Remote-User", "Remote-Groups", "Remote-Email", "Remote-Name"}
}

func (s site) authBackendID() string { return wire.DocumentID(backendKind, "", s.name("-auth")) }

func (s site) usesAuthBackend(http object) bool {
	refs := list(http, "backendRefs")
	if len(refs) == 2 && refs[0]["name"] == policyapi.SettingsMarker {
		refs = refs[1:]
	}
	return len(refs) == 1 && refs[0]["kind"] == backendKind && refs[0]["name"] == s.name("-auth")
}

// parseForwardAuth returns the server as a target, and the prefix for the paths of requests.
func parseForwardAuth(text string) (target, prefix string, err error) {
	u, err := url.Parse(strings.TrimSpace(text))
	switch {
	case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "":
		return "", "", errors.New("must be a URL such as http://10.0.0.9:9091/check")
	case u.User != nil || u.RawQuery != "" || u.Fragment != "":
		return "", "", errors.New("must have no user name, query or fragment, because each request's path is appended to it")
	}
	if prefix = u.EscapedPath(); prefix == "/" {
		prefix = ""
	}
	target, err = ParseTarget(u.Scheme + "://" + u.Host)
	return target, prefix, err
}

func (p *Plan) writeForwardAuth(to object) error {
	in, stored := p.patch, authField(to)
	switch {
	case in.ForwardAuth != "" || in.AuthURL != "":
		if err := p.checkForwardAuthPath(); err != nil {
			return err
		}
		if err := p.writeAuthServer(to, stored); err != nil {
			return err
		}
	case p.resets(stored):
		delete(to, "extAuth")
		delete(get[object](to, settingsField), "extAuth")
		if id := p.after.authBackendID(); !p.isShared(id) {
			p.remove(id)
		}
	}
	if err := p.writeSignIn(authURLSettings(to)); err != nil {
		return err
	}
	p.warnOfProtectedURL("auth_url", in.AuthURL, "use the server's own address")
	p.warnOfProtectedURL("auth_signin", in.AuthSignin, "expose the sign-in pages as another site, or add them with --path and --public")
	switch http := get[object](to, "extAuth", "http"); {
	case http == nil && in.ForwardAuthHeader != nil:
		return invalid("forward_auth", "only a site with forward authentication can copy headers")
	case in.ForwardAuthHeader != nil:
		http["headersToBackend"] = in.ForwardAuthHeader
	case http != nil && p.resets("forward_auth_header"):
		http["headersToBackend"] = defaultAuthHeaders()
	}
	return nil
}

// checkForwardAuthPath refuses a URL without a path, unless the site already has it. The request's own path
// would choose the server's endpoint, and a health check responds with 200 to anybody.
func (p *Plan) checkForwardAuthPath() error {
	if p.patch.ForwardAuth == "" {
		return nil
	}
	target, prefix, _ := parseForwardAuth(p.patch.ForwardAuth) // Normalize has checked it
	if path.Clean("/"+prefix) != "/" {
		return nil
	}
	var stored wire.SiteSpec
	p.before.readOptions(&stored)
	if oldTarget, oldPrefix, _ := parseForwardAuth(stored.ForwardAuth); target == oldTarget && prefix == oldPrefix {
		return nil
	}
	return invalid("forward_auth", "the URL has no path, so a visitor could request /ping or any other open page of the "+
		"authentication server, and be admitted; add the path under which the server checks requests, or for "+
		"oauth2-proxy and other servers with one fixed URL, use --auth-url (in the API, auth_url)")
}

// writeAuthServer writes forward_auth or auth_url. Replacing one with the other keeps the headers that
// the backend trusts.
func (p *Plan) writeAuthServer(to object, stored string) error {
	field, own := "forward_auth", p.after.usesAuthBackend(get[object](to, "extAuth", "http"))
	if p.patch.AuthURL != "" {
		field = "auth_url"
	}
	switch {
	case to["extAuth"] == nil || p.resets(stored):
	case field != stored:
		return invalid(field, "the site already has forward authentication with the other protocol; to replace it, "+
			"add --without %s (in the API, set %s to null)", strings.ReplaceAll(stored, "_", "-"), stored)
	case !own && !p.change.Force:
		return p.edited(field, "%s sends its checks to a backend that expose did not create", p.after.id(security))
	}
	if !own {
		to["extAuth"] = object{"http": object{"headersToBackend": defaultAuthHeaders()}}
	}
	auth, server := at(to, "extAuth"), objectRef{Kind: backendKind, Name: p.after.name("-auth")}.backendRef()
	http := at(auth, "http")
	var target, prefix string // Normalize has checked both URLs
	if field == "auth_url" {
		target, _ = authURLTarget(p.patch.AuthURL)
		at(at(to, settingsField), "extAuth")["url"] = p.patch.AuthURL
		http["backendRefs"] = []object{objectRef{Kind: backendKind, Name: policyapi.SettingsMarker}.backendRef(), server}
		delete(auth, "headersToExtAuth")
	} else {
		target, prefix, _ = parseForwardAuth(p.patch.ForwardAuth)
		delete(get[object](to, settingsField), "extAuth")
		if !own || field != stored {
			http["backendRefs"] = []object{server}
			auth["headersToExtAuth"] = []string{"cookie", "accept", "x-forwarded-for", "x-forwarded-proto"}
		}
	}
	if http["path"] = prefix; prefix == "" {
		delete(http, "path")
	}
	return p.writeEndpoints(policyapi.LabelExposePolicy, p.after.authBackendID(), []string{target})
}
