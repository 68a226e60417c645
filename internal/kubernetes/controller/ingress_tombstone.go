package controller

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// While a fleet is paced, a tombstone replaces a deleted Ingress. It has the same hosts and
// certificates but no paths, so requests get 404 immediately, and the listener stays the same.

// chainAnnotations decide which filter chains exist and which have policy filters. They let
// no request reach a backend.
var chainAnnotations = []string{
	"server-alias", "ssl-redirect", "force-ssl-redirect", "from-to-www-redirect", "proxy-body-size", "limit-rps", "limit-rpm",
}

// addTombstones adds those of the Ingresses in previous that the Gateway no longer has. They replace
// the previous versions too, so they are never postponed.
func (g *ingressGateway) addTombstones(v *view, previous documents) {
	remaining, deleted := documents{}, documents{}
	for id, o := range previous {
		if o.kind == kindIngress && v.ingresses[id] == nil {
			deleted[id] = o
		} else {
			remaining[id] = o
		}
	}
	if len(deleted) == 0 {
		return
	}
	// A tombstone must take neither the requests nor the ownership of a host from another object.
	claimed := servedHosts(remaining, v.ingresses, v.targets).all
	classes, _ := ingressClasses(g.object)
	v.tombstones = documents{}
	for id, o := range deleted {
		routes, certificates := g.admits(v, o.Namespace)
		if !routes || !slices.Contains(classes, ingressOf(o).Class()) {
			continue
		}
		o = g.resolve(o, certificates)
		if !canKeepChain(o) || usesAnyHost(o, claimed) {
			continue
		}
		// The tombstone inherits the Gateway's defaults, even those that the Ingress has overridden.
		if tombstone := g.resolve(newTombstone(o), certificates); canKeepChain(tombstone) {
			v.tombstones[id] = tombstone
			v.ingresses[id] = tombstone
			previous[id] = tombstone
		}
	}
}

// usesAnyHost reports whether an Ingress serves or redirects one of some hosts.
func usesAnyHost(o *object, hosts map[string]bool) bool {
	in := ingressOf(o)
	redirects := in.Annotations[kinds.NginxPrefix+"from-to-www-redirect"] != ""
	return slices.ContainsFunc(in.hosts(), func(host string) bool {
		hasOtherName := hosts["www."+host] || hosts[strings.TrimPrefix(host, "www.")]
		return hosts[host] || hasWildcardFor(host, hosts) || redirects && hasOtherName
	})
}

func hasWildcardFor(host string, hosts map[string]bool) bool {
	for i, c := range host {
		if c == '.' && hosts["*"+host[i:]] {
			return true
		}
	}
	return false
}

// canKeepChain reports whether an Ingress has a filter chain that its tombstone would have too. With
// client certificates or an authentication server, a chain depends on the paths.
func canKeepChain(o *object) bool {
	in := ingressOf(o)
	dependsOnPaths := in.CA != "" || in.AuthHost != ""
	hasChain := hasCertificate(o) && !in.Canary
	return hasChain && !dependsOnPaths
}

// newTombstone returns the tombstone of an Ingress. That of a tombstone is the same document, so a new
// leader need not recognize them.
func newTombstone(o *object) *object {
	in := ingressOf(o)
	annotations := fields{}
	for _, name := range chainAnnotations {
		if value, set := in.Annotations[kinds.NginxPrefix+name]; set {
			annotations[kinds.NginxPrefix+name] = value
		}
	}
	if class, set := in.Annotations[kinds.AnnotationIngressClass]; set {
		annotations[kinds.AnnotationIngressClass] = class
	}
	if in.Passwords != "" || hasAddressRule(in) { // all policies have the same filters, and this one needs no Secret
		annotations[kinds.NginxPrefix+"proxy-body-size"] = "1m"
	}
	if len(annotations) == 0 {
		annotations = nil
	}
	spec := specOf(o)
	delete(spec, "defaultBackend")
	eachField(spec, "rules", func(rule fields) { delete(rule, "http") })
	tombstone := o.withSpec(annotations, spec)
	tombstone.source = nil // its status is not that of a new Ingress with the same name
	return tombstone
}

func hasAddressRule(in ingressObject) bool {
	return slices.ContainsFunc([]string{"allowlist", "whitelist", "denylist"}, func(list string) bool {
		return in.Annotations[kinds.NginxPrefix+list+"-source-range"] != ""
	})
}
