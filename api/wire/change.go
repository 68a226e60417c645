package wire

import (
	"encoding/json"
	"time"
)

// Modes of a change set.
const (
	// ModeMerge keeps what the change set does not list.
	ModeMerge = "merge"
	// ModeReplace removes it.
	ModeReplace = "replace"
)

// What a Change did to a resource.
const (
	OpAdded   = "added"
	OpUpdated = "updated"
	OpRemoved = "removed"
)

// ChangeSet makes one revision of a fleet, or none when nothing differs.
type ChangeSet struct {
	Message string `json:"message,omitempty"`
	// ExpectRevision refuses the change unless the fleet is at it.
	ExpectRevision *uint64 `json:"expect_revision,omitempty"`
	// Mode is ModeMerge when empty.
	Mode string `json:"mode,omitempty"`
	// Upsert holds Envoy messages with @type, or
	// envoy.service.discovery.v3.Resource around one.
	Upsert []json.RawMessage `json:"upsert,omitempty"`
	Delete []ResourceKey     `json:"delete,omitempty"`
	// Strategy is used instead of the fleet's.
	Strategy *Strategy `json:"strategy,omitempty"`
	// With names what is written together with the change, for the warnings.
	With *LiveNames `json:"with,omitempty"`
	// Documents holds Gateway API objects to add or update. If it is not empty, ModeReplace removes
	// the other documents, except those labelled [LabelExpose]. An empty list that is not nil
	// translates the stored documents again with the tenant's current secrets and certificates.
	Documents []json.RawMessage `json:"documents,omitzero"`
	// PrunePolicies lets ModeReplace also remove documents of Envoy Gateway's kinds, such as
	// SecurityPolicy, except those of a site. Nodes that do not support these kinds reject the field.
	PrunePolicies bool `json:"prune_policies,omitempty"`
	// PruneIngresses lets ModeReplace also remove Ingresses, which a client may leave out too.
	PruneIngresses bool `json:"prune_ingresses,omitempty"`
	// KeepValid holds IDs of documents. Even with [SemanticsKubernetes], the change is refused if one
	// of them is accepted now, and its new version is an invalid Gateway or has an invalid rule.
	KeepValid []string `json:"keep_valid,omitempty"`
	// DeleteDocuments holds document IDs; see [DocumentID].
	DeleteDocuments []string `json:"delete_documents,omitempty"`
	// Retranslate translates the stored documents with the node's version of the translator.
	Retranslate bool `json:"retranslate,omitempty"`
	// Enable turns on features, such as [FeatureRequests], in a fleet whose documents are older than
	// the features. It implies Retranslate.
	Enable []string `json:"enable,omitempty"`
	// Semantics is SemanticsStrict or SemanticsKubernetes. Empty keeps the fleet's, initially strict.
	Semantics string `json:"semantics,omitempty"`
	// OIDCProviders holds the results of OIDC discovery, by issuer. The fleet keeps an entry for as long
	// as a SecurityPolicy needs it, so a change may omit the providers that did not respond.
	OIDCProviders map[string]OIDCProvider `json:"oidc_providers,omitempty"`
}

// LiveNames are names of endpoints and of secrets.
type LiveNames struct {
	Endpoints []string `json:"endpoints,omitempty"`
	Secrets   []string `json:"secrets,omitempty"`
}

// ResourceKey names a resource of a fleet.
type ResourceKey struct {
	// Type is a short type ("listener") or a type URL.
	Type string `json:"type"`
	Name string `json:"name"`
}

// Rollback makes a new revision with the content of an older one.
type Rollback struct {
	To             uint64    `json:"to"`
	Message        string    `json:"message,omitempty"`
	ExpectRevision *uint64   `json:"expect_revision,omitempty"`
	Strategy       *Strategy `json:"strategy,omitempty"`
}

// Revert makes a new revision that undoes the changes of one revision, and keeps those of later ones.
type Revert struct {
	Revision       uint64    `json:"revision"`
	Message        string    `json:"message,omitempty"`
	ExpectRevision *uint64   `json:"expect_revision,omitempty"`
	Strategy       *Strategy `json:"strategy,omitempty"`
}

