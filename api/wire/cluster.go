package wire

import "time"

// Roles of a control plane node.
const (
	RoleVoter    = "voter"
	RoleNonvoter = "nonvoter"
)

// Cluster is the control plane cluster as the answering node sees it.
type Cluster struct {
	ID    string `json:"id"`
	Epoch string `json:"epoch"`
	// Leader is a node id, empty when there is none.
	Leader string `json:"leader"`
	Term   uint64 `json:"term"`
	Index  uint64 `json:"index"`
	// FeatureLevel decides how the state behaves.
	FeatureLevel uint32        `json:"feature_level"`
	Nodes        []Node        `json:"nodes"`
	Archive      ArchiveStatus `json:"archive"`
	// ReadOnly is there while the cluster is read-only.
	ReadOnly *ReadOnly `json:"read_only,omitempty"`
	// Plan is the next change of the membership, or what it waits for; empty when none is
	// needed.
	Plan string `json:"plan,omitempty"`
	// Backup is there when the leader answers and makes backups.
	Backup *BackupStatus `json:"backup,omitempty"`
}

// States of the scheduled backups.
const (
	BackupOK      = "ok"
	BackupFailing = "failing"
	BackupOverdue = "overdue"
)

// BackupStatus is the status of the scheduled backups.
type BackupStatus struct {
	// State is BackupOK, BackupFailing or BackupOverdue.
	State string `json:"state"`
	// Target is the directory or the bucket.
	Target string `json:"target"`
	// Last is the newest backup that was verified.
	Last *StoredBackup `json:"last,omitempty"`
	// Reason says why the state is not BackupOK.
	Reason string `json:"reason,omitempty"`
}

// StoredBackup is a backup in the target of the scheduled ones.
type StoredBackup struct {
	Name  string    `json:"name"`
	At    time.Time `json:"at"`
	Index uint64    `json:"index"`
	Bytes uint64    `json:"bytes"`
}

// Node is one member of the control plane cluster.
type Node struct {
	ID      string `json:"id"`
	Address string `json:"address"`
	// Role is RoleVoter or RoleNonvoter.
	Role    string `json:"role"`
	Leader  bool   `json:"leader"`
	Healthy bool   `json:"healthy"`
	// Stale: the node has found no majority since its start, and serves the last committed
	// state on its disk.
	Stale bool `json:"stale,omitempty"`
	// Draining: the node hands its xDS streams over and accepts none.
	Draining bool `json:"draining,omitempty"`
	// Applied is its last applied log index.
	Applied uint64 `json:"applied"`
	// Streams counts open xDS streams.
	Streams uint32 `json:"streams"`
	Build   string `json:"build"`
	// SupportedLevel is the highest feature level of its binary.
	SupportedLevel uint32 `json:"supported_level,omitempty"`
	Zone           string `json:"zone,omitempty"`
	APIAddress     string `json:"api_address,omitempty"`
	XDSAddress     string `json:"xds_address,omitempty"`
	// Region is also known while the node is down.
	Region string `json:"region,omitempty"`
	// PreferLeader is set if the node runs with --prefer-leader.
	PreferLeader bool `json:"prefer_leader,omitempty"`
	// CertificateExpiry is when the first of its certificates expires.
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	// Reason says why it is not healthy.
	Reason string `json:"reason,omitempty"`
	// Warning names insecure settings, a clock that differs from the others, and former members that run
	// with data from before a recovery. It is empty if there are none.
	Warning string `json:"warning,omitempty"`
	// Problem describes further conditions that need attention even if the node is healthy, such as a
	// full disk.
	Problem string `json:"problem,omitempty"`
	// StateAgreedAt is when its state last matched that of a majority of the nodes. It is zero if the
	// responding node has not seen that yet, and for a single node.
	StateAgreedAt time.Time `json:"state_agreed_at,omitzero"`
}

// LeaderTransfer asks for another leader; with Node empty the cluster picks.
type LeaderTransfer struct {
	Node string `json:"node,omitempty"`
}

// LeaderTransferred answers with the leader after the transfer.
type LeaderTransferred struct {
	Leader string `json:"leader"`
}

// NodeRemoved answers the removal of a node from the cluster.
type NodeRemoved struct {
	Node string `json:"node"`
	// DryRun: it is still there.
	DryRun   bool          `json:"dry_run,omitempty"`
	Warnings *[]FieldError `json:"warnings,omitempty"`
}

// Health answers while the process is alive.
type Health struct {
	// Status is "ok".
	Status string `json:"status"`
}

// Ready says whether a node serves, and why or why not, part by part.
type Ready struct {
	Ready bool   `json:"ready"`
	Node  string `json:"node"`
	Parts []Part `json:"parts"`
}

// Part is the status of one part of a node.
type Part struct {
	Name string `json:"name"`
	// OK: the part can serve. Degraded: it has a problem.
	OK       bool   `json:"ok"`
	Degraded bool   `json:"degraded"`
	Reason   string `json:"reason,omitempty"`
}

// Version is the build of a node.
type Version struct {
	Version string `json:"version"`
	Commit  string `json:"commit"`
	Go      string `json:"go"`
}

// NodeDraining answers a request to drain a node, or to end that.
type NodeDraining struct {
	Node     string `json:"node"`
	Draining bool   `json:"draining"`
}

