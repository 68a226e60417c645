package site

import (
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func normalizeProxyHeaders(patch *wire.SitePatch, fail failFunc) {
	switch mode := strings.ToLower(patch.ProxyHeaders); mode {
	case "", wire.ProxyHeadersSet, wire.ProxyHeadersRemove:
		patch.ProxyHeaders = mode
	default:
		fail("proxy_headers", "must be set or remove, not %.40q", patch.ProxyHeaders)
	}
}

func (s site) readProxyHeaders(spec *wire.SiteSpec) {
	route := s.own(s.id("HTTPRoute"))
	if route == nil || route.Metadata.Annotations[policyapi.AnnotationProxyHeaders] == wire.ProxyHeadersSet {
		return
	}
	if s.gatewaySettings().TrustedHops == 0 {
		spec.ProxyHeaders = wire.ProxyHeadersRemove
	}
}

// writeProxyHeaders records in the site's route whether it sets X-Real-IP and X-Forwarded-Host. On a Gateway
// with trusted hops, the record has no effect, and stays as it is for when the site moves.
func (p *Plan) writeProxyHeaders() error {
	const field = "proxy_headers"
	id := p.after.id("HTTPRoute")
	mode := p.patch.ProxyHeaders
	isNewRoute := p.before.own(id) == nil
	if mode == "" && !isNewRoute && !p.resets(field) {
		return nil
	}
	if p.after.gatewaySettings().TrustedHops > 0 {
		const reason = "%s has the annotation %s, so its sites forward the load balancer's X-Real-IP and X-Forwarded-Host"
		switch mode {
		case wire.ProxyHeadersRemove:
			return invalid(field, reason, p.gateway, kinds.AnnotationTrustedHops)
		case wire.ProxyHeadersSet:
			p.notice(field, reason, p.gateway, kinds.AnnotationTrustedHops)
		}
		if !isNewRoute {
			return nil
		}
	}
	value := wire.ProxyHeadersSet
	if mode == wire.ProxyHeadersRemove {
		value = ""
	}
	p.annotate(id, policyapi.AnnotationProxyHeaders, value)
	return nil
}
