package site

import (
	"cmp"
	"net"
	"strconv"

	"github.com/org/envoy-control-plane/api/wire"
)

// A site that is named :PORT has the same documents as one without TLS, but its listener and its route
// have no hostname. On the Gateway's own port, the translator joins that listener to the Gateway's.

// checkPortSite refuses the settings that contradict the name :PORT, unless an edit has put them there.
func (p *Plan) checkPortSite() error {
	port, ok := PortOf(p.change.Host)
	if !ok {
		return nil
	}
	secret, _ := p.before.secret()
	tls := cmp.Or(p.patch.TLS, &wire.SiteTLS{Mode: wire.TLSNone})
	keepsSecret := secret != "" && tls.Secret == secret
	switch httpPort := p.patch.HTTPPort; {
	case tls.Mode != wire.TLSNone && !keepsSecret:
		return invalid("tls", "the site :%d serves only plain HTTP, because a certificate needs a hostname", port)
	case p.patch.HTTPSPort != 0 && secret == "":
		return invalid("https_port", "the site :%d serves only plain HTTP, so it has no HTTPS port", port)
	case httpPort != 0 && httpPort != port && httpPort != p.before.port(httpListener):
		return invalid("http_port", "the name :%d sets the site's port; for port %d, expose :%[2]d", port, httpPort)
	case len(p.patch.Alias) > 0:
		return invalid("alias", "the site :%d needs no alias, because it serves every hostname that no other site has", port)
	}
	if p.isNew && port == defaultHTTPSPort {
		p.notice(PathHost, "the site :%d serves plain HTTP, although browsers expect HTTPS on that port; for HTTPS, give it a hostname", port)
	}
	return nil
}

// hostname returns a name that the site serves, for requests that the proxies make themselves and for
// examples. It may be a wildcard.
func (s site) hostname() string {
	if s.isPort() {
		return "localhost"
	}
	return s.host
}

// portURL returns the URL of a site :PORT on the proxy's own machine.
func (s site) portURL(scheme string, port int) string {
	host := s.hostname()
	if bind := s.gatewaySettings().Bind; bind.IsValid() && !bind.IsUnspecified() {
		host = bind.String()
	}
	return scheme + "://" + net.JoinHostPort(host, strconv.Itoa(port)) + "/"
}

// isPortSite reports whether a document is the ListenerSet of a site :PORT.
func (d *document) isPortSite() bool {
	s := site{host: portHostFor(d.Metadata.Name)}
	return d.Kind == "ListenerSet" && s.owns(d)
}

// gatewayOnlyServesPortSites reports whether the site's Gateway has its port only because of a site
// :PORT. That port is then no default for a site with a hostname.
func (p *Plan) gatewayOnlyServesPortSites() bool {
	g := p.before.find(p.gateway)
	if !g.isManaged() || p.before.isPort() {
		return false
	}
	port := g.httpPort()
	owner := site{host: ":" + strconv.Itoa(int(port)), Lookup: p.before.Lookup}
	if owner.listenerSet() == nil {
		return false
	}
	for d := range p.users(p.gateway) {
		if !d.isPortSite() && d.listensOn(port) {
			return false
		}
	}
	return true
}

// releaseGatewayPort moves a Gateway that was created for sites away from the port of a removed site,
// so that no port stays open, or becomes a default, because of a site :PORT.
func (p *Plan) releaseGatewayPort() error {
	if p.isNew {
		return nil
	}
	id := p.before.listenerSet().gateway()
	g := p.before.find(id)
	if !g.isManaged() || len(g.Spec.Listeners) != 1 || g.httpPort() != p.before.port(httpListener) {
		return nil
	}
	var ofNamedSite, ofPortSite uint16
	for d := range p.users(id) {
		switch {
		case d.Kind != "ListenerSet" || d.listensOn(g.httpPort()):
			return nil
		case d.isPortSite():
			ofPortSite = cmp.Or(ofPortSite, d.httpPort())
		case !p.before.isPort():
			return nil // the remaining sites keep their default
		default:
			ofNamedSite = cmp.Or(ofNamedSite, d.httpPort(), defaultHTTPPort)
		}
	}
	if port := cmp.Or(ofNamedSite, ofPortSite); port != 0 {
		p.gateway = id
		p.edit(id, func(g object) { list(at(g, "spec"), "listeners")[0]["port"] = port })
	}
	return nil
}
