package policyapi

// SecurityPolicySpec says who may send requests to its targets.
type SecurityPolicySpec struct {
	Targets

	MergeType     string         `json:"mergeType,omitzero"` // StrategicMerge or JSONMerge
	BasicAuth     *BasicAuth     `json:"basicAuth,omitzero"`
	APIKeyAuth    *APIKeyAuth    `json:"apiKeyAuth,omitzero"`
	JWT           *JWT           `json:"jwt,omitzero"`
	OIDC          *OIDC          `json:"oidc,omitzero"`
	ExtAuth       *ExtAuth       `json:"extAuth,omitzero"`
	Authorization *Authorization `json:"authorization,omitzero"`
	CORS          *CORS          `json:"cors,omitzero"`
}

// BasicAuth requires a password from the key ".htpasswd" of a Secret.
type BasicAuth struct {
	Users                 SecretRef `json:"users"`
	ForwardUsernameHeader string    `json:"forwardUsernameHeader,omitzero"`
}

// APIKeyAuth requires an API key. Each key of the Secrets is a client's name.
type APIKeyAuth struct {
	CredentialRefs        []SecretRef    `json:"credentialRefs"`
	ExtractFrom           []APIKeySource `json:"extractFrom"`
	ForwardClientIDHeader string         `json:"forwardClientIDHeader,omitzero"`
	Sanitize              bool           `json:"sanitize,omitzero"`
}

// APIKeySource says where a request has its API key. Exactly one field is set.
type APIKeySource struct {
	Headers []string `json:"headers,omitzero"`
	Params  []string `json:"params,omitzero"`
	Cookies []string `json:"cookies,omitzero"`
}

// JWT requires a token from one of the providers.
type JWT struct {
	Optional  bool          `json:"optional,omitzero"`
	Providers []JWTProvider `json:"providers"`
}

// JWTProvider is an issuer of tokens.
type JWTProvider struct {
	Name           string          `json:"name"`
	Issuer         string          `json:"issuer,omitzero"`
	Audiences      []string        `json:"audiences,omitzero"`
	RemoteJWKS     RemoteJWKS      `json:"remoteJWKS"`
	ClaimToHeaders []ClaimToHeader `json:"claimToHeaders,omitzero"`
	ExtractFrom    *JWTSource      `json:"extractFrom,omitzero"`
}

// RemoteJWKS says where proxies fetch a provider's public keys.
type RemoteJWKS struct {
	URI           string       `json:"uri"`
	BackendRefs   []BackendRef `json:"backendRefs,omitzero"` // at most one
	CacheDuration Duration     `json:"cacheDuration,omitzero"`
}

// ClaimToHeader copies a claim to a request header.
type ClaimToHeader struct {
	Header string `json:"header"`
	Claim  string `json:"claim"`
}

// JWTSource says where a request has its token.
type JWTSource struct {
	Headers []JWTHeader `json:"headers,omitzero"`
	Cookies []string    `json:"cookies,omitzero"`
	Params  []string    `json:"params,omitzero"`
}

// JWTHeader is a header that has a token after a prefix.
type JWTHeader struct {
	Name        string `json:"name"`
	ValuePrefix string `json:"valuePrefix,omitzero"`
}

// OIDC signs users in with an OpenID Connect provider.
type OIDC struct {
	Provider               OIDCProvider     `json:"provider"`
	ClientID               string           `json:"clientID,omitzero"` // excludes ClientIDRef
	ClientIDRef            *SecretRef       `json:"clientIDRef,omitzero"`
	ClientSecret           SecretRef        `json:"clientSecret"`
	Scopes                 []string         `json:"scopes,omitzero"`
	RedirectURL            string           `json:"redirectURL,omitzero"`
	LogoutPath             string           `json:"logoutPath,omitzero"`
	ForwardAccessToken     bool             `json:"forwardAccessToken,omitzero"`
	PassThroughAuthHeader  bool             `json:"passThroughAuthHeader,omitzero"`
	RefreshToken           *bool            `json:"refreshToken,omitzero"` // true by default
	DefaultTokenTTL        Duration         `json:"defaultTokenTTL,omitzero"`
	DefaultRefreshTokenTTL Duration         `json:"defaultRefreshTokenTTL,omitzero"`
	CookieNames            *OIDCCookieNames `json:"cookieNames,omitzero"`
	CookieDomain           string           `json:"cookieDomain,omitzero"`
}

