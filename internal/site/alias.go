package site

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// An alias is a further hostname of the site's routes. It has a listener for each of the site's own,
// from which the translator lets it inherit the policies.

// maxAliases is the number of aliases of a site, because a route can have only 16 hostnames. More get
// invalid_argument, and belong in a wildcard or a second site.
const maxAliases = 15

func normalizeAliases(patch *wire.SitePatch, fail failFunc) {
	if len(patch.Alias) > maxItems {
		fail("alias", "must have at most %d hostnames, not %d", maxAliases, len(patch.Alias))
		return
	}
	for i, text := range patch.Alias {
		var err error
		if patch.Alias[i], err = parseAlias(text); err != nil {
			fail("alias", "%v", err)
		}
	}
	slices.Sort(patch.Alias)
	patch.Alias = slices.Compact(patch.Alias)
	if len(patch.Alias) > maxAliases {
		fail("alias", "must have at most %d hostnames, not %d; use a wildcard or a second site", maxAliases, len(patch.Alias))
	}
}

func parseAlias(text string) (string, error) {
	if strings.ContainsAny(text, ":/") {
		return text, fmt.Errorf("%.80q must be a hostname without a scheme, port or path, such as www.example.com", text)
	}
	return ParseHost(text)
}

// isAlias reports whether a listener of a site serves an alias.
func (l listener) isAlias() bool {
	scheme := strings.ToLower(l.Protocol)
	return strings.Contains(l.Name, policyapi.AliasInfix) && l.Name == policyapi.AliasListener(scheme, l.Hostname)
}

// isAliasListener reports whether a path in the document is within the listener of an alias.
func (d *document) isAliasListener(path string) bool {
	for i, l := range d.Spec.Listeners {
		if l.isAlias() && strings.HasPrefix(path, fmt.Sprintf("spec.listeners[%d]", i)) {
			return true
		}
	}
	return false
}

// aliases returns the sorted aliases in a site's ListenerSet, which may be nil.
func (d *document) aliases() (hosts []string) {
	if d == nil {
		return nil
	}
	for _, l := range d.Spec.Listeners {
		if !l.isAlias() {
			continue
		}
		if parsed, err := parseAlias(l.Hostname); err == nil && parsed == l.Hostname {
			hosts = append(hosts, l.Hostname)
		}
	}
	slices.Sort(hosts)
	hosts = slices.Compact(hosts)
	return hosts[:min(len(hosts), maxAliases)]
}

func (s site) aliases() []string { return s.listenerSet().aliases() }

// aliasSecrets returns the secret of each alias that has a certificate.
func (s site) aliasSecrets() map[string]string {
	secrets := map[string]string{}
	set := s.listenerSet()
	if set == nil {
		return secrets
	}
	for _, l := range set.Spec.Listeners {
		if refs := l.TLS.CertificateRefs; len(refs) > 0 && l.isAlias() {
			secrets[l.Hostname] = wire.ScopedName(refs[0].Namespace, refs[0].Name)
		}
	}
	return secrets
}

// Aliases returns the host of the site for each alias among a fleet's documents.
func Aliases(ids iter.Seq[string], documents Lookup) map[string]string {
	hosts := map[string]string{}
	for id := range ids {
		if !isListenerSetID(id) || !bytes.Contains(documents(id), []byte(policyapi.AliasInfix)) {
			continue
		}
		set := documents.find(id)
		if host := documents.hostOf(set); host != "" {
			for _, alias := range set.aliases() {
				hosts[alias] = host
			}
		}
	}
	return hosts
}

// aliasOwner returns the host of the other site that has an alias, or "".
func (p *Plan) aliasOwner(alias string) string {
	for d := range p.mentioning(`"` + alias + `"`) {
		if d.Kind == "ListenerSet" && !p.before.owns(d) && slices.Contains(d.aliases(), alias) {
			return p.before.hostOf(d)
		}
	}
	return ""
}

// addedAliases returns the aliases of the patch that the site does not have yet.
func (p *Plan) addedAliases() []string {
	if len(p.patch.Alias) == 0 {
		return nil
	}
	old := p.before.aliases()
	return slices.DeleteFunc(slices.Clone(p.patch.Alias), func(alias string) bool { return slices.Contains(old, alias) })
}

// checkIsNoAlias refuses to create or remove a site under the alias of another.
func (p *Plan) checkIsNoAlias() error {
	if !p.isNew {
		return nil
	}
	host := p.change.Host
	if owner := p.aliasOwner(host); owner != "" {
		return refuse(wire.CodeHostInUse, PathHost, "%s is an alias of the site %s; change that site, or remove the alias: "+
			"ecpctl expose %s --without %s --fleet %s", host, owner, wire.ShellWord(owner), wire.ShellWord("alias="+host), p.change.Fleet)
	}
	return nil
}

