package gateway

import (
	"cmp"
	"maps"
	"slices"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/ingress"
)

// IngressHistory says in which order Ingresses have begun to use their hosts. The zero value is that of
// a new fleet. It is immutable.
//
// A revision records only the rounds above 0. One from a release without them is therefore repeated in
// order of age, as that release has served it.
type IngressHistory struct {
	// claims is keyed by the ID of a Gateway.
	claims map[string]ingress.Claims
	// final is [ingress.History.Final].
	final bool
}

// IngressHistory returns the history for the translation of the next revision. The result may be nil.
func (r *Result) IngressHistory() IngressHistory {
	if r == nil {
		return IngressHistory{}
	}
	return r.history
}

func (h IngressHistory) of(g *gateway) ingress.History {
	return ingress.History{Claims: h.claims[g.id], Final: h.final}
}

// claimsOf returns the claims on a Gateway, for a history that is still being built.
func (h *IngressHistory) claimsOf(gatewayID string) ingress.Claims {
	if h.claims == nil {
		h.claims = map[string]ingress.Claims{}
	}
	if h.claims[gatewayID] == nil {
		h.claims[gatewayID] = ingress.Claims{}
	}
	return h.claims[gatewayID]
}

// arrivals returns the stored form.
func (h IngressHistory) arrivals() (all []*fsmpb.TranslationInputs_Arrival) {
	for gateway, claims := range h.claims {
		for host, list := range claims {
			for _, c := range list {
				if c.Round > 0 {
					all = append(all, &fsmpb.TranslationInputs_Arrival{
						Gateway: gateway, Host: host, Namespace: c.Namespace, Name: c.Name, Round: c.Round,
					})
				}
			}
		}
	}
	slices.SortFunc(all, func(x, y *fsmpb.TranslationInputs_Arrival) int {
		return cmp.Or(cmp.Compare(x.Gateway, y.Gateway), cmp.Compare(x.Host, y.Host),
			cmp.Compare(x.Namespace, y.Namespace), cmp.Compare(x.Name, y.Name))
	})
	return all
}

// replayArrivals returns the history with which a stored translation is repeated.
func replayArrivals(recorded []*fsmpb.TranslationInputs_Arrival) IngressHistory {
	h := IngressHistory{final: true}
	for _, a := range recorded {
		claims := h.claimsOf(a.GetGateway())
		claims[a.GetHost()] = append(claims[a.GetHost()], ingress.Claim{Namespace: a.GetNamespace(), Name: a.GetName(), Round: a.GetRound()})
	}
	return h
}

// hasSameRounds reports whether the history of a builder ranks the Ingresses of an expansion as before.
func (x *expansion) hasSameRounds(b *builder, g *gateway) bool {
	return len(x.members) == 1 || maps.EqualFunc(b.earlier.of(g).Rank(x.claims), x.claims, slices.Equal)
}
