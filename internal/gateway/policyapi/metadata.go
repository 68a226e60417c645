package policyapi

// MetadataNamespace is the key in the filter_metadata of an Envoy route that describes its policies.
const MetadataNamespace = "ecp.policy"

// Keys in [MetadataNamespace].
const (
	// MetadataPolicies lists the IDs of the effective policies, such as "SecurityPolicy/default/shop".
	MetadataPolicies = "policies"
	// MetadataFeatures maps the name of each effective feature to an object with the keys
	// [MetadataPolicy] and [MetadataSummary].
	MetadataFeatures = "features"
	// MetadataUnavailable is true on the route that refuses requests on connections without the filters.
	MetadataUnavailable = "unavailable"
	// MetadataInvalid is the error message on the route that answers 500 for an invalid policy.
	MetadataInvalid = "invalid"
)

// Keys of an entry in [MetadataFeatures].
const (
	// MetadataPolicy is the ID of the policy that configures the feature.
	MetadataPolicy = "policy"
	// MetadataSummary says what the feature requires or does, such as "a client address in 10.0.0.0/8".
	MetadataSummary = "summary"
	// MetadataSecrets lists the secrets with the feature's passwords or API keys, if it has any.
	MetadataSecrets = "secrets"
	// MetadataOnlyTokens is true for authorization rules that check tokens, but no addresses.
	MetadataOnlyTokens = "only_tokens"
)

// Names of the features that can refuse a request. Other features also have names in snake case.
const (
	FeatureBasicAuth     = "basic_auth"
	FeatureAPIKey        = "api_key"
	FeatureJWT           = "jwt"
	FeatureOIDC          = "oidc"
	FeatureExtAuth       = "ext_auth"
	FeatureAuthorization = "authorization"
	FeatureCORS          = "cors"
	FeatureRateLimit     = "rate_limit"
	FeatureBodyLimit     = "body_limit"
)

// FeatureErrorPages is the name of the feature that replaces responses.
const FeatureErrorPages = "response_override"

// Keys of the filter state in which a filter chain records its HTTP filters, and on which routes match.
const (
	PolicyFiltersState = "ecp.policies"
	RawFiltersState    = "ecp.filters"
)

// UpgradeState is the key of the filter state that says whether a connection's Envoy holds back a client's
// bytes until the backend has agreed to an upgrade.
const UpgradeState = "ecp.upgrades"

// AnnotationInvalid marks the stub that the Kubernetes controller sends in place of a refused access
// policy. Its value is the reason. The translator treats such a policy as invalid.
const AnnotationInvalid = "ecp.internal/invalid"
