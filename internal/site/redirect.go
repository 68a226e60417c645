package site

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
)

// suspendedBackends is the annotation in which the route of a site that redirects or responds keeps the
// backendRefs of its main rule, for when that ends. A rule cannot have both.
const suspendedBackends = "expose.ecp.internal/suspended-backends"

// maxRedirects is the number of redirects after which browsers give up.
const maxRedirects = 20

// destination is where a site redirects to. port is 0 for the scheme's default, and path may be empty.
type destination struct {
	scheme, host, path string
	port               int
}

func (d destination) String() string {
	if d.host == "" && d.scheme == "" && d.port == 0 {
		return d.path
	}
	if d.port != 0 {
		d.host += ":" + strconv.Itoa(d.port)
	}
	return d.scheme + "://" + d.host + d.path
}

func parseDestination(text string) (d destination, _ error) {
	u, err := url.Parse(strings.TrimSpace(text))
	switch {
	case strings.ContainsAny(text, "?#${") || err == nil && u.User != nil:
		return d, errors.New("must have no user name, query, fragment or variable; each request's path and query are appended to it")
	case err != nil || u.Scheme != "http" && u.Scheme != "https":
		return d, errors.New("must be a URL such as https://example.com")
	}
	d.scheme = u.Scheme
	if d.host, err = normalizeHostname(u.Hostname()); err != nil || len(d.host) > maxObjectName {
		return d, fmt.Errorf("must have a hostname such as example.com, not %.60q", u.Hostname())
	}
	if u.Port() != "" {
		port, err := strconv.ParseUint(u.Port(), 10, 16)
		if err != nil || port == 0 {
			return d, errors.New("must have a port between 1 and 65535")
		}
		if port != map[string]uint64{"http": defaultHTTPPort, "https": defaultHTTPSPort}[d.scheme] {
			d.port = int(port)
		}
	}
	d.path, err = parsePrefix(cmp.Or(u.EscapedPath(), "/"))
	d.path = strings.ReplaceAll(d.path, "$", "%24")
	return d, err
}

func normalizeRedirect(patch *wire.SitePatch, fail failFunc) {
	switch to, err := parseDestination(patch.Redirect); {
	case patch.Redirect == "":
	case err != nil:
		fail("redirect", "%v", err)
	case len(patch.Targets) > 0 || patch.Service != "":
		fail("redirect", "cannot be combined with targets or a service")
	default:
		patch.Redirect = to.String()
	}
}

// redirect returns where the site sends a request for a path, or nil unless a rule names a scheme and a
// hostname for it. The path "" gives the field redirect.
func (s site) redirect(path string) *destination {
	rules := s.rules()
	i, prefix := ruleFor(rules, path)
	hasOwnRule := slices.ContainsFunc(rules, func(r rule) bool { return r.matchesExactly(path) })
	if i < 0 || len(rules[i].BackendRefs) > 0 || hasOwnRule {
		return nil
	}
	for _, filter := range list(s.ruleObject(i), "filters") {
		f := get[object](filter, "requestRedirect")
		to := destination{scheme: get[string](f, "scheme"), host: get[string](f, "hostname"), port: int(get[float64](f, "port"))}
		if to.scheme != "" && to.host != "" {
			replacement := strings.TrimSuffix(cmp.Or(get[string](f, "path", "replacePrefixMatch"), prefix), "/")
			to.path = cmp.Or(get[string](f, "path", "replaceFullPath"), replacement+path[len(prefix):])
			return &to
		}
	}
	return nil
}

func (s site) readRedirect(spec *wire.SiteSpec) {
	if to := s.redirect(""); to != nil {
		spec.Redirect = to.String()
	}
}

// writeRedirect makes the site's main rule redirect, or forward again.
func (p *Plan) writeRedirect() error {
	id, old := p.after.id("HTTPRoute"), p.after.redirect("")
	if old != nil && (p.namesBackend() || p.resets("redirect")) {
		if !p.resets("redirect") {
			p.notice("redirect", "the site no longer redirects to %s, because it now has a backend", old)
		}
		return p.restoreBackends("the redirect")
	}
	if p.patch.Redirect == "" || old != nil && old.String() == p.patch.Redirect {
		return nil
	}
	r := object{}
	i, _ := ruleFor(p.after.rules(), "")
	if i >= 0 {
		r = p.after.ruleObject(i)
	}
	p.suspendBackends(r, "redirect", "the redirect")
	to, _ := parseDestination(p.patch.Redirect) // it is normalized
	to.writeTo(r)
	if p.after.own(id) == nil {
		return p.createRoute(id, p.mainListener(), r)
	}
	p.putRule(i, r)
	return nil
}

