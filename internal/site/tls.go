package site

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// secret returns the secret of the site's certificate, which is "" without TLS. If the site has
// several certificates, or its HTTPS listener has another name, the result is ambiguous.
func (s site) secret() (name string, ambiguous bool) {
	l := s.listener(httpsListener)
	if l == nil {
		set := s.listenerSet()
		return "", set != nil && slices.ContainsFunc(set.Spec.Listeners, isRenamedHTTPS)
	}
	if len(l.TLS.CertificateRefs) == 0 {
		return "", true
	}
	ref := l.TLS.CertificateRefs[0]
	return wire.ScopedName(ref.Namespace, ref.Name), len(l.TLS.CertificateRefs) > 1
}

// IsPlain reports whether a site exists, and serves only HTTP. It looks up only the site's ListenerSet.
func IsPlain(host string, documents Lookup) bool {
	set := site{host: host, Lookup: documents}.listenerSet()
	return set != nil && !slices.ContainsFunc(set.Spec.Listeners, isRenamedHTTPS)
}

func (s site) readTLS(spec *wire.SiteSpec, managed bool) {
	switch secret, ambiguous := s.secret(); {
	case ambiguous:
	case secret == "":
		spec.TLS = &wire.SiteTLS{Mode: wire.TLSNone}
	case secret == s.host && managed:
		spec.TLS = &wire.SiteTLS{Mode: wire.TLSAuto}
	default:
		spec.TLS = &wire.SiteTLS{Mode: wire.TLSSecret, Secret: secret}
	}
}

// isRenamedHTTPS reports whether a listener stands where a site without TLS would get its own.
func isRenamedHTTPS(l listener) bool {
	return l.Protocol == "HTTPS" && l.Port == defaultHTTPSPort || l.Name == httpsListener
}

// chooseSecret sets the secret that the site will use.
func (p *Plan) chooseSecret() error {
	old, ambiguous := p.before.secret()
	p.tls, p.secret = p.patch.TLS, old
	if p.tls == nil && (p.isNew || p.resets("tls")) {
		p.tls = &wire.SiteTLS{Mode: wire.TLSAuto}
		if p.before.isPort() {
			p.tls.Mode = wire.TLSNone
		}
	}
	switch {
	case p.tls == nil && ambiguous && old == "" && p.patch.HTTPSPort != 0:
		return &Error{Code: wire.CodeSiteEdited, Path: "https_port", Detail: p.before.id("ListenerSet") + " has no listener named https"}
	case p.tls == nil:
		return nil
	case p.tls.Mode == wire.TLSAuto:
		p.secret = p.before.host
	case p.tls.Mode == wire.TLSNone:
		p.secret = ""
	case p.tls.Secret == "" && old == "":
		return invalid("tls.secret", "the name of a secret is required")
	default:
		p.secret = cmp.Or(p.tls.Secret, old)
	}
	if ambiguous && (old == "" || old != p.secret) {
		return p.edited("tls", "%s has several certificates, or its HTTPS listener has been replaced", p.before.id("ListenerSet"))
	}
	return nil
}

// dropRenamedHTTPS undoes the edit that chooseSecret refuses without force.
func (p *Plan) dropRenamedHTTPS() error {
	if old, ambiguous := p.before.secret(); p.tls == nil || !ambiguous || old != "" {
		return nil
	}
	for _, l := range p.before.listenerSet().Spec.Listeners {
		if isRenamedHTTPS(l) {
			p.dropListener(l.Name)
		}
	}
	return nil
}

// dropListener removes an HTTPS listener, and moves the site's route from it to the HTTP listener.
func (p *Plan) dropListener(name string) {
	p.edit(p.after.id("ListenerSet"), func(set object) {
		spec := at(set, "spec")
		spec["listeners"] = slices.DeleteFunc(list(spec, "listeners"), func(l object) bool { return l["name"] == name })
	})
	p.moveRoute(name, httpListener)
}

// moveRoute attaches the site's route to another of its listeners.
func (p *Plan) moveRoute(from, to string) {
	on := func(section string) func(object) bool {
		return func(ref object) bool {
			return ref["kind"] == "ListenerSet" && ref["name"] == p.after.name("") && ref["sectionName"] == section
		}
	}
	p.edit(p.after.id("HTTPRoute"), func(route object) {
		spec := at(route, "spec")
		refs := list(spec, "parentRefs")
		if slices.ContainsFunc(refs, on(to)) {
			spec["parentRefs"] = slices.DeleteFunc(refs, on(from))
		} else if i := slices.IndexFunc(refs, on(from)); i >= 0 {
			refs[i]["sectionName"] = to
		}
	})
}

