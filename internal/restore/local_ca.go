package restore

import (
	"bytes"

	"github.com/org/envoy-control-plane/fsm"
)

// LostCAs lists the local CAs that a restore destroys, as TENANT/ISSUER. Unlike other state, such a CA
// cannot be created again: its successor has another root, which no client trusts.
func LostCAs(current, backup *fsm.State) (lost []string) {
	for tenant := range current.Tenants("") {
		for issuer := range current.Issuers(tenant.GetName(), "") {
			ca := issuer.GetSpec().GetLocal()
			saved, _ := backup.Issuer(tenant.GetName(), issuer.GetName())
			if ca != nil && !bytes.Equal(ca.GetRoot(), saved.GetSpec().GetLocal().GetRoot()) {
				lost = append(lost, tenant.GetName()+"/"+issuer.GetName())
			}
		}
	}
	return lost
}
