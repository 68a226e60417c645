package site

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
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
		if AllowsEveryAccount(d.stored.OIDCAllow) {
			d.stored.OIDCAllow = nil // an entry that omits it loses nothing
		}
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
	patch.Gateway = d.wanted.Gateway // otherwise new ports would choose another one
	return patch, nil
}

// hasBackend reports whether settings say what happens to the requests that no prefix matches.
func hasBackend(spec *wire.SiteSpec) bool {
	forwards := len(spec.Targets) > 0 || spec.Service != ""
	respondsToAll := responsePrefixes(spec.Respond, response.replacesTargets) != nil
	return forwards || respondsToAll || spec.Redirect != ""
}

// checkBackend refuses an entry without a backend, unless an edit has made the stored one ambiguous.
// Removing a redirect would otherwise restore targets that the set does not list.
func (d difference) checkBackend() error {
	isAmbiguous := d.stored != nil && !hasBackend(&d.stored.SiteSpec)
	if isAmbiguous || hasBackend(&d.wanted.SiteSpec) {
		return nil
	}
	if slices.Contains(itemPrefixes(d.wanted.Respond), "/") {
		return invalid("targets", "a response that redirects / matches only that path, so the site also needs targets; "+
			"to redirect all paths, use the option redirect")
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
	lacksListener := d.stored.HTTPPort == 0 && d.wanted.HTTPPort == 0
	if http != d.stored.HTTPPort && !lacksListener {
		patch.HTTPPort = http
	}
	tls, old := d.wanted.TLS, d.stored.TLS
	if tls == nil && old != nil && !d.site.isPort() {
		tls = &wire.SiteTLS{Mode: wire.TLSAuto}
	}
	usesHTTPS := d.stored.HTTPSPort != 0
	if tls != nil {
		sameSecret := old != nil && tls.Mode == old.Mode && tls.Secret == old.Secret
		otherIssuer := tls.Issuer != "" && tls.Issuer != issuer
		if !sameSecret || otherIssuer {
			patch.TLS = tls
		}
		usesHTTPS = tls.Mode != wire.TLSNone
	}
	if usesHTTPS && https != d.stored.HTTPSPort {
		patch.HTTPSPort = https
	}
}

// addOptions adds the fields of the table that differ. The patch must already have the ports.
func (d difference) addOptions(patch *wire.SitePatch) {
	for _, f := range Fields() {
		switch {
		case f.Scope != PerSite || f.Type == Port:
		case f.Name == "basic_auth" || f.Name == "oidc_client_secret": // see credentials
		case f.IsSet(d.wanted):
			if !d.isStored(f) {
				f.value(patch).Set(f.value(d.wanted))
			}
		case f.IsSet(d.stored):
			d.addRemoval(patch, f)
		}
	}
	if patch.OIDCIssuer != "" { // another provider needs both, even if they are the same
		patch.OIDCClientID, patch.OIDCClientSecret = d.wanted.OIDCClientID, d.wanted.OIDCClientSecret
	}
}

// isStored reports whether the site has the entry's value for a field.
func (d difference) isStored(f Field) bool {
	if f.Name == "proxy_headers" { // Read omits the default
		return d.wanted.ProxyHeaders == cmp.Or(d.stored.ProxyHeaders, wire.ProxyHeadersSet)
	}
	if f.Name == "oidc_allow" && AllowsEveryAccount(d.wanted.OIDCAllow) { // another issuer needs it again
		return d.stored.OIDCAllow == nil && d.wanted.OIDCIssuer != "" && d.wanted.OIDCIssuer == d.stored.OIDCIssuer
	}
	return reflect.DeepEqual(f.value(d.wanted).Interface(), f.value(d.stored).Interface())
}

// addRemoval returns a field that the entry omits to its default.
func (d difference) addRemoval(patch *wire.SitePatch, f Field) {
	switch {
	case f.Name == "basic_auth_user" && d.wanted.BasicAuth != "": // the htpasswd file has the users
	case f.Name == "gateway" && d.keepsGateway(patch):
	case f.Name == "respond": // a reset would also remove a response that an edit has hidden from the guards
		for _, path := range itemPrefixes(d.stored.Respond) {
			patch.Respond = append(patch.Respond, RemoveItem+path)
		}
	default:
		patch.Reset = append(patch.Reset, f.Name)
	}
}

// keepsGateway reports whether the site's Gateway is its default, because that has one of the site's ports.
func (d difference) keepsGateway(patch *wire.SitePatch) bool {
	gateway := d.site.find(d.site.listenerSet().gateway())
	changesPorts := patch.HTTPPort != 0 || patch.HTTPSPort != 0 || patch.TLS != nil
	return gateway != nil && !changesPorts && gateway.listensOn(d.stored.HTTPPort, d.stored.HTTPSPort)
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
