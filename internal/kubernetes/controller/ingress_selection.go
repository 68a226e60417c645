package controller

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// The nodes look at secrets only when they translate, and know neither target ports nor the allowed
// external hosts. So the controller writes such facts into the document of an Ingress. A Secret that
// arrives is then an edit like any other, which can be rolled back and held.

const reasonNotAllowed = string(gatewayv1.RouteReasonNotAllowedByListeners)

// findIngresses records the Ingresses of a Gateway, which may be nil, and resolves their previous
// versions. The current Gateway decides, so an edit that revokes access applies even while it is held.
func (f *fleet) findIngresses(v *view, gateway *object, previous documents) {
	var served *object
	if gateway != nil {
		served = previous[gateway.id]
	}
	g := newIngressGateway(gateway, served, f.ingressGateway)
	if f.ingressGateway = g; g == nil {
		return
	}
	v.ingressGateway, v.ingresses = gateway, documents{}
	admitted := map[string][2]bool{}
	classes, _ := ingressClasses(gateway)
	for _, class := range classes {
		for _, o := range v.attached(kindIngress, ingressClassID(class)) {
			if _, known := admitted[o.Namespace]; !known {
				routes, certificates := g.admits(v, o.Namespace)
				admitted[o.Namespace] = [2]bool{routes, certificates}
			}
			routes, certificates := admitted[o.Namespace][0], admitted[o.Namespace][1]
			if !routes {
				v.omitted[o.id] = heldObject{o, hold{reasonNotAllowed, fmt.Sprintf("the listeners %s and %s of %s must both allow "+
					"HTTPRoutes from this namespace; see their allowedRoutes", g.listeners[0].Name, g.listeners[1].Name, gateway.id)}}
				continue
			}
			v.ingresses[o.id] = g.resolve(o, certificates)
			if old := previous[o.id]; same(old, o) {
				previous[o.id] = v.ingresses[o.id]
			} else if old != nil {
				previous[o.id] = g.resolve(old, certificates)
			}
		}
	}
	if f.pacer.active {
		g.addTombstones(v, previous)
	}
}

// ingressVersions returns the current and previous versions of the fleet's Ingresses.
func (v *view) ingressVersions(previous documents) (all []*object) {
	for id, o := range v.ingresses {
		if all = append(all, o); previous[id] != nil && previous[id] != o {
			all = append(all, previous[id])
		}
	}
	return all
}

// isGuest reports whether an Ingress is new, and uses the host of a new one in another namespace. The
// first namespace that the nodes see owns a host, so a guest must not be written earlier.
func (s *selection) isGuest(id string) bool {
	if s.guests != nil {
		return s.guests[id]
	}
	s.guests = map[string]bool{}
	var added []*ingress.Ingress
	for id, o := range s.postponed {
		if o.kind == kindIngress && s.previous[id] == nil {
			added = append(added, ingressOf(o).Ingress)
		}
	}
	if gateway := typed[*gatewayv1.Gateway](s.view.ingressGateway); gateway != nil && len(added) > 1 {
		for in := range ingress.Guests(gateway, added) {
			s.guests[idOf(kindIngress, in.Namespace, in.Name)] = true
		}
	}
	return s.guests[id]
}

// markIngresses updates the documents of the Ingresses, once their secrets have been written. A problem
// also applies to the previous version, so it does not wait.
func (f *fleet) markIngresses(v *view, previous documents) {
	var unprotected string
	for _, o := range v.policiesFor(v.ingressGateway) {
		if h := v.omitted[o.id]; h.object != nil && policyOf(o).access {
			unprotected = max(unprotected, fmt.Sprintf("%s cannot be applied: %s", o.id, h.message))
		}
	}
	for id, o := range v.ingresses {
		if v.tombstones[id] != nil { // it has nothing to protect, and its Secret is often deleted with it
			continue
		}
		problem := cmp.Or(unprotected, v.extensions.closedIngresses[id])
		v.ingresses[id] = f.markIngress(v, v.withServicePorts(o), problem)
		if old := previous[id]; old != nil {
			previous[id] = f.markIngress(v, old, problem)
		}
	}
}

