package review

import (
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Kind is the purpose of a write.
type Kind int

// The kinds of writes.
const (
	// Edit states new configuration, and may remove more than it names.
	Edit Kind = iota
	// Put stores only endpoints or a secret. No probe refuses it unless the caller asks for
	// one, because the Kubernetes controller must be able to write endpoints in any state.
	Put
	// Deletion removes a site.
	Deletion
	// Revert undoes one revision, and keeps the later ones.
	Revert
	// Rollback restores an earlier revision or version. It may be urgent, so no probe precedes it.
	Rollback
)

// Intent is what the caller asks for.
type Intent struct {
	Kind Kind
	// Probe is a mode such as [wire.ProbeReport]. "" refuses what [wire.ProbeWait] does, but asks for no notices.
	Probe string
	// Force overrides every refusal but rollout_unfinished, and Urgent those that depend on the probe mode.
	// An urgent write is not probed.
	Force, Urgent bool
	DryRun        bool
	// Quick marks a dry run that only validates a write, and so lists no changed rules.
	Quick bool
	// KnownFindings means that the caller sent [wire.HeaderFindings], and AllFindings [wire.HeaderReview].
	KnownFindings, AllFindings bool
	// HasFleet reports whether a fleet is one of the caller's. "" stands for the whole tenant.
	HasFleet func(name string) bool
}

// Scope is what a write touches.
type Scope struct {
	Tenant string
	// Fleet may get a new revision. It is "" if the write has only endpoints and secrets.
	Fleet string
	// Revises means that the write is a change set or a rollback, and not a command for a rollout.
	// Immediate means that it asks for the strategy now.
	Revises, Immediate bool
	// Services and Secrets are the written ones. Certificates are the secrets that contain one.
	Services, Secrets, Certificates []string
	// RejectedServices are the services for whose written endpoints [IsRejected] is true.
	RejectedServices []string
	// Bundled has the secrets that come with a set of files, whose author may not mean to change them.
	Bundled []string
	// Awaited has the secrets that the caller is about to store.
	Awaited []string
	// Placeholders has the hostnames that lose a valid certificate until their order succeeds.
	Placeholders []string
	// WritesTLS means that the write has a listener with secrets.
	WritesTLS bool
	// SendsProviders means that the write has the endpoints of OIDC providers.
	SendsProviders bool
	// WritesRules means that a change set may add, change or remove listeners, routes or filters.
	WritesRules bool
	// WritesClusters means that a change set adds or changes clusters.
	WritesClusters bool
	// Restores is the revision that the caller has chosen for a fleet's rollback. It is 0 for any other
	// write, including an abort.
	Restores uint64
	Named    Named
}

// Change is one attempt at a write.
type Change struct {
	Scope

	Before *fsm.State
	// Simulate returns the state after the write, or nil if the write is rejected or repeated. It is called
	// only if a check runs, so a write that asks for nothing costs nothing.
	Simulate func() *fsm.State
	// Override returns the safeguard that the simulated write ends, or nil.
	Override func() *fsmpb.Override
}
