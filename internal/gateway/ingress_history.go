package gateway

import (
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
)

// IngressHistory says which namespaces own the hosts of Ingresses. The zero value is that of a new
// fleet. It is immutable.
//
// A revision records only the names that namespaces share. Repeating its translation finds the others.
type IngressHistory struct {
	// owners is keyed by the ID of a Gateway, and then by name.
	owners map[string]map[string]ingress.Owner
	// replay is [ingress.History.Replay].
	replay bool
}

// IngressHistory returns the history for the translation of the next revision. The result may be nil.
func (r *Result) IngressHistory() IngressHistory {
	if r == nil {
		return IngressHistory{}
	}
	return r.history
}

// ownersOn returns the owners on a Gateway, for a history that is still being built.
func (h *IngressHistory) ownersOn(gatewayID string) map[string]ingress.Owner {
	if h.owners == nil {
		h.owners = map[string]map[string]ingress.Owner{}
	}
	if h.owners[gatewayID] == nil {
		h.owners[gatewayID] = map[string]ingress.Owner{}
	}
	return h.owners[gatewayID]
}

// stored returns the form that a revision records.
func (h IngressHistory) stored() (all []*fsmpb.TranslationInputs_IngressOwner) {
	for _, gatewayID := range sortedKeys(h.owners) {
		shared := map[string]string{}
		for name, owner := range h.owners[gatewayID] {
			if owner.Shared {
				shared[name] = owner.Namespace
			}
		}
		for _, name := range sortedKeys(shared) {
			all = append(all, &fsmpb.TranslationInputs_IngressOwner{Gateway: gatewayID, Name: name, Namespace: shared[name]})
		}
	}
	return all
}

// replayOwners returns the history with which a stored translation is repeated.
func replayOwners(recorded []*fsmpb.TranslationInputs_IngressOwner) IngressHistory {
	h := IngressHistory{replay: true}
	for _, o := range recorded {
		h.ownersOn(o.GetGateway())[o.GetName()] = ingress.Owner{Namespace: o.GetNamespace(), Shared: true}
	}
	return h
}

// consult returns the history for the conversion of an expansion, which remembers the answers.
func (x *expansion) consult(h IngressHistory) ingress.History {
	x.earlierOwners, x.replay = map[string]string{}, h.replay
	return ingress.History{Replay: h.replay, Owner: func(name string) string {
		x.earlierOwners[name] = h.owners[x.gatewayID][name].Namespace
		return x.earlierOwners[name]
	}}
}

// keepsOwners reports whether a history leads to the owners that an expansion has. It does if it gives
// the same answers as before, or if it has those owners already.
func (x *expansion) keepsOwners(h IngressHistory) bool {
	sameAnswers, sameOwners := h.replay == x.replay, true
	for name, was := range x.earlierOwners {
		now := h.owners[x.gatewayID][name].Namespace
		sameAnswers = sameAnswers && now == was
		sameOwners = sameOwners && now == x.owners[name].Namespace
	}
	return sameAnswers || sameOwners
}
