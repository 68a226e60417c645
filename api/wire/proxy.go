package wire

import "time"

// A proxy's Status and Sync.
const (
	StatusConnected    = "connected"
	StatusDisconnected = "disconnected"

	SyncSynced   = "synced"
	SyncPending  = "pending"
	SyncRejected = "rejected"
)

// Proxy is one Envoy that has connected at least once.
type Proxy struct {
	ID      string   `json:"id"`
	Tenant  string   `json:"tenant"`
	Fleet   string   `json:"fleet"`
	Streams []Stream `json:"streams"`
	// DuplicateID means that several Envoys, or gRPC applications on several hosts, use this ID at once.
	// A hot restart also sets it.
	DuplicateID bool   `json:"duplicate_id"`
	Status      string `json:"status"`
	// Sync compares the proxy with the revision that it should have. While no node reports its
	// streams it is SyncPending, or SyncRejected if the proxy has rejected something.
	Sync string `json:"sync"`
	// Revision is the newest whose resources all its streams have accepted.
	Revision uint64 `json:"revision"`
	// Due is the revision that it should have: during a rollout not all get the newest.
	Due      uint64            `json:"due"`
	Build    string            `json:"build"`
	Locality *Locality         `json:"locality,omitempty"`
	Labels   map[string]string `json:"labels"`
	// Types is by short type, over all streams.
	Types map[string]TypeStatus `json:"types"`
	// WaitingFor is what a pending proxy has to acknowledge next.
	WaitingFor string `json:"waiting_for,omitempty"`
	// Lost is set for a disconnected proxy that a rollout's change may have crashed. Deleting the proxy
	// can stop the rollout from counting it.
	Lost bool `json:"lost,omitempty"`
	// Restarts are the proxy's last few restarts, newest first.
	Restarts []ProxyRestart `json:"restarts,omitempty"`
	// Restarting is set if the proxy has restarted three times in the last ten minutes, or has a
	// RestartRole other than "cleared".
	Restarting bool `json:"restarting,omitempty"`
	// RestartRole is set if the proxy has restarted so often that rollouts treat it specially.
	RestartRole *RestartRole `json:"restart_role,omitempty"`
	// Problem is there when something is wrong with the proxy.
	Problem *ProxyProblem `json:"problem,omitempty"`
	// Agent is set if an agent supervises the proxy.
	Agent *Agent `json:"agent,omitempty"`
	// CertificateExpiry is the expiry of the certificate of its last connection or, if its agent has
	// reported a renewal since, of the new certificate.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	FirstSeen         time.Time `json:"first_seen"`
	ChangedAt         time.Time `json:"changed_at"`
}

// ProxyRestart describes the end of one of a proxy's processes.
type ProxyRestart struct {
	// At is when the next process was reported.
	At time.Time `json:"at"`
	// Revision is the one that the process was being offered, or 0 if that is unknown.
	Revision uint64 `json:"revision"`
	// UptimeSeconds can be too high, because nodes report a disconnection late.
	UptimeSeconds int64 `json:"uptime_seconds"`
	// Crashed means that the process ended its mTLS connection without close_notify, as Envoy does if it
	// crashes or is killed. A load balancer can also drop that alert. False proves nothing.
	Crashed bool `json:"crashed,omitempty"`
}

// RestartRole says how rollouts treat a proxy that has restarted repeatedly.
type RestartRole struct {
	// Name is "held", "retried", "released", "cleared", "excused" or "unexplained". New versions may
	// add names.
	Name string `json:"name"`
	// Detail explains the role in plain words.
	Detail string    `json:"detail"`
	Since  time.Time `json:"since"`
}

// ProxyProblem is what is wrong with a proxy.
type ProxyProblem struct {
	Detail string `json:"detail"`
	// Next is what to do about it.
	Next string `json:"next"`
}

// Locality is where a proxy runs, as it reports itself.
type Locality struct {
	Region  string `json:"region,omitempty"`
	Zone    string `json:"zone,omitempty"`
	SubZone string `json:"sub_zone,omitempty"`
}

// Stream is one live xDS stream of a proxy.
type Stream struct {
	// Node serves the stream.
	Node string `json:"node"`
	Peer string `json:"peer"`
	// Protocol is "sotw" or "delta".
	Protocol string `json:"protocol"`
	// Types are those that it subscribes to; empty while its node does not
	// answer.
	Types []string  `json:"types"`
	Since time.Time `json:"since"`
	// Certificate is the fingerprint of the proxy's certificate; absent without one.
	Certificate string `json:"certificate,omitempty"`
}

// TypeStatus is how far a proxy is with one type.
type TypeStatus struct {
	// Sent and Acked are versions.
	Sent  string `json:"sent"`
	Acked string `json:"acked"`
	// Rejected is set while the last answer to what was sent is a NACK.
	Rejected *Rejected `json:"rejected,omitempty"`
}

// Rejected is a NACK with Envoy's text.
type Rejected struct {
	Version string    `json:"version"`
	Detail  string    `json:"detail"`
	At      time.Time `json:"at"`
}

