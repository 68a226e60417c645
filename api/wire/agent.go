package wire

import (
	"strings"
	"time"
)

// JoinToken describes a token with which machines enrol in a fleet. It never contains the secret.
type JoinToken struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	// State is JoinTokenActive, JoinTokenUsed or JoinTokenExpired.
	State   string    `json:"state"`
	Expires time.Time `json:"expires"`
	// Uses is the number of machines that may enrol, and Used the number that have.
	Uses      uint32    `json:"uses"`
	Used      uint32    `json:"used"`
	Proxy     string    `json:"proxy,omitempty"`
	Ephemeral bool      `json:"ephemeral,omitempty"`
	XDS       []string  `json:"xds,omitempty"`
	Index     uint64    `json:"index"`
	At        time.Time `json:"at"`
	By        string    `json:"by"`
}

// The states of a join token.
const (
	JoinTokenActive  = "active"
	JoinTokenUsed    = "used"
	JoinTokenExpired = "expired"
)

// JoinTokenPut is the request body that creates a join token.
type JoinTokenPut struct {
	// TTL is a duration such as "30m". The default is one hour.
	TTL string `json:"ttl,omitempty"`
	// Uses is the number of machines that may enrol. The default is 1.
	Uses uint32 `json:"uses,omitempty"`
	// Proxy restricts the token to one proxy ID, and lets it replace that proxy's agent.
	Proxy string `json:"proxy,omitempty"`
	// Ephemeral agents are removed after their proxy has been disconnected for --proxy-retention.
	Ephemeral bool `json:"ephemeral,omitempty"`
	// XDS overrides the addresses, host:port, at which the machines reach the nodes.
	XDS []string `json:"xds,omitempty"`
}

// JoinTokenCreated is the only response that contains a join token's secret.
type JoinTokenCreated struct {
	Name    string    `json:"name"`
	Fleet   string    `json:"fleet"`
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	Uses    uint32    `json:"uses"`
	// XDS has the addresses in the token.
	XDS []string `json:"xds"`
	// Replaced is set if an earlier token with this name was revoked.
	Replaced     bool   `json:"replaced,omitempty"`
	FleetCreated bool   `json:"fleet_created,omitempty"`
	Index        uint64 `json:"index"`
}

// The states of an agent.
const (
	// AgentOnline means that the agent is in contact with a node and Envoy is running.
	AgentOnline = "online"
	// AgentEnvoyDown means that the agent is in contact with a node, but Envoy is not running.
	AgentEnvoyDown = "envoy_down"
	// AgentEnvoyUnresponsive means that Envoy is running, but does not respond to its agent.
	AgentEnvoyUnresponsive = "envoy_unresponsive"
	// AgentOffline means that no node has heard from the agent for two minutes, or that it was stopped.
	AgentOffline = "offline"
	// AgentDeparted replaces AgentOffline for an ephemeral agent that has had no join, sync or xDS stream
	// for two minutes. A machine with an ephemeral token for the same fleet can take its proxy ID.
	AgentDeparted = "departed"
)

// The health of an agent's machine. Its health URL returns 200 only in AgentServing.
const (
	// AgentStarting means that Envoy has yet to start its listeners without an error.
	AgentStarting = "starting"
	AgentServing  = "serving"
	// AgentDraining means that the machine was drained or is stopping, and may still have traffic.
	AgentDraining = "draining"
	// AgentDrained means that the grace period is over, and that Envoy has been idle for five seconds.
	AgentDrained = "drained"
)

// AgentDrain records who took a machine out of service, and why.
type AgentDrain struct {
	At      time.Time `json:"at"`
	By      string    `json:"by"`
	Message string    `json:"message,omitempty"`
}

// HealthFacts has the details of an agent's health.
type HealthFacts struct {
	// Address is where Envoy serves the health URL, if it does.
	Address string `json:"address,omitempty"`
	// InFlight counts the open requests and non-HTTP connections of a draining Envoy.
	InFlight uint64 `json:"in_flight,omitempty"`
}

