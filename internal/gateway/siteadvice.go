package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
)

// adviseOnSiteRoutes reports routes that were added to a site of "ecpctl expose", and lack the
// protection that the site's own route has.
func (b *builder) adviseOnSiteRoutes() {
	sites := map[string]bool{}
	for _, doc := range b.byKind["ListenerSet"] {
		if doc.Object.GetLabels()[wire.LabelExpose] != "" {
			sites[doc.ID] = true
		}
	}
	for _, r := range b.routeOrder {
		if r.object.GetLabels()[wire.LabelExpose] != "" {
			continue
		}
		var plain, forged bool // each is reported once
		for _, l := range r.listeners {
			if sites[l.parent.id] {
				plain = plain || b.warnOfPlainHTTP(r, l)
				forged = forged || b.noteForgedHeaders(r, l)
			}
		}
	}
}

// warnOfPlainHTTP reports whether a route evades the redirect to HTTPS without having named the listener.
func (b *builder) warnOfPlainHTTP(r *route, l *listener) bool {
	secure := slices.IndexFunc(l.parent.listeners, func(l *listener) bool { return l.Protocol == gatewayv1.HTTPSProtocolType })
	unspecific := func(p routeParent) bool {
		return p.ref.SectionName == nil && p.ref.Port == nil && strings.HasSuffix(l.parent.id, "/"+string(p.ref.Name))
	}
	if l.Protocol != gatewayv1.HTTPProtocolType || secure < 0 || !slices.ContainsFunc(r.parents, unspecific) {
		return false
	}
	if l.security == nil && !slices.ContainsFunc(r.rules, func(x *rule) bool { return x.filters.redirect == nil }) {
		return false
	}
	detail := fmt.Sprintf("%s also attaches to listener %s of %s, so it is served over plain HTTP, including any password prompt, "+
		"instead of being redirected; add sectionName: %s to its parentRef, or name both listeners if that is intended",
		r.id, l.Name, l.parent.id, l.parent.listeners[secure].Name)
	b.problems = append(b.problems, Problem{
		Location: specOf(r.id).field("parentRefs"), Severity: Warning, Detail: detail,
		Converse: &Problem{Location: l.at, Severity: Warning, Detail: detail},
	})
	return true
}

// noteForgedHeaders reports whether a route forwards headers that the site's own route removes. That is
// only a notice, because the routes of all other Gateways forward them too.
func (b *builder) noteForgedHeaders(r *route, l *listener) bool {
	if l.parent.gateway.TrustedHops > 0 {
		return false
	}
	for _, x := range r.rules {
		for _, to := range x.backends {
			forged := []string{"Forwarded", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Prefix", "X-Real-IP"}
			if forged = slices.DeleteFunc(forged, cmp.Or(to.filters, &x.filters).replacesHeader); len(forged) > 0 {
				b.advise(Notice, x.at, "unlike the route that expose creates, this rule forwards headers that clients can forge; add the filter "+
					"{type: RequestHeaderModifier, requestHeaderModifier: {remove: [%s]}}", strings.Join(forged, ", "))
				return true
			}
		}
	}
	return false
}

// replacesHeader reports whether the filters remove or overwrite a request header.
func (f *filters) replacesHeader(name string) bool {
	return slices.ContainsFunc(f.request, func(h *gatewayv1.HTTPHeaderFilter) bool {
		return slices.ContainsFunc(h.Remove, func(removed string) bool { return strings.EqualFold(removed, name) }) ||
			slices.ContainsFunc(h.Set, func(set gatewayv1.HTTPHeader) bool { return strings.EqualFold(string(set.Name), name) })
	})
}
