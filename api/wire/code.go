package wire

import "net/http"

// Code is the stable, machine-readable reason in a problem document. Clients should branch on the
// code; the title and detail are for humans and may change.
type Code string

// The request is invalid, regardless of the cluster's state.
const (
	CodeMalformedJSON         Code = "malformed_json"          // the body is not valid JSON
	CodeMalformedYAML         Code = "malformed_yaml"          // the body is not valid YAML
	CodeUnknownField          Code = "unknown_field"           // the body has a field that the API or the Envoy message does not define
	CodeUnknownType           Code = "unknown_type"            // an @type is missing or unknown to this build
	CodeInvalid               Code = "invalid_argument"        // a value is invalid, or the request has several kinds of errors
	CodeInvalidParameter      Code = "invalid_parameter"       // a query parameter or header is invalid
	CodeInvalidName           Code = "invalid_name"            // a name does not match the required pattern
	CodeInvalidResource       Code = "invalid_resource"        // an Envoy message fails Envoy's validation rules
	CodeInvalidDocument       Code = "invalid_document"        // a Gateway API document violates its schema, is not accepted, or has an unresolved reference
	CodeInvalidCursor         Code = "invalid_cursor"          // the cursor was not returned by this list
	CodeDuplicateName         Code = "duplicate_name"          // a change set contains the same type and name twice
	CodeNotStaged             Code = "not_staged"              // endpoints and secrets cannot be part of a change set
	CodeInlineSecret          Code = "inline_secret"           // a resource contains a private key or password
	CodeUnauthenticated       Code = "unauthenticated"         // the token is missing, invalid or expired
	CodeLoginFailed           Code = "login_failed"            // the identity provider rejected the sign-in or the refresh token, or single sign-on is misconfigured; sign in again
	CodeForbidden             Code = "forbidden"               // the token's role or tenant does not permit the request
	CodeUnknownPath           Code = "unknown_path"            // the path does not exist
	CodeMethodNotAllowed      Code = "method_not_allowed"      // the path does not support the method; see the Allow header
	CodeBodyTooLarge          Code = "body_too_large"          // the body exceeds 10 MiB, before or after decompression, or has too many values
	CodeHeadersTooLarge       Code = "headers_too_large"       // the token, or the URL and headers together, are too large
	CodeUnsupportedMedia      Code = "unsupported_media_type"  // the body is neither JSON nor YAML, or has an unknown Content-Encoding
	CodeRequestTimeout        Code = "request_timeout"         // the body did not arrive in time
	CodeInvalidIdempotencyKey Code = "invalid_idempotency_key" // the Idempotency-Key is empty, too long or not printable
	CodeUpgradeRequired       Code = "upgrade_required"        // the path requires a WebSocket handshake
	CodeInvalidSnapshot       Code = "invalid_snapshot"        // the file is not a backup, is corrupt, or requires a newer build
)

