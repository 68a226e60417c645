package oidcdiscovery

import (
	"bytes"
	"encoding/json"
	"slices"
)

// Issuers returns the sorted issuers of the SecurityPolicies that do not state both their
// authorization and their token endpoint. It ignores other and malformed documents.
func Issuers(documents []json.RawMessage) (issuers []string) {
	for _, raw := range documents {
		var doc struct {
			Kind string
			Spec struct {
				OIDC struct {
					Provider struct{ Issuer, AuthorizationEndpoint, TokenEndpoint string }
				}
			}
		}
		if !bytes.Contains(raw, []byte(`"oidc"`)) || json.Unmarshal(raw, &doc) != nil || doc.Kind != "SecurityPolicy" {
			continue
		}
		if p := doc.Spec.OIDC.Provider; p.Issuer != "" && (p.AuthorizationEndpoint == "" || p.TokenEndpoint == "") {
			issuers = append(issuers, p.Issuer)
		}
	}
	slices.Sort(issuers)
	return slices.Compact(issuers)
}
