package translation

import (
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway"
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

// retireSessionKeys returns the value for [gateway.Input.RetiredSessionKeys]. A policy keeps its first key
// only while its provider stays the same. Keys outlive policies, so a new policy cannot trust one either.
func (p *planner) retireSessionKeys(entries []entry) (retired []string) {
	for _, e := range entries {
		first, own := gateway.SessionKey(p.req.Fleet, e.doc.Object)
		if first == "" {
			continue
		}
		previous := ""
		if p.before != nil {
			if i, found := findEntry(p.before.entries, e.doc.ID); found {
				_, previous = gateway.SessionKey(p.req.Fleet, p.before.entries[i].doc.Object)
			}
		}
		_, exists := p.st.Secret(p.req.Tenant, first)
		_, wasRetired := slices.BinarySearch(p.recorded.GetMissingSecrets(), first)
		if !wasRetired && (own == previous || previous == "" && !exists) {
			continue
		}
		retired = append(retired, first)
		if own != previous {
			p.Notices = append(p.Notices, wire.FieldError{Detail: fmt.Sprintf(
				"%s now signs its sessions with the secret %q, so that those from an earlier provider or client end", e.doc.ID, own)})
		}
	}
	slices.Sort(retired)
	return retired
}
