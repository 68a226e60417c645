package site

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// matchesAll reports whether a rule matches every request.
func (r rule) matchesAll() bool {
	for _, m := range r.Matches {
		if m.Path.Type == "PathPrefix" && m.Path.Value == "/" && m.Method == nil && len(m.Headers)+len(m.QueryParams) == 0 {
			return true
		}
	}
	return len(r.Matches) == 0
}

// backends returns the distinct backends of the site's route, apart from those that were added for
// some requests only. A site that has not been edited has one.
func (s site) backends() []objectRef {
	route := s.own(s.id("HTTPRoute"))
	if route == nil || s.hasSuspendedTargets() {
		return nil
	}
	rules := slices.Clone(route.Spec.Rules)
	if x := s.split(); x != nil {
		rules[x.rule].BackendRefs = []objectRef{x.main}
	}
	var main, all []objectRef
	for _, r := range rules {
		for _, ref := range r.BackendRefs {
			if ref.Namespace == route.Metadata.Namespace {
				ref.Namespace = ""
			}
			if !slices.Contains(all, ref) && !isPrefixRule(r.Name) {
				all = append(all, ref)
			}
			if r.matchesAll() && !slices.Contains(main, ref) {
				main = append(main, ref)
			}
		}
	}
	if main == nil {
		return all
	}
	return main
}

// ownService returns the site's Service of a name if a reference names it, or else nil.
func (s site) ownService(ref objectRef, name string) *document {
	id := wire.DocumentID("Service", "", name)
	if wire.DocumentID(ref.Kind, ref.Namespace, ref.Name) != id {
		return nil
	}
	return s.own(id)
}

func (s site) readBackend(spec *wire.SiteSpec) {
	if refs := s.backends(); len(refs) == 1 {
		spec.Targets, spec.Service = s.targetsOf(refs[0], s.name(""))
	}
}

