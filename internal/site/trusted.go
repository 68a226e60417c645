package site

import (
	"cmp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

func normalizeTrustedProxies(patch *wire.SitePatch, fail failFunc) {
	// In a site file, an omitted key keeps its value, so there must be a word for the empty list.
	if isNone(patch.TrustedProxies) {
		patch.TrustedProxies = nil
		addReset(patch, "trusted_proxies")
	}
	cidrs, err := kinds.ParseTrustedProxies(patch.TrustedProxies)
	if err != nil {
		fail("trusted_proxies", "%v", err)
		return
	}
	patch.TrustedProxies = cidrs
}

// addReset makes a patch reset a field.
func addReset(patch *wire.SitePatch, field string) {
	if !slices.Contains(patch.Reset, field) {
		patch.Reset = append(slices.Clip(patch.Reset), field)
	}
}

// writeTrustedProxies sets the trusted proxies of a Gateway that was created for sites.
func (p *Plan) writeTrustedProxies() error {
	const field = "trusted_proxies"
	cidrs := p.patch.TrustedProxies
	if len(cidrs) == 0 && !p.resets(field) {
		p.noteOtherTrustedProxies()
		return nil
	}
	settings := p.after.gatewaySettings()
	switch {
	case slices.Equal(cidrs, settings.TrustedProxies):
		return nil
	case !p.after.find(p.gateway).isManaged():
		return refuse(wire.CodeInvalidDocument, field, "expose did not create %s; set its annotation %s instead",
			p.gateway, kinds.AnnotationTrustedProxies)
	case settings.TrustedHops > 0:
		return refuse(wire.CodeInvalidDocument, field, "%s has the annotation %s, which trusts every peer; remove that first",
			p.gateway, kinds.AnnotationTrustedHops)
	case p.isShared(p.gateway):
		p.notice(field, "the trusted proxies change for all sites of %s", p.gateway)
	}
	p.annotate(p.gateway, kinds.AnnotationTrustedProxies, strings.Join(cidrs, ","))
	return nil
}

// noteOtherTrustedProxies reports a move to a Gateway that trusts other peers, which changes whom the site's
// allow list and rate limit see.
func (p *Plan) noteOtherTrustedProxies() {
	if p.isNew || p.before.listenerSet().gateway() == p.gateway {
		return
	}
	old := strings.Join(p.before.gatewaySettings().TrustedProxies, ",")
	now := strings.Join(p.after.gatewaySettings().TrustedProxies, ",")
	if old != now {
		p.notice("trusted_proxies", "the site's trusted proxies are now %s instead of %s, because it has moved to %s",
			cmp.Or(now, "none"), cmp.Or(old, "none"), p.gateway)
	}
}
