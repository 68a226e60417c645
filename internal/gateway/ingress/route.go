package ingress

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxRules is the Gateway API's limit for the rules of a route.
const maxRules = 16

// Nodes reject unknown annotations in ecp.internal, so these have another domain.
const sourceAnnotation, convertedLabel = kinds.AnnotationIngressSource, kinds.LabelConverted

// mergeType lets the policies that users attach to the Gateway still apply.
const mergeType = "StrategicMerge"

// rule is a rule of an HTTPRoute without its path.
type rule struct {
	headers  []object
	filters  []object
	backends []weighted
}

// group identifies the rules of a host that can share routes and policies.
type group struct {
	source      *source
	http, https bool
	// guarded means that the policies apply. In nginx, redirects come before access control.
	guarded, login bool
}

// site collects the routes for one name of a host.
type site struct {
	*host

	hostname string
	// access is the value of [kinds.LabelIngressAccess].
	access string
	groups []group
	// routes has the rules of each route of a group.
	routes map[group][]*route
}

// route has the rules of an HTTPRoute.
type route struct {
	rules   []object
	origins []Origin
}

func (c *converter) emitHost(h *host) {
	access := h.accessLabel()
	for _, hostname := range append([]string{h.name}, h.aliases...) {
		if cert := h.certificate; cert != nil {
			if h.validator != nil { // kubectl creates objects in their order
				c.emitValidation(h.validator, c.documentName(hostname))
			}
			c.emitListener(cert.source, hostname, "HTTPS", object{"certificateRefs": []object{{"name": cert.secret}}})
		} else if h.passthrough != nil {
			c.emitPassthrough(h.passthrough, hostname)
		}
		at := &site{host: h, hostname: hostname, access: access, routes: map[group][]*route{}}
		for _, l := range h.locations {
			c.addLocation(at, l.withTarget())
		}
		for _, g := range at.groups {
			c.emitGroup(at, g)
		}
	}
}

// emitListener returns the reference to a new ListenerSet on the HTTPS port.
func (c *converter) emitListener(s *source, hostname, protocol string, tls object) object {
	c.emit(s, "ListenerSet", c.documentName(hostname), nil, object{"parentRef": c.gatewayRef(), "listeners": []object{{
		"name": "https", "protocol": protocol, "port": c.https.Port, "hostname": hostname, "tls": tls, "allowedRoutes": fromAllNamespaces(),
	}}})
	return c.listenerSetRef(s, hostname)
}

func (c *converter) listenerSetRef(s *source, hostname string) object {
	return object{"kind": "ListenerSet", "namespace": s.Ingress.Namespace, "name": c.documentName(hostname)}
}

func (c *converter) addLocation(at *site, l *location) {
	s := l.source
	g, rules := group{source: s, http: true, https: true}, []rule{{}}
	redirect := l.redirect
	if redirect == nil && l.declared != "" && l.rule == nil {
		redirect = s.redirect
	}
	switch {
	case at.validator != nil && at.certificate == nil && !l.isExempt():
		s.add(Partial, "spec.tls", "Until %s has its own certificate, which client certificates need, its paths respond with 500.", at.host)
		fallthrough
	case s.blocked || l.closed:
		at.add(g, l, rules)
		return
	case l.rule != nil && !l.rule.forwards():
		rules[0].filters = c.ruleFilters(l)
	case redirect != nil:
		rules[0].filters = []object{redirectFilter(redirect)}
	case l.status != 0:
		g.guarded, g.login = l.fallback, l.fallback
		response := policyapi.HTTPRouteFilterSpec{DirectResponse: &policyapi.CustomResponse{StatusCode: uint32(l.status)}}
		rules[0].filters = []object{c.emitFilter(s, response)}
	case l.backend != nil:
		g.guarded, g.login, rules = true, !l.isChallenge(), l.forwardingRules()
		for i := range rules {
			rules[i].filters = c.forwardingFilters(at.host, l)
		}
	}
	if c.redirectsToHTTPS(at, l) {
		toHTTPS := object{"statusCode": http.StatusPermanentRedirect, "scheme": "https"}
		if c.https.Port != 443 {
			toHTTPS["port"] = c.https.Port
		}
		redirects := []rule{{filters: []object{redirectFilter(toHTTPS)}}}
		if g.http = c.trustsScheme && at.validator == nil; g.http {
			// With one more header, each redirect outranks the rule that it is copied from.
			redirects[0].headers = []object{{"name": "X-Forwarded-Proto", "value": "http"}}
			for _, r := range rules {
				if r.headers != nil {
					redirects = append(redirects, rule{headers: slices.Concat(r.headers, redirects[0].headers), filters: redirects[0].filters})
				}
			}
		}
		// A load balancer may use TLS for a client that does not.
		at.add(group{source: s, http: true, https: g.http && !c.Legacy}, l, redirects)
	}
	at.add(g, l, rules)
}

