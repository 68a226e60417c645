package site

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// The names of a site's listeners are also their schemes.
const (
	httpListener  = "http"
	httpsListener = "https"

	defaultHTTPPort  = 80
	defaultHTTPSPort = 443
)

// listener returns one of the site's two listeners, or nil. Those with other names are the user's.
func (s site) listener(name string) *listener {
	if set := s.listenerSet(); set != nil {
		for _, l := range set.Spec.Listeners {
			if l.Name == name && strings.EqualFold(l.Protocol, name) {
				return &l
			}
		}
	}
	return nil
}

// port returns the port of one of the site's listeners, or 0.
func (s site) port(name string) uint16 {
	if l := s.listener(name); l != nil {
		return l.Port
	}
	return 0
}

func (s site) readPorts(spec *wire.SiteSpec) {
	spec.HTTPPort, spec.HTTPSPort = s.port(httpListener), s.port(httpsListener)
}

// choosePorts sets the ports that the site will have. It needs the Gateway that the site would use
// if no other had these ports.
func (p *Plan) choosePorts() error {
	g, old := p.before.find(p.gateway), p.before.port(httpListener)
	usual := cmp.Or(g.httpPort(), defaultHTTPPort)
	if p.gatewayOnlyServesPortSites() {
		usual = defaultHTTPPort
	}
	port, isPort := PortOf(p.change.Host)
	switch reset := p.resets("http_port"); {
	case isPort && (reset || p.isNew):
		p.httpPort = port
	case reset && g.isManaged() && !p.isShared(p.gateway): // the Gateway has only followed the site
		p.httpPort = defaultHTTPPort
	case reset:
		p.httpPort = usual
	case old == 0 && !p.isNew && (p.secret != "" || p.tls == nil): // the user has removed the listener
		p.httpPort = p.patch.HTTPPort
	default:
		p.httpPort = cmp.Or(p.patch.HTTPPort, old, usual)
	}
	if p.secret == "" {
		return nil
	}
	p.httpsPort = cmp.Or(p.patch.HTTPSPort, p.before.port(httpsListener), defaultHTTPSPort)
	if p.resets("https_port") {
		p.httpsPort = defaultHTTPSPort
	}
	if p.httpPort == p.httpsPort {
		return invalid("https_port", "HTTP and HTTPS cannot both use port %d", p.httpPort)
	}
	return nil
}

// writeListeners attaches the site to its Gateway, and sets the ports. The site has its own HTTP
// listener, so it does not depend on the Gateway's listeners or on which routes they allow.
func (p *Plan) writeListeners() error {
	id := p.after.id("ListenerSet")
	if p.isNew {
		if err := p.create(id, object{}); err != nil {
			return err
		}
	}
	p.edit(id, func(set object) {
		if p.isNew || p.before.listenerSet().gateway() != p.gateway {
			_, namespace, name := splitID(p.gateway)
			at(set, "spec")["parentRef"] = object{"namespace": namespace, "name": name}
		}
		for _, l := range []listener{{Name: httpListener, Port: p.httpPort}, {Name: httpsListener, Port: p.httpsPort}} {
			if l.Port != 0 {
				p.ensureListener(set, l.Name)["port"] = l.Port
			}
		}
	})
	return nil
}

// ensureListener returns a listener of the site's ListenerSet, and adds it if it is missing.
func (p *Plan) ensureListener(set object, name string) object {
	spec := at(set, "spec")
	all := list(spec, "listeners")
	if i := slices.IndexFunc(all, func(l object) bool { return l["name"] == name }); i >= 0 {
		return all[i]
	}
	l := object{"name": name, "protocol": strings.ToUpper(name)}
	if !p.after.isPort() {
		l["hostname"] = p.after.host
	}
	spec["listeners"] = append(all, l)
	return l
}
