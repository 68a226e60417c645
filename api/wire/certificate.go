package wire

import "time"

// Directories of Let's Encrypt, for production and for tries.
const (
	LetsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	LetsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// Issuer is an authority from which a tenant gets certificates.
type Issuer struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	// Directory is the URL of the authority's ACME directory.
	Directory   string `json:"directory"`
	Email       string `json:"email,omitempty"`
	AcceptTerms bool   `json:"accept_terms"`
	// CA is the authority that signs the directory's own certificate, in PEM; absent: those of the system.
	CA  string           `json:"ca,omitempty"`
	EAB *ExternalAccount `json:"eab,omitempty"`
	// DNS is absent if names are proved over HTTP.
	DNS *DNSProof `json:"dns,omitempty"`
	// Local is set for a CA that the cluster runs itself. Such an issuer has no ACME settings.
	Local *LocalCA `json:"local,omitempty"`
	// Thumbprint is that of the tenant's account key, which all its issuers share. Proxies answer challenges with it.
	Thumbprint string    `json:"thumbprint"`
	Index      uint64    `json:"index"`
	At         time.Time `json:"at"`
	By         string    `json:"by"`
}

// LocalCA is a CA that the cluster runs itself, for names that no public CA would certify.
type LocalCA struct {
	// Domains are the only domains, with their subdomains, for which clients accept the CA.
	Domains []string `json:"domains"`
	// Root is the certificate that clients must trust, in PEM.
	Root    string    `json:"root"`
	Expires time.Time `json:"expires"`
}

// LocalCAPut creates a local CA. Repeating it keeps the CA, and other domains are refused.
type LocalCAPut struct {
	Domains []string `json:"domains"`
}

// ExternalAccount is an account that the authority knows already.
type ExternalAccount struct {
	KID string `json:"kid"`
	// Key is base64url. No answer has it. In a PUT it may be absent if the issuer has the account already.
	Key string `json:"key,omitempty"`
}

// IssuerPut is the body of a PUT of an issuer.
type IssuerPut struct {
	// Directory is the first one that the nodes allow if it is absent: LetsEncrypt, unless they have --acme-directories.
	Directory string `json:"directory,omitempty"`
	Email     string `json:"email,omitempty"`
	// AcceptTerms must be true, except for a local CA: the authority's terms of service hold for its certificates.
	AcceptTerms bool             `json:"accept_terms"`
	CA          string           `json:"ca,omitempty"`
	EAB         *ExternalAccount `json:"eab,omitempty"`
	DNS         *DNSProof        `json:"dns,omitempty"`
	// Local makes the issuer a local CA, and excludes all other fields.
	Local *LocalCAPut `json:"local,omitempty"`
}

// DNSProof says how names are proved in the DNS (dns-01), which certificates for wildcards need.
// Exactly one of RFC2136, Webhook and Cloudflare is set.
type DNSProof struct {
	RFC2136    *DNSUpdates    `json:"rfc2136,omitempty"`
	Webhook    *DNSWebhook    `json:"webhook,omitempty"`
	Cloudflare *DNSCloudflare `json:"cloudflare,omitempty"`
	// Wait is how long all servers of the zone need to get a record, at most "3m"; default: "1m".
	Wait string `json:"wait,omitempty"`
	// Resolver is the host and port of the DNS server that knows the CNAMEs of _acme-challenge; absent: that of the nodes.
	Resolver string `json:"resolver,omitempty"`
}

// DNSUpdates names a DNS server that takes updates (RFC 2136).
type DNSUpdates struct {
	// Server is its host, with a port if that is not 53.
	Server string `json:"server"`
	// Key is the name of the key that signs the updates (TSIG).
	Key string `json:"key"`
	// Algorithm is "hmac-sha256" if it is absent, "hmac-sha384" or "hmac-sha512".
	Algorithm string `json:"algorithm,omitempty"`
	// Secret is base64. No answer has it. In a PUT it may be absent if the issuer has it already, for the same server and key.
	Secret string `json:"secret,omitempty"`
	// Zone is what the server says if it is absent.
	Zone string `json:"zone,omitempty"`
}

// DNSWebhook names a program that writes the records. It gets them as lego's provider "httpreq" sends them.
type DNSWebhook struct {
	// URL is where /present and /cleanup are.
	URL  string `json:"url"`
	User string `json:"user,omitempty"`
	// Password is in no answer. In a PUT it may be absent if the issuer has it already, for the same URL and user.
	Password string `json:"password,omitempty"`
}

// DNSCloudflare writes the records through Cloudflare's API.
type DNSCloudflare struct {
	// Token is an API token. No response contains it. A PUT may omit it if the issuer already has one.
	Token string `json:"token,omitempty"`
	// Zone is the zone's name. If it is absent, Cloudflare is asked for the zone of each record.
	Zone string `json:"zone,omitempty"`
}