func (c *converter) redirectsToHTTPS(at *site, l *location) bool {
	if at.validator != nil {
		return !l.isExempt()
	}
	_, parent, _ := strings.Cut(at.hostname, ".")
	wildcard := c.hosts["*."+parent]
	hasTLS := at.hasTLS || wildcard != nil && wildcard.certificate != nil
	redirectsElsewhere := l.redirect != nil || l.rule == nil && l.source.redirect != nil && !c.Legacy
	isExempt := l.declared == "" || redirectsElsewhere || l.isChallenge()
	return !isExempt && (l.source.forceSSLRedirect || l.source.sslRedirect && hasTLS)
}

func redirectFilter(redirect object) object {
	return object{"type": "RequestRedirect", "requestRedirect": redirect}
}

func (c *converter) forwardingFilters(h *host, l *location) (filters []object) {
	s, request := l.source, l.source.request
	rewrite := object{}
	switch {
	case l.rule != nil && l.rule.hasFixedPath():
		rewrite["path"] = fullPath(l.rule.path.Substitution)
	case l.rule != nil:
		filters = append(filters, c.emitRewrite(s, l.rule.path, l.rule.settings))
	case l.hasRewriteTarget():
		filters = append(filters, c.emitRewrite(s, l.rewrite(), policyapi.FilterSettings{}))
	}
	if l.hasRewriteTarget() && s.forwardedPrefix != "" {
		request.Set = append(slices.Clip(request.Set), policyapi.Header{Name: "X-Forwarded-Prefix", Value: s.forwardedPrefix})
	}
	if s.vhost != "" {
		rewrite["hostname"] = s.vhost
	}
	if len(rewrite) > 0 {
		filters = append(filters, object{"type": "URLRewrite", "urlRewrite": rewrite})
	}
	if !reflect.ValueOf(request).IsZero() {
		filters = append(filters, object{"type": "RequestHeaderModifier", "requestHeaderModifier": request})
	}
	if response := h.responseChanges(s); !reflect.ValueOf(response).IsZero() {
		filters = append(filters, object{"type": "ResponseHeaderModifier", "responseHeaderModifier": response})
	}
	return filters
}

// emitRewrite is emitFilter for a change of the path.
func (c *converter) emitRewrite(s *source, replacement policyapi.RegexReplacement, settings policyapi.FilterSettings) object {
	path := &policyapi.PathRewrite{Type: "ReplaceRegexMatch", ReplaceRegexMatch: replacement}
	spec := policyapi.HTTPRouteFilterSpec{URLRewrite: &policyapi.URLRewrite{Path: path}}
	if settings == (policyapi.FilterSettings{}) {
		return c.emitFilter(s, spec)
	}
	name := c.documentName(s.Ingress.Name, toJSON(spec), toJSON(settings))
	c.emit(s, policyapi.KindHTTPRouteFilter, name, settings, spec)
	return filterRef(name)
}

// emitFilter returns the reference to a new HTTPRouteFilter.
func (c *converter) emitFilter(s *source, spec policyapi.HTTPRouteFilterSpec) object {
	name := c.documentName(s.Ingress.Name, toJSON(spec))
	c.emit(s, policyapi.KindHTTPRouteFilter, name, nil, spec)
	return filterRef(name)
}

func filterRef(name string) object {
	return object{"type": "ExtensionRef", "extensionRef": object{"group": kinds.EnvoyGatewayGroup, "kind": policyapi.KindHTTPRouteFilter, "name": name}}
}

// add appends the rules of a location to one route, where ties between them keep their order.
func (at *site) add(g group, l *location, rules []rule) {
	routes := at.routes[g]
	switch {
	case routes == nil:
		at.groups, routes = append(at.groups, g), []*route{{}}
	case len(routes[len(routes)-1].rules)+len(rules) > maxRules:
		routes = append(routes, &route{})
	}
	last, origin := routes[len(routes)-1], Origin{Path: l.declared, Exact: l.pathType == exact, Order: l.order}
	if path, declared := strings.CutSuffix(l.field, ".path"); declared {
		origin.Field = path
	}
	for _, r := range rules {
		if parent, wildcard := strings.CutPrefix(at.hostname, "*"); wildcard { // it covers only one label
			oneLabel := object{"name": "Host", "type": "RegularExpression", "value": "(?i)[^.]+" + regexp.QuoteMeta(parent) + `\.?(?::.*)?`}
			r.headers = append(slices.Clip(r.headers), oneLabel)
		}
		match := object{"path": l.match}
		out := object{"matches": []object{match}}
		setList(match, "headers", r.headers)
		setList(out, "filters", r.filters)
		setList(out, "backendRefs", r.backends)
		last.rules, last.origins = append(last.rules, out), append(last.origins, origin)
	}
	at.routes[g] = routes
}

func setList[T any](in object, key string, items []T) {
	if len(items) > 0 {
		in[key] = items
	}
}

