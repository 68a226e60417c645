package wire

import "time"

// MaxTokenBytes is the size of a bearer token that a node always has room for in a request's
// headers. A larger token may get headers_too_large.
const MaxTokenBytes = 64 << 10

// Grant is a role in a scope: a fleet, a tenant, or without both the whole cluster.
type Grant struct {
	// Role is viewer, operator or admin.
	Role   string `json:"role"`
	Tenant string `json:"tenant,omitempty"`
	Fleet  string `json:"fleet,omitempty"`
}

// Whoami describes the caller.
type Whoami struct {
	Subject string `json:"subject"`
	// Name is the display name in the token, if any. Groups are the token's groups.
	Name   string   `json:"name,omitempty"`
	Groups []string `json:"groups,omitempty"`
	// Warning says why Groups lacks some of the user's groups.
	Warning string `json:"warning,omitempty"`
	// Email is the token's email address. Bindings for it apply only if EmailVerified is true.
	Email         string `json:"email,omitempty"`
	EmailVerified bool   `json:"email_verified,omitempty"`
	// Tenant is the only one that the caller sees; "*": several, or all.
	Tenant string `json:"tenant"`
	// Roles are those of Grants, each once.
	Roles  []string `json:"roles"`
	Grants []Grant  `json:"grants"`
	// Expires is when the token expires; absent: never.
	Expires *time.Time `json:"expires,omitempty"`
	// Grafana is the URL of the Grafana that has the cluster's dashboards; empty if the node does not know it.
	Grafana string `json:"grafana,omitempty"`
	// ClusterID identifies the cluster, like Cluster.ID.
	ClusterID string `json:"cluster_id,omitempty"`
	// TrustDomain is the cluster's SPIFFE trust domain; empty if it has the default one.
	TrustDomain string `json:"trust_domain,omitempty"`
}

// Binding gives a role to a subject, an email address or a group.
type Binding struct {
	Name    string `json:"name"`
	Subject string `json:"subject,omitempty"`
	Group   string `json:"group,omitempty"`
	Email   string `json:"email,omitempty"`
	// Role is viewer, operator or admin. Tenant and Fleet are its scope, as in Grant.
	Role   string    `json:"role"`
	Tenant string    `json:"tenant,omitempty"`
	Fleet  string    `json:"fleet,omitempty"`
	Index  uint64    `json:"index"`
	At     time.Time `json:"at"`
	By     string    `json:"by"`
}

// BindingPut is the body of a PUT of a binding. It has exactly one of Subject, Group and Email.
type BindingPut struct {
	Subject string `json:"subject,omitempty"`
	Group   string `json:"group,omitempty"`
	// Email matches the email claim of tokens whose email_verified claim is true.
	Email string `json:"email,omitempty"`
	// Role is viewer, operator or admin. Tenant and Fleet are its scope, as in Grant.
	Role   string `json:"role"`
	Tenant string `json:"tenant,omitempty"`
	Fleet  string `json:"fleet,omitempty"`
}

// AccessWritten answers a PUT of a binding or of a revoked certificate.
type AccessWritten struct {
	Name      string `json:"name"`
	Index     uint64 `json:"index"`
	Unchanged bool   `json:"unchanged,omitempty"`
	// Notice is set if a binding has replaced one for another scope.
	Notice string `json:"notice,omitempty"`
}

// Token describes a token that the cluster has made, without its secret.
type Token struct {
	Name string `json:"name"`
	// Role is viewer, operator or admin. Tenant and Fleet are its scope, as in Grant.
	Role   string `json:"role"`
	Tenant string `json:"tenant,omitempty"`
	Fleet  string `json:"fleet,omitempty"`
	// Expires is absent for a token that stays until it is revoked.
	Expires *time.Time `json:"expires,omitempty"`
	Index   uint64     `json:"index"`
	At      time.Time  `json:"at"`
	By      string     `json:"by"`
}

