package site

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const routeFilterKind = policyapi.KindHTTPRouteFilter

// responseName returns the name of the HTTPRouteFilter that has the response for a prefix.
func (s site) responseName(prefix string) string { return s.name("-respond-" + prefixHash(prefix)) }

func (s site) responseID(prefix string) string {
	return wire.DocumentID(routeFilterKind, "", s.responseName(prefix))
}

// isResponseFilter reports whether a rule's filter refers to one of the site's responses.
func (s site) isResponseFilter(f object) bool {
	start := strings.TrimSuffix(s.responseName(""), prefixHash(""))
	ref := get[object](f, "extensionRef")
	return ref["kind"] == routeFilterKind && strings.HasPrefix(get[string](ref, "name"), start)
}

// respondsToAll reports whether a response replaces the site's targets.
func (s site) respondsToAll() bool {
	rules := s.rules()
	i, _ := ruleFor(rules, "")
	return i >= 0 && len(rules[i].BackendRefs) == 0 && slices.ContainsFunc(list(s.ruleObject(i), "filters"), s.isResponseFilter)
}

// hasSuspendedTargets reports whether a redirect or a response replaces the site's targets.
func (s site) hasSuspendedTargets() bool { return s.redirect("") != nil || s.respondsToAll() }

// readResponses returns the site's sorted responses, including those that edits have made unreadable.
func (s site) readResponses(rules []rule, objects []object) (all []response) {
	main, _ := ruleFor(rules, "")
	for i, x := range rules {
		var stored response
		responds := len(x.BackendRefs) == 0 && slices.ContainsFunc(list(objects[i], "filters"), s.isResponseFilter)
		switch {
		case isRedirectRule(x.Name) && len(x.Matches) > 0:
			stored = storedRedirect(x.Matches[0].Path.Value, filterSettings(objects[i], requestRedirect))
		case i == main && responds:
			stored = s.storedResponse("")
		case isResponseRule(x.Name) && responds:
			stored = s.storedResponse(x.prefix())
		default:
			continue
		}
		if r, err := parseResponse(stored.String(), false); err != nil || r != stored || r.redirects() != isRedirectRule(x.Name) {
			stored = response{path: stored.path}
		}
		all = append(all, stored)
	}
	slices.SortStableFunc(all, compareKeys)
	return slices.CompactFunc(all, func(a, b response) bool { return a.path == b.path })
}

func (s site) storedResponse(prefix string) response {
	r := response{path: cmp.Or(prefix, "/")}
	settings := get[object](s.decode(s.responseID(prefix)), "spec", "directResponse")
	if settings != nil && get[object](settings, "body", "valueRef") == nil {
		r.status = cmp.Or(int(get[float64](settings, "statusCode")), http.StatusOK)
		r.text = get[string](settings, "body", "inline")
	}
	return r
}

func storedRedirect(from string, settings object) response {
	to := destination{
		scheme: get[string](settings, "scheme"), host: get[string](settings, "hostname"),
		port: int(get[float64](settings, "port")), path: get[string](settings, "path", "replaceFullPath"),
	}
	return response{path: from, status: cmp.Or(int(get[float64](settings, "statusCode")), http.StatusFound), text: to.String()}
}

// responseFor returns the response for exactly one path.
func (o *ruleOptions) responseFor(path string) (_ response, found bool) {
	i := slices.IndexFunc(o.responses, func(r response) bool { return r.path == path })
	if i < 0 {
		return response{}, false
	}
	return o.responses[i], true
}

