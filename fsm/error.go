package fsm

import (
	"errors"
	"fmt"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Code is a stable, machine-readable reason of a refusal. Clients see it as
// the code of a problem document; package api maps it to an HTTP status.
type Code string

// Codes that Apply decides.
const (
	CodeInvalid             Code = "invalid_argument"
	CodeForbidden           Code = "forbidden"
	CodeTenantNotFound      Code = "tenant_not_found"
	CodeTenantNotEmpty      Code = "tenant_not_empty"
	CodeTenantProtected     Code = "tenant_protected"
	CodeFleetNotFound       Code = "fleet_not_found"
	CodeFleetHasProxies     Code = "fleet_has_proxies"
	CodeRevisionConflict    Code = "revision_conflict" // also of the account's key
	CodeRevisionNotFound    Code = "revision_not_found"
	CodeWouldEmpty          Code = "would_empty"
	CodeWouldGrow           Code = "would_grow"
	CodeWouldShrink         Code = "would_shrink"
	CodeRejectedBefore      Code = "rejected_before" // the same change, by a proxy
	CodeInUse               Code = "in_use"          // by a revision in service, a certificate or a source
	CodeNoRollout           Code = "no_rollout"
	CodeAddressConflict     Code = "address_conflict"
	CodeGeneratedResource   Code = "generated_resource"
	CodeTranslationStale    Code = "translation_stale" // never remembered: the API translates again
	CodeEndpointsNotFound   Code = "endpoints_not_found"
	CodeSecretNotFound      Code = "secret_not_found"
	CodeSecretTaken         Code = "secret_taken" // by other fleets
	CodeIssuerNotFound      Code = "issuer_not_found"
	CodeCertificateNotFound Code = "certificate_not_found" // that the leader renews
	CodeSourceNotFound      Code = "source_not_found"
	CodeHasSource           Code = "has_source" // of endpoints
	CodeProxyNotFound       Code = "proxy_not_found"
	CodeBindingNotFound     Code = "binding_not_found"
	CodeTokenNotFound       Code = "token_not_found"
	CodeNameTaken           Code = "name_taken"    // by a token or binding of another tenant
	CodeTokenExpired        Code = "token_expired" // a join token or a node invitation
	CodeTokenUsed           Code = "token_used"
	CodeAgentNotFound       Code = "agent_not_found"
	CodeIDTaken             Code = "id_taken"
	CodeLastMachine         Code = "last_machine"
	CodeMachinesNotReady    Code = "machines_not_ready"
	CodeUpgradeRunning      Code = "upgrade_running"
	CodeNoUpgrade           Code = "no_upgrade"
	CodeProxyConnected      Code = "proxy_connected"
	CodeIdempotencyMismatch Code = "idempotency_mismatch"
	CodeOutboxFull          Code = "outbox_full"
	CodeReadOnly            Code = "read_only"
	CodeEpochChanged        Code = "epoch_changed"
	CodeQuotaExceeded       Code = "quota_exceeded"
	CodeApplyFailed         Code = "apply_failed" // by a mistake in this program
)

// Codes of failures on the way from a request to Apply.
const (
	CodeNoLeader       Code = "no_leader"       // certainly not applied
	CodeNotLeader      Code = "not_leader"      // certainly not applied
	CodeUnavailable    Code = "unavailable"     // certainly not applied
	CodeStorageFull    Code = "storage_full"    // certainly not applied
	CodeOutcomeUnknown Code = "outcome_unknown" // may be applied
	CodeTimeout        Code = "timeout"         // of a read or a wait
)

// Codes of refused changes of the cluster's membership and feature level.
const (
	CodeNodeNotFound     Code = "node_not_found"
	CodeWouldLoseQuorum  Code = "would_lose_quorum"
	CodeLevelUnsupported Code = "level_unsupported" // by a binary
	CodeNotFinalized     Code = "not_finalized"     // the cluster's level is too low
)

// Error is a coded refusal.
type Error struct {
	Code   Code
	Detail string
	// Errors names every mistake of a bad body by its path.
	Errors []*fsmpb.FieldError
}

func (e *Error) Error() string { return string(e.Code) + ": " + e.Detail }

// Refusal returns an Error with a formatted detail.
func Refusal(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code that err carries, "" when it carries none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// ResultError returns the refusal in a result, nil when the command was applied.
func ResultError(r *fsmpb.Result) error {
	if r.GetCode() == "" {
		return nil
	}
	return &Error{Code: Code(r.GetCode()), Detail: r.GetDetail(), Errors: r.GetErrors()}
}

// result is the answer of a command that was refused.
func (e *Error) result() *fsmpb.Result {
	return &fsmpb.Result{Code: string(e.Code), Detail: e.Detail, Errors: e.Errors}
}
