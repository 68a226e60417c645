package site

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

const (
	defaultGateway = "Gateway/default/expose"
	defaultBind    = "0.0.0.0"
)

// gatewayAnnotations returns the annotations of the site's Gateway, if both exist.
func (s site) gatewayAnnotations() map[string]string {
	if set := s.listenerSet(); set != nil {
		if g := s.find(set.gateway()); g != nil {
			return g.Metadata.Annotations
		}
	}
	return nil
}

func (s site) gatewaySettings() kinds.GatewaySettings {
	settings, _ := kinds.ParseGateway(s.gatewayAnnotations()) // the nodes report invalid ones
	return settings
}

// accessLog returns the items of the Gateway's annotation.
func (s site) accessLog() []string {
	return strings.Fields(strings.ReplaceAll(s.gatewayAnnotations()[kinds.AnnotationAccessLog], ",", " "))
}

func (s site) readGateway(spec *wire.SiteSpec) {
	if id := s.listenerSet().gateway(); id != defaultGateway {
		spec.Gateway = strings.TrimPrefix(id, "Gateway/")
	}
	if bind := s.gatewaySettings().Bind; bind.Is6() || !bind.IsUnspecified() {
		spec.Bind = bind.String()
	}
	spec.AccessLog = s.accessLog()
	spec.TrustedProxies = s.gatewaySettings().TrustedProxies
}

// chooseGateway sets the ports and the Gateway. Two Gateways cannot share a port, so unless the user
// has named one, the site goes to the Gateway that has its ports.
func (p *Plan) chooseGateway() error {
	named := p.patch.Gateway
	switch {
	case strings.Contains(named, "/"):
		p.gateway = "Gateway/" + named
	case named != "":
		p.gateway = wire.DocumentID("Gateway", "", named)
	case p.isNew || p.resets("gateway"):
		p.gateway = defaultGateway
	default:
		p.gateway = p.before.listenerSet().gateway()
	}
	if err := p.choosePorts(); err != nil || named != "" {
		return err
	}
	var owners []string
	for d := range p.mentioning(`"listeners"`) {
		switch {
		case p.before.owns(d) || !d.listensOn(p.httpPort, p.httpsPort):
		case d.gateway() == p.gateway:
			return nil
		case !slices.Contains(owners, d.gateway()):
			owners = append(owners, d.gateway())
		}
	}
	if len(owners) > 1 {
		return refuse(wire.CodeAddressConflict, "gateway", "the site's ports belong to different Gateways: %s", strings.Join(owners, ", "))
	}
	if len(owners) == 1 {
		p.gateway = owners[0]
	}
	return nil
}

// writeGateway creates the Gateway, or checks that the existing one suits the site.
func (p *Plan) writeGateway() error {
	g := p.before.find(p.gateway)
	if g == nil {
		all := object{"namespaces": object{"from": "All"}}
		p.put(p.gateway, object{wire.LabelExpose: "true", kinds.LabelPassThrough: "true"}, object{
			"gatewayClassName": "ecp",
			"allowedListeners": all,
			"listeners":        []object{{"name": "http", "protocol": "HTTP", "port": cmp.Or(p.httpPort, defaultHTTPPort), "allowedRoutes": all}},
		})
		if p.isNew || !p.before.find(p.before.listenerSet().gateway()).isManaged() {
			return nil
		}
		// The site keeps its logs, traces, statistics and trusted proxies.
		for _, key := range []string{
			kinds.AnnotationAccessLog, kinds.AnnotationAccessLogFormat, kinds.AnnotationOTLP, kinds.AnnotationTracing,
			kinds.AnnotationRequestLog, kinds.AnnotationRouteMetrics, kinds.AnnotationTrustedProxies,
		} {
			p.annotate(p.gateway, key, p.before.gatewayAnnotations()[key])
		}
		return nil
	}
	if from := g.Spec.AllowedListeners.Namespaces.From; from == "" || from == "None" || from == "Same" && g.Metadata.Namespace != "default" {
		return refuse(wire.CodeInvalidDocument, "gateway", "%s does not allow the ListenerSet that expose would add in namespace default", p.gateway)
	}
	// A Gateway that was created for sites follows the HTTP port, unless others need the old one.
	// Otherwise, a port that proxies cannot bind could never be corrected.
	old := g.httpPort()
	named := p.patch.HTTPPort != 0 || p.resets("http_port") || p.namesBackend() || p.gatewayOnlyServesPortSites()
	if !named || !g.isManaged() || len(g.Spec.Listeners) != 1 || old == 0 || p.httpPort == 0 || old == p.httpPort {
		return nil
	}
	for d := range p.users(p.gateway) {
		yields := d.isPortSite() && !p.before.isPort() // its port must not be the default for other sites
		if d.Kind != "ListenerSet" || d.listensOn(old) && !yields {
			return nil
		}
	}
	p.edit(p.gateway, func(g object) { list(at(g, "spec"), "listeners")[0]["port"] = p.httpPort })
	return nil
}

// writeBind sets the address of a Gateway that was created for sites, if that affects no other site.
func (p *Plan) writeBind() error {
	bind, now := p.patch.Bind, p.after.gatewaySettings().Bind.String()
	if bind == "" && !p.resets("bind") {
		if old := p.before.gatewaySettings().Bind.String(); !p.isNew && old != now {
			p.notice("bind", "the site now listens on %s instead of %s, because it has moved to %s", now, old, p.gateway)
		}
		return nil
	}
	switch g := p.before.find(p.gateway); {
	case g == nil:
	case cmp.Or(bind, defaultBind) == now:
		return nil
	case !g.isManaged() || p.isShared(p.gateway):
		return refuse(wire.CodeAddressConflict, "bind", "%s listens on %s, and binding it to %s would affect all of its sites",
			p.gateway, now, cmp.Or(bind, defaultBind))
	}
	p.annotate(p.gateway, kinds.AnnotationBind, bind)
	return nil
}

// writeAccessLog sets the access logs of a Gateway that was created for sites.
func (p *Plan) writeAccessLog() error {
	logs := p.patch.AccessLog
	if len(logs) == 0 && !p.resets("access_log") || slices.Equal(logs, p.after.accessLog()) {
		return nil
	}
	if !p.after.find(p.gateway).isManaged() {
		return refuse(wire.CodeInvalidDocument, "access_log", "expose did not create %s; set its annotation %s instead",
			p.gateway, kinds.AnnotationAccessLog)
	}
	if p.isShared(p.gateway) {
		p.notice("access_log", "the access log changes for all sites of %s", p.gateway)
	}
	p.annotate(p.gateway, kinds.AnnotationAccessLog, strings.Join(logs, ","))
	return nil
}

// removeUnusedGateway removes the Gateway that the site has left, if it was created for sites and
// has no others.
func (p *Plan) removeUnusedGateway() {
	if p.isNew {
		return
	}
	old := p.before.listenerSet().gateway()
	if old != p.gateway && p.before.find(old).isManaged() && !p.isShared(old) {
		p.edits[old] = nil
	}
}
