package wire

import "time"

// TimePerSite is the time that each site of a [SiteSet], up to 1,000, adds to a node's limit for the request.
const TimePerSite = 100 * time.Millisecond

// None is the only item of [SiteSet.AccessLog] or [SiteSet.TrustedProxies] that removes the setting.
const None = "none"

// SiteSet describes the sites of a fleet, as a site file does.
type SiteSet struct {
	SiteChangeOptions
	// Only limits the set to some hostnames, wildcards and :PORT names, so that several sets can share a
	// fleet. *.x covers every name below x. Such a set cannot change the settings of an existing Gateway.
	// Nil is no limit, and an empty list is an error.
	Only []string `json:"only,omitzero"`
	// Bind, AccessLog and TrustedProxies apply to the Gateways of the listed sites. Empty fields keep
	// their values.
	Bind           string   `json:"bind,omitempty"`
	AccessLog      []string `json:"access_log,omitempty"`
	TrustedProxies []string `json:"trusted_proxies,omitempty"`
	// AcceptTerms, Email and OIDCProviders are as in a [SitePatch].
	AcceptTerms   bool                    `json:"accept_terms,omitempty"`
	Email         string                  `json:"email,omitempty"`
	OIDCProviders map[string]OIDCProvider `json:"oidc_providers,omitempty"`

	Sites []SiteEntry `json:"sites"`
}

// SiteEntry has all the settings of one site in a [SiteSet]. Empty fields get their defaults. The
// settings of the Gateway and Maintenance must be empty, and keep their values.
type SiteEntry struct {
	Host string `json:"host"`
	SiteSpec
	// BasicAuth and OIDCClientSecret are as in a [SitePatch]. A site keeps its client secret if that is
	// empty.
	BasicAuth        string `json:"basic_auth,omitempty"`
	OIDCClientSecret string `json:"oidc_client_secret,omitempty"`
	// Without names the access control that the site may lose, as the flag --without does.
	Without []string `json:"without,omitempty"`
	// ExpectVersion fails the whole set unless the site has this [Site.Version], or for [VersionNone], does
	// not exist.
	ExpectVersion *string `json:"expect_version,omitempty"`
	// Delete deletes the site if it exists. Its settings must then be empty.
	Delete bool `json:"delete,omitempty"`
}

// SiteExport has the settings of a fleet's sites. Applying its set changes nothing.
type SiteExport struct {
	Tenant   string `json:"tenant"`
	Fleet    string `json:"fleet"`
	Revision uint64 `json:"revision"`
	// Set omits secrets and default values. Its sites are sorted by host.
	Set SiteSet `json:"set"`
	// Warnings name the settings that the set cannot express.
	Warnings []FieldError `json:"warnings,omitempty"`
}

// SitesChanged is the result of applying a [SiteSet], or of a dry run.
type SitesChanged struct {
	Tenant       string   `json:"tenant"`
	Fleet        string   `json:"fleet"`
	FleetCreated bool     `json:"fleet_created,omitempty"`
	Change       *Changed `json:"change"`
	// Sites has the sites that change or have notices, sorted by host. Unchanged counts the listed sites
	// that stay as they are.
	Sites     []SiteOutcome `json:"sites"`
	Unchanged int           `json:"unchanged"`
	// Gateways has the changes to the settings that sites share.
	Gateways []GatewayChange `json:"gateways,omitempty"`
	// Unlisted names the sites of `ecpctl expose` that the set omits, and that were not pruned. It has
	// none that are outside [SiteSet.Only].
	Unlisted []string `json:"unlisted,omitempty"`
	// Notices are advice about the set as a whole.
	Notices []FieldError `json:"notices,omitempty"`
}

// GatewayChange has the old and new values of Bind, AccessLog and TrustedProxies.
type GatewayChange struct {
	// Gateway is NAMESPACE/NAME.
	Gateway  string   `json:"gateway"`
	Previous SiteSpec `json:"previous"`
	Spec     SiteSpec `json:"spec"`
}

// SiteOutcome is the effect of a [SiteSet] on one site. Its other fields are as in [SiteChanged].
type SiteOutcome struct {
	Host string `json:"host"`
	// Op is OpAdded, OpUpdated or OpRemoved, or empty if the site stays as it is. A site changes without a
	// revision if only its passwords or its client secret do.
	Op                 string            `json:"op,omitempty"`
	URL                string            `json:"url,omitempty"`
	Version            string            `json:"version,omitempty"`
	Previous           *SiteSpec         `json:"previous,omitempty"`
	Spec               *SiteSpec         `json:"spec,omitempty"`
	CertificateDeleted string            `json:"certificate_deleted,omitempty"`
	Passwords          map[string]string `json:"passwords,omitempty"`
	Actions            []string          `json:"actions,omitempty"`
	Notices            []FieldError      `json:"notices,omitempty"`
}