// checkAliasNames refuses an alias that is the name of a site. Force does not help, because only one
// of two listeners with the same hostname is served.
func (p *Plan) checkAliasNames() error {
	for _, alias := range p.addedAliases() {
		other := site{host: alias, Lookup: p.before.Lookup}
		switch owner := p.aliasOwner(alias); {
		case alias == p.change.Host:
			return invalid("alias", "%s is the site's own name", alias)
		case other.listenerSet() != nil:
			return refuse(wire.CodeHostInUse, "alias", "%s is a site of its own; remove it first: ecpctl sites delete %s --fleet %s",
				alias, wire.ShellWord(alias), p.change.Fleet)
		case owner != "":
			return refuse(wire.CodeHostInUse, "alias", "%s is already an alias of the site %s; remove it there first", alias, owner)
		}
		if id := p.ingressWith(alias); id != "" && !p.change.Force {
			return refuse(wire.CodeHostInUse, "alias", "the site would take %s from %s", alias, id)
		}
	}
	return nil
}

// writeAliases gives each alias the listeners and routes that the main name has after the change.
func (p *Plan) writeAliases() error {
	old := p.before.aliases()
	aliases := old
	if len(p.patch.Alias) > 0 || p.resets("alias") {
		aliases = p.patch.Alias
	}
	if len(old)+len(aliases) == 0 {
		return nil
	}
	id := p.after.id("ListenerSet")
	_, ambiguous := p.after.secret()
	renamedHTTPS := ambiguous && p.secret == "" && p.tls == nil
	hasNoListener := p.httpPort == 0 && p.httpsPort == 0
	if len(aliases) > 0 && (renamedHTTPS || hasNoListener) {
		if slices.Equal(old, aliases) {
			return nil
		}
		return refuse(wire.CodeSiteEdited, "alias", "an alias needs the listeners named http and https, but %s has others instead", id)
	}
	p.edit(id, func(set object) { p.writeAliasListeners(at(set, "spec"), aliases) })
	for _, route := range []string{p.after.id("HTTPRoute"), p.after.redirectID()} {
		p.edit(route, func(o object) { p.attachAliases(at(o, "spec"), old, aliases) })
	}
	return nil
}

// writeAliasListeners puts the listeners of the aliases last, and keeps the edits to those that remain.
func (p *Plan) writeAliasListeners(spec object, aliases []string) {
	var listeners []object
	byName := map[string]object{}
	for _, l := range list(spec, "listeners") {
		x := listener{Name: get[string](l, "name"), Protocol: get[string](l, "protocol"), Hostname: get[string](l, "hostname")}
		byName[x.Name] = l
		if !x.isAlias() {
			listeners = append(listeners, l)
		}
	}
	for _, scheme := range []string{httpListener, httpsListener} {
		if p.after.listener(scheme) == nil {
			continue
		}
		for _, alias := range aliases {
			name := policyapi.AliasListener(scheme, alias)
			l, exists := byName[name]
			if !exists {
				l = object{"name": name, "protocol": strings.ToUpper(scheme), "hostname": alias}
			}
			l["port"] = byName[scheme]["port"]
			if scheme == httpsListener && (!exists || p.changesCertificate()) {
				at(l, "tls")["certificateRefs"] = p.aliasCertificates(alias, byName[scheme])
			}
			listeners = append(listeners, l)
		}
	}
	spec["listeners"] = listeners
}

// isAutomatic reports whether the site will have a managed certificate of its own.
func (p *Plan) isAutomatic() bool {
	return p.secret == p.change.Host && (p.change.Managed || p.asksForAutomatic())
}

func (p *Plan) changesCertificate() bool {
	old, _ := p.before.secret()
	return old != p.secret || p.asksForAutomatic() && !p.change.Managed
}

// aliasCertificates returns the certificateRefs for an alias. An automatic certificate is its own, so
// that a name which cannot be validated does not keep the others from being issued and renewed.
func (p *Plan) aliasCertificates(alias string, main object) []object {
	if p.isAutomatic() {
		return []object{{"name": alias}}
	}
	return list(at(main, "tls"), "certificateRefs")
}

// attachAliases replaces the aliases in the spec of one of the site's routes.
func (p *Plan) attachAliases(spec object, old, aliases []string) {
	isOwn := func(ref object) bool { return ref["kind"] == "ListenerSet" && ref["name"] == p.after.name("") }
	var oldSections []string
	for _, alias := range old {
		oldSections = append(oldSections, policyapi.AliasListener(httpListener, alias), policyapi.AliasListener(httpsListener, alias))
	}
	refs := slices.DeleteFunc(list(spec, "parentRefs"), func(ref object) bool {
		return isOwn(ref) && slices.Contains(oldSections, get[string](ref, "sectionName"))
	})
	for _, ref := range slices.Clone(refs) {
		section := get[string](ref, "sectionName")
		if !isOwn(ref) || p.after.listener(section) == nil {
			continue
		}
		for _, alias := range aliases {
			added := maps.Clone(ref)
			added["sectionName"] = policyapi.AliasListener(section, alias)
			refs = append(refs, added)
		}
	}
	spec["parentRefs"] = refs

	if hostnames := texts(spec, "hostnames"); len(hostnames) > 0 { // without any, the route serves all
		hostnames = slices.DeleteFunc(hostnames, func(name string) bool {
			return slices.Contains(old, name) || slices.Contains(aliases, name)
		})
		spec["hostnames"] = append(hostnames, aliases...)
	}
}

