package controller

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/widen"
)

// While a protected route or ListenerSet is held, a less specific one would serve its requests without
// the protection. A placeholder refuses them instead. It is a separate document, so that the previous
// version stays in service beside it.

// setback records that a placeholder has failed. It is then widened, and omitted for a while if the
// nodes refuse that too, since it must not block the fleet.
type setback struct{ omitUntil time.Time }

// placeholderID returns the ID of the placeholder for an object.
func placeholderID(id string) string {
	const maxPrefix = 200
	return strings.TrimRight(truncate(id, maxPrefix), "-.") + ".held-" + hash([]byte(id))
}

// isPlaceholder reports whether an object, which may be nil, is a placeholder. No other route or
// ListenerSet has labels in its document.
func isPlaceholder(o *object) bool {
	return o != nil && strings.Contains(o.Name, ".held-") && metadataOf(o).Labels[labelManagedBy] != ""
}

func metadataOf(o *object) metav1.ObjectMeta {
	return decode[metav1.PartialObjectMetadata](o.document).ObjectMeta
}

// isProtected reports whether a SecurityPolicy or a filter may keep clients out of a route, or out of a
// part of a ListenerSet. Any access policy of a ListenerSet counts, since it may require client certificates.
func (v *view) isProtected(o *object) bool {
	if slices.ContainsFunc(v.policiesFor(o), func(p *object) bool { return p.kind == policyapi.KindSecurityPolicy }) {
		return true
	}
	if o.kind == kindListenerSet {
		return slices.ContainsFunc(v.byTarget[o.id], func(id string) bool { return policyOf(v.policies[id]).access }) ||
			slices.ContainsFunc(attachedKinds, func(kind string) bool { return slices.ContainsFunc(v.attached(kind, o.id), v.isProtected) })
	}
	if isClosed(o) {
		return true
	}
	text := string(o.document)
	return strings.Contains(text, `"externalAuth":`) || strings.Contains(text, `"extensionRef":{"group":"`+kinds.OwnGroup+`"`)
}

// placeholders returns those of the held objects, by the ID of the object.
func (f *fleet) placeholders() documents {
	all, needed := documents{}, map[string]bool{}
	for id, h := range f.holds.current {
		if f.plan.view.targets[id] == nil || !f.plan.view.isProtected(h.object) {
			continue
		}
		s, failed := f.setbacks[placeholderID(id)]
		needed[placeholderID(id)] = true
		// If only a field was refused, nothing speaks against the regular expressions.
		o := newPlaceholder(h.object, f.plan.previous[id], failed || h.reason != reasonUnsupported)
		if o != nil && time.Now().After(s.omitUntil) {
			all[id] = o
		}
	}
	for id, o := range f.plan.postponed {
		if message := f.stubMessage(o); message != "" {
			s, failed := f.setbacks[id]
			needed[id] = true
			if time.Now().After(s.omitUntil) {
				all[id] = ingressStub(o, f.plan.previous[id], failed, message)
			}
		}
	}
	maps.DeleteFunc(f.setbacks, func(id string, _ setback) bool { return !needed[id] })
	return all
}

// addPlaceholders adds those of the postponed objects. One that the fleet has stays until its object is
// accepted, because holds end before a retry, and some end with a restart.
func (s *selection) addPlaceholders() {
	for id, current := range s.postponed {
		o := s.view.placeholders[id]
		if stored := s.previous[placeholderID(id)]; o == nil && isPlaceholder(stored) && s.view.isProtected(current) {
			o = stored
		}
		if o != nil {
			s.documents[o.id] = o
			s.addDependencies(o)
		}
	}
}

// setBack records the failure of a write, and reports whether it can be due to a placeholder. refusal is nil
// if the rollout has failed.
func (f *fleet) setBack(t trial, sent []string, refusal *client.Error) bool {
	suspects := t.placeholders
	if located := locate(refusal, sent); len(located) > 0 {
		suspects = slices.DeleteFunc(slices.Clone(suspects), func(id string) bool { return located[id] == nil })
	}
	if f.setbacks == nil {
		f.setbacks = map[string]setback{}
	}
	for _, id := range suspects {
		s, again := f.setbacks[id]
		if again && refusal != nil {
			s.omitUntil = time.Now().Add(retryRefusedAfter)
			f.Log.Error("cannot store the placeholder for a held object, so other routes may serve its requests",
				"fleet", f.name, "placeholder", id, "error", describe(refusal))
		}
		f.setbacks[id] = s
	}
	return len(suspects) > 0
}