// OIDCProvider is an OpenID Connect provider. Omitted endpoints are discovered.
type OIDCProvider struct {
	Issuer                string       `json:"issuer"`
	AuthorizationEndpoint string       `json:"authorizationEndpoint,omitzero"`
	TokenEndpoint         string       `json:"tokenEndpoint,omitzero"`
	EndSessionEndpoint    string       `json:"endSessionEndpoint,omitzero"`
	BackendRefs           []BackendRef `json:"backendRefs,omitzero"` // at most one
}

// OIDCCookieNames replaces the generated names of cookies.
type OIDCCookieNames struct {
	AccessToken string `json:"accessToken,omitzero"`
	IDToken     string `json:"idToken,omitzero"`
}

// ExtAuth asks a server about each request. Exactly one of HTTP and GRPC is set.
type ExtAuth struct {
	HTTP             *HTTPExtAuth `json:"http,omitzero"`
	GRPC             *GRPCExtAuth `json:"grpc,omitzero"`
	HeadersToExtAuth []string     `json:"headersToExtAuth,omitzero"`
	FailOpen         bool         `json:"failOpen,omitzero"`
	Timeout          Duration     `json:"timeout,omitzero"`

	ContextExtensions []ContextExtension `json:"contextExtensions,omitzero"`
}

// ContextExtension is a value that a gRPC authorization server gets with each check.
type ContextExtension struct {
	Name  string `json:"name"`
	Type  string `json:"type,omitzero"` // Value
	Value string `json:"value"`
}

// HTTPExtAuth is an authorization server that speaks HTTP.
type HTTPExtAuth struct {
	BackendRefs      []BackendRef `json:"backendRefs"` // exactly one, which may follow [SettingsMarker]
	Path             string       `json:"path,omitzero"`
	HeadersToBackend []string     `json:"headersToBackend,omitzero"`
}

// GRPCExtAuth is an authorization server that implements Envoy's gRPC service.
type GRPCExtAuth struct {
	BackendRefs []BackendRef `json:"backendRefs"` // exactly one
}

// Authorization applies the action of the first rule that matches a request.
type Authorization struct {
	DefaultAction string              `json:"defaultAction,omitzero"` // Allow or Deny; empty means Deny
	Rules         []AuthorizationRule `json:"rules,omitzero"`
}

// AuthorizationRule allows or denies the requests of a principal.
type AuthorizationRule struct {
	Name      string    `json:"name,omitzero"`
	Action    string    `json:"action"` // Allow or Deny
	Principal Principal `json:"principal"`
}

// Principal matches the requests that satisfy all of its fields.
type Principal struct {
	ClientCIDRs []string      `json:"clientCIDRs,omitzero"`
	JWT         *JWTPrincipal `json:"jwt,omitzero"`
}

// JWTPrincipal matches the tokens of a provider that have all of the claims and scopes.
type JWTPrincipal struct {
	Provider string     `json:"provider"`
	Claims   []JWTClaim `json:"claims,omitzero"`
	Scopes   []string   `json:"scopes,omitzero"`
}

// JWTClaim matches a claim that has one of the values.
type JWTClaim struct {
	Name      string   `json:"name"`
	ValueType string   `json:"valueType,omitzero"` // String or StringArray
	Values    []string `json:"values"`
}

// CORS allows cross-origin requests.
type CORS struct {
	AllowOrigins     []string `json:"allowOrigins,omitzero"`
	AllowMethods     []string `json:"allowMethods,omitzero"`
	AllowHeaders     []string `json:"allowHeaders,omitzero"`
	ExposeHeaders    []string `json:"exposeHeaders,omitzero"`
	MaxAge           Duration `json:"maxAge,omitzero"`
	AllowCredentials bool     `json:"allowCredentials,omitzero"`
}