// writeTo makes a rule redirect. It keeps an edited status code.
func (d destination) writeTo(r object) {
	redirect := object{"scheme": d.scheme, "hostname": d.host, "statusCode": http.StatusPermanentRedirect}
	if d.port != 0 {
		redirect["port"] = d.port
	}
	if d.path != "" {
		redirect["path"] = object{"type": "ReplacePrefixMatch", "replacePrefixMatch": d.path}
	}
	var filters []object
	for _, f := range list(r, "filters") {
		if old := get[object](f, "requestRedirect"); old == nil {
			filters = append(filters, f)
		} else {
			redirect["statusCode"] = cmp.Or(old["statusCode"], redirect["statusCode"])
		}
	}
	r["filters"] = append(filters, object{"type": "RequestRedirect", "requestRedirect": redirect})
	delete(r, "backendRefs")
}

// suspendBackends saves the backends of the main rule, if it has any. cause names what replaces them.
func (p *Plan) suspendBackends(r object, field, cause string) {
	if refs := list(r, "backendRefs"); refs != nil {
		text, _ := json.Marshal(refs) // it has only JSON values
		p.annotate(p.after.id("HTTPRoute"), suspendedBackends, string(text))
		if p.change.set == nil { // a set no longer lists that backend
			p.notice(field, "the site's own backend gets no requests until you remove %s", cause)
		}
	}
}

// restoreBackends restores the site's backend, which writeBackend may then replace.
func (p *Plan) restoreBackends(cause string) error {
	id := p.after.id("HTTPRoute")
	var refs []object
	if json.Unmarshal([]byte(p.after.own(id).Metadata.Annotations[suspendedBackends]), &refs) != nil {
		if !p.namesBackend() {
			return invalid("targets", "without %s, the site needs targets or a service", cause)
		}
		refs = []object{objectRef{Name: p.after.name(""), Port: defaultHTTPPort}.backendRef()}
	}
	i, _ := ruleFor(p.after.rules(), "")
	r := p.after.ruleObject(i)
	r["backendRefs"] = refs
	p.keepForwardingFilters(r, func(object) bool { return true })
	p.putRule(i, r)
	p.annotate(id, suspendedBackends, "")
	return nil
}

// keepForwardingFilters keeps some filters of a rule that starts to forward. A redirect or a response
// gives way to the removal of forged headers.
func (p *Plan) keepForwardingFilters(r object, keep func(filter object) bool) {
	filters := list(r, "filters")
	responds := func(f object) bool { return isRedirectFilter(f) || p.after.isResponseFilter(f) }
	modifiesRequests := filterSettings(r, "RequestHeaderModifier") != nil
	if slices.ContainsFunc(filters, responds) && !modifiesRequests && p.after.gatewaySettings().TrustedHops == 0 {
		filters = append(filters, forgedHeaderFilter())
	}
	setList(r, "filters", slices.DeleteFunc(filters, func(f object) bool { return responds(f) || !keep(f) }))
}

// checkRedirectLoop follows the site's redirect through the fleet's sites.
func (p *Plan) checkRedirectLoop() error {
	chain, certain := []string{p.after.host}, true
	to := p.after.redirect("")
	for range maxRedirects {
		if to == nil {
			return nil
		}
		s := p.siteFor(to.host)
		if !s.servesPort(*to) {
			return nil
		}
		if !slices.Contains(chain[:len(chain)-1], chain[len(chain)-1]) {
			chain = append(chain, to.host)
		}
		// DNS may send a name under a wildcard elsewhere, and another route may serve the path.
		isNamed := s.host == to.host || slices.Contains(s.aliases(), to.host)
		certain = certain && isNamed && s.listener(to.scheme) != nil
		for d := range p.users(s.id("ListenerSet")) {
			certain = certain && (d.Kind != "HTTPRoute" || s.owns(d))
		}
		to = s.redirect(to.path)
	}
	changesPaths := slices.Contains([]string{"path", "public", "respond"}, p.pathField())
	changesAddresses := p.patch.HTTPPort|p.patch.HTTPSPort != 0 || len(p.addedAliases()) > 0
	const loop = "the redirects would form a loop: %s"
	switch {
	case p.patch.Redirect == "" && (!certain || !changesPaths && !changesAddresses):
		return nil // an existing loop must not block other changes
	case certain:
		return invalid("redirect", loop, strings.Join(chain, " -> "))
	case p.change.Force:
		return nil
	}
	return invalid("redirect", loop+"; if another server or route handles one of these requests, force the change", strings.Join(chain, " -> "))
}

// servesPort reports whether the port of a redirect is the site's. A router or load balancer may forward
// the default ports to the site's.
func (s site) servesPort(to destination) bool {
	port := int(s.port(to.scheme))
	return to.port == 0 || to.port == port || to.port == port+int(s.gatewaySettings().PortOffset)
}

// siteFor returns the most specific site for a hostname. If there is none, the result has no documents.
func (p *Plan) siteFor(host string) site {
	s := site{host: host, Lookup: p.after.Lookup}
	for s.listenerSet() == nil {
		if owner, found := p.siteWithAlias(s.host); found {
			return owner
		}
		if !strings.Contains(host, ".") {
			break
		}
		_, host, _ = strings.Cut(host, ".")
		s.host = "*." + host
	}
	return s
}
