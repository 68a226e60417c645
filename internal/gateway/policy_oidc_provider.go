package gateway

import (
	"cmp"
	"encoding/json"
	"maps"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/oidcdiscovery"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// OIDCProviders returns the value for [Input.OIDCProviders]. A recorded provider stays unless it has
// been discovered again: it may be down, or behind the very fleet that a change is about to repair.
func OIDCProviders(recorded *fsmpb.TranslationInputs, discovered map[string]wire.OIDCProvider) map[string]wire.OIDCProvider {
	providers := map[string]wire.OIDCProvider{}
	for _, p := range recorded.GetOidcProviders() {
		providers[p.GetIssuer()] = wire.OIDCProvider{
			AuthorizationEndpoint: p.GetAuthorizationEndpoint(), TokenEndpoint: p.GetTokenEndpoint(),
			EndSessionEndpoint: p.GetEndSessionEndpoint(), JWKSURI: p.GetJwksUri(),
		}
	}
	maps.Copy(providers, discovered)
	return providers
}

// neededProviders returns the providers to record. Policies that are invalid or have no target count
// too, so that they can be repaired without another discovery.
func neededProviders(in Input) (out []*fsmpb.TranslationInputs_OIDCProvider) {
	var policies []json.RawMessage
	for _, doc := range in.Documents {
		if strings.HasPrefix(doc.ID, "SecurityPolicy/") {
			policies = append(policies, doc.JSON)
		}
	}
	for _, issuer := range oidcdiscovery.Issuers(policies) {
		if p, ok := in.OIDCProviders[issuer]; ok {
			out = append(out, &fsmpb.TranslationInputs_OIDCProvider{
				Issuer: issuer, AuthorizationEndpoint: p.AuthorizationEndpoint, TokenEndpoint: p.TokenEndpoint,
				EndSessionEndpoint: p.EndSessionEndpoint, JwksUri: p.JWKSURI,
			})
		}
	}
	return out
}

// oidcProvider returns a provider's endpoints, and the server that Envoy asks for tokens. Endpoints in
// the policy override discovered ones.
func (b *builder) oidcProvider(p *policy, spec *policyapi.OIDCProvider) (wire.OIDCProvider, *backend) {
	at := specOf(p.id).field("oidc.provider")
	var endpoints wire.OIDCProvider
	if spec.AuthorizationEndpoint == "" || spec.TokenEndpoint == "" {
		var discovered bool
		if endpoints, discovered = b.oidcProviders[spec.Issuer]; !discovered {
			b.rejectField(p, at.field("issuer"), "the endpoints of this provider have not been discovered; apply the "+
				"policy from a machine that can reach the provider over HTTPS, or set authorizationEndpoint and tokenEndpoint")
			return endpoints, nil
		}
	}
	for _, e := range []struct {
		field, stated string
		url           *string
	}{
		{"authorizationEndpoint", spec.AuthorizationEndpoint, &endpoints.AuthorizationEndpoint},
		{"tokenEndpoint", spec.TokenEndpoint, &endpoints.TokenEndpoint},
		{"endSessionEndpoint", spec.EndSessionEndpoint, &endpoints.EndSessionEndpoint},
	} {
		*e.url = cmp.Or(e.stated, *e.url)
		if err := oidcdiscovery.CheckURL(*e.url); err != nil && *e.url != "" {
			b.rejectField(p, at.field(e.field), "the endpoint %v", err)
			return endpoints, nil
		}
	}
	if !isEnvoyURL(endpoints.AuthorizationEndpoint) { // Envoy does not parse the other endpoints
		b.rejectField(p, at.field("authorizationEndpoint"), "Envoy rejects %q: a hostname can have only letters, digits, dots "+
			"and hyphens, and a port must be at most 65535", shorten(endpoints.AuthorizationEndpoint))
	}
	if strings.HasPrefix(endpoints.AuthorizationEndpoint, "http:") {
		b.advise(Warning, at.field("authorizationEndpoint"), "the sign-in page does not use HTTPS, so others on the network can read passwords")
	}
	if len(spec.BackendRefs) > 0 {
		at = at.item("backendRefs", 0)
	} else {
		at = at.field("tokenEndpoint")
	}
	be, f := b.resolveServer(p.referrer, at, spec.BackendRefs, endpoints.TokenEndpoint, false)
	if f != nil {
		b.reject(p, at, f)
	}
	return endpoints, be
}
