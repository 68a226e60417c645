package gateway

import (
	"strings"

	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// target is the object that a reference names.
type target struct{ group, kind, namespace, name string }

func (t target) id() string { return wire.DocumentID(t.kind, t.namespace, t.name) }

// is reports whether the target has a kind of the core API group.
func (t target) is(kind string) bool { return t.group == "" && t.kind == kind }

// qualifiedKind returns "Kind" or "Kind.group", as kubectl does.
func (t target) qualifiedKind() string { return strings.TrimSuffix(t.kind+"."+t.group, ".") }

// hasValidName reports whether the name can be that of a Service or Secret. The schema allows any
// string, and a slash would reach into another namespace without a grant.
func (t target) hasValidName() bool {
	return kinds.IsPrintable(t.name) && !strings.Contains(t.name, "/")
}

// referrer is the document that holds a reference.
type referrer struct{ kind, namespace string }

// resolve applies the defaults of a reference.
func (r referrer) resolve(
	group *gatewayv1.Group, kind gatewayv1.Kind, namespace *gatewayv1.Namespace, name gatewayv1.ObjectName,
) target {
	return target{
		string(ptr.Deref(group, "")), string(kind), string(ptr.Deref(namespace, gatewayv1.Namespace(r.namespace))), string(name),
	}
}

// grant permits references to one object, or to all of a kind if the name is empty.
type grant struct {
	from referrer
	to   target
}

func (b *builder) addReferenceGrant(_ string, g *gatewayv1.ReferenceGrant) {
	for _, from := range g.Spec.From {
		if kind, _ := kinds.Lookup(string(from.Kind)); kind.Group != string(from.Group) {
			continue
		}
		for _, to := range g.Spec.To {
			b.grants[grant{
				referrer{string(from.Kind), string(from.Namespace)},
				target{string(to.Group), string(to.Kind), g.Namespace, string(ptr.Deref(to.Name, ""))},
			}] = true
		}
	}
}

// checkGrant returns a failure for a reference to another namespace that no ReferenceGrant permits.
func (b *builder) checkGrant(from referrer, to target) *failure {
	all := to
	all.name = ""
	if from.namespace == to.namespace || b.grants[grant{from, to}] || b.grants[grant{from, all}] {
		return nil
	}
	return failuref(gatewayv1.RouteReasonRefNotPermitted,
		"%s is in another namespace; add a ReferenceGrant in namespace %s that allows references from kind %s in namespace %s",
		to.id(), to.namespace, from.kind, from.namespace)
}
