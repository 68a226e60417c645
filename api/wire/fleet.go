package wire

import "time"

// Tenant owns everything below it.
type Tenant struct {
	Name string `json:"name"`
	// Index is the log index of its last change.
	Index  uint64            `json:"index"`
	Labels map[string]string `json:"labels"`
}

// TenantWritten answers a PUT of a tenant. 201: it is new. 200: it existed.
type TenantWritten struct {
	Name      string            `json:"name"`
	Index     uint64            `json:"index"`
	Labels    map[string]string `json:"labels"`
	Unchanged bool              `json:"unchanged,omitempty"`
}

// TenantPut creates or updates a tenant; its labels replace the old ones.
type TenantPut struct {
	Labels map[string]string `json:"labels,omitempty"`
}

// TenantPatch changes a tenant; nil keeps what there is.
type TenantPatch struct {
	Labels map[string]string `json:"labels,omitzero"`
}

// Fleet is a named set of proxies that share one configuration.
type Fleet struct {
	Name   string `json:"name"`
	Tenant string `json:"tenant"`
	// Revision is the current one, 0 before the first change set.
	Revision uint64 `json:"revision"`
	// Stable is the newest revision that has proved itself, 0 for none.
	Stable uint64 `json:"stable"`
	// State is that of the last rollout, empty before the first.
	State string `json:"state,omitempty"`
	// Reason says what the last rollout waits for, or why it has failed.
	Reason string `json:"reason,omitempty"`
	// AwaitsApproval is true if the last rollout continues only when somebody promotes it.
	AwaitsApproval bool `json:"awaits_approval,omitempty"`
	// Index is the log index of the last change, its revision included.
	Index    uint64            `json:"index"`
	Labels   map[string]string `json:"labels"`
	Settings FleetSettings     `json:"settings"`
	// Proxies counts those registered in the fleet, Connected the ones of
	// them with a live stream.
	Proxies   int `json:"proxies"`
	Connected int `json:"connected"`
	// Rejected counts the connected ones that have rejected something and not accepted it since.
	Rejected int `json:"rejected"`
	// Changed describes the newest revision; absent before the first.
	Changed *FleetChange `json:"changed,omitempty"`
	// SiteFinding is SiteCheckSuspect or SiteCheckBroken if the latest rollout has left a site so.
	SiteFinding string `json:"site_finding,omitempty"`
	// NeedsRetranslation is true if this node would generate other resources from the fleet's
	// documents than the stored ones, because it has been upgraded.
	NeedsRetranslation bool `json:"needs_retranslation,omitempty"`
	// Uses names the resources that use the endpoints or the secret that a list asks for.
	Uses []ResourceKey `json:"uses,omitempty"`
}

// FleetChange says who changed a fleet's configuration, when and why.
type FleetChange struct {
	At      time.Time `json:"at"`
	By      string    `json:"by"`
	Message string    `json:"message"`
}

// FleetWritten answers a PUT of a fleet. 201: it is new. 200: it existed.
type FleetWritten struct {
	Name      string            `json:"name"`
	Tenant    string            `json:"tenant"`
	Revision  uint64            `json:"revision"`
	Index     uint64            `json:"index"`
	Labels    map[string]string `json:"labels"`
	Settings  FleetSettings     `json:"settings"`
	Unchanged bool              `json:"unchanged,omitempty"`
}

// FleetPut creates or updates a fleet; labels and settings replace the old
// ones. Without Settings, the fleet keeps its own.
type FleetPut struct {
	Labels   map[string]string `json:"labels,omitempty"`
	Settings *FleetSettings    `json:"settings,omitempty"`
}

// FleetPatch changes a fleet; nil keeps what there is.
type FleetPatch struct {
	Labels   map[string]string   `json:"labels,omitzero"`
	Settings *FleetSettingsPatch `json:"settings,omitempty"`
}

// FleetSettingsPatch changes the settings of a fleet; nil keeps what there is.
type FleetSettingsPatch struct {
	RevisionHistoryLimit *uint32   `json:"revision_history_limit,omitempty"`
	Strategy             *Strategy `json:"strategy,omitempty"`
	SiteCheck            *string   `json:"site_check,omitempty"`
	Probe                *string   `json:"probe,omitempty"`
	Changes              *string   `json:"changes,omitempty"`
}

// FleetSettings are the settings of a fleet.
type FleetSettings struct {
	// RevisionHistoryLimit is how many revisions stay in memory; 0 means the
	// default (100).
	RevisionHistoryLimit uint32 `json:"revision_history_limit,omitempty"`
	// Strategy says which proxies get a change when; nil means the preset "prove".
	Strategy *Strategy `json:"strategy,omitempty"`
	// SiteCheck is SiteCheckRollback, SiteCheckReport or SiteCheckOff. A write without it keeps the
	// fleet's value. A fleet that predates the setting has none, and only reports.
	SiteCheck string `json:"site_check,omitempty"`
	// Probe is ProbeReport, ProbeRefuse or ProbeOff. A write without it keeps the fleet's value. No
	// value means ProbeReport, under which each write chooses its mode.
	Probe string `json:"probe,omitempty"`
	// Changes is ChangesDependent or ChangesIndependent. A write without it keeps the fleet's value. A
	// fleet without a value has dependent changes.
	Changes string `json:"changes,omitempty"`
}

// Values of FleetSettings.Changes.
const (
	// ChangesDependent means that a revision may need its neighbours, so unfinished revisions fail together.
	ChangesDependent = "dependent"
	// ChangesIndependent declares that each revision is safe without its neighbours. A rejection then undoes
	// fewer revisions, and newer ones also queue behind an overdue rollout whose steps bake.
	ChangesIndependent = "independent"
)

// Deleted answers a DELETE that was done, now or under the same
// Idempotency-Key before.
type Deleted struct {
	// Index is the log index of the deletion.
	Index uint64 `json:"index"`
	// Warnings and RollbackTo are about deleted endpoints, as in EndpointsWritten. Warnings is a pointer, so that
	// programs can compare a Deleted as before.
	Warnings   *[]FieldError `json:"warnings,omitempty"`
	RollbackTo uint64        `json:"rollback_to,omitempty"`
}