// The current state does not allow the request. Nothing was changed.
const (
	CodeTenantNotFound      Code = "tenant_not_found"      // the tenant does not exist
	CodeTenantNotEmpty      Code = "tenant_not_empty"      // the tenant still has fleets, endpoints or secrets
	CodeTenantProtected     Code = "tenant_protected"      // the tenant "default" cannot be deleted
	CodeFleetNotFound       Code = "fleet_not_found"       // the fleet does not exist
	CodeFleetHasProxies     Code = "fleet_has_proxies"     // the fleet has connected proxies or agents; force deletes it anyway
	CodeRevisionConflict    Code = "revision_conflict"     // the fleet is not at the expected revision, or the endpoints or secret are not at the expected version
	CodeRevisionNotFound    Code = "revision_not_found"    // the revision does not exist or is no longer kept
	CodeResourceNotFound    Code = "resource_not_found"    // the resource does not exist in the fleet
	CodeWouldEmpty          Code = "would_empty"           // the fleet would lose its last listener or cluster; force allows it
	CodeWouldGrow           Code = "would_grow"            // the fleet's configuration would become much larger; force allows it
	CodeWouldOpen           Code = "would_open"            // a path would lose access control as a side effect; force allows it, unless an entry in a set of sites must name the loss
	CodeWouldPrune          Code = "would_prune"           // a set of sites would prune all sites, or both add and prune some
	CodeOutsideOnly         Code = "outside_only"          // a set of sites reaches beyond its key "only"
	CodeWouldShrink         Code = "would_shrink"          // the fleet would lose most of its listeners, clusters or routes; force allows it
	CodeBackendUnreachable  Code = "backend_unreachable"   // a proxy could not use a new backend, although the previous one works; probe=off allows the change
	CodeProtectionRemoved   Code = "protection_removed"    // the change removes a path's protection without naming it; only probe=refuse or the fleet's probe mode refuses that
	CodeTrafficRemoved      Code = "traffic_removed"       // the change removes a rule that has steady traffic; only probe=refuse or the fleet's probe mode refuses that
	CodeRevertedBefore      Code = "reverted_before"       // the site check has already reverted the same change; this refuses only an urgent undo of that revert, and is otherwise a notice
	CodeNoProbe             Code = "no_probe"              // backends cannot be probed, for example because the fleet has no suitable proxy
	CodeRevertConflict      Code = "revert_conflict"       // a later revision changed the same document or resource, or the revert would leave a path with less protection
	CodeUnusableCertificate Code = "unusable_certificate"  // a site's valid certificate would be replaced by one that is expired, not yet valid or for other names; force allows it
	CodeUnusableSecret      Code = "unusable_secret"       // a secret is not of the kind that its users need, or lacks a key that they read; force allows it
	CodeUnusableEndpoints   Code = "unusable_endpoints"    // Envoy would reject the endpoints; force allows it
	CodeRejectedBefore      Code = "rejected_before"       // the same change was already rejected by a proxy, or took proxies down; use force or retry the rollout
	CodeRolloutUnfinished   Code = "rollout_unfinished"    // the change would take an earlier one past its pause, approval or bake time; finish or undo that one first, because force does not help
	CodeInUse               Code = "in_use"                // a currently served revision or a source needs the endpoints or secret (force deletes them anyway), or a certificate needs the issuer
	CodeNoRollout           Code = "no_rollout"            // there is no rollout to act on; a GET returns 404
	CodeAddressConflict     Code = "address_conflict"      // two listeners have the same address
	CodeDocumentNotFound    Code = "document_not_found"    // the document does not exist in the fleet
	CodeHostnameTaken       Code = "hostname_taken"        // only in warnings and notices: a listener takes a hostname from a route
	CodeGeneratedResource   Code = "generated_resource"    // the resource is generated from Gateway API documents, or uses their reserved name prefix
	CodeSiteEdited          Code = "site_edited"           // an edit to a site's documents has made a field of the request ambiguous; force overwrites the edit
	CodeHostInUse           Code = "host_in_use"           // the site would take its hostname from another route, or replace another document; force allows it
	CodeEndpointsNotFound   Code = "endpoints_not_found"   // the service has no endpoints
	CodeSecretNotFound      Code = "secret_not_found"      // the secret does not exist
	CodeIssuerNotFound      Code = "issuer_not_found"      // the issuer does not exist, or the tenant has none
	CodeCertificateNotFound Code = "certificate_not_found" // no managed certificate has this name
	CodeRegistrationFailed  Code = "registration_failed"   // a CA did not register the new ACME account key; force rotates the key anyway
	CodeSourceNotFound      Code = "source_not_found"      // the source does not exist
	CodeHasSource           Code = "has_source"            // a service discovery source manages the service's endpoints
	CodeProxyNotFound       Code = "proxy_not_found"       // the proxy is unknown
	CodeBindingNotFound     Code = "binding_not_found"     // the role binding does not exist
	CodeTokenNotFound       Code = "token_not_found"       // the token does not exist
	CodeSiteNotFound        Code = "site_not_found"        // the fleet does not serve this hostname
	CodeAgentNotFound       Code = "agent_not_found"       // no agent is enrolled with this proxy ID
	CodeMachinesNotReady    Code = "machines_not_ready"    // some machines cannot be upgraded; the errors name them
	CodeUpgradeRunning      Code = "upgrade_running"       // an Envoy upgrade of the fleet is running, or its last restarts are
	CodeNoUpgrade           Code = "no_upgrade"            // there is no Envoy upgrade to act on; a GET returns 404
	CodeLastMachine         Code = "last_machine"          // no other proxy of the fleet is serving; force drains the machine anyway
	CodeEnrolmentDisabled   Code = "enrolment_disabled"    // the node cannot issue certificates to agents; start it with --pki-dir
	CodeLoginDisabled       Code = "login_disabled"        // single sign-on is not configured; start the node with --oidc-issuer
	CodeSecretTaken         Code = "secret_taken"          // a secret with this name belongs to other fleets
	CodeNameTaken           Code = "name_taken"            // a token or role binding with this name belongs to another tenant, or to the cluster
	CodeKeyMissing          Code = "key_missing"           // none of the node's keys can decrypt this version of the secret, or the backup's secrets
	CodeProxyConnected      Code = "proxy_connected"       // a connected proxy cannot be deleted
	CodeNodeNotFound        Code = "node_not_found"        // the node is not a member of the cluster
	CodeWrongNode           Code = "wrong_node"            // the request for a profile reached a different node than the one it names
	CodeProfileRunning      Code = "profile_running"       // the node is already recording a profile
	CodeWouldLoseQuorum     Code = "would_lose_quorum"     // the remaining live voters would not form a quorum
	CodeLevelUnsupported    Code = "level_unsupported"     // a node does not support the feature level or is unreachable
	CodeNotFinalized        Code = "not_finalized"         // the cluster's feature level is too low; finalize the upgrade
	CodeIdempotencyMismatch Code = "idempotency_mismatch"  // the Idempotency-Key was already used for a different request
	CodeQuotaExceeded       Code = "quota_exceeded"        // the memory quota of the tenant or the cluster would be exceeded
	CodeForeignSnapshot     Code = "foreign_snapshot"      // the backup is from another cluster
	CodeUnsignedSnapshot    Code = "unsigned_snapshot"     // the backup is not signed by any of the node's keys; force restores it anyway
	CodeEpochChanged        Code = "epoch_changed"         // the log index or event number predates a restore
	CodeEventsGone          Code = "events_gone"           // the events after this position are no longer kept
)

