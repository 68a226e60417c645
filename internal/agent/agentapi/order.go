package agentapi

import "time"

// Order asks an agent to replace its Envoy without downtime. It selects nothing: the agent switches
// only to its configured binary or to the copy that it kept, and only if that reports Version.
//
// Every sync response repeats the order until the cluster has recorded its result. If it disappears
// earlier, the upgrade was stopped: the agent finishes a restart that has begun, and begins no other.
type Order struct {
	// ID is unique to one attempt. An agent runs each order once.
	ID string `json:"id"`
	// Upgrade identifies the upgrade across its attempts. A revert names the upgrade to undo.
	Upgrade string `json:"upgrade"`
	Revert  bool   `json:"revert,omitempty"`
	// Version has the format of Envoy.Version. For a revert, it is the version before the upgrade.
	Version string `json:"version"`
	// Bake is how long the two Envoys share the traffic, and how long the new one is watched afterwards.
	Bake time.Duration `json:"bake"`
}

// OrderResult is the progress of an agent's latest order.
type OrderResult struct {
	ID    string     `json:"id"`
	State OrderState `json:"state"`
	// Detail says what the order waits for, why it failed, or what could not be checked. Viewers can
	// read it, so it has no log lines. The nodes keep MaxOrderDetail bytes.
	Detail string `json:"detail,omitempty"`
}

// MaxOrderDetail is the maximum length of OrderResult.Detail and Facts.CannotOverlap.
const MaxOrderDetail = 400

// OrderState is the state of an order.
type OrderState string

// The states of an order. A new revision takes a running order back to OrderWaiting.
const (
	// OrderWaiting means that no restart is in progress, because the fleet's revision is not stable.
	OrderWaiting OrderState = "waiting"
	OrderRunning OrderState = "running"
	// OrderSucceeded means that Envoy runs the version, and has passed both bakes.
	OrderSucceeded OrderState = "succeeded"
	// OrderFailed means that the machine keeps, or has returned to, its previous Envoy.
	OrderFailed OrderState = "failed"
)