// IssuerWritten answers a PUT of an issuer.
type IssuerWritten struct {
	Name      string `json:"name"`
	Tenant    string `json:"tenant"`
	Index     uint64 `json:"index"`
	Unchanged bool   `json:"unchanged,omitempty"`
}

// KeyRotation is the optional body of a request to rotate a tenant's account key.
type KeyRotation struct {
	// EAB is a new external account binding for the issuer that the query names.
	EAB *ExternalAccount `json:"eab,omitempty"`
}

// KeyRotated answers the rotation of a tenant's account key.
type KeyRotated struct {
	Thumbprint string `json:"thumbprint"`
	Index      uint64 `json:"index"`
	// Fleets have the route with the new thumbprint.
	Fleets []RouteRevision `json:"fleets"`
	// Warnings name the fleets that still have the old route, and the CAs that have not registered
	// the new key or deactivated the old one.
	Warnings []FieldError `json:"warnings,omitempty"`
}

// RouteRevision is the newest revision of a fleet that answers challenges.
type RouteRevision struct {
	Fleet    string `json:"fleet"`
	Revision uint64 `json:"revision"`
}

// States of a CertificateStatus.
const (
	CertificateOrdering = "ordering"
	CertificateValid    = "valid"
	CertificateFailing  = "failing"
)

// Values of [CertificateStatus.Reason].
const (
	// CertificateNoChallengeRoute means that no attempt is made, because no proxy would answer the CA.
	CertificateNoChallengeRoute = "no_challenge_route"
	// CertificateDNS means that the CA has not found the response to its challenge under a name.
	CertificateDNS         = "dns"
	CertificateRefused     = "refused"
	CertificateRateLimited = "rate_limited"
	// CertificateError is any other failure, such as an outage of the CA or of the DNS provider.
	CertificateError = "error"
)

// ManagedCertificate is a certificate that the control plane orders and renews. It is the secret of the same name.
type ManagedCertificate struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	// Names are the DNS names that it is for.
	Names   []string `json:"names"`
	Issuer  string   `json:"issuer"`
	Profile string   `json:"profile,omitempty"`
	// Fleets are the only ones that may use the secret; absent: all of the tenant.
	Fleets []string          `json:"fleets,omitempty"`
	Index  uint64            `json:"index"`
	At     time.Time         `json:"at"`
	By     string            `json:"by"`
	Status CertificateStatus `json:"status"`
	// FollowsSite means that it was ordered for a site, and is renewed only while it is in service.
	FollowsSite bool `json:"follows_site,omitempty"`
}

// CertificateStatus is how far the control plane is with a certificate.
type CertificateStatus struct {
	// State is CertificateValid if the secret has a certificate of an authority that holds now and has all names. Else it
	// is CertificateFailing if the last attempt has failed, or CertificateOrdering.
	State string `json:"state"`
	// Expires is when the authority's certificate in the secret expires, absent without one.
	Expires *time.Time `json:"expires,omitempty"`
	// Renews is when the next one is ordered, absent until a certificate is valid.
	Renews *time.Time `json:"renews,omitempty"`
	// Retries is the earliest time of the next attempt after a failure. It is absent if a client has
	// just requested one.
	Retries *time.Time `json:"retries,omitempty"`
	// Reason and Detail say why there is no certificate yet, or no new one. Reason is a stable code.
	Reason string `json:"reason,omitempty"`
	Detail string `json:"detail,omitempty"`
}

// ManagedCertificatePut is the body of a PUT of a certificate.
type ManagedCertificatePut struct {
	Names []string `json:"names"`
	// Issuer defaults to the local CA that covers the names of a new certificate, or else to the
	// tenant's only ACME issuer.
	Issuer string `json:"issuer,omitempty"`
	// Profile is one of the authority's, such as "shortlived".
	Profile string `json:"profile,omitempty"`
	// Fleets restricts the secret to these fleets immediately; ["*"] lifts the restriction. If it is
	// empty, the current restriction is kept.
	Fleets []string `json:"fleets,omitempty"`
}

// ManagedCertificateWritten answers a PUT of a certificate, and the order to renew it now.
type ManagedCertificateWritten struct {
	Name      string `json:"name"`
	Tenant    string `json:"tenant"`
	Index     uint64 `json:"index"`
	Unchanged bool   `json:"unchanged,omitempty"`
	// Notices name the fleets that reference the secret but may not use it. The pointer keeps this
	// type comparable.
	Notices *[]FieldError `json:"notices,omitempty"`
}