// chooseResponses applies the patch to the site's responses.
func (p *Plan) chooseResponses() error {
	old, now := &p.rules.old, &p.rules.now
	items := slices.Clone(p.patch.Respond)
	for i, item := range items {
		// The slash at the end of a prefix is optional.
		from, removal := strings.CutPrefix(item, RemoveItem)
		r, found := old.responseFor(strings.TrimSuffix(from, "/"))
		if _, exact := old.responseFor(from); removal && !exact && found && !r.redirects() {
			items[i] = RemoveItem + r.path
		}
	}
	listed := old.responses
	if len(items) > 0 && strings.HasPrefix(items[0], "/") {
		listed = slices.DeleteFunc(slices.Clone(listed), response.isUnreadable)
	}
	now.responses = applyKeyed(p, "respond", items, listed, parseResponse)
	for _, was := range old.responses {
		r, kept := now.responseFor(was.path)
		switch {
		case !was.isUnreadable() || r == was:
		case kept && !p.change.Force:
			return p.edited("respond", "the response for %s has been edited, so that the option cannot describe it", was.path)
		case !slices.Contains(listed, was) && !kept: // a client cannot send back what it could not read
			now.responses = append(now.responses, was)
		}
	}
	if (p.namesBackend() || p.patch.Redirect != "") && p.before.respondsToAll() {
		if r, kept := now.responseFor("/"); kept && r.replacesTargets() {
			now.responses = slices.DeleteFunc(now.responses, response.replacesTargets)
			p.notice("respond", "the response for / is removed, because the site now has a backend or a redirect")
		}
	}
	return nil
}

// writeRootResponse makes the site's main rule respond, or stop responding.
func (p *Plan) writeRootResponse() error {
	old, had := p.rules.old.responseFor("/")
	now, has := p.rules.now.responseFor("/")
	if old == now {
		return nil
	}
	id := p.after.id("HTTPRoute")
	i, _ := ruleFor(p.after.rules(), "")
	r := object{}
	if i >= 0 {
		r = p.after.ruleObject(i)
	}
	switch {
	case has && now.replacesTargets():
		if to := p.after.redirect(""); to != nil && !p.resets("redirect") {
			p.notice("respond", "the site no longer redirects to %s, because it now has a response for /", to)
		}
		p.suspendBackends(r, "respond", "the response for /")
		if err := p.writeResponse(r, now); err != nil {
			return err
		}
	case !had || !p.after.respondsToAll():
		return nil
	case has && p.patch.Redirect == "" && !p.namesBackend():
		return invalid("respond", "a response that redirects / matches only that path, so all other paths would reach the site's "+
			"previous targets; if you mean it, name the targets too; to redirect all paths, use the option redirect")
	case p.patch.Redirect == "":
		return p.restoreBackends("the response for /")
	default:
		dropFilters(r, p.after.isResponseFilter)
	}
	if p.after.own(id) == nil {
		return p.createRoute(id, p.mainListener(), r)
	}
	p.putRule(i, r)
	return nil
}

// writeResponse makes a rule respond, and writes the document that has the status and the body.
func (p *Plan) writeResponse(r object, to response) error {
	if !slices.ContainsFunc(list(r, "filters"), func(f object) bool {
		return p.after.isResponseFilter(f) && get[string](f, "extensionRef", "name") == p.after.responseName(to.prefix())
	}) {
		dropFilters(r, func(f object) bool { return isRedirectFilter(f) || p.after.isResponseFilter(f) })
		ref := object{"group": kinds.EnvoyGatewayGroup, "kind": routeFilterKind, "name": p.after.responseName(to.prefix())}
		r["filters"] = append(list(r, "filters"), object{"type": "ExtensionRef", "extensionRef": ref})
	}
	delete(r, "backendRefs")
	id := p.after.responseID(to.prefix())
	if p.after.own(id) == nil {
		if err := p.createWith(policyapi.LabelExposePolicy, id, object{}); err != nil {
			return err
		}
	}
	p.edit(id, func(filter object) {
		settings := at(at(filter, "spec"), "directResponse")
		settings["statusCode"] = to.status
		delete(settings, "body")
		if to.text != "" {
			settings["body"] = object{"type": "Inline", "inline": to.text}
		}
	})
	return nil
}

