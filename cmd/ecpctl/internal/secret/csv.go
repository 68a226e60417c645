package secret

import "github.com/org/envoy-control-plane/api/wire"

// The columns of -o csv. None of them has key material or credentials.
//
//nolint:gosec // These are the names of columns, not credentials.
const (
	secretColumns      = "name kind keys expires key_id version at by fleets"
	pastSecretColumns  = "n kind expires key_id version fleets at until by certificates.fingerprint"
	certificateColumns = "name names issuer profile fleets status.state status.expires status.renews status.detail at by " +
		"status.reason status.retries"
	issuerColumns = "name directory email local.domains local.expires dns at by"
)

// pastSecretExpiry returns the earliest expiry date of a version's certificates, or "" if it has none.
func pastSecretExpiry(p wire.PastSecret) any {
	return expiry(p.Certificates)
}

// dnsProvider names the way in which an issuer solves DNS-01 challenges, if it does.
func dnsProvider(x wire.Issuer) string {
	switch {
	case x.DNS == nil:
		return ""
	case usesCloudflare(x.DNS):
		return "cloudflare"
	case x.DNS.Webhook != nil:
		return "webhook"
	}
	return "rfc2136"
}
