package policyapi

// LabelExposePolicy marks the policies of a site that `ecpctl expose` manages, and the Backends that
// they need. Pruning spares them.
const LabelExposePolicy = "ecp.internal/expose-policy"

// AnnotationProxyHeaders makes a route send X-Real-IP and X-Forwarded-Host if its value is "set". Other
// implementations ignore its prefix, and a site's filter then only removes those headers.
const AnnotationProxyHeaders = "expose.ecp.internal/proxy-headers"

// MaxBufferedSiteBytes is the largest `--max-body` with which proxies buffer a site's chunked
// HTTP/1.1 uploads to add Content-Length. With a larger one, those uploads are streamed without it.
const MaxBufferedSiteBytes = 16 << 20

// The names of the rules that `ecpctl expose` adds for --path, for --public alone, and for the headers
// of a prefix alone, start with these.
const (
	ExposePathRule   = "expose-path-"
	ExposePublicRule = "expose-public-"
	ExposeHeaderRule = "expose-header-"
)

// ExposeRedirectRule starts the names of the rules for the redirects of `ecpctl expose --respond`.
const ExposeRedirectRule = "expose-redirect-"

// ExposeResponseRule starts the names of the rules for its other responses.
const ExposeResponseRule = "expose-respond-"

// SiteClaimRulePrefix starts the names of the authorization rules that `ecpctl expose --oidc-allow` writes.
const SiteClaimRulePrefix = "expose-claim-"