// writeRedirectRules adds and changes the rules that redirect one path. writePaths has removed the old ones.
func (p *Plan) writeRedirectRules() error {
	for _, to := range p.rules.now.responses {
		if !to.redirects() || slices.Contains(p.rules.old.responses, to) {
			continue
		}
		i := slices.IndexFunc(p.after.rules(), func(r rule) bool { return r.redirectsPath() == to.path })
		var r object
		if i >= 0 {
			r = p.after.ruleObject(i)
		} else {
			if err := p.checkEnclosingRule(to.path, true); err != nil {
				return err
			}
			r = p.after.deriveRule(to.prefix())
			r["name"] = redirectRule + prefixHash(to.path)
			r["matches"] = []object{{"path": object{"type": "Exact", "value": to.path}}}
			delete(r, "backendRefs")
			dropFilters(r, isApplicationFilter)
		}
		location, _ := parseLocation(to.text) // it is normalized
		editFilter(r, requestRedirect, func(settings object) {
			clear(settings)
			settings["statusCode"] = to.status
			settings["path"] = object{"type": "ReplaceFullPath", "replaceFullPath": location.path}
			if location.host != "" {
				settings["scheme"] = location.scheme
				settings["hostname"] = location.host
			}
			if location.port != 0 {
				settings["port"] = location.port
			}
		})
		p.putRule(i, r)
	}
	return nil
}

// redirectsPath returns the path of a rule that the field respond has created for a redirect, or else "".
func (r rule) redirectsPath() string {
	if !isRedirectRule(r.Name) || len(r.Matches) == 0 {
		return ""
	}
	return r.Matches[0].Path.Value
}

// removeUnusedResponses removes the documents of former responses, unless a rule of the user needs them.
func (p *Plan) removeUnusedResponses() error {
	for _, r := range p.rules.old.responses {
		id, route := p.after.responseID(r.prefix()), p.after.own(p.after.id("HTTPRoute"))
		if !r.redirects() && len(route.referencesTo(id)) == 0 {
			p.remove(id)
		}
	}
	return nil
}

// checkResponses follows each of the site's redirects through the fleet's sites, and points out the paths
// that a blocked prefix does not cover.
func (p *Plan) checkResponses() error {
	if p.patch.Respond == nil && p.patch.Redirect == "" && p.patch.Path == nil {
		return nil
	}
	for _, r := range p.rules.now.responses {
		if r.redirects() {
			if chain := p.redirectLoop(r.path); chain != nil && (p.patch.Respond != nil || p.patch.Redirect != "") {
				return invalid("respond", "the redirects would form a loop: %s", strings.Join(chain, " -> "))
			}
			continue
		}
		for _, prefix := range prefixes(p.after.rules(), isPathRule) {
			if r.status >= http.StatusBadRequest && r.path != "/" && isUnder(prefix, r.path) {
				p.notice("respond", "%s is still forwarded, because it is a longer prefix than the blocked %s", prefix, r.path)
			}
		}
	}
	return nil
}

// redirectLoop returns the URLs of a loop that a request for one of the site's paths would enter, or nil.
func (p *Plan) redirectLoop(path string) (chain []string) {
	s := p.after
	for range maxRedirects {
		isRepeated := slices.Contains(chain, s.host+path)
		chain = append(chain, s.host+path)
		if isRepeated {
			return chain
		}
		to, options := s.redirect(path), s.ruleOptions()
		if r, _ := options.responseFor(path); r.redirects() {
			location, _ := parseLocation(r.text) // it is normalized
			to = &location
		}
		if to == nil {
			return nil
		}
		if to.host != "" {
			s = site{host: to.host, Lookup: p.after.Lookup}
			if owner, isAlias := p.siteWithAlias(to.host); isAlias {
				s = owner
			}
			if s.listenerSet() == nil || s.listener(to.scheme) == nil || !s.servesPort(*to) {
				return nil
			}
		}
		path = to.requestPath()
	}
	return nil
}
