package wire

// Values of FleetStatus.Outcome.
const (
	// OutcomePending means that the change has not reached all proxies, or that there is none to receive it.
	OutcomePending = "pending"
	// OutcomeDelivered means that the change has reached all proxies, but can still be rolled back automatically.
	OutcomeDelivered = "delivered"
	// OutcomeStable means that the fleet's stable revision includes the change.
	OutcomeStable = "stable"
	// OutcomeUndone means that a rollback or a revert has removed the change. A later edit does not count.
	OutcomeUndone = "undone"
	// OutcomeUnknown means that the history does not tell whether the change was undone.
	OutcomeUnknown = "unknown"
)

// Values of Undone.Cause, in addition to the causes of a failed rollout.
const (
	// CauseRollback means that a client has restored the content of an earlier revision.
	CauseRollback = "rollback"
	// CauseRevert means that a client has reverted a single revision.
	CauseRevert = "revert"
)

// Undone says why a revision's change is gone.
type Undone struct {
	// Revision is the one that has removed the change.
	Revision uint64 `json:"revision"`
	Cause    string `json:"cause"`
	// Reason can describe the failure of another change that was undone together with this one.
	Reason string `json:"reason"`
	// Proxy is set if a single proxy has caused the failure.
	Proxy string `json:"proxy,omitempty"`
	// Delivered is true if a rollout had brought the change to all proxies before.
	Delivered bool `json:"delivered"`
}
