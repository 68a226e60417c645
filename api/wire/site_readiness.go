package wire

import "time"

// Values of [SiteReadiness.Code]. Clients must expect further ones.
const (
	// SiteLive means that proxies have accepted the site's settings, and a usable certificate if it
	// has TLS. It says nothing about the backends, or about DNS records that no CA has checked.
	SiteLive = "live"
	// SiteWaitingForProxy means that none of the fleet's proxies is connected.
	SiteWaitingForProxy = "waiting_for_proxy"
	// SiteWaitingForRollout means that the site's last change or its certificate is on its way.
	SiteWaitingForRollout = "waiting_for_rollout"
	// SiteWaitingForCertificate means that the order is in progress, or has met a temporary error.
	SiteWaitingForCertificate = "waiting_for_certificate"
	// SiteWaitingForDNS means that the CA has not found the response to its challenge under the hostname.
	SiteWaitingForDNS = "waiting_for_dns"
	// SiteRefusedByCA means that the CA refuses the hostname or the account.
	SiteRefusedByCA = "refused_by_ca"
	// SiteCertificateUnusable means that clients cannot use the certificate, and none is being ordered.
	SiteCertificateUnusable = "certificate_unusable"
	// SiteRejectedByProxies means that the proxies cannot open the site's port, or reject its certificate.
	SiteRejectedByProxies = "rejected_by_proxies"
	// SiteRolledBack means that a rollback or a revert has removed the site.
	SiteRolledBack = "rolled_back"
	// SiteReadinessUnknown means that the nodes that could confirm the site do not respond.
	SiteReadinessUnknown = "unknown"
)

// SiteReadiness says whether a site is live, and if not, why.
type SiteReadiness struct {
	Code string `json:"code"`
	// Detail explains the code to people. It is empty for SiteLive.
	Detail string `json:"detail,omitempty"`
	// Error is the underlying message, such as the CA's or Envoy's.
	Error string `json:"error,omitempty"`
	// Retries is the earliest time of the next attempt to order the certificate.
	Retries *time.Time `json:"retries,omitempty"`
}
