package site

import (
	"cmp"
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
	if route == nil {
		return nil
	}
	var main, all []objectRef
	for _, r := range route.Spec.Rules {
		for _, ref := range r.BackendRefs {
			if ref.Namespace == route.Metadata.Namespace {
				ref.Namespace = ""
			}
			if !slices.Contains(all, ref) {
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

// ownService returns the site's Service if a reference names it, or else nil.
func (s site) ownService(ref objectRef) *document {
	if wire.DocumentID(ref.Kind, ref.Namespace, ref.Name) != s.id("Service") {
		return nil
	}
	return s.own(s.id("Service"))
}

func (s site) readBackend(spec *wire.SiteSpec) {
	refs := s.backends()
	if len(refs) == 1 && refs[0] == s.tlsBackendRef() {
		spec.Targets = backendAddresses(s.decode(s.id(backendKind)))
	}
	if len(refs) != 1 || refs[0].Kind != "Service" {
		return
	}
	service := s.ownService(refs[0])
	if service == nil {
		spec.Service = wire.ScopedName(refs[0].Namespace, refs[0].Name)
		return
	}
	settings, _ := kinds.ParseService(service.Metadata.Annotations) // the nodes report invalid ones
	spec.Service = settings.Endpoints[int32(refs[0].Port)]
	for _, a := range settings.Addresses {
		spec.Targets = append(spec.Targets, net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
	}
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
	var old wire.SiteSpec
	p.before.readBackend(&old)
	if !p.namesBackend() {
		if p.isNew || p.resets("targets") && old.Service == "" || p.resets("service") && old.Targets == nil {
			return invalid("targets", "a site needs targets or a service")
		}
		return nil
	}
	if old.Service == p.patch.Service && slices.Equal(old.Targets, p.patch.Targets) {
		return nil
	}
	id, refs := p.after.id("HTTPRoute"), p.before.backends()
	exists := p.before.own(id) != nil
	if exists && len(refs) != 1 {
		if err := p.edited(p.backendField(), "%s has %d backends instead of one", id, len(refs)); err != nil {
			return err
		}
	}
	ref, err := p.writeService(refs)
	if err != nil {
		return err
	}
	if exists {
		p.moveRules(refs, ref)
	} else if err := p.createRoute(id, p.mainListener(), p.newRule(ref)); err != nil {
		return err
	}
	p.removeUnusedBackends()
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

// removeUnusedBackends removes the site's Service and Backend, unless a rule still needs them. The
// Service would also hide a service that is named after the host.
func (p *Plan) removeUnusedBackends() {
	isUsed := func(id string) bool {
		return slices.ContainsFunc([]string{p.after.id("HTTPRoute"), p.after.redirectID()}, func(route string) bool {
			d := p.after.own(route)
			return d != nil && len(d.referencesTo(id)) > 0
		})
	}
	if id := p.after.id("Service"); p.patch.Service == p.after.name("") || !isUsed(id) {
		p.remove(id)
	}
	if id := p.after.id(backendKind); !isUsed(id) {
		p.remove(id)
		p.remove(p.after.id("ConfigMap"))
	}
}

// writeService returns the reference to the site's backend. The site has a Service for addresses,
// and for a service whose name a reference cannot have. old holds its backends so far.
func (p *Plan) writeService(old []objectRef) (objectRef, error) {
	id, name := p.after.id("Service"), p.patch.Service
	if slices.ContainsFunc(p.patch.Targets, usesTLS) {
		return p.after.tlsBackendRef(), p.writeEndpoints(wire.LabelExpose, p.after.id(backendKind), p.patch.Targets)
	}
	if name != "" && !strings.Contains(name, "/") {
		return objectRef{Name: name, Port: p.servicePort(name)}, nil
	}
	ref := objectRef{Name: p.after.name(""), Port: defaultHTTPPort}
	if service := p.before.own(id); service == nil {
		if err := p.create(id, object{"ports": []object{{"name": "http", "port": ref.Port}}}); err != nil {
			return ref, err
		}
	} else if i := slices.IndexFunc(old, func(ref objectRef) bool { return p.before.ownService(ref) != nil }); i >= 0 {
		ref.Port = old[i].Port
	} else if len(service.Spec.Ports) > 0 {
		ref.Port = service.Spec.Ports[0].Port
	}
	if name != "" {
		name = fmt.Sprintf("%d=%s", ref.Port, name)
	}
	p.annotate(id, kinds.AnnotationEndpoints, name)
	p.annotate(id, kinds.AnnotationAddresses, strings.Join(p.patch.Targets, ","))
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

// replaceBackends makes a route use one backend wherever it used any of the old ones.
func replaceBackends(route object, old []objectRef, to objectRef) {
	for _, r := range list(at(route, "spec"), "rules") {
		refs := list(r, "backendRefs")
		if len(refs) == 0 {
			continue
		}
		var kept []object
		replaced := false
		for _, ref := range refs {
			switch isOld := slices.ContainsFunc(old, func(x objectRef) bool { return refersTo(ref, x) }); {
			case !isOld:
			case replaced:
				continue
			default:
				replaced = true
				for _, key := range []string{"group", "kind", "namespace", "port"} {
					delete(ref, key)
				}
				maps.Copy(ref, to.backendRef())
				if len(old) > 1 {
					delete(ref, "weight") // it may be 0
				}
			}
			kept = append(kept, ref)
		}
		r["backendRefs"] = kept
	}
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
	return p.create(id, object{
		"parentRefs": []object{{"kind": "ListenerSet", "name": p.after.name(""), "sectionName": section}},
		"hostnames":  []string{p.after.host},
		"rules":      []object{r},
	})
}
