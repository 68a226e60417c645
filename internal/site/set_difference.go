package site

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/credentials"
)

// difference is a site's entry in a set, beside its stored settings. Only the fields that differ are
// planned, because writing an option is refused while someone else's policy overrides it.
type difference struct {
	site   site
	entry  *wire.SiteEntry
	wanted *wire.SitePatch
	// stored is nil for a new site. It is normalized, so that an edit's spelling is no difference.
	stored *wire.SitePatch
}

func newDifference(s site, entry *wire.SiteEntry, stored *wire.SiteSpec) difference {
	d := difference{site: s, entry: entry, wanted: entryPatch(entry)}
	if stored != nil {
		d.stored = &wire.SitePatch{}
		raw, _ := json.Marshal(stored)              // it has only JSON values
		_ = json.Unmarshal(raw, &d.stored.SiteSpec) // this is a deep copy, which Normalize may change
		Normalize(d.stored)                         // a value that it refuses cannot equal the entry's
	}
	return d
}

// patch returns the change that gives the site the entry's settings. It is nil if there is none.
func (d difference) patch(state State) (*wire.SitePatch, error) {
	if err := d.checkBackend(); err != nil {
		return nil, err
	}
	if d.stored == nil {
		patch := new(*d.wanted)
		patch.HTTPPort, patch.HTTPSPort = d.ports()
		return patch, nil
	}
	if err := d.checkAccessControl(); err != nil {
		return nil, err
	}
	patch := &wire.SitePatch{}
	d.addBackend(patch)
	d.addListeners(patch, state.Issuer)
	d.addOptions(patch)
	if reflect.ValueOf(*patch).IsZero() {
		return nil, nil
	}
	return patch, nil
}

// hasBackend reports whether settings say what happens to the requests that no prefix matches.
func hasBackend(spec *wire.SiteSpec) bool {
	return len(spec.Targets) > 0 || spec.Service != "" || spec.Redirect != "" || slices.ContainsFunc(spec.Respond, replacesTargets)
}

// checkBackend refuses an entry without a backend, unless an edit has made the stored one ambiguous.
// Removing a redirect would otherwise restore targets that the set does not list.
func (d difference) checkBackend() error {
	if hasBackend(&d.wanted.SiteSpec) || d.stored != nil && !hasBackend(&d.stored.SiteSpec) {
		return nil
	}
	return invalid("targets", "a site needs targets, a redirect, or a response for /")
}

func (d difference) addBackend(patch *wire.SitePatch) {
	if !slices.Equal(d.wanted.Targets, d.stored.Targets) || d.wanted.Service != d.stored.Service {
		patch.Targets, patch.Service = d.wanted.Targets, d.wanted.Service
	}
}

// ports returns the entry's ports. Unlike in a patch, their defaults do not depend on other sites.
func (d difference) ports() (http, https uint16) {
	if d.site.isPort() {
		return d.wanted.HTTPPort, d.wanted.HTTPSPort
	}
	return cmp.Or(d.wanted.HTTPPort, defaultHTTPPort), cmp.Or(d.wanted.HTTPSPort, defaultHTTPSPort)
}

// addListeners adds the certificate and the ports. An omitted one that an edit has made ambiguous stays.
// issuer is that of the site's managed certificate.
func (d difference) addListeners(patch *wire.SitePatch, issuer string) {
	http, https := d.ports()
	if http != d.stored.HTTPPort && (d.stored.HTTPPort != 0 || d.wanted.HTTPPort != 0) {
		patch.HTTPPort = http
	}
	tls, old := d.wanted.TLS, d.stored.TLS
	if tls == nil && old != nil && !d.site.isPort() {
		tls = &wire.SiteTLS{Mode: wire.TLSAuto}
	}
	if tls != nil {
		sameSecret := old != nil && tls.Mode == old.Mode && tls.Secret == old.Secret
		if !sameSecret || tls.Issuer != "" && tls.Issuer != issuer {
			patch.TLS = tls
		}
	}
	usesHTTPS := tls != nil && tls.Mode != wire.TLSNone || tls == nil && d.stored.HTTPSPort != 0
	if usesHTTPS && https != d.stored.HTTPSPort {
		patch.HTTPSPort = https
	}
}

func (d difference) addOptions(patch *wire.SitePatch) {
	for _, f := range Fields() {
		wanted, stored := f.value(d.wanted), f.value(d.stored)
		switch {
		case f.Scope != PerSite || f.Type == Port || f.Name == "basic_auth" || f.Name == "oidc_client_secret":
		case f.Name == "proxy_headers" && d.wanted.ProxyHeaders == wire.ProxyHeadersSet && d.stored.ProxyHeaders == "":
		case f.IsSet(d.wanted):
			if !reflect.DeepEqual(wanted.Interface(), stored.Interface()) {
				f.value(patch).Set(wanted)
			}
		case f.Name == "basic_auth_user" && d.wanted.BasicAuth != "": // the file has the users
		case f.Name == "respond": // a reset would also remove a response that an edit has hidden from the guard
			for _, item := range d.stored.Respond {
				path, _, _ := strings.Cut(item, "=")
				patch.Respond = append(patch.Respond, RemoveItem+path)
			}
		case f.IsSet(d.stored):
			patch.Reset = append(patch.Reset, f.Name)
		}
	}
	if patch.OIDCIssuer != "" { // another provider needs both, even if they are the same
		patch.OIDCClientID, patch.OIDCClientSecret = d.wanted.OIDCClientID, d.wanted.OIDCClientSecret
	}
}

// credentials handles the entry's htpasswd file and client secret, which only the nodes can compare. It
// returns those whose secrets the site already uses, and which therefore change no document. It adds the
// others to the patch, which may be nil.
func (d difference) credentials(patch *wire.SitePatch, fleet string) (*wire.SitePatch, []Credential) {
	if d.stored == nil || d.wanted.BasicAuth+d.wanted.OIDCClientSecret == "" {
		return patch, nil
	}
	var inUse []Credential
	policy := d.site.optionSpec(security)
	if value := d.wanted.BasicAuth; value != "" {
		if secret := UsersSecret(d.site.host, fleet, d.site.Lookup); secret != "" {
			inUse = append(inUse, Credential{"basic_auth", secret, credentials.PasswordsKey, value, true})
		} else {
			patch = cmp.Or(patch, &wire.SitePatch{})
			patch.BasicAuth = value
		}
	}
	if value := d.wanted.OIDCClientSecret; value != "" && (patch == nil || patch.OIDCClientSecret == "") {
		secret := d.site.secretName("oidc", fleet)
		if d.wanted.OIDCIssuer != "" && get[string](policy, "oidc", "clientSecret", "name") == secret {
			inUse = append(inUse, Credential{"oidc_client_secret", secret, credentials.ClientSecretKey, value, true})
		} else {
			patch = cmp.Or(patch, &wire.SitePatch{})
			patch.OIDCClientSecret = value
		}
	}
	return patch, inUse
}

// replacesTargets reports whether an item of the field respond gets all requests of the main rule.
func replacesTargets(item string) bool {
	return strings.HasPrefix(item, "/=") && !strings.HasPrefix(item, "/=30")
}
