package wire

// OIDCProvider holds the endpoints from the discovery document of an OpenID Connect provider.
type OIDCProvider struct {
	AuthorizationEndpoint string `json:"authorization_endpoint"`
	TokenEndpoint         string `json:"token_endpoint"`
	EndSessionEndpoint    string `json:"end_session_endpoint,omitempty"`
	JWKSURI               string `json:"jwks_uri,omitempty"`
	// NoGroupsScope means that scopes_supported lacks "groups", so a site does not request that scope.
	NoGroupsScope bool `json:"no_groups_scope,omitempty"`
}