// targetsOf is the inverse of [Plan.writeService].
func (s site) targetsOf(ref objectRef, document string) (targets []string, service string) {
	if ref == (objectRef{Kind: backendKind, Name: document}) {
		return backendAddresses(s.decode(wire.DocumentID(backendKind, "", document))), ""
	}
	if ref.Kind != "Service" {
		return nil, ""
	}
	own := s.ownService(ref, document)
	if own == nil {
		return nil, wire.ScopedName(ref.Namespace, ref.Name)
	}
	settings, _ := kinds.ParseService(own.Metadata.Annotations) // the nodes report invalid ones
	for _, a := range settings.Addresses {
		targets = append(targets, net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
	}
	return targets, settings.Endpoints[int32(ref.Port)]
}

// checkServices refuses the name of a service that is probably an address without its port.
func (p *Plan) checkServices(ctx context.Context, t Tenant) error {
	check := func(field, name string) error {
		if IsServiceName(name) && looksLikeHost(name) && p.after.find(wire.DocumentID("Service", "", name)) == nil {
			if exists, err := t.HasEndpoints(ctx, name); err == nil && !exists {
				if isDirectory(name) {
					return invalid(field, servesNoFiles, name)
				}
				return invalid(field, "the target %s has no port, and no service has that name; add the port, as in %[1]s:8080", name)
			}
		}
		return nil
	}
	err := check("service", p.patch.Service)
	for _, item := range p.patch.Path {
		_, target, _ := strings.Cut(item, "=")
		err = cmp.Or(err, check("path", target))
	}
	_, target, _ := strings.Cut(p.patch.Split, "=")
	return cmp.Or(err, check("split", target))
}

func (p *Plan) namesBackend() bool { return len(p.patch.Targets) > 0 || p.patch.Service != "" }

// backendField returns the field that errors about the site's backend refer to.
func (p *Plan) backendField() string {
	if p.patch != nil && p.patch.Service != "" {
		return "service"
	}
	return "targets"
}

// writeBackend sets the site's targets or service, and creates its route if that is missing.
func (p *Plan) writeBackend() error {
	if p.after.hasSuspendedTargets() {
		return nil
	}
	var old wire.SiteSpec
	p.after.readBackend(&old)
	if !p.namesBackend() {
		if p.isNew || p.resets("targets") && old.Service == "" || p.resets("service") && old.Targets == nil {
			return invalid("targets", "a site needs targets or a service")
		}
		return nil
	}
	if old.Service == p.patch.Service && slices.Equal(old.Targets, p.patch.Targets) {
		return nil
	}
	id, refs := p.after.id("HTTPRoute"), p.after.backends()
	exists := p.before.own(id) != nil
	if exists && len(refs) != 1 {
		if err := p.edited(p.backendField(), "%s has %d backends instead of one", id, len(refs)); err != nil {
			return err
		}
	}
	ref, err := p.writeService(p.after.name(""), p.patch.Targets, p.patch.Service, refs)
	if err != nil {
		return err
	}
	p.replacedBackend = true
	if !exists {
		return p.createRoute(id, p.mainListener(), p.newRule(ref))
	}
	p.moveRules(refs, ref)
	return nil
}

// mainListener returns the name of the listener that serves the application.
func (p *Plan) mainListener() string {
	if p.secret == "" {
		return httpListener
	}
	return httpsListener
}

// moveRules replaces the site's backends. Added rules that use them, such as a path with a login,
// follow.
func (p *Plan) moveRules(old []objectRef, to objectRef) {
	id := p.after.id("HTTPRoute")
	for _, route := range []string{id, p.after.redirectID()} {
		p.edit(route, func(o object) { replaceBackends(o, old, to) })
	}
	if len(old) == 0 {
		p.edit(id, func(route object) {
			spec := at(route, "spec")
			spec["rules"] = slices.Insert(list(spec, "rules"), 0, p.newRule(to))
		})
	}
}

// removeUnusedBackends removes the site's replaced Services and Backends, unless a rule still needs them. The
// Service would also hide a service that is named after the host.
func (p *Plan) removeUnusedBackends() error {
	isUsed := func(id string) bool {
		return slices.ContainsFunc([]string{p.after.id("HTTPRoute"), p.after.redirectID()}, func(route string) bool {
			d := p.after.own(route)
			return d != nil && len(d.referencesTo(id)) > 0
		})
	}
	for _, prefix := range prefixes(p.before.rules(), isPathRule) {
		for _, kind := range []string{"Service", backendKind} {
			if id := wire.DocumentID(kind, "", p.after.pathBackend(prefix)); p.pathField() == "path" && !isUsed(id) {
				p.remove(id)
			}
		}
	}
	if !p.replacedBackend {
		return nil
	}
	if id := p.after.id("Service"); p.patch.Service == p.after.name("") || !isUsed(id) {
		p.remove(id)
	}
	if id := p.after.id(backendKind); !isUsed(id) {
		p.remove(id)
		p.remove(p.after.id("ConfigMap"))
	}
	return nil
}

// writeService returns the reference to targets or to a named service. The site has a document for
// addresses, and for a service whose name a reference cannot have. old holds the references so far.
func (p *Plan) writeService(document string, targets []string, name string, old []objectRef) (objectRef, error) {
	return p.writeLabelledService(wire.LabelExpose, document, targets, name, old)
}

// writeLabelledService is like writeService, with a choice of the label that marks a new document.
func (p *Plan) writeLabelledService(label, document string, targets []string, name string, old []objectRef) (objectRef, error) {
	id := wire.DocumentID("Service", "", document)
	if slices.ContainsFunc(targets, usesTLS) {
		return objectRef{Kind: backendKind, Name: document}, p.writeEndpoints(label, wire.DocumentID(backendKind, "", document), targets)
	}
	if name != "" && !strings.Contains(name, "/") {
		return objectRef{Name: name, Port: p.servicePort(name)}, nil
	}
	ref := objectRef{Name: document, Port: defaultHTTPPort}
	if service := p.before.own(id); service == nil {
		if err := p.createWith(label, id, object{"ports": []object{{"name": "http", "port": ref.Port}}}); err != nil {
			return ref, err
		}
	} else if i := slices.IndexFunc(old, func(ref objectRef) bool { return p.before.ownService(ref, document) != nil }); i >= 0 {
		ref.Port = old[i].Port
	} else if len(service.Spec.Ports) > 0 {
		ref.Port = service.Spec.Ports[0].Port
	}
	if name != "" {
		name = fmt.Sprintf("%d=%s", ref.Port, name)
	}
	p.annotate(id, kinds.AnnotationEndpoints, name)
	p.annotate(id, kinds.AnnotationAddresses, strings.Join(targets, ","))
	return ref, nil
}

// servicePort returns the port by which a site must reference a service: all routes must use the
// same one, and a Service must declare it.
func (p *Plan) servicePort(name string) int {
	id := wire.DocumentID("Service", "", name)
	for d := range p.mentioning(`"` + name + `"`) {
		for _, ref := range d.referencesTo(id) {
			if ref.Port != 0 {
				return ref.Port
			}
		}
	}
	if d := p.after.find(id); d != nil && len(d.Spec.Ports) > 0 {
		return d.Spec.Ports[0].Port
	}
	return defaultHTTPPort
}

// replaceBackends makes a route use one backend wherever it used any of the old ones. A path keeps its
// backend even if that was also the site's.
func replaceBackends(route object, old []objectRef, to objectRef) {
	for _, r := range list(at(route, "spec"), "rules") {
		if len(list(r, "backendRefs")) > 0 && !isPrefixRule(get[string](r, "name")) {
			replaceInRule(r, old, to)
		}
	}
}

func replaceInRule(r object, old []objectRef, to objectRef) {
	var kept []object
	replaced := false
	for _, ref := range list(r, "backendRefs") {
		switch isOld := slices.ContainsFunc(old, func(x objectRef) bool { return refersTo(ref, x) }); {
		case !isOld:
		case replaced:
			continue
		default:
			replaced = true
			pointAt(ref, to)
			if len(old) > 1 {
				delete(ref, "weight") // it may be 0
			}
		}
		kept = append(kept, ref)
	}
	r["backendRefs"] = kept
}

// pointAt changes the backend of an item of backendRefs, and keeps its weight and filters.
func pointAt(ref object, to objectRef) {
	for _, key := range []string{"group", "kind", "namespace", "port"} {
		delete(ref, key)
	}
	maps.Copy(ref, to.backendRef())
}

// refersTo reports whether a backend reference in one of the site's routes equals x.
func refersTo(ref object, x objectRef) bool {
	namespace, _ := ref["namespace"].(string)
	port, _ := ref["port"].(float64)
	return ref["name"] == x.Name && int(port) == x.Port && cmp.Or(namespace, "default") == cmp.Or(x.Namespace, "default")
}

// backendRef returns an item of backendRefs for a Service or Backend in the site's namespace.
func (r objectRef) backendRef() object {
	if r.Kind == backendKind {
		return object{"group": kinds.EnvoyGatewayGroup, "kind": r.Kind, "name": r.Name}
	}
	return object{"name": r.Name, "port": r.Port}
}

func (p *Plan) newRule(backend objectRef) object {
	r := object{"backendRefs": []object{backend.backendRef()}}
	if p.after.gatewaySettings().TrustedHops == 0 {
		r["filters"] = []object{forgedHeaderFilter()}
	}
	return r
}

// createRoute adds an HTTPRoute with one rule for one of the site's listeners.
func (p *Plan) createRoute(id, section string, r object) error {
	spec := object{
		"parentRefs": []object{{"kind": "ListenerSet", "name": p.after.name(""), "sectionName": section}},
		"rules":      []object{r},
	}
	if !p.after.isPort() {
		spec["hostnames"] = []string{p.after.host}
	}
	return p.create(id, spec)
}
