package gateway

import (
	"slices"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// sitePath is a path that an Ingress declares.
type sitePath struct {
	host, path string
	exact      bool
}

// exposure says who can reach a backend through a rule of an Ingress. A redirect or an error is neither
// protected nor open.
type exposure struct {
	sitePath

	ingress         string
	protected, open bool
	// converted means that the rule is from "ingress convert". Its path is then unknown.
	converted bool
}

// measureExposure returns the exposure of each rule that stands for a path of an Ingress, also after a conversion.
func (b *builder) measureExposure() (all []exposure) {
	for _, r := range b.routeOrder {
		object, _ := r.object.(*gatewayv1.HTTPRoute)
		if object == nil {
			continue
		}
		source := object.Annotations[kinds.AnnotationIngressSource]
		for i := 0; source != "" && i < len(object.Spec.Rules); i++ {
			var origin ingress.Origin
			if r.expanded != nil {
				origin = r.expanded.rules[i]
			}
			e := exposure{
				sitePath: sitePath{path: strings.TrimSuffix(origin.Path, "/"), exact: origin.Exact},
				ingress:  wire.DocumentID(kinds.Ingress, r.namespace, source), converted: r.expanded == nil,
			}
			if len(object.Spec.Hostnames) > 0 {
				e.host = string(object.Spec.Hostnames[0])
			}
			if len(object.Spec.Rules[i].BackendRefs) > 0 && len(r.listeners) > 0 {
				e.open = slices.ContainsFunc(r.listeners, func(l *listener) bool { return l.validator == nil && policiesOf(l, r, i).protector() == nil })
				e.protected = !e.open
			}
			if origin.Path != "" || e.converted {
				all = append(all, e)
			}
		}
	}
	return all
}

// openedIngresses returns the IDs of the Ingresses that have lost all their protection, or that let anyone
// reach a path that was protected. The latter happens if a path is removed, and a shorter one takes its requests.
func openedIngresses(before, after []exposure) map[string]bool {
	if !slices.ContainsFunc(before, func(e exposure) bool { return e.protected }) {
		return nil
	}
	earlier, paths, open, protected := byPath(before), byPath(after), map[string]bool{}, map[string]bool{}
	for _, e := range after {
		open[e.ingress], protected[e.ingress] = open[e.ingress] || e.open, protected[e.ingress] || e.protected
	}
	opened := map[string]bool{}
	for _, e := range before {
		if !e.protected || e.converted { // the routes of a conversion have their own warning
			continue
		}
		if open[e.ingress] && !protected[e.ingress] {
			opened[e.ingress] = true
		} else if now := longestPrefix(paths, e.sitePath); now.open && !earlier[e.sitePath].open {
			opened[now.ingress] = true
		}
	}
	return opened
}

// byPath prefers an open entry. Several share a path if it redirects to HTTPS, or if two Gateways serve it.
func byPath(all []exposure) map[sitePath]exposure {
	paths := make(map[sitePath]exposure, len(all))
	for _, e := range all {
		if !e.converted && !paths[e.sitePath].open {
			paths[e.sitePath] = e
		}
	}
	return paths
}

// longestPrefix returns the entry for a path, or for its nearest parent. It does not evaluate regular expressions.
func longestPrefix(paths map[sitePath]exposure, at sitePath) exposure {
	for {
		e, found := paths[at]
		switch {
		case found || at.path == "" && !at.exact:
			return e
		case at.exact:
			at.exact = false
		default:
			at.path = at.path[:max(0, strings.LastIndexByte(at.path, '/'))]
		}
	}
}
