package wire

import (
	"encoding/json"
	"time"
)

// States of a rollout.
const (
	// RolloutProgressing: the revision is on its way to the proxies, or all have it and it has yet to
	// prove itself.
	RolloutProgressing = "Progressing"
	// RolloutPaused: it waits for somebody.
	RolloutPaused = "Paused"
	// RolloutHealthy: the revision is the stable one.
	RolloutHealthy = "Healthy"
	// RolloutDegraded: the fleet has gone back to what it had before.
	RolloutDegraded = "Degraded"
)

// Causes of a failed rollout.
const (
	// CauseRejected means that proxies rejected the change.
	CauseRejected = "rejected"
	// CauseLost means that proxies disconnected after they received the change, and did not return or are held.
	CauseLost = "lost"
	// CauseRestarted means that one proxy kept restarting.
	CauseRestarted = "restarted"
	// CauseCrashed means that several proxies restarted.
	CauseCrashed = "crashed"
	// CauseTraffic means that requests failed or slowed down.
	CauseTraffic = "traffic"
	// CauseAborted means that an operator aborted the rollout.
	CauseAborted = "aborted"
)

// Strategy says which proxies get a change when. In JSON a preset is a string, its name.
type Strategy struct {
	// Preset is "prove", "canary", "zones" or "now"; all else is then empty.
	Preset string         `json:"-"`
	Steps  []StrategyStep `json:"steps"`
	// Timeout is how long a proxy may take to accept the change, "30s".
	Timeout string `json:"timeout,omitempty"`
	// Bake is how long the change must cause no trouble, after all have it, to be stable.
	Bake string `json:"bake,omitempty"`
	// Tolerate is how many proxies may reject what those of earlier steps have accepted, "1%".
	Tolerate string `json:"tolerate,omitempty"`
	// OnFailure is OnFailureReturn when empty.
	OnFailure string `json:"on_failure,omitempty"`
}

// What a rollout does when it fails.
const (
	// OnFailureReturn gives all proxies what they had before.
	OnFailureReturn = "return"
	// OnFailureHold pauses the rollout.
	OnFailureHold = "hold"
)

// StrategyStep says which proxies a step adds, by one of Proxies, Selector and Percent; or with only
// Per: "zone", one zone after the other.
type StrategyStep struct {
	Proxies uint32 `json:"proxies,omitempty"`
	// With PerBuild, Proxies counts the proxies of each build, not of the fleet. With PerZone, each
	// zone gets a step.
	Per string `json:"per,omitempty"`
	// Selector is about labels, zone, region, build and id: "zone=eu,canary=true".
	Selector string `json:"selector,omitempty"`
	// Percent is of the whole fleet, with the steps before.
	Percent float64 `json:"percent,omitempty"`
	// Bake is how long the step must cause no trouble before the next one.
	Bake string `json:"bake,omitempty"`
	// Approval: somebody must promote the rollout before the next step.
	Approval bool `json:"approval,omitempty"`
}

// Values of StrategyStep.Per.
const (
	PerBuild = "build"
	PerZone  = "zone"
)

// ownStrategy is a Strategy without its methods.
type ownStrategy Strategy

// MarshalJSON returns the name of a preset, or else an object.
func (s Strategy) MarshalJSON() ([]byte, error) {
	if s.Preset != "" {
		return json.Marshal(s.Preset)
	}
	return json.Marshal(ownStrategy(s))
}

// UnmarshalJSON reads the name of a preset or an object.
func (s *Strategy) UnmarshalJSON(raw []byte) error {
	*s = Strategy{}
	if len(raw) > 0 && raw[0] == '"' {
		return json.Unmarshal(raw, &s.Preset)
	}
	return json.Unmarshal(raw, (*ownStrategy)(s))
}

// Rollout is the way of a revision to the proxies of its fleet.
type Rollout struct {
	// From is what proxies have that the change has not reached; 0 for nothing.
	From uint64 `json:"from"`
	To   uint64 `json:"to"`
	// State is one of the states above.
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"`
	// Proxy is the one that has rejected the change.
	Proxy string `json:"proxy,omitempty"`
	// Step is the number of the present one, from 1 on.
	Step     int           `json:"step"`
	Steps    []RolloutStep `json:"steps"`
	Strategy *Strategy     `json:"strategy"`
	By       string        `json:"by"`
	Started  time.Time     `json:"started"`
	// Spread is when the last step ended: all proxies had the revision, except for a tolerated few.
	Spread time.Time `json:"spread,omitzero"`
	Ended  time.Time `json:"ended,omitzero"`
	// SupersededBy is the revision that has taken the place of this one.
	SupersededBy uint64 `json:"superseded_by,omitempty"`
	// QueuedBehind is the revision whose overdue rollout must finish before this one starts.
	QueuedBehind uint64 `json:"queued_behind,omitempty"`
	// KeptSince is the revision at which an operator asked that the pause pass on to newer revisions.
	KeptSince uint64 `json:"kept_since,omitempty"`
	// Cause is one of the causes above, if the rollout has failed.
	Cause string `json:"cause,omitempty"`
	// Lost lists the proxies that disconnected after they received the change, and did not return or are held.
	Lost []string `json:"lost,omitempty"`
	// Restored is the revision that the fleet was rolled back to, and Reverted lists the later ones.
	Restored uint64   `json:"restored,omitempty"`
	Reverted []uint64 `json:"reverted,omitempty"`
	// RevertedBy is the revision with which the cluster has undone To, and kept the changes of other
	// revisions. Restored is then the revision before To, and Reverted lists only To.
	RevertedBy uint64 `json:"reverted_by,omitempty"`
	// SiteCheck is nil if the rollout's sites are not checked.
	SiteCheck *SiteCheck `json:"site_check,omitempty"`
	// Culprit is the revision, possibly To, whose broken site has rolled this one back or keeps it from
	// becoming stable.
	Culprit uint64 `json:"culprit,omitempty"`
}

// RolloutStep counts the proxies that have the revision in a step, with those of the steps before.
type RolloutStep struct {
	Proxies  uint32 `json:"proxies"`
	Synced   uint32 `json:"synced"`
	Rejected uint32 `json:"rejected"`
	Gates    []Gate `json:"gates"`
	// Selector and Approval are those of the strategy's step. A step for each zone selects its zone.
	Selector string `json:"selector,omitempty"`
	Approval bool   `json:"approval,omitempty"`
	// Bake is how long the step must cause no trouble before the next one, or empty for no time.
	Bake string `json:"bake,omitempty"`
}

// Gate is a condition for the next step.
type Gate struct {
	Name string `json:"name"`
	// Result is "Successful", "Failed", "Error" or "Inconclusive".
	Result string `json:"result"`
	Detail string `json:"detail,omitempty"`
}

// Promotion asks for the next step of a rollout, or for all proxies at once.
type Promotion struct {
	Full bool `json:"full,omitempty"`
}