// newPlaceholder returns nil if no other object could get the traffic. served is the previous version, or nil.
func newPlaceholder(o, served *object, wide bool) *object {
	var spec any
	switch o.kind {
	case kindListenerSet:
		set := decode[gatewayv1.ListenerSet](o.document).Spec
		// With an invalid selector, a listener opens no port, and the nodes close its hostname.
		invalid := &metav1.LabelSelector{MatchLabels: map[string]string{policyapi.AnnotationInvalid: "the ListenerSet is held"}}
		for i := range set.Listeners {
			set.Listeners[i].AllowedRoutes = &gatewayv1.AllowedRoutes{
				Namespaces: &gatewayv1.RouteNamespaces{From: new(gatewayv1.NamespacesFromSelector), Selector: invalid},
			}
		}
		spec = set
	case "HTTPRoute":
		spec = closedRules(o, served, wide, widen.HTTP, coversPath)
	case "GRPCRoute":
		spec = closedRules(o, served, wide, widen.GRPC, func(old, _ gatewayv1.GRPCRouteMatch) bool { return old.Method == nil && old.Headers == nil })
	case "TLSRoute", "TCPRoute":
		route := matchesOf[struct{}](o)
		route.Rules = []closedRule[struct{}]{{BackendRefs: []fields{{"group": closedGroup, "kind": "Held", "name": "held", "weight": 1}}}}
		spec = route
	}
	if spec == nil {
		return nil
	}
	created := metadataOf(o).CreationTimestamp
	if served != nil { // it must win ties
		created.Time = created.Add(time.Second)
	}
	id := placeholderID(o.id)
	out := newObject(o.kind, &metav1.ObjectMeta{Namespace: o.Namespace, Name: id[strings.LastIndex(id, "/")+1:]})
	out.setDocument(gatewayVersion, fields{"creationTimestamp": created, "labels": fields{labelManagedBy: component}},
		fields{"spec": decode[any](encode(spec))}) // with sorted keys
	return out
}

// closedSpec has only the fields of a route that select requests, and those that make them fail.
type closedSpec[Match any] struct {
	ParentRefs []gatewayv1.ParentReference `json:"parentRefs"`
	Hostnames  []string                    `json:"hostnames,omitempty"`
	Rules      []closedRule[Match]         `json:"rules"`
}

type closedRule[Match any] struct {
	Matches     []Match  `json:"matches,omitempty"`
	Filters     []fields `json:"filters,omitempty"`
	BackendRefs []fields `json:"backendRefs,omitempty"`
}

// matchesOf reads a route, and gives each rule without matches one for all requests.
func matchesOf[Match any](o *object) closedSpec[Match] {
	spec := decode[struct{ Spec closedSpec[Match] }](o.document).Spec
	for i, rule := range spec.Rules {
		if len(rule.Matches) == 0 {
			spec.Rules[i].Matches = make([]Match, 1)
		}
	}
	return spec
}

// closedRules returns a spec that refuses the requests of a route, or nil. It leaves out the matches that
// the served version covers.
func closedRules[Match any](o, served *object, wide bool, widened func(*Match) *Match, covers func(old, m Match) bool) any {
	spec := matchesOf[Match](o)
	var kept []Match
	if served != nil {
		if old := matchesOf[Match](served); reflect.DeepEqual(old.ParentRefs, spec.ParentRefs) && slices.Equal(old.Hostnames, spec.Hostnames) {
			for _, rule := range old.Rules {
				kept = append(kept, rule.Matches...)
			}
		}
	}
	// An unresolved filter makes requests fail, and the nodes treat its rule as protected.
	filters := []fields{{"type": "ExtensionRef", "extensionRef": fields{"group": closedGroup, "kind": "Held", "name": "held"}}}
	var rules []closedRule[Match]
	for _, rule := range spec.Rules {
		matches := slices.DeleteFunc(rule.Matches, func(m Match) bool {
			return slices.ContainsFunc(kept, func(old Match) bool { return reflect.DeepEqual(old, m) || covers(old, m) })
		})
		for i := 0; wide && i < len(matches); i++ {
			matches[i] = *widened(&matches[i])
		}
		if len(matches) > 0 {
			rules = append(rules, closedRule[Match]{Matches: matches, Filters: filters})
		}
	}
	if spec.Rules = rules; rules == nil {
		return nil
	}
	return spec
}

// coversPath reports whether old is only a path prefix, which includes the path of m.
func coversPath(old, m gatewayv1.HTTPRouteMatch) bool {
	outer, inner := ptr.Deref(old.Path, gatewayv1.HTTPPathMatch{}), ptr.Deref(m.Path, gatewayv1.HTTPPathMatch{})
	path := ptr.Deref(inner.Value, "") + "/"
	if ptr.Deref(inner.Type, "") == gatewayv1.PathMatchRegularExpression {
		path = "/"
	}
	return old.Method == nil && len(old.Headers)+len(old.QueryParams) == 0 &&
		ptr.Deref(outer.Type, gatewayv1.PathMatchPathPrefix) == gatewayv1.PathMatchPathPrefix &&
		strings.HasPrefix(path, strings.TrimSuffix(ptr.Deref(outer.Value, ""), "/")+"/")
}
