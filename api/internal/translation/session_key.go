package translation

import (
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// SessionKeys returns the sorted names of the HMAC secrets that the fleet's OIDC policies use.
func (p *Plan) SessionKeys(fleet string) (names []string) {
	prefix := policyapi.SessionKeyPrefix(fleet)
	for _, res := range p.after.resources() {
		for _, ref := range res.GetReferences() {
			if ref.GetKind() == fsmpb.Reference_SECRET && strings.HasPrefix(ref.GetName(), prefix) {
				names = append(names, ref.GetName())
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