// These codes appear only in notices, and in the items of a problem.
const (
	CodeBackendSuspect Code = "backend_suspect" // a new backend responds with 400, 404 or 5xx or not in time, unlike the previous one
	CodeBackendFailing Code = "backend_failing" // a new backend fails, but nothing that worked is lost, or only some of its addresses fail
	CodeRedirectLoop   Code = "redirect_loop"   // a rule of an HTTPRoute redirects requests to their own URL

	CodeSiteRemoved           Code = "site_removed"           // a rollback removes a site
	CodeProtectionBypassed    Code = "protection_bypassed"    // a rule opens a second way to a protected path of the site's backend
	CodeSecretReplaced        Code = "secret_replaced"        // a bundle replaces the value of a secret that was stored separately
	CodeCredentialExposed     Code = "credential_exposed"     // a header value that viewers can read seems to be a credential
	CodeSharedService         Code = "shared_service"         // a fleet starts to use a service that another fleet uses, or whose operator wrote it
	CodeProviderMoved         Code = "provider_moved"         // an OIDC provider's endpoints move to another host; if that affects sites outside the request, it needs force
	CodePreferenceIneffective Code = "preference_ineffective" // a preference for the nearest endpoints has no effect, or works badly
	CodeChangeQueued          Code = "change_queued"          // a new revision waits until an overdue rollout has baked
	CodePauseEnded            Code = "pause_ended"            // no longer sent; see rollout_unfinished
	CodeStepSkipped           Code = "step_skipped"           // the rollout skips a step, because its selector matches no available proxy
	CodeProxiesUnrecorded     Code = "proxies_unrecorded"     // the rollout cannot protect proxies beyond the quota for their records
	CodeOldTranslation        Code = "old_translation"        // a rollback restores resources that another version has generated
	CodeRetranslated          Code = "retranslated"           // a change also updates resources that another version has generated
	CodePathsChanged          Code = "paths_changed"          // converted Ingresses match other requests than before
	CodeCertificatePending    Code = "certificate_pending"    // a name loses its valid certificate until its own is issued, because other fleets must not get the key
)

// The cluster cannot handle the request at the moment.
const (
	CodeOutboxFull          Code = "outbox_full"          // not applied; too many events are waiting to be archived
	CodeReadOnly            Code = "read_only"            // not applied; an operator has made the cluster read-only
	CodeNoLeader            Code = "no_leader"            // not applied; the cluster has no leader, or the node cannot reach it; retry
	CodeNotLeader           Code = "not_leader"           // not applied; the node is not the leader; retry
	CodeUnavailable         Code = "unavailable"          // not applied; the node is temporarily unavailable; retry
	CodeTimeout             Code = "timeout"              // not applied; the request timed out
	CodeSecretsDisabled     Code = "secrets_disabled"     // not applied; the node has no encryption key for secrets
	CodeArchiveUnavailable  Code = "archive_unavailable"  // the archive database is not responding
	CodeArchiveDisabled     Code = "archive_disabled"     // the node has no archive database configured
	CodeProviderUnavailable Code = "provider_unavailable" // the identity provider is not responding
	CodeStorageFull         Code = "storage_full"         // not applied; the disk is full
	CodeTooManyStreams      Code = "too_many_streams"     // the node has reached its total or per-caller limit on event streams; try another node
	CodeTooManyRequests     Code = "too_many_requests"    // the caller exceeded the node's rate limit; retry
	CodeTooSlow             Code = "too_slow"             // the client did not read its event stream fast enough
	CodeOutcomeUnknown      Code = "outcome_unknown"      // may have been applied; retry with the same Idempotency-Key
	CodeApplyFailed         Code = "apply_failed"         // not applied; a server bug that affects every node
	CodeInternal            Code = "internal"             // may have been applied; a server bug
)

