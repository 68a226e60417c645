package policyapi

import "slices"

// BackendSpec is a backend with fixed addresses or DNS names.
type BackendSpec struct {
	Endpoints    []BackendEndpoint `json:"endpoints"`
	AppProtocols []string          `json:"appProtocols,omitzero"` // gateway.envoyproxy.io/h2c, .../ws or .../wss
	TLS          *BackendTLS       `json:"tls,omitzero"`
}

// Speaks reports whether the appProtocols include one, such as "h2c".
func (s *BackendSpec) Speaks(protocol string) bool {
	return slices.Contains(s.AppProtocols, "gateway.envoyproxy.io/"+protocol)
}

// BackendEndpoint is one endpoint. Exactly one field is set.
type BackendEndpoint struct {
	FQDN *FQDNEndpoint `json:"fqdn,omitzero"`
	IP   *IPEndpoint   `json:"ip,omitzero"`
}

// FQDNEndpoint is a DNS name that proxies resolve.
type FQDNEndpoint struct {
	Hostname string `json:"hostname"`
	Port     uint32 `json:"port"`
}

// IPEndpoint is an IPv4 or IPv6 address.
type IPEndpoint struct {
	Address string `json:"address"`
	Port    uint32 `json:"port"`
}

// BackendTLS configures TLS towards a Backend.
type BackendTLS struct {
	InsecureSkipVerify      bool       `json:"insecureSkipVerify,omitzero"`
	CACertificateRefs       []LocalRef `json:"caCertificateRefs,omitzero"`
	WellKnownCACertificates string     `json:"wellKnownCACertificates,omitzero"` // System
	SNI                     string     `json:"sni,omitzero"`
}
