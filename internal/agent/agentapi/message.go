package agentapi

import (
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"time"
)

// ALPN is the TLS application protocol that selects this API on the xDS port.
const ALPN = "ecp-agent/1"

// InstanceKey is the field of Envoy's node metadata that holds its instance ID. The agent chooses a
// random ID of at most 64 bytes for each Envoy process that it starts.
const InstanceKey = "instance"

// LiveMetricsOnlyKey is the field of Envoy's node metadata that, if true, keeps the proxy's metrics out
// of Postgres.
const LiveMetricsOnlyKey = "live_metrics_only"

// The routes. All use POST, except PathSnapshot. The client's key identifies the caller.
const (
	PathJoin        = "/agent/v1/join"
	PathJoinNode    = "/agent/v1/join-node"
	PathCertificate = "/agent/v1/certificate"
	PathSync        = "/agent/v1/sync"
	PathSnapshot    = "/agent/v1/snapshot"
	PathLeave       = "/agent/v1/leave"
)

// MaxRequestBytes is the maximum size of a request body. A larger one gets invalid_argument.
const MaxRequestBytes = 16 << 10

// SyncInterval is the average time between two syncs of an idle agent.
const SyncInterval = 30 * time.Second

// MaxSyncGap adds to SyncInterval its jitter and the time to find another node.
const MaxSyncGap = 45 * time.Second

// KeyHash returns the SHA-256 of a certificate's public key. It is the pin of a CA, and the
// identity of a machine.
func KeyHash(c *x509.Certificate) []byte {
	sum := sha256.Sum256(c.RawSubjectPublicKeyInfo)
	return sum[:]
}

const enrolmentPrefix = "ecp-agent:"

// EnrolmentSubject returns the subject of the certificates that are issued to an agent's Envoy.
func EnrolmentSubject(enrolment string) pkix.Name {
	return pkix.Name{CommonName: enrolmentPrefix + enrolment}
}

// EnrolmentOf returns the enrolment ID in a certificate, or "" if it was not issued to an agent.
func EnrolmentOf(c *x509.Certificate) string {
	if enrolment, ok := strings.CutPrefix(c.Subject.CommonName, enrolmentPrefix); ok {
		return enrolment
	}
	return ""
}

// Cluster tells a machine how to reach and verify the nodes.
type Cluster struct {
	TrustDomain string `json:"trust_domain"`
	// Nodes are the current xDS addresses, host:port. Some may be unreachable from the machine, so it
	// also keeps the addresses in its token.
	Nodes []string `json:"nodes"`
	// CA is the PEM bundle that verifies the nodes. It has several certificates during a rotation.
	CA string `json:"ca"`
}

// Identity names an enrolled machine.
type Identity struct {
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	ID     string `json:"id"`
	// Enrolment changes when the machine joins again, which invalidates its earlier certificates.
	Enrolment string `json:"enrolment"`
}

// JoinRequest redeems a join token for the client's key. Repeating it with the same key is safe.
type JoinRequest struct {
	Secret []byte `json:"secret"`
	// ID is the proxy ID that the user asked for, if any.
	ID string `json:"id,omitempty"`
	// DefaultID, normally the hostname, applies if neither ID nor the token names a proxy.
	DefaultID string `json:"default_id,omitempty"`
}

// JoinResponse is the response to a JoinRequest.
type JoinResponse struct {
	Identity  Identity `json:"identity"`
	Cluster   Cluster  `json:"cluster"`
	Ephemeral bool     `json:"ephemeral,omitempty"`
}

// JoinNodeRequest redeems an invitation for the client's key.
type JoinNodeRequest struct {
	NodeID string `json:"node_id"`
	Secret []byte `json:"secret"`
}

// JoinNodeResponse has everything that a new node shares with the existing ones.
type JoinNodeResponse struct {
	// Files are the cluster's keys and CA certificates. The receiver uses only names that it knows.
	Files map[string][]byte `json:"files"`
	// Settings are the shared settings, by flag name.
	Settings map[string]string `json:"settings"`
	// Join has the gossip addresses of the current nodes.
	Join []string `json:"join"`
	// NotCopied names the inviting node's settings and variables that the operator must copy.
	NotCopied []string `json:"not_copied,omitempty"`
}

// CertificateRequest asks for a certificate for Envoy. Its names come from the agent's record.
type CertificateRequest struct {
	// PublicKey is Envoy's ECDSA P-256 key in PKIX DER form. It must not be the agent's own key.
	PublicKey []byte `json:"public_key"`
}

// CertificateResponse is the response to a CertificateRequest.
type CertificateResponse struct {
	// Certificate is the PEM chain, leaf first.
	Certificate string    `json:"certificate"`
	NotAfter    time.Time `json:"not_after"`
	// RenewAt is when to ask again. Compare it with SyncResponse.Time, not with the local clock.
	RenewAt  time.Time `json:"renew_at"`
	Identity Identity  `json:"identity"`
	// Issuer is the KeyHash of the CA that signed.
	Issuer []byte `json:"issuer,omitempty"`
}

// SyncRequest reports the state of a machine.
type SyncRequest struct {
	// Instance is the ID of the Envoy process that represents the proxy, if one is running.
	Instance string `json:"instance,omitempty"`
	// Standby are the IDs of up to MaxStandby other processes: upgrade candidates and draining
	// Envoys. They receive configuration, but do not count in rollouts or restart detection. Naming
	// them explicitly means that an Envoy which restarts after a crash counts without waiting for a
	// sync. Sync before starting a candidate, and whenever the list changes.
	Standby []string `json:"standby,omitempty"`
	Facts   Facts    `json:"facts"`
}

// MaxStandby is the maximum length of SyncRequest.Standby.
const MaxStandby = 16

// SyncResponse is the response to a SyncRequest.
type SyncResponse struct {
	Identity Identity `json:"identity"`
	Cluster  Cluster  `json:"cluster"`
	// Issuer is the KeyHash of the current proxy CA. An agent replaces a certificate from another
	// CA immediately, so that a CA rotation need not wait for the regular renewals.
	Issuer []byte `json:"issuer,omitempty"`
	// Time is the node's clock.
	Time time.Time `json:"time"`
	// Revision is the fleet's newest revision and StableRevision its newest stable one, or 0 if there
	// is none. They differ during a rollout.
	Revision       uint64 `json:"revision"`
	StableRevision uint64 `json:"stable_revision"`
	// Drain is nil if the agent has just been removed.
	Drain *Drain `json:"drain,omitempty"`
	// Snapshot describes the snapshot that this node would send. It is nil if the fleet has no stable
	// revision or the node cannot decrypt one of its secrets; the agent then keeps its cache.
	Snapshot *SnapshotInfo `json:"snapshot,omitempty"`
	// Order is set while the machine is in the current wave of an upgrade.
	Order *Order `json:"order,omitempty"`
	// NextSyncSeconds, if positive, replaces SyncInterval until the next sync.
	NextSyncSeconds int `json:"next_sync_seconds,omitempty"`
}