// FleetStatus shows how far a fleet's proxies are with a revision, or with what each should have.
type FleetStatus struct {
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	// Outcome says what has become of the revision's change. It is empty if the fleet has no revision.
	Outcome string `json:"outcome,omitempty"`
	// Undone is set if Outcome is OutcomeUndone.
	Undone *Undone `json:"undone,omitempty"`
	// Suspected means that the revision may cause proxies to restart, but is not rolled back automatically,
	// because of a delivered protection or a missed deadline. The critical problem ProxiesRestarting has
	// the details.
	Suspected bool `json:"suspected,omitempty"`
	// Revision is the one that was asked about, or the newest.
	Revision uint64 `json:"revision"`
	// Proxies sum up: connected = synced + pending + rejected + held.
	Proxies ProxyCounts `json:"proxies"`
	// Converged: every connected proxy is synced or held. If the request names a revision, at most half
	// are held. Nodes may be missing, but without a wait none has timed out.
	Converged  bool        `json:"converged"`
	Rejections []Rejection `json:"rejections"`
	// Pending names the first 100 pending proxies.
	Pending []PendingProxy `json:"pending,omitempty"`
	// Missing names nodes that did not answer; their proxies count as
	// pending.
	Missing []MissingNode `json:"missing,omitempty"`
	// Reconnecting counts the pending proxies that no node reports, because their node has stopped or
	// does not answer. Each is awaited for about a minute.
	Reconnecting int `json:"reconnecting,omitempty"`
	// Orphaned names the first 100 proxies that lost their node, have not reconnected and are no longer
	// pending. They count as disconnected, but may still serve an older revision.
	Orphaned []string `json:"orphaned,omitempty"`
	// Unused names the first 100 resources that no proxy asks for. Proxies are synced without them.
	Unused []UnusedResource `json:"unused,omitempty"`
	// MissingSecrets names the first 100 secrets that the newest revision needs and the proxies cannot
	// get. A revision converges without a secret unless it adds a use of it.
	MissingSecrets []MissingSecret `json:"missing_secrets,omitempty"`
	// NeedsRejected is set if proxies reject resources. A revision that does not touch them converges.
	NeedsRejected *Dependents `json:"needs_rejected,omitempty"`
}

// Dependents are the parts of a fleet's newest revision that contain or need some resources.
type Dependents struct {
	// Sites are hosts.
	Sites []string `json:"sites,omitempty"`
	// Objects are the IDs of documents, and Envoy resources, endpoints and secrets as TYPE_URL/NAME.
	Objects []string `json:"objects,omitempty"`
}

// MissingSecret is a secret that a fleet needs, but that does not exist or is restricted to other fleets.
type MissingSecret struct {
	Name string `json:"name"`
	// Sites are the hosts of the sites that need the secret.
	Sites []string `json:"sites,omitempty"`
	// Objects are the documents and Envoy resources that refer to the secret, or have routes that need
	// it. A document is given by its ID, and a resource as TYPE_URL/NAME.
	Objects []string `json:"objects,omitempty"`
}

// UnusedResource is a resource of a revision that no proxy asks for.
type UnusedResource struct {
	Type string `json:"type"`
	Name string `json:"name"`
	// Detail says why, and which name was probably meant.
	Detail string `json:"detail"`
}

// ProxyCounts of a fleet.
type ProxyCounts struct {
	Connected    int `json:"connected"`
	Synced       int `json:"synced"`
	Pending      int `json:"pending"`
	Rejected     int `json:"rejected"`
	Disconnected int `json:"disconnected"`
	// Held counts the connected proxies that stay on an earlier revision, because they keep restarting.
	Held int `json:"held,omitempty"`
}

// Rejection is one proxy's NACK of a revision.
type Rejection struct {
	Proxy  string `json:"proxy"`
	Type   string `json:"type"`
	Detail string `json:"detail"`
}

// ProxyGroup counts the proxies that have one value of an attribute, such as their zone.
type ProxyGroup struct {
	// Value is "" for the proxies that have none.
	Value string `json:"value"`
	// Proxies is the sum of Synced, Pending, Rejected and Disconnected.
	Proxies      int `json:"proxies"`
	Synced       int `json:"synced"`
	Pending      int `json:"pending"`
	Rejected     int `json:"rejected"`
	Disconnected int `json:"disconnected"`
	// Newest counts the connected proxies that have their fleet's newest revision.
	Newest int `json:"newest"`
}

// RejectionGroup is one text with which connected proxies of a fleet reject what they should have.
type RejectionGroup struct {
	Fleet  string `json:"fleet"`
	Type   string `json:"type"`
	Detail string `json:"detail"`
	// Proxies counts them; Proxy was the first, at Since, with Revision.
	Proxies  int       `json:"proxies"`
	Proxy    string    `json:"proxy"`
	Since    time.Time `json:"since"`
	Revision uint64    `json:"revision"`
}

// PendingProxy is a connected proxy that is not synced yet.
type PendingProxy struct {
	Proxy string `json:"proxy"`
	// Revision is the newest whose resources it has accepted.
	Revision   uint64 `json:"revision"`
	WaitingFor string `json:"waiting_for,omitempty"`
}

// MissingNode is a control plane node that did not answer in time.
type MissingNode struct {
	Node   string `json:"node"`
	Reason string `json:"reason"`
}