// checkAliasProtection refuses a new alias while other documents protect only the main name, or while
// visitors could not sign in there.
func (p *Plan) checkAliasProtection() error {
	added := p.addedAliases()
	if err := p.checkAliasLogin(added); err != nil || len(added) == 0 {
		return err
	}
	set := p.after.id("ListenerSet")
	for d := range p.users(set) {
		namesMainListener := func(ref objectRef) bool { return ref.SectionName == httpListener || ref.SectionName == httpsListener }
		refs := d.referencesTo(set)
		isRoute := strings.HasSuffix(d.Kind, "Route")
		switch {
		case !isRoute && !slices.ContainsFunc(refs, namesMainListener):
		case !isRoute:
			return p.edited("alias", "%s targets only a listener of %s, not those of an alias; make it target the whole ListenerSet",
				d.id(), p.after.host)
		case p.servesAliases(d, added):
		case p.isRestricted(d), p.after.own(p.after.publicID()) != nil: // the route may narrow a public path
			return p.edited("alias", "%s protects %s, but does not serve %s; move its rules to %s, or remove its hostnames and sectionName",
				d.id(), p.after.host, added[0], p.after.id("HTTPRoute"))
		default:
			p.notice("alias", "%s does not serve the alias, so its rules do not apply there", d.id())
		}
	}
	return nil
}

// servesAliases reports whether someone else's route on the site's ListenerSet serves the aliases as it
// does the main name. That is also true if it serves neither.
func (p *Plan) servesAliases(route *document, aliases []string) bool {
	var whole object
	_ = json.Unmarshal(route.raw, &whole) // documents are valid JSON
	hostnames := texts(get[object](whole, "spec"), "hostnames")
	refs := route.referencesTo(p.after.id("ListenerSet"))
	serves := func(host, section string) bool {
		covers := func(name string) bool { return name == host || name[0] == '*' && strings.HasSuffix(host, name[1:]) }
		selects := func(ref objectRef) bool { return ref.SectionName == "" || ref.SectionName == section }
		return (len(hostnames) == 0 || slices.ContainsFunc(hostnames, covers)) && slices.ContainsFunc(refs, selects)
	}
	for _, scheme := range []string{httpListener, httpsListener} {
		for _, alias := range aliases {
			if serves(p.after.host, scheme) && !serves(alias, policyapi.AliasListener(scheme, alias)) {
				return false
			}
		}
	}
	return true
}

// isRestricted reports whether a route has a policy, a filter that may be a login, or a rule that does
// not forward requests.
func (p *Plan) isRestricted(route *document) bool {
	blocks := func(r rule) bool { return len(r.BackendRefs) == 0 }
	if bytes.Contains(route.raw, []byte(`"extensionRef"`)) || slices.ContainsFunc(route.Spec.Rules, blocks) {
		return true
	}
	for _, text := range []string{`"` + route.Metadata.Name + `"`, `"targetSelectors"`} {
		for d := range p.mentioning(text) {
			if (d.Kind == security || d.Kind == traffic) && d.sectionsOf(route) != nil {
				return true
			}
		}
	}
	return false
}

// checkAliasLogin ensures that an OIDC sign-in returns to the name on which it has begun. It does
// unless the policy has been edited.
func (p *Plan) checkAliasLogin(added []string) error {
	if len(added) == 0 && p.patch.OIDCIssuer == "" {
		return nil
	}
	oidc := get[object](p.after.optionSpec(security), "oidc")
	if oidc == nil {
		return nil
	}
	if Issuer(p.before.host, p.before.Lookup) != get[string](oidc, "provider", "issuer") {
		added = p.after.aliases()
	}
	callback := get[string](oidc, "redirectURL")
	hasFixedHost := callback != "" && !strings.Contains(callback, "%REQ(:authority)%")
	domain := get[string](oidc, "cookieDomain")
	for _, alias := range added {
		sharesCookies := domain != "" && strings.HasSuffix("."+alias, "."+strings.TrimPrefix(domain, "."))
		if hasFixedHost || domain != "" && !sharesCookies {
			return p.edited("alias", "nobody could sign in at %s, because %s has a redirectURL or cookieDomain for another name",
				alias, p.after.id(security))
		}
		if callback == "" {
			origin := strings.Replace(URL(p.after.host, p.after.Lookup), "//"+p.after.host, "//"+alias, 1)
			p.notice("alias", "the OIDC provider must also allow the redirect URL %soauth2/callback", origin)
		}
	}
	return nil
}

// siteWithAlias returns the site that has an alias after the change, if any.
func (p *Plan) siteWithAlias(alias string) (s site, found bool) {
	if slices.Contains(p.after.aliases(), alias) {
		return p.after, true
	}
	owner := p.aliasOwner(alias)
	return site{host: owner, Lookup: p.after.Lookup}, owner != ""
}
