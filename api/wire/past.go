package wire

import (
	"encoding/json"
	"time"
)

// PastEndpoints is an earlier content of a service's endpoints.
type PastEndpoints struct {
	// N is its number among the contents of the service.
	N uint64 `json:"n"`
	// At is when it was written, Until when another content took its place or it was deleted.
	At        time.Time `json:"at"`
	Until     time.Time `json:"until"`
	By        string    `json:"by"`
	Version   string    `json:"version"`
	Endpoints int       `json:"endpoints"` // how many
	// Resource is the ClusterLoadAssignment with its @type. Lists do not have it.
	Resource json.RawMessage `json:"resource,omitempty"`
}

// PastSecret is an earlier content of a secret, without the content itself.
type PastSecret struct {
	// N is its number among the contents of the secret.
	N uint64 `json:"n"`
	// At is when it was written, Until when another content took its place.
	At      time.Time `json:"at"`
	Until   time.Time `json:"until"`
	By      string    `json:"by"`
	Version string    `json:"version"`
	Kind    string    `json:"kind"`
	// KeyID names the key that it is encrypted with.
	KeyID        string        `json:"key_id"`
	Certificates []Certificate `json:"certificates"`
	// Fleets are the only ones that could use it; absent: all of the tenant.
	Fleets []string `json:"fleets,omitempty"`
}

// RollbackLive says to which earlier content endpoints or a secret go back; 0 is the one before the present.
type RollbackLive struct {
	To uint64 `json:"to,omitempty"`
	// ExpectVersion, if set, makes the rollback fail with revision_conflict unless it is the current version.
	ExpectVersion string `json:"expect_version,omitempty"`
}
