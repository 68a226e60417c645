package wire

import "time"

// Secret describes a secret, without its content.
type Secret struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	// Kind is tls_certificate, validation_context, session_ticket_keys or
	// generic_secret.
	Kind    string    `json:"kind"`
	Version string    `json:"version"`
	Index   uint64    `json:"index"`
	At      time.Time `json:"at"`
	By      string    `json:"by"`
	// KeyID names the key that it is encrypted with.
	KeyID        string        `json:"key_id"`
	Certificates []Certificate `json:"certificates"`
	// Keys are the key names of a generic secret, and ClientID is the value of its key client-id.
	Keys     []string `json:"keys,omitempty"`
	ClientID string   `json:"client_id,omitempty"`
	// Fleets are the only ones that may use it; absent: all of the tenant.
	Fleets []string `json:"fleets,omitempty"`
	// For is the address that it is the credential for; absent: it is for proxies.
	For string `json:"for,omitempty"`
	// Expires is when a credential's token or client certificate expires, if that is known.
	Expires *time.Time `json:"expires,omitempty"`
	// UsedBy has the resources that need the secret, if the request asks for them.
	UsedBy []Use `json:"used_by,omitempty"`
}

// Certificate describes a certificate in a secret.
type Certificate struct {
	Subject  string   `json:"subject"`
	Issuer   string   `json:"issuer"`
	DNSNames []string `json:"dns_names,omitempty"`
	// Serial and Fingerprint (SHA-256) are hexadecimal.
	Serial      string    `json:"serial"`
	Fingerprint string    `json:"fingerprint"`
	NotBefore   time.Time `json:"not_before"`
	NotAfter    time.Time `json:"not_after"`
}

// SecretWritten answers a PUT of a secret. 201: it is new. 200: it replaced
// another, or nothing differs.
type SecretWritten struct {
	Name      string       `json:"name"`
	Tenant    string       `json:"tenant"`
	Index     uint64       `json:"index"`
	Unchanged bool         `json:"unchanged,omitempty"`
	Warnings  []FieldError `json:"warnings,omitempty"`
	// Notices are advice, as in Changed.
	Notices []FieldError `json:"notices,omitempty"`
	// DryRun means that nothing was stored. The rest is what the write would answer.
	DryRun bool `json:"dry_run,omitempty"`
	// RollbackTo is the number of the newest earlier content that all fleets may use that need the secret. It is
	// there only when one of them may not use the present one.
	RollbackTo uint64 `json:"rollback_to,omitempty"`
	// Version is the new version. It is set only in [Applied], and only if the secret has changed.
	Version string `json:"version,omitempty"`
}

// Kinds of an Expiry.
const (
	ExpiryProxy    = "proxy"
	ExpirySecret   = "secret"
	ExpiryDocument = "document"
	ExpiryIssuer   = "issuer"
)

// Expiry is when a certificate expires.
type Expiry struct {
	// Kind says who has it: ExpiryProxy, ExpirySecret, ExpiryDocument or ExpiryIssuer.
	Kind string `json:"kind"`
	// Name is that of the proxy, the secret or the local CA, or the ID of a ConfigMap with CA certificates.
	Name string `json:"name"`
	// Fleets are that of the proxy or document, or those that may use the secret; absent: all.
	Fleets  []string  `json:"fleets,omitempty"`
	Expires time.Time `json:"expires"`
	// Soon: a week is left or less, or a fifth of its life if that is shorter. For a local CA, 90 days.
	Soon bool `json:"soon"`
}

// Credential is a secret for a server that the control plane queries, such as a source. It never
// reaches a proxy. It has a token, a PEM client certificate with its key, or both.
type Credential struct {
	// For is the only address that it is sent to.
	For   string `json:"for"`
	CA    string `json:"ca,omitempty"`
	Token string `json:"token,omitempty"`
	Cert  string `json:"cert,omitempty"`
	Key   string `json:"key,omitempty"`
	// Scheme is the HTTP authentication scheme for the token. For "Basic", the token is USER:PASSWORD.
	Scheme string `json:"scheme,omitempty"`
	// TLSServerName is the name to verify in the server's certificate, if it is not the host in For.
	TLSServerName string `json:"tls_server_name,omitempty"`
}
