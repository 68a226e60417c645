package gateway

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
)

// addListenerSet appends the listeners of a ListenerSet to those of its Gateway.
func (b *builder) addListenerSet(id string, object *gatewayv1.ListenerSet) {
	p := &parent{referrer: referrer{"ListenerSet", object.Namespace}, identity: b.identify(id), order: len(b.parents), created: created(object)}
	p.converted = object.Labels[kinds.LabelConverted] == "true"
	p.site = object.Labels[wire.LabelExpose]
	b.parents[id], b.status[id] = p, p.listenerSetStatus
	var f *failure
	if p.gateway, f = b.admitListenerSet(p, object.Spec.ParentRef); f != nil {
		b.fail(&p.conditions, accepted, specOf(p.id).field("parentRef"), f)
		return
	}
	listeners := make([]gatewayv1.Listener, len(object.Spec.Listeners))
	for i, entry := range object.Spec.Listeners {
		listeners[i] = gatewayv1.Listener(entry)
	}
	b.addListeners(p, listeners)
}

// admitListenerSet returns the Gateway that a ListenerSet may attach to.
func (b *builder) admitListenerSet(set *parent, ref gatewayv1.ParentGatewayReference) (*gateway, *failure) {
	to := set.resolve(ref.Group, ptr.Deref(ref.Kind, "Gateway"), ref.Namespace, ref.Name)
	p := b.parents[to.id()]
	switch {
	case to.group != gatewayv1.GroupName || to.kind != "Gateway":
		return nil, failuref(gatewayv1.ListenerSetReasonInvalid, "the parent must be a Gateway, not a %s", to.qualifiedKind())
	case p == nil:
		return nil, failuref(gatewayv1.ListenerSetReasonParentNotAccepted, "%s is not in the fleet", to.id())
	case !b.selects(p.gateway.listenerSets, set.namespace):
		return nil, failuref(gatewayv1.ListenerSetReasonNotAllowed,
			"%s does not allow ListenerSets from namespace %s; set its spec.allowedListeners.namespaces.from", p.id, set.namespace)
	case p.gateway.rejected:
		return nil, failuref(gatewayv1.ListenerSetReasonParentNotAccepted, "%s is not accepted", p.id)
	}
	return p.gateway, nil
}

func (p *parent) listenerSetStatus() any {
	c := slices.Clone(p.conditions)
	if x := c.find(accepted); c.failed(accepted) {
		c.set(programmed, metav1.ConditionFalse, x.Reason, x.Message)
	}
	out := gatewayv1.ListenerSetStatus{Conditions: c.complete(accepted, programmed)}
	for _, l := range p.listeners {
		out.Listeners = append(out.Listeners, gatewayv1.ListenerEntryStatus(l.status()))
	}
	return out
}