// Changed answers a change set, a rollback or a revert. 201: a new revision. 200: no
// difference, or a dry run.
type Changed struct {
	// Revision is the new one, or the current one when nothing differs or in
	// a dry run.
	Revision uint64 `json:"revision"`
	// Index is the log index of the write; of the state in a dry run.
	Index   uint64   `json:"index"`
	Changed []Change `json:"changed"`
	// Documents lists the changed documents, which are not in Changed.
	Documents []Change `json:"documents,omitempty"`
	// Warnings name things that are allowed but probably not meant.
	Warnings []FieldError `json:"warnings,omitempty"`
	// Notices are advice. Unlike warnings, they do not fail `ecpctl apply --strict`.
	Notices []FieldError `json:"notices,omitempty"`
	DryRun  bool         `json:"dry_run,omitempty"`
	// TranslatorOnly is set in a dry run if all differences result from an upgraded translator.
	TranslatorOnly bool `json:"translator_only,omitempty"`
	// Affected is set in a dry run.
	Affected *Affected `json:"affected,omitempty"`
	// Impact has the 100 busiest of the ImpactTotal rules that a dry run would change. ImpactTruncated
	// means that the change is too large to find them all.
	Impact          []Impact `json:"impact,omitempty"`
	ImpactTotal     int      `json:"impact_total,omitempty"`
	ImpactTruncated bool     `json:"impact_truncated,omitempty"`
	// Restored is the revision whose content an abort restores, and Reverted lists the later ones.
	Restored uint64   `json:"restored,omitempty"`
	Reverted []uint64 `json:"reverted,omitempty"`
	// RestoredCertificates names the managed certificates that a rollback or a revert renews again.
	RestoredCertificates []string `json:"restored_certificates,omitempty"`
	// Probed describes the responses of the new backends that passed their probe.
	Probed []string `json:"probed,omitempty"`
	// Overrode is set if the revision delivers an unfinished change without one of that change's safeguards.
	Overrode *Override `json:"overrode,omitempty"`
}

// Override is a safeguard that no longer applies to an earlier change.
type Override struct {
	// Revision is the one whose rollout had the safeguard.
	Revision uint64 `json:"revision"`
	// Safeguard is "pause", "approval" or "bake". Later versions may add values.
	Safeguard string `json:"safeguard"`
}

// Affected tells whom the change of a dry run would reach, and what it would do there.
type Affected struct {
	// Connected proxies of the fleet; 0 when nothing would change.
	Connected int `json:"connected"`
	// Proxies names the first 100 of them.
	Proxies []string `json:"proxies"`
	// Steps are those of the rollout.
	Steps []RolloutStep `json:"steps"`
	// Bytes is the size of the added and updated resources, which each proxy is sent.
	Bytes int `json:"bytes"`
	// Draining names the listeners on which Envoy will drain some or all connections. Adding a
	// filter chain drains none.
	Draining []string `json:"draining"`
}

// Change is one difference between two revisions.
type Change struct {
	// Op is OpAdded, OpUpdated or OpRemoved.
	Op string `json:"op"`
	// Type is a short type where there is one, else a type URL without
	// "type.googleapis.com/".
	Type string `json:"type"`
	Name string `json:"name"`
	// Version after the change; absent when removed.
	Version string `json:"version,omitempty"`
	// Before and After are the messages, with ?content=true on a diff or a
	// dry run.
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
	// Omitted: the messages do not fit in the answer, see MaxPageBytes, or the request has
	// [HeaderOmitGenerated].
	Omitted bool `json:"omitted,omitempty"`
}

// Revision is one immutable, numbered set of a fleet's resources.
type Revision struct {
	Revision uint64    `json:"revision"`
	Index    uint64    `json:"index"`
	At       time.Time `json:"at"`
	By       string    `json:"by"`
	Message  string    `json:"message"`
	// Changed is against the revision before.
	Changed []Change `json:"changed"`
	// Documents lists the changed documents, which are not in Changed.
	Documents []Change `json:"documents,omitempty"`
	// RollbackOf is the revision whose content this one restored.
	RollbackOf uint64 `json:"rollback_of,omitempty"`
	// RevertOf is the one revision whose changes this one undid.
	RevertOf uint64 `json:"revert_of,omitempty"`
	// Resources counts them by type; only in the answer for one revision.
	Resources map[string]int `json:"resources,omitempty"`
	// Outcome and Undone are as in [FleetStatus]. Only a list with ?outcomes=true has them.
	Outcome string  `json:"outcome,omitempty"`
	Undone  *Undone `json:"undone,omitempty"`
}

