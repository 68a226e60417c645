//go:build full

package gateway

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// StoredClaims has the rules that earlier versions of "expose --oidc-allow" stored.
func (policies) StoredClaims() []scenario {
	const ofSite, marker = "labels: {ecp.internal/expose-policy: site}", "ecp.internal/settings"
	rules := func(provider string) []string {
		return []string{
			claimRule("expose-claim-0", provider, "email", "ann@corp.test"),
			claimRule("expose-claim-2", provider, "email_verified", "true"),
			claimRule("expose-claim-4", provider, "team", "ops"),
			claimRule("added", "expose", "email", "guest@other.test"),
		}
	}
	documents := httpGateway + claimPolicy("marked", ofSite+", "+accountSettings, rules(marker)...) +
		claimPolicy("exact", ofSite, rules("expose")...) + claimPolicy("foreign", accountSettings, rules(marker)...) +
		claimPolicy("address", ofSite, rules("expose")[0]) + claimPolicy("alone", ofSite+", "+accountSettings, rules(marker)[1])
	var calls []call
	for _, name := range []string{"marked", "exact"} {
		calls = append(calls,
			signedIn(name, `{"email": "ann@corp.test", "email_verified": true}`, "a"),
			signedIn(name, `{"team": "ops", "email_verified": "true"}`, "a"),
			signedIn(name, `{"email": "eve@other.test", "email_verified": "true"}`, "403"),
			signedIn(name, `{"email": "ann@corp.test"}`, "403"),
			signedIn(name, `{"team": "ops", "email_verified": false}`, "403"),
			signedIn(name, `{"email": "guest@other.test", "email_verified": false}`, "a"),
		)
	}
	return []scenario{{
		name: "only the rules of expose get further conditions", setup: serveJWKS, documents: documents,
		await: []call{
			calls[0], calls[len(calls)-1],
			signedIn("foreign", `{"email_verified": true}`, "a"),
			signedIn("alone", `{"email_verified": true}`, "a"),
			signedIn("address", `{"email": "ann@corp.test"}`, "a"),
		},
		calls: append(calls,
			signedIn("alone", `{"email": "ann@corp.test"}`, "403"),
			signedIn("address", `{"email": "ann@corp.test", "email_verified": true}`, "a"),
			signedIn("address", `{"email": "ann@corp.test", "email_verified": false}`, "403"),
			signedIn("address", `{"email": "Ann@corp.test", "email_verified": true}`, "403"),
		),
		// The next scenario would not prune the policies of a site.
		thenOnOldest: true,
		then: func(t *testing.T, f *fleet) {
			var ids []string
			for _, name := range []string{"marked", "exact", "address", "alone"} {
				ids = append(ids, "SecurityPolicy/default/"+name, "HTTPRoute/default/"+name)
			}
			f.change(t, wire.ChangeSet{DeleteDocuments: ids})
		},
	}}
}
