package agentapi

// The states of a machine towards its load balancer. Only in HealthServing does its health URL return 200.
const (
	// HealthStarting means that Envoy has yet to start its listeners without an error.
	HealthStarting = "starting"
	HealthServing  = "serving"
	// HealthDraining means that the machine was drained or is stopping, and may still have traffic.
	HealthDraining = "draining"
	// HealthDrained means that the grace period is over, and that Envoy has been idle for five seconds.
	HealthDrained = "drained"
	// HealthStopped is an agent's last report after it has stopped every Envoy.
	HealthStopped = "stopped"
)

// Health describes a machine's state towards its load balancer.
type Health struct {
	// State is empty while Envoy does not respond.
	State string `json:"state,omitempty"`
	// Address is where the active Envoy serves the health URL, if it does.
	Address string `json:"address,omitempty"`
	// InFlight counts the open requests and non-HTTP connections of a draining Envoy.
	InFlight uint64 `json:"in_flight,omitempty"`
}

// Drain says whether an operator has taken the machine out of service.
type Drain struct {
	Drained bool `json:"drained"`
	// AsOf is the log time of the node's state, plus its rewinds. It lets the agent ignore a node that
	// lags behind. Unlike the log index, it keeps rising after a restore.
	AsOf int64 `json:"as_of"`
}