func (f *fleet) markIngress(v *view, o *object, problem string) *object {
	in := ingressOf(o)
	problem = cmp.Or(problem, f.credentialProblem(v, o))
	for _, r := range []ingress.References{in.References, in.served} {
		if r.AuthHost != "" && !f.ExternalHosts.allows(r.AuthHost) {
			problem = fmt.Sprintf("the host %s in auth-url is not allowed; add it to the controller's --external-hosts "+
				"(in Helm, gatewayController.externalHosts)", r.AuthHost)
		}
		if r.CA != "" {
			var missing string
			o, missing = v.withCA(o, "auth-tls-secret", r.CA)
			problem = cmp.Or(problem, missing)
		}
		if r.AuthCA != "" {
			var missing string
			o, missing = v.withCA(o, kinds.AuthCASetting, r.AuthCA)
			problem = cmp.Or(problem, missing)
		}
	}
	// A certificate stays in the tenant while a listener uses it, so the nodes cannot tell that it is gone.
	var unusable []string
	for name, ref := range v.permittedSecrets(o) {
		exists := v.secret(name) != nil
		if stored := f.secrets.get(name); !exists || !stored.allows(f.name) {
			unusable = append(unusable, ref.name)
			if f.credentials.has(name) {
				stored.problem = "it also holds passwords"
			}
			if exists && stored.problem != "" {
				in.warnings = append(in.warnings, ingress.Finding{Field: "spec.tls", Effect: ingress.Partial, Detail: fmt.Sprintf(
					"The default certificate applies, because %s cannot be used: %s.", ref.id, stored.problem)})
			}
		}
	}
	if problem == "" && unusable == nil {
		return o
	}
	spec := specOf(o)
	eachField(spec, "tls", func(tls fields) {
		if name, _ := tls["secretName"].(string); slices.Contains(unusable, name) {
			delete(tls, "secretName")
		}
	})
	o = editIngress(o, spec, problem)
	slices.SortFunc(in.warnings, func(a, b ingress.Finding) int { return strings.Compare(a.Detail, b.Detail) })
	typed[*ingressObject](o).warnings = in.warnings
	return o
}

// withServicePorts replaces the number of a target port, which ingress-nginx accepts, with the Service's.
func (v *view) withServicePorts(o *object) *object {
	replacement := func(name string, number int32) int32 {
		service := typed[*corev1.Service](v.get(idOf(kindService, o.Namespace, name)))
		if number == 0 || service == nil || servicePort(service, number) != nil {
			return 0
		}
		for _, p := range service.Spec.Ports {
			if p.TargetPort.IntVal == number && p.Protocol == corev1.ProtocolTCP {
				return p.Port
			}
		}
		return 0
	}
	if !slices.ContainsFunc(o.refs, func(ref reference) bool { return ref.kind == kindService && replacement(ref.name, ref.port) > 0 }) {
		return o
	}
	spec := specOf(o)
	eachField(spec, "service", func(service fields) {
		name, _ := service["name"].(string)
		port, _ := service["port"].(fields)
		number, _ := port["number"].(int64)
		if replaced := replacement(name, int32(number)); replaced > 0 {
			port["number"] = replaced
		}
	})
	return editIngress(o, spec, "")
}

// secret returns the cached TLS or Opaque Secret with a name in the tenant, or nil.
func (v *view) secret(name string) *object {
	v.get(secretID(name)) // these record the dependencies
	v.get(opaqueID(name))
	return cmp.Or(v.objects.get(secretID(name)), v.objects.get(opaqueID(name)))
}

// withCA returns an Ingress that refers to the CA in the Secret NAMESPACE/NAME, or says why it cannot. Fleets
// store the CA as a ConfigMap with the Secret's name.
func (v *view) withCA(o *object, annotation, secret string) (_ *object, problem string) {
	namespace, name, _ := strings.Cut(secret, "/")
	ref := newReference(kindConfigMap, namespace, name)
	ref.inherited = annotation == kinds.AuthCASetting && namespace != o.Namespace
	if _, permitted := v.grants(o, ref); !permitted {
		return o, fmt.Sprintf("auth-tls-secret needs a ReferenceGrant in the namespace %s, from ClientTrafficPolicy in %s to the ConfigMap %s",
			namespace, o.Namespace, name)
	}
	source := v.secret(wire.ScopedName(namespace, name))
	if source != nil && source.kind == kindOpaque {
		source = v.readContent(source)
	}
	if source == nil || source.ca == "" {
		return o, fmt.Sprintf("the Secret %s in %s does not exist, or has no ca.crt with only certificates", secret, annotation)
	}
	var content corev1.ConfigMap
	if existing := v.get(ref.id); existing != nil {
		content = decode[corev1.ConfigMap](existing.document)
	} else {
		content.Namespace, content.Name, content.Data = namespace, name, map[string]string{}
	}
	content.Data[caKey] = source.ca
	v.seen[ref.id] = fromConfigMap(&content)
	o = new(*o)
	o.refs = append(slices.Clip(o.refs), ref)
	return o, ""
}
