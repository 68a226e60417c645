package wire

import "encoding/json"

// Bundle is a change set together with endpoints and secrets. Either all of it is written or none.
type Bundle struct {
	ChangeSet
	// Endpoints holds ClusterLoadAssignments, each with its cluster_name.
	Endpoints []json.RawMessage `json:"endpoints,omitempty"`
	// Secrets holds Envoy Secrets, each with its name.
	Secrets []json.RawMessage `json:"secrets,omitempty"`
	// FleetSecrets is like Secrets, but a new secret is restricted to the fleet of the change.
	// Responses list these after those in Secrets.
	FleetSecrets []json.RawMessage `json:"fleet_secrets,omitempty"`
}

// Applied is the result of applying a [Bundle], or of a dry run or diff of it.
type Applied struct {
	// Index is the log index of the write, or of the state that a dry run used.
	Index  uint64 `json:"index"`
	DryRun bool   `json:"dry_run,omitempty"`
	// FleetCreated is true if the fleet did not exist before.
	FleetCreated bool `json:"fleet_created,omitempty"`
	// Change is nil if the bundle has only endpoints and secrets.
	Change *Changed `json:"change,omitempty"`
	// Endpoints and Secrets are in request order. The paths of their warnings are relative to the item.
	Endpoints []EndpointsWritten `json:"endpoints,omitempty"`
	Secrets   []SecretWritten    `json:"secrets,omitempty"`
	// SecretsSkipped names the secrets that a diff did not compare, because the caller may not write
	// them. They are not in Secrets.
	SecretsSkipped []string `json:"secrets_skipped,omitempty"`
	// LiveChanges lists the endpoints and secrets that a dry run would change. It never has the
	// content of a secret.
	LiveChanges []Change `json:"live_changes,omitempty"`
}