// writeTLS sets the certificate, and turns HTTPS and the redirect to it on or off.
func (p *Plan) writeTLS() error {
	old, _ := p.before.secret()
	if namespace, _, scoped := strings.Cut(old, "/"); scoped && old != p.secret {
		p.remove(wire.DocumentID("ReferenceGrant", namespace, p.after.name("")))
	}
	switch {
	case p.secret == "" && p.tls == nil:
		return nil
	case p.secret == "":
		return p.disableTLS()
	case p.secret != old:
		if err := p.writeCertificateRef(); err != nil {
			return err
		}
	}
	if old == "" {
		return p.enableTLS()
	}
	p.moveRedirect()
	return nil
}

// writeCertificateRef sets the site's secret. A secret named NAMESPACE/NAME counts as one in that
// namespace, so it needs a ReferenceGrant.
func (p *Plan) writeCertificateRef() error {
	ref := object{"name": p.secret}
	namespace, name, scoped := strings.Cut(p.secret, "/")
	if scoped {
		ref = object{"namespace": namespace, "name": name}
	}
	p.edit(p.after.id("ListenerSet"), func(set object) {
		at(p.ensureListener(set, httpsListener), "tls")["certificateRefs"] = []object{ref}
	})
	if !scoped {
		return nil
	}
	return p.create(wire.DocumentID("ReferenceGrant", namespace, p.after.name("")), object{
		"from": []object{{"group": kinds.GatewayGroup, "kind": "ListenerSet", "namespace": "default"}},
		"to":   []object{{"group": "", "kind": "Secret", "name": name}},
	})
}

func (p *Plan) enableTLS() error {
	p.moveRoute(httpListener, httpsListener)
	set := p.after.id("ListenerSet")
	for d := range p.users(set) {
		if slices.ContainsFunc(d.referencesTo(set), func(ref objectRef) bool { return ref.SectionName != httpListener }) {
			continue
		}
		if d.Kind == security && !p.change.Force {
			return p.edited("tls", "%s targets only the listener http, so it would not protect HTTPS requests", d.id())
		}
		p.notice("tls", "%s is attached only to the listener http, so its rules and filters do not apply to HTTPS requests", d.id())
	}
	if p.httpPort == 0 || p.after.own(p.after.redirectID()) != nil {
		return nil
	}
	redirect := object{"scheme": "https", "statusCode": http.StatusPermanentRedirect}
	if p.httpsPort != defaultHTTPSPort {
		redirect["port"] = p.httpsPort
	}
	filter := object{"type": "RequestRedirect", "requestRedirect": redirect}
	return p.createRoute(p.after.redirectID(), httpListener, object{"filters": []object{filter}})
}

func (p *Plan) disableTLS() error {
	id := p.after.redirectID()
	if d := p.after.own(id); d != nil && (len(d.Spec.Rules) > 1 || len(d.Spec.Rules) == 1 && d.Spec.Rules[0].BackendRefs != nil) {
		if err := p.edited("tls", "%s would be removed, but it does more than redirect to HTTPS", id); err != nil {
			return err
		}
	}
	p.remove(id)
	p.dropListener(httpsListener)
	return nil
}

// moveRedirect makes the redirects to the site's old HTTPS port use the new one.
func (p *Plan) moveRedirect() {
	old := p.before.port(httpsListener)
	if old == p.httpsPort {
		return
	}
	p.edit(p.after.redirectID(), func(route object) {
		for _, r := range list(at(route, "spec"), "rules") {
			for _, filter := range list(r, "filters") {
				to, _ := filter["requestRedirect"].(object)
				port, _ := to["port"].(float64)
				if to["scheme"] != "https" || to["hostname"] != nil || uint16(cmp.Or(port, defaultHTTPSPort)) != old {
					continue
				}
				to["port"] = p.httpsPort
				if p.httpsPort == defaultHTTPSPort {
					delete(to, "port")
				}
			}
		}
	})
}