// Diff is the difference between two revisions of a fleet.
type Diff struct {
	// From is 0 when compared with an empty fleet.
	From    uint64   `json:"from"`
	To      uint64   `json:"to"`
	Changed []Change `json:"changed"`
	// Documents lists the changed documents, which are not in Changed.
	Documents []Change `json:"documents,omitempty"`
	// Impact, ImpactTotal and ImpactTruncated are as in [Changed]. They are set only with ?impact=true.
	Impact          []Impact `json:"impact,omitempty"`
	ImpactTotal     int      `json:"impact_total,omitempty"`
	ImpactTruncated bool     `json:"impact_truncated,omitempty"`
	// Warnings and Notices are those of a dry run that follow from the two revisions. They are set only
	// with ?impact=true, and if To is the latest revision.
	Warnings []FieldError `json:"warnings,omitempty"`
	Notices  []FieldError `json:"notices,omitempty"`
}

// Resource is one Envoy message of a revision.
type Resource struct {
	Type    string `json:"type"`
	Name    string `json:"name"`
	Version string `json:"version"`
	// Index is the log index of the entry that wrote it.
	Index   uint64   `json:"index"`
	Aliases []string `json:"aliases,omitempty"`
	// TTL is a duration, "30s".
	TTL string `json:"ttl,omitempty"`
	// Resource is the message with its @type.
	Resource json.RawMessage `json:"resource"`
}

// VersionNone is the expected version of endpoints or a secret that must not exist yet.
const VersionNone = "none"

// Endpoints is a tenant's ClusterLoadAssignment of one service.
type Endpoints struct {
	Service string    `json:"service"`
	Tenant  string    `json:"tenant"`
	Version string    `json:"version"`
	Index   uint64    `json:"index"`
	At      time.Time `json:"at"`
	By      string    `json:"by"`
	// Resource is the ClusterLoadAssignment with its @type.
	Resource json.RawMessage `json:"resource"`
	// UsedBy has the clusters that get these endpoints, if the request asks for them.
	UsedBy []Use `json:"used_by,omitempty"`
	// Parts gives the source of each endpoint. The parts that are not aside list the endpoints in
	// the order of Resource, so a source can have several parts.
	Parts []EndpointsPart `json:"parts,omitempty"`
	// UnhealthyHosts come from the agents' last reports. Lists omit them.
	UnhealthyHosts []UnhealthyEndpoint `json:"unhealthy_hosts,omitempty"`
	// Missing names the nodes that did not respond when asked for those reports.
	Missing []MissingNode `json:"missing,omitempty"`
}

// Use is a resource in service that needs endpoints or a secret.
type Use struct {
	Fleet string `json:"fleet"`
	Type  string `json:"type"`
	Name  string `json:"name"`
}

// EndpointsWritten answers a PUT of endpoints. 201: they are new. 200: they
// replaced others, or nothing differs.
type EndpointsWritten struct {
	Service   string       `json:"service"`
	Tenant    string       `json:"tenant"`
	Index     uint64       `json:"index"`
	Unchanged bool         `json:"unchanged,omitempty"`
	Warnings  []FieldError `json:"warnings,omitempty"`
	// Notices are advice, as in Changed.
	Notices []FieldError `json:"notices,omitempty"`
	// DryRun means that nothing was stored. The rest is what the write would answer.
	DryRun bool `json:"dry_run,omitempty"`
	// RollbackTo is the number of the newest earlier content that has endpoints. It is there only when the write
	// leaves clusters without any.
	RollbackTo uint64 `json:"rollback_to,omitempty"`
	// Version is the new version. It is set only in [Applied], and only if the endpoints have changed.
	Version string `json:"version,omitempty"`
}