// Agent is an enrolled machine.
type Agent struct {
	// ID is also the ID of its proxy.
	ID     string `json:"id"`
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	State  string `json:"state"`
	// Connected reports whether its Envoy has an xDS stream.
	Connected bool `json:"connected"`
	Ephemeral bool `json:"ephemeral,omitempty"`
	// JoinToken is the name of the token with which it joined.
	JoinToken string    `json:"join_token"`
	JoinedAt  time.Time `json:"joined_at"`
	// LastCrash is Envoy's last unexpected exit, if any is known.
	LastCrash *Crash `json:"last_crash,omitempty"`
	// Drain is set from "agents drain" until "agents undrain". Health shows its effect.
	Drain *AgentDrain `json:"drain,omitempty"`
	// ReportPending means that a node has just stopped or restarted, and may have had the agent's
	// latest report. State may be wrong until the agent's next sync.
	ReportPending bool `json:"report_pending,omitempty"`

	// The remaining fields come from the nodes' memory, and are empty if no node has a report.

	LastContact       time.Time `json:"last_contact,omitzero"`
	Node              string    `json:"node,omitempty"`
	Peer              string    `json:"peer,omitempty"`
	Version           string    `json:"version,omitempty"`
	EnvoyVersion      string    `json:"envoy_version,omitempty"`
	CertificateExpiry time.Time `json:"certificate_expiry,omitzero"`
	// InstalledEnvoyVersion is the version that an upgrade or a restart would switch to.
	InstalledEnvoyVersion string `json:"installed_envoy_version,omitempty"`
	// Health is also empty if the agent is offline or too old, or if Envoy does not respond. A machine
	// that was stopped cleanly is offline and drained.
	Health string `json:"health,omitempty"`
	// Facts are omitted from lists.
	Facts *AgentFacts `json:"facts,omitempty"`
}

// Crash describes an unexpected exit of Envoy.
type Crash struct {
	At           time.Time `json:"at"`
	ExitCode     *int      `json:"exit_code,omitempty"`
	Signal       string    `json:"signal,omitempty"`
	OOMKilled    bool      `json:"oom_killed,omitempty"`
	EnvoyVersion string    `json:"envoy_version,omitempty"`
	// Hang is set if Envoy was killed because it hung: HangWorker, HangMainThread or HangProcess.
	Hang string `json:"hang,omitempty"`
	// Log has Envoy's critical log lines. Only operators and administrators receive it.
	Log []string `json:"log,omitempty"`
}

// The parts of Envoy that can hang.
const (
	HangWorker     = "worker"
	HangMainThread = "main_thread"
	HangProcess    = "process"
)

// DescribeHang returns the cause of a crash with the given Hang, for people.
func DescribeHang(hang string) string {
	return "killed because of a hung " + strings.ReplaceAll(hang, "_", " ")
}

// AgentFacts is an agent's description of its machine, as of its last contact.
type AgentFacts struct {
	StartedAt time.Time `json:"started_at"`
	// Envoy is nil while no Envoy is running.
	Envoy *EnvoyFacts `json:"envoy,omitempty"`
	// Health is nil if the agent is too old to drain its machine.
	Health *HealthFacts `json:"health,omitempty"`
	// InstalledEnvoyVersion is set if the installed binary differs from the running one.
	InstalledEnvoyVersion string `json:"installed_envoy_version,omitempty"`
	// CachedRevision and CachedAt describe the cold-start cache, if there is one.
	CachedRevision uint64    `json:"cached_revision,omitempty"`
	CachedAt       time.Time `json:"cached_at,omitzero"`
	// Crashes counts Envoy's unexpected exits since the agent started.
	Crashes int `json:"crashes"`
	// Problems are the agent's current failures, such as a full disk.
	Problems []string `json:"problems,omitempty"`
	// Truncated is set if the agent shortened some lists.
	Truncated bool `json:"truncated,omitempty"`
}

// EnvoyFacts describes the active Envoy process.
type EnvoyFacts struct {
	Instance string `json:"instance"`
	// State is Envoy's server state, such as "initializing" or "live".
	State       string    `json:"state"`
	StartedAt   time.Time `json:"started_at"`
	MemoryBytes uint64    `json:"memory_bytes"`
	// FromCache is set while Envoy serves the cached configuration and has not reached a node.
	FromCache      bool            `json:"from_cache,omitempty"`
	Clusters       []ClusterHealth `json:"clusters,omitempty"`
	UnhealthyHosts []UnhealthyHost `json:"unhealthy_hosts,omitempty"`
}

// ClusterHealth counts the hosts of an upstream cluster.
type ClusterHealth struct {
	Name    string `json:"name"`
	Healthy int    `json:"healthy"`
	Total   int    `json:"total"`
}

// UnhealthyHost is an upstream host that Envoy considers unhealthy.
type UnhealthyHost struct {
	Cluster string `json:"cluster"`
	Address string `json:"address"`
	Reason  string `json:"reason,omitempty"`
}
