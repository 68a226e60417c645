// Package diagnosis defines the list of problems that "ecpctl status", the console, the metric
// ecp_problem and the leader's log show. It judges nothing itself: the API fills a List from the
// judgements of the other packages. Nothing of it is replicated.
package diagnosis

// Code identifies a kind of problem. Released codes must not change. A code has the name of the alert
// for the same condition, if there is one: that is how the alert ProblemReported avoids duplicates.
type Code string

// The codes of problems.
const (
	AgentsDown              Code = "AgentsDown"
	ArchiveBaseFailing      Code = "ArchiveBaseFailing"
	ArchiveDown             Code = "ArchiveDown"
	ArchiveGap              Code = "ArchiveGap"
	ArchiveLag              Code = "ArchiveLag"
	BackendUnreachable      Code = "BackendUnreachable"
	BackupFailed            Code = "BackupFailed"
	BackupTooOld            Code = "BackupTooOld"
	CertificateExpires      Code = "CertificateExpires"
	CertificateFailing      Code = "CertificateFailing"
	CertificatesNotRenewed  Code = "CertificatesNotRenewed"
	CheckFailed             Code = "CheckFailed"
	ClockSkew               Code = "ClockSkew"
	DefaultPartitionHasRows Code = "DefaultPartitionHasRows"
	DiskSpaceLow            Code = "DiskSpaceLow"
	EnvoyCrashed            Code = "EnvoyCrashed"
	EnvoyUnresponsive       Code = "EnvoyUnresponsive"
	EventsSetAside          Code = "EventsSetAside"
	FeatureNotEnabled       Code = "FeatureNotEnabled"
	FormerMemberRunning     Code = "FormerMemberRunning"
	NoLeader                Code = "NoLeader"
	NodeDown                Code = "NodeDown"
	NodeNotReady            Code = "NodeNotReady"
	NotChecked              Code = "NotChecked"
	OutboxNearBound         Code = "OutboxNearBound"
	PartitionsOverdue       Code = "PartitionsOverdue"
	ProxiesLost             Code = "ProxiesLost"
	ProxiesMisconfigured    Code = "ProxiesMisconfigured"
	ProxiesReject           Code = "ProxiesReject"
	ReadOnlyForLong         Code = "ReadOnlyForLong"
	RolloutStopped          Code = "RolloutStopped"
	SecretsUnreadable       Code = "SecretsUnreadable"
	SiteFailing             Code = "SiteFailing"
	SiteSlow                Code = "SiteSlow"
	SourceFailing           Code = "SourceFailing"
	SourceHeld              Code = "SourceHeld"
	SourceServiceEmpty      Code = "SourceServiceEmpty"
	StateNearBound          Code = "StateNearBound"
	StorageFull             Code = "StorageFull"
	StreamRouteFailing      Code = "StreamRouteFailing"
	TrafficErrors           Code = "TrafficErrors"
	UnsafeSetting           Code = "UnsafeSetting"
	UpgradeStopped          Code = "UpgradeStopped"
	UpgradeUnfinished       Code = "UpgradeUnfinished"
)

// Severity says how urgent a problem is. More urgent ones sort first.
type Severity int

// The severities. A Note is listed, but is not a problem.
const (
	Critical Severity = iota + 1
	Warning
	Note
)

func (s Severity) String() string {
	return [...]string{Critical: "critical", Warning: "warning", Note: "note"}[s]
}

// severities has the default severity of each code that is not a warning.
var severities = map[Code]Severity{
	ArchiveGap:         Critical,
	NoLeader:           Critical,
	ProxiesReject:      Critical,
	SecretsUnreadable:  Critical,
	SiteFailing:        Critical,
	StorageFull:        Critical,
	StreamRouteFailing: Critical,

	BackendUnreachable: Note,
	FeatureNotEnabled:  Note,
	NotChecked:         Note,
	SiteSlow:           Note,
	TrafficErrors:      Note,
	UnsafeSetting:      Note,
}

// Finding is a problem whose subject is known from the context.
type Finding struct {
	Code  Code
	Cause string
}

// Node supplements the report on a control plane node.
type Node struct {
	// Restarting is set if the node has been unavailable for no longer than a restart takes.
	Restarting bool
	// Older is set if the node's version reports no findings.
	Older    bool
	Findings []Finding
}