// Status returns the HTTP status for a code. This is the only mapping from codes to statuses. An
// unlisted code is a bug and maps to 500.
func (c Code) Status() int {
	switch c {
	case CodeMalformedJSON, CodeMalformedYAML, CodeUnknownField, CodeUnknownType, CodeInvalid,
		CodeInvalidParameter, CodeInvalidName, CodeInvalidResource, CodeInvalidDocument, CodeInvalidCursor,
		CodeDuplicateName, CodeNotStaged, CodeInlineSecret, CodeInvalidIdempotencyKey, CodeInvalidSnapshot, CodeLoginFailed:
		return http.StatusBadRequest
	case CodeUnauthenticated:
		return http.StatusUnauthorized
	case CodeForbidden:
		return http.StatusForbidden
	case CodeUnknownPath, CodeTenantNotFound, CodeFleetNotFound, CodeRevisionNotFound,
		CodeResourceNotFound, CodeEndpointsNotFound, CodeSecretNotFound, CodeProxyNotFound, CodeNodeNotFound,
		CodeBindingNotFound, CodeTokenNotFound, CodeIssuerNotFound, CodeCertificateNotFound, CodeSourceNotFound,
		CodeDocumentNotFound, CodeAgentNotFound, CodeSiteNotFound:
		return http.StatusNotFound
	case CodeMethodNotAllowed:
		return http.StatusMethodNotAllowed
	case CodeRequestTimeout, CodeTooSlow:
		return http.StatusRequestTimeout
	case CodeTenantNotEmpty, CodeTenantProtected, CodeFleetHasProxies, CodeRevisionConflict,
		CodeWouldEmpty, CodeWouldGrow, CodeWouldShrink, CodeRejectedBefore, CodeInUse, CodeNoRollout, CodeUnusableCertificate,
		CodeBackendUnreachable, CodeProtectionRemoved, CodeTrafficRemoved, CodeNoProbe, CodeRevertConflict,
		CodeBackendSuspect, CodeBackendFailing, CodeRevertedBefore, CodeRedirectLoop,
		CodeSiteRemoved, CodeProtectionBypassed, CodeUnusableSecret, CodeSecretReplaced, CodeCredentialExposed,
		CodeUnusableEndpoints, CodeChangeQueued, CodePauseEnded, CodeOldTranslation, CodeRetranslated, CodePathsChanged,
		CodePreferenceIneffective, CodeStepSkipped, CodeProxiesUnrecorded, CodeCertificatePending, CodeSharedService,
		CodeLastMachine, CodeAddressConflict, CodeHostnameTaken, CodeProxyConnected, CodeWouldLoseQuorum, CodeLevelUnsupported, CodeNotFinalized,
		CodeForeignSnapshot, CodeUnsignedSnapshot, CodeQuotaExceeded, CodeSecretTaken, CodeKeyMissing, CodeHasSource,
		CodeRegistrationFailed, CodeGeneratedResource, CodeEnrolmentDisabled, CodeLoginDisabled, CodeProfileRunning,
		CodeMachinesNotReady, CodeUpgradeRunning, CodeNoUpgrade, CodeRolloutUnfinished,
		CodeSiteEdited, CodeHostInUse, CodeWouldOpen, CodeWouldPrune, CodeOutsideOnly, CodeProviderMoved, CodeNameTaken:
		return http.StatusConflict
	case CodeWrongNode:
		return http.StatusMisdirectedRequest
	case CodeTooManyRequests:
		return http.StatusTooManyRequests
	case CodeUpgradeRequired:
		return http.StatusUpgradeRequired
	case CodeEpochChanged, CodeEventsGone:
		return http.StatusGone
	case CodeBodyTooLarge:
		return http.StatusRequestEntityTooLarge
	case CodeHeadersTooLarge:
		return http.StatusRequestHeaderFieldsTooLarge
	case CodeUnsupportedMedia:
		return http.StatusUnsupportedMediaType
	case CodeIdempotencyMismatch, CodeApplyFailed:
		return http.StatusUnprocessableEntity
	case CodeOutboxFull, CodeReadOnly, CodeNoLeader, CodeNotLeader, CodeUnavailable, CodeTimeout, CodeSecretsDisabled,
		CodeArchiveUnavailable, CodeArchiveDisabled, CodeTooManyStreams, CodeProviderUnavailable:
		return http.StatusServiceUnavailable
	case CodeOutcomeUnknown:
		return http.StatusGatewayTimeout
	case CodeStorageFull:
		return http.StatusInsufficientStorage
	default:
		return http.StatusInternalServerError
	}
}