// emitGroup emits the routes of a group, each with its policies.
func (c *converter) emitGroup(at *site, g group) {
	s, parents := g.source, []object{}
	if g.http {
		parents = append(parents, c.listenerRef(c.http))
	}
	if g.https && at.passthrough == nil {
		parents = append(parents, c.httpsParent(at))
	}
	if len(parents) == 0 {
		return
	}
	for i, r := range at.routes[g] {
		name := c.documentName(s.Ingress.Name, at.hostname, fmt.Sprint(g.http, g.https, g.guarded, g.login), strconv.Itoa(i))
		spec := object{"parentRefs": parents, "rules": r.rules}
		if at.hostname != "" {
			spec["hostnames"] = []string{at.hostname}
		}
		if g.guarded { // kubectl creates objects in their order, and the route must never lack its policies
			c.emitPolicies(at, g, name)
		}
		labels := c.emit(s, "HTTPRoute", name, nil, spec)
		labels[kinds.LabelIngressAccess] = at.access
		if s.hasOwnRetries() {
			labels[LabelOwnRetries] = "true"
		}
		c.documents[len(c.documents)-1].Rules = r.origins
	}
}

func (c *converter) emitPolicies(at *site, g group, route string) {
	s, targets := g.source, targetOf("HTTPRoute", route, "")
	if spec, settings := c.securityPolicy(s, at.host, at.hostname, g.login); spec != nil {
		spec.Targets, spec.MergeType = targets, mergeType
		c.emit(s, policyapi.KindSecurityPolicy, route, settings, spec)
	}
	if spec := s.traffic; !reflect.ValueOf(spec).IsZero() || s.trafficSettings != (policyapi.TrafficSettings{}) {
		spec.Targets, spec.MergeType = targets, mergeType
		if !g.http && !c.Legacy {
			spec.LoadBalancer = withSecureCookie(spec.LoadBalancer)
		}
		c.emit(s, policyapi.KindBackendTrafficPolicy, route, s.trafficSettings, spec)
	}
}

// httpsParent returns the listener that gets the TLS connections for a hostname.
func (c *converter) httpsParent(at *site) object {
	if at.certificate != nil {
		return c.listenerSetRef(at.certificate.source, at.hostname)
	}
	for rest := strings.TrimPrefix(at.hostname, "*."); rest != ""; {
		_, rest, _ = strings.Cut(rest, ".")
		if h := c.hosts["*."+rest]; h != nil && h.certificate != nil {
			if h.validator != nil {
				at.sources[0].add(Partial, "spec.tls", "Without its own certificate, %s shares the listener of %s, which asks for client certificates.", at.host, h)
			}
			return c.listenerSetRef(h.certificate.source, h.name)
		}
	}
	return c.listenerRef(c.https)
}

func targetOf(kind, name, section string) policyapi.Targets {
	return policyapi.Targets{TargetRefs: []policyapi.TargetRef{{Group: kinds.GatewayGroup, Kind: kind, Name: name, SectionName: section}}}
}

// documentName returns a stable name that starts with the first part, and differs if any part does.
func (c *converter) documentName(parts ...string) string {
	const readable = 200
	if c.Stored { // the Ingresses of several Gateways can have the same host
		parts = append(parts, c.Gateway.Namespace, c.Gateway.Name)
	}
	start := strings.Replace(parts[0], "*", "wildcard", 1)
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return fmt.Sprintf("%s-%x", strings.TrimRight(start[:min(len(start), readable)], ".-"), sum[:5])
}

// emit adds a document in the namespace of an Ingress, unless it exists, and returns its labels. settings may be nil.
func (c *converter) emit(s *source, kind, name string, settings, spec any) object {
	return c.emitIn(s.Ingress.Namespace, s, kind, name, settings, spec)
}

// emitIn is like emit, for any namespace.
func (c *converter) emitIn(namespace string, s *source, kind, name string, settings, spec any) object {
	id, labels := kind+"/"+namespace+"/"+name, object{convertedLabel: "true"}
	if c.emitted[id] {
		return labels
	}
	c.emitted[id] = true
	notes := map[string]string{sourceAnnotation: s.Ingress.Name}
	if text := toJSON(settings); settings != nil && text != "{}" {
		notes[policyapi.AnnotationSettings] = text
	}
	metadata := object{"namespace": namespace, "name": name, "annotations": notes, "labels": labels}
	if created := s.Ingress.CreationTimestamp; c.Stored && !created.IsZero() {
		metadata["creationTimestamp"] = created
	}
	c.documents = append(c.documents, Document{Object: newObject(kind, metadata, spec), Source: s.Report})
	return labels
}

func newObject(kind string, metadata object, spec any) object {
	k, _ := kinds.Lookup(kind)
	return object{"apiVersion": k.APIVersion(), "kind": kind, "metadata": metadata, "spec": spec}
}

func toJSON(plainData any) string {
	text, _ := json.Marshal(plainData) // it has no value that JSON lacks
	return string(text)
}