// TokenPut is the body of a PUT of a token.
type TokenPut struct {
	// Role is viewer, operator or admin. Tenant and Fleet are its scope, as in Grant.
	Role    string     `json:"role"`
	Tenant  string     `json:"tenant,omitempty"`
	Fleet   string     `json:"fleet,omitempty"`
	Expires *time.Time `json:"expires,omitempty"`
}

// TokenMade answers a PUT of a token. Only this answer has the token itself.
type TokenMade struct {
	Name  string `json:"name"`
	Token string `json:"token"`
	Index uint64 `json:"index"`
	// Notice is set if the token has replaced one for another scope.
	Notice string `json:"notice,omitempty"`
}

// SignedToken begins the credential of a signed token, as the audit has it. The first 8 bytes of the SHA-256 of the token
// follow, in hexadecimal digits. Tokens with a claim "jti" are called by that.
const SignedToken = "sha256:"

// Revocation is a proxy's certificate, or a signed token, that is no longer trusted.
type Revocation struct {
	// Fingerprint is the SHA-256 of the certificate, hexadecimal, or what the audit calls a signed token.
	Fingerprint string `json:"fingerprint"`
	// NotAfter is when the certificate or token expires by itself; absent: unknown.
	NotAfter *time.Time `json:"not_after,omitempty"`
	Message  string     `json:"message,omitempty"`
	Index    uint64     `json:"index"`
	At       time.Time  `json:"at"`
	By       string     `json:"by"`
}

// RevocationPut is the body of a PUT of a revoked certificate.
type RevocationPut struct {
	NotAfter *time.Time `json:"not_after,omitempty"`
	Message  string     `json:"message,omitempty"`
}

// Outcomes of what an audit lists.
const (
	OutcomeApplied = "applied"
	OutcomeRefused = "refused"
)

// Unverified follows the name in AuditEntry.By if it comes from a token that was rejected. Anyone can
// claim any name.
const Unverified = " (unverified)"

// AuditEntry is a write, an administrative action, or a request that was denied because
// authentication or authorization failed.
type AuditEntry struct {
	At time.Time `json:"at"`
	// Outcome is OutcomeApplied or OutcomeRefused.
	Outcome string `json:"outcome"`
	// What is the kind of a write's event. For an action or a denied request, it is the operation.
	What   string `json:"what"`
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	By     string `json:"by"`
	// Address is that of the client, Credential names its token or certificate.
	Address    string `json:"address"`
	RequestID  string `json:"request_id"`
	Credential string `json:"credential"`
	// Detail names the object of a write or an action, or says why a request was denied.
	Detail string `json:"detail,omitempty"`
	// Grant is the role that a binding or token was given, and PreviousGrant the one that it lost. A
	// tenant's audit log omits whichever is outside the tenant, or outside the selected fleet.
	Grant         *AuditGrant `json:"grant,omitempty"`
	PreviousGrant *AuditGrant `json:"previous_grant,omitempty"`
	// Approval is "given" or "skipped" if the write has passed an approval of a rollout.
	Approval string `json:"approval,omitempty"`
	// Outsider means that the denied caller has no role in Tenant. The caller may belong to another
	// tenant, so only cluster administrators see By, Address and Credential.
	Outsider bool `json:"outsider,omitempty"`
}

// AuditGrant is a role with its scope and, for a binding, its holder.
type AuditGrant struct {
	Role    string `json:"role"`
	Tenant  string `json:"tenant,omitempty"`
	Fleet   string `json:"fleet,omitempty"`
	Subject string `json:"subject,omitempty"`
	Group   string `json:"group,omitempty"`
	Email   string `json:"email,omitempty"`
}

// AuditQuery selects entries. Empty fields select all.
type AuditQuery struct {
	Tenant, Fleet, By, Outcome string
	// Since is inclusive, Until exclusive.
	Since, Until time.Time
	Limit        int
	Cursor       string
	// ShowOutsiders identifies outsiders in a tenant's audit log too. The API sets it for cluster
	// administrators; clients cannot.
	ShowOutsiders bool
}

// Audit is one page of entries, newest first.
type Audit struct {
	Items []AuditEntry `json:"items"`
	Next  string       `json:"next,omitempty"`
}