// NodeVoting answers a request that a node gives up its vote, or accepts one again.
type NodeVoting struct {
	Node    string `json:"node"`
	Willing bool   `json:"willing"`
}

// Restored answers a restore, or a dry run of one.
type Restored struct {
	// SHA256 of the backup, in hexadecimal digits.
	SHA256 string `json:"sha256"`
	// Index of the restore, 0 in a dry run. Epoch is the new one; in a dry run the present
	// one.
	Index  uint64       `json:"index"`
	Epoch  string       `json:"epoch"`
	From   RestoredFrom `json:"from"`
	DryRun bool         `json:"dry_run"`
	// Warning is set if the node cannot decrypt some of the backup's secrets, or could not back up
	// the state that the restore replaced.
	Warning string `json:"warning,omitempty"`
	// SavedTo is the location of the backup of the state that the restore replaced, if there is one.
	SavedTo string `json:"saved_to,omitempty"`
	// Paused lists the fleets whose latest revision was not yet stable in the backup, and is nil if
	// there are none. It is a pointer so that Restored stays comparable.
	Paused *[]PausedFleet `json:"paused,omitempty"`
	// LostCAs lists the local CAs that the backup lacks, as TENANT/ISSUER. It is a pointer like Paused.
	LostCAs *[]string `json:"lost_cas,omitempty"`
	// Grants lists the tokens and role bindings of the deleted tenants and fleets that the restore brings
	// back. It is a pointer like Paused.
	Grants *[]RestoredGrant `json:"grants,omitempty"`
	// LostAgents counts the agents that those tenants and fleets lack. It is a pointer like Paused.
	LostAgents *[]LostAgents `json:"lost_agents,omitempty"`
}

// LostAgents counts a fleet's agents that ended when it or its tenant was deleted. A restore does not
// enrol them again, so their proxies get no updates until the machines join again.
type LostAgents struct {
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	Count  int    `json:"count"`
}

// RestoredGrant is a token or role binding whose tenant or fleet a restore brings back.
type RestoredGrant struct {
	// Kind is "token" or "binding".
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Holder is a binding's subject, group or email address.
	Holder string `json:"holder,omitempty"`
	Role   string `json:"role"`
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet,omitempty"`
	// Omitted is the reason why the grant is not restored, or empty if it is.
	Omitted string `json:"omitted,omitempty"`
}

// The reasons in RestoredGrant.Omitted.
const (
	// OmittedRevoked means that the grant was revoked, replaced or narrowed after the backup.
	OmittedRevoked = "revoked"
	// OmittedDoubtful means that the cluster has forgotten revocations that may include the grant.
	OmittedDoubtful = "doubtful"
	// OmittedNameTaken means that a grant for another scope has the name.
	OmittedNameTaken = "name_taken"
	// OmittedNewer means that the grant is not in the backup, and ends because the restore replaces
	// its tenant. That happens if the tenant was deleted after the backup, and then created or
	// restored again.
	OmittedNewer = "newer"
	// OmittedFleetDeleted means that the grant ended with its fleet, which returns without it.
	OmittedFleetDeleted = "fleet_deleted"
)

// PausedFleet is a fleet whose proxies get the revision Served, or else Stable, after a restore, until
// the rollout of Revision is resumed.
type PausedFleet struct {
	Tenant   string `json:"tenant"`
	Fleet    string `json:"fleet"`
	Revision uint64 `json:"revision"`
	Stable   uint64 `json:"stable"`
	// Served is the last revision that all proxies had, if it has access rules that Stable lacks.
	Served uint64 `json:"served,omitempty"`
	// LosesAccessRules is set instead of Served only by an unfinalized cluster of the previous release.
	LosesAccessRules bool `json:"loses_access_rules,omitempty"`
}

// RestoredFrom is where a backup is from.
type RestoredFrom struct {
	Cluster string `json:"cluster"`
	Epoch   string `json:"epoch"`
	Index   uint64 `json:"index"`
	Seq     uint64 `json:"seq"`
}

// ReadOnlySet turns the read-only mode on or off.
type ReadOnlySet struct {
	ReadOnly bool   `json:"read_only"`
	Message  string `json:"message,omitempty"`
}

// ReadOnly describes the read-only mode, in which the cluster refuses writes of tenants.
type ReadOnly struct {
	ReadOnly bool `json:"read_only"`
	// Index is the log index at which the mode began: no later write of a tenant is applied.
	// In the answer to the end of the mode it is the index after which writes are
	// accepted.
	Index uint64 `json:"index,omitempty"`
	// Since, By and Message are there while it is read-only.
	Since   *time.Time `json:"since,omitempty"`
	By      string     `json:"by,omitempty"`
	Message string     `json:"message,omitempty"`
}

// TimeRewound is the result of setting the cluster's time back to the leader's clock.
type TimeRewound struct {
	// Rewound is false if the cluster's time was not ahead of that clock.
	Rewound bool   `json:"rewound"`
	Index   uint64 `json:"index"`
}

// Finalized has the feature level, and the log index at which the cluster reached it.
type Finalized struct {
	FeatureLevel uint32 `json:"feature_level"`
	Index        uint64 `json:"index"`
}
