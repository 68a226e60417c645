package fsm

import (
	"fmt"
	"path"
	"runtime"
	"strings"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// Apply applies a log entry. It returns the next state, the result of each command, and the
// resulting events in order. It never fails: a command that is rejected, or that this binary does
// not know, changes nothing.
//
// The events are part of the returned state and must not be modified.
func (s *State) Apply(index uint64, e *fsmpb.Entry) (*State, []*fsmpb.Result, []*fsmpb.Event) {
	return s.ApplyWith(index, e, nil)
}

// ApplyWith is like Apply, but supports restoring from backups. The backup function returns the
// state in the backup with the given checksum, and must return the same state on all replicas. If
// the function is nil, restore commands are rejected.
func (s *State) ApplyWith(index uint64, e *fsmpb.Entry, backup func(sha256 []byte) *State) (*State, []*fsmpb.Result, []*fsmpb.Event) {
	next := *s
	next.index = index
	next.stamp = max(s.stamp, e.GetStamp())
	t := &transition{State: next, backup: backup, entryStamp: e.GetStamp()}
	results := make([]*fsmpb.Result, len(e.GetCommands()))
	for i, c := range e.GetCommands() {
		results[i] = t.command(c)
	}
	t.outbox.trim(t.stamp, t.level)
	t.trimAnswers()
	t.trimUnfinished()
	out := t.State
	return &out, results, t.events
}

// transition is a state to which an entry is being applied. Its trees are immutable, so a rejected
// command is undone by reverting to the previous state.
type transition struct {
	State
	before *State // the state before the current command
	by     string
	origin *fsmpb.Origin // nil below LevelIdentity
	events []*fsmpb.Event
	backup func(sha256 []byte) *State // may be nil

	// entryStamp is the leader's clock, which may be behind the log time.
	entryStamp int64

	batched bool // the current command is a Batch

	// byFleetOperator means that the caller operates only some fleets. It is false below LevelSafeDefaults.
	byFleetOperator bool

	// approval is for the event of a rollout that the current command is about to move (audit.go).
	approval fsmpb.Approval
}

// command applies one command. For a retry with a known idempotency key, it returns the stored
// result of the first attempt instead.
func (t *transition) command(c *fsmpb.Command) *fsmpb.Result {
	tenant := tenantOf(c)
	if c.GetBatch() != nil && t.level < LevelPreconditions || c.GetPutJoinToken() != nil && t.level < LevelAgents ||
		t.level < LevelOperations && knownFrom(c) == LevelOperations ||
		c.GetReconcileRenewals() != nil && t.level < LevelSiteVersions {
		tenant = "" // older binaries store the result of an unknown command without a tenant
	}
	keyed := c.GetIdempotency().GetKey() != ""
	if keyed {
		if r := t.answers.recall(tenant, c); r != nil {
			return r
		}
	}
	before, emitted := t.State, len(t.events)
	t.before, t.by, t.origin = &before, c.GetBy(), nil
	t.approval = fsmpb.Approval_APPROVAL_UNSPECIFIED
	t.byFleetOperator = t.level >= LevelSafeDefaults && c.GetByFleetOperator()
	if t.level >= LevelIdentity {
		t.origin = c.GetOrigin()
	}
	r, refusal := t.attempt(c)
	if refusal != nil {
		t.State, t.events = before, t.events[:emitted]
		r = refusal.result()
	}
	if r.Index == 0 {
		r.Index = t.index
	}
	r.Seq = t.outbox.seq
	if keyed && remembers(r) {
		t.remember(&fsmpb.Remembered{
			Tenant: tenant, Subject: c.By, Key: c.Idempotency.Key,
			RequestHash: c.Idempotency.RequestHash, At: t.stamp, Result: r,
		})
	}
	return r
}

// attempt performs a command and turns a panic into an error. The panic would otherwise crash every
// replica, and again on every restart. Fixing such a bug later requires a new feature level, or
// replicas would diverge.
func (t *transition) attempt(c *fsmpb.Command) (r *fsmpb.Result, refusal *Error) {
	defer func() {
		if cause := recover(); cause != nil {
			r, refusal = nil, Refusal(CodeApplyFailed, "a mistake in this program keeps it from applying the command: %v, at %s", cause, panickedAt())
		}
	}()
	r, refusal = t.perform(c)
	if refusal == nil {
		refusal = t.checkSafeguards(c, r)
	}
	if refusal == nil && t.level >= LevelBounds && mayBeTooLarge(c) && !t.renews() {
		refusal = t.refuseGrowth(tenantOf(c))
	}
	return r, refusal
}

// mayBeTooLarge reports whether a command is subject to the tenant's configuration quota. Rollout
// controls other than a retry are exempt, so that an abort always works, as is a source report that
// only explains why the source cannot be watched.
func mayBeTooLarge(c *fsmpb.Command) bool {
	control := c.GetControlRollout()
	if report := c.GetReportSource(); report != nil && len(report.Found) == 0 {
		return false
	}
	return tenantOf(c) != "" && (control == nil || control.Action == fsmpb.ControlRollout_RETRY)
}

// panickedAt returns the file and line that raised the panic being recovered.
func panickedAt() string {
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for panicking := false; ; {
		f, more := frames.Next()
		if panicking && !strings.HasPrefix(f.Function, "runtime.") || !more {
			return fmt.Sprintf("%s:%d", path.Base(f.File), f.Line)
		}
		panicking = panicking || f.Function == "runtime.gopanic"
	}
}

// perform dispatches a command to its method. After an error, t may be partially modified.
//
//nolint:funlen // one case for each command
func (t *transition) perform(c *fsmpb.Command) (*fsmpb.Result, *Error) {
	if knownFrom(c) > t.level {
		return nil, errUnknownCommand
	}
	if err := t.refuseTenant(tenantOf(c)); err != nil {
		return nil, err
	}
	switch op := c.GetOp().(type) {
	case *fsmpb.Command_InitCluster:
		return t.initCluster(op.InitCluster)
	case *fsmpb.Command_PutTenant:
		return t.putTenant(op.PutTenant)
	case *fsmpb.Command_DeleteTenant:
		return t.deleteTenant(op.DeleteTenant)
	case *fsmpb.Command_PutFleet:
		return t.putFleet(op.PutFleet)
	case *fsmpb.Command_DeleteFleet:
		return t.deleteFleet(op.DeleteFleet)
	case *fsmpb.Command_ChangeFleet:
		return t.changeFleet(op.ChangeFleet)
	case *fsmpb.Command_RollbackFleet:
		return t.rollbackFleet(op.RollbackFleet)
	case *fsmpb.Command_Batch:
		return t.applyBatch(op.Batch)
	case *fsmpb.Command_PutEndpoints:
		return t.putEndpoints(op.PutEndpoints)
	case *fsmpb.Command_DeleteEndpoints:
		return t.deleteEndpoints(op.DeleteEndpoints)
	case *fsmpb.Command_PutSecret:
		return t.putSecret(op.PutSecret)
	case *fsmpb.Command_DeleteSecret:
		return t.deleteSecret(op.DeleteSecret)
	case *fsmpb.Command_ReportProxies:
		return t.reportProxies(op.ReportProxies)
	case *fsmpb.Command_DropNode:
		return t.dropNode(op.DropNode)
	case *fsmpb.Command_DeleteProxy:
		return t.deleteProxy(op.DeleteProxy)
	case *fsmpb.Command_ForgetProxies:
		return t.forgetProxies(op.ForgetProxies)
	case *fsmpb.Command_RetireProxies:
		return t.retireProxies(op.RetireProxies)
	case *fsmpb.Command_ConfigureArchive:
		return t.configureArchive(op.ConfigureArchive)
	case *fsmpb.Command_AckArchived:
		return t.ackArchived(op.AckArchived)
	case *fsmpb.Command_RecordRevert:
		return t.recordRevert(op.RecordRevert)
	case *fsmpb.Command_RestoreState:
		return t.restoreState(op.RestoreState)
	case *fsmpb.Command_SetReadOnly:
		return t.setReadOnly(op.SetReadOnly)
	case *fsmpb.Command_RaiseLevel:
		return t.raiseLevel(op.RaiseLevel)
	case *fsmpb.Command_RecordMembership:
		return t.recordMembership(op.RecordMembership)
	case *fsmpb.Command_SetBudget:
		return t.setBudget(op.SetBudget)
	case *fsmpb.Command_PutBinding:
		return t.putBinding(op.PutBinding)
	case *fsmpb.Command_DeleteBinding:
		return t.deleteBinding(op.DeleteBinding)
	case *fsmpb.Command_PutToken:
		return t.putToken(op.PutToken)
	case *fsmpb.Command_RevokeToken:
		return t.revokeToken(op.RevokeToken)
	case *fsmpb.Command_RevokeCertificate:
		return t.revokeCertificate(op.RevokeCertificate)
	case *fsmpb.Command_StepRollouts:
		return t.stepRollouts(op.StepRollouts)
	case *fsmpb.Command_ControlRollout:
		return t.controlRollout(op.ControlRollout)
	case *fsmpb.Command_PutPart:
		return t.putPart(op.PutPart)
	case *fsmpb.Command_PutAccount:
		return t.putAccount(op.PutAccount)
	case *fsmpb.Command_PutIssuer:
		return t.putIssuer(op.PutIssuer)
	case *fsmpb.Command_DeleteIssuer:
		return t.deleteIssuer(op.DeleteIssuer)
	case *fsmpb.Command_PutCertificate:
		return t.putCertificate(op.PutCertificate)
	case *fsmpb.Command_DeleteCertificate:
		return t.deleteCertificate(op.DeleteCertificate)
	case *fsmpb.Command_RecordCertificate:
		return t.recordCertificate(op.RecordCertificate)
	case *fsmpb.Command_ReconcileRenewals:
		return t.reconcileRenewals(op.ReconcileRenewals)
	case *fsmpb.Command_PutSource:
		return t.putSource(op.PutSource)
	case *fsmpb.Command_DeleteSource:
		return t.deleteSource(op.DeleteSource)
	case *fsmpb.Command_ReleaseSource:
		return t.releaseSource(op.ReleaseSource)
	case *fsmpb.Command_ReportSource:
		return t.reportSource(op.ReportSource)
	case *fsmpb.Command_PutJoinToken:
		return t.putJoinToken(op.PutJoinToken)
	case *fsmpb.Command_RevokeJoinToken:
		return t.revokeJoinToken(op.RevokeJoinToken)
	case *fsmpb.Command_JoinAgent:
		return t.joinAgent(op.JoinAgent)
	case *fsmpb.Command_RemoveAgent:
		return t.removeAgent(op.RemoveAgent)
	case *fsmpb.Command_DrainAgent:
		return t.drainAgent(op.DrainAgent)
	case *fsmpb.Command_StartUpgrade:
		return t.startUpgrade(op.StartUpgrade)
	case *fsmpb.Command_CancelUpgrade:
		return t.cancelUpgrade(op.CancelUpgrade)
	case *fsmpb.Command_AdvanceUpgrade:
		return t.advanceUpgrade(op.AdvanceUpgrade)
	case *fsmpb.Command_RecordCrash:
		return t.recordCrash(op.RecordCrash)
	case *fsmpb.Command_RedeemInvitation:
		return t.redeemInvitation(op.RedeemInvitation)
	case *fsmpb.Command_Reseal:
		return t.reseal(op.Reseal)
	case *fsmpb.Command_RewindTime:
		return t.rewindTime()
	}
	return nil, errUnknownCommand
}

// errUnknownCommand is returned both for a command that this binary does not know and for one that
// needs a higher feature level than the state has. The two errors must be identical, because
// results are stored for retries and the state must be equal on old and new binaries. The API
// rejects such a command with CodeNotFinalized before proposing it.
var errUnknownCommand = Refusal(CodeInvalid, "unknown command")

// tenantOf returns the tenant that a command affects, or "" for a cluster-wide command. Every new
// tenant command must be added here, or it would be accepted while the cluster is read-only.
// TestReadOnlyKnowsEveryCommand fails for new commands.
func tenantOf(c *fsmpb.Command) string {
	switch op := c.GetOp().(type) {
	case *fsmpb.Command_PutTenant:
		return op.PutTenant.GetName()
	case *fsmpb.Command_DeleteTenant:
		return op.DeleteTenant.GetName()
	case *fsmpb.Command_PutFleet:
		return op.PutFleet.GetTenant()
	case *fsmpb.Command_DeleteFleet:
		return op.DeleteFleet.GetTenant()
	case *fsmpb.Command_ChangeFleet:
		return op.ChangeFleet.GetTenant()
	case *fsmpb.Command_RollbackFleet:
		return op.RollbackFleet.GetTenant()
	case *fsmpb.Command_Batch:
		return op.Batch.GetTenant()
	case *fsmpb.Command_PutEndpoints:
		return op.PutEndpoints.GetTenant()
	case *fsmpb.Command_DeleteEndpoints:
		return op.DeleteEndpoints.GetTenant()
	case *fsmpb.Command_PutSecret:
		return op.PutSecret.GetTenant()
	case *fsmpb.Command_DeleteSecret:
		return op.DeleteSecret.GetTenant()
	case *fsmpb.Command_DeleteProxy:
		return op.DeleteProxy.GetTenant()
	case *fsmpb.Command_ControlRollout:
		return op.ControlRollout.GetTenant()
	case *fsmpb.Command_StartUpgrade:
		return op.StartUpgrade.GetTenant()
	case *fsmpb.Command_CancelUpgrade:
		return op.CancelUpgrade.GetTenant()
	case *fsmpb.Command_AdvanceUpgrade:
		return op.AdvanceUpgrade.GetTenant()
	case *fsmpb.Command_PutAccount:
		return op.PutAccount.GetTenant()
	case *fsmpb.Command_PutIssuer:
		return op.PutIssuer.GetTenant()
	case *fsmpb.Command_DeleteIssuer:
		return op.DeleteIssuer.GetTenant()
	case *fsmpb.Command_PutCertificate:
		return op.PutCertificate.GetTenant()
	case *fsmpb.Command_DeleteCertificate:
		return op.DeleteCertificate.GetTenant()
	case *fsmpb.Command_RecordCertificate:
		return op.RecordCertificate.GetTenant()
	case *fsmpb.Command_ReconcileRenewals:
		return op.ReconcileRenewals.GetTenant()
	case *fsmpb.Command_PutSource:
		return op.PutSource.GetTenant()
	case *fsmpb.Command_DeleteSource:
		return op.DeleteSource.GetTenant()
	case *fsmpb.Command_ReleaseSource:
		return op.ReleaseSource.GetTenant()
	case *fsmpb.Command_ReportSource:
		return op.ReportSource.GetTenant()
	case *fsmpb.Command_PutJoinToken:
		return op.PutJoinToken.GetTenant()
	case *fsmpb.Command_Reseal:
		return op.Reseal.GetTenant()
	}
	return ""
}

// emit fills in an event's common fields and resources, and appends it to the outbox.
func (t *transition) emit(ev *fsmpb.Event, resources ...*storedResource) {
	ev.Index, ev.At, ev.By, ev.Origin = t.index, t.stamp, t.by, t.origin
	t.outbox.add(ev, resources)
	t.events = append(t.events, ev)
}

// unchanged is the result of a command that had nothing to change.
func unchanged() *fsmpb.Result { return &fsmpb.Result{Unchanged: true} }

// writable returns an error if configuration writes must be rejected because the outbox is full.
// A batch's own events do not count, or one that is larger than the outbox could never be applied.
func (t *transition) writable() *Error {
	if !t.outbox.full() || t.batched && !t.before.outbox.full() {
		return nil
	}
	return Refusal(CodeOutboxFull,
		"the archive is behind: %d bytes of events wait for it; writes are refused until it has taken some",
		t.outbox.pending)
}

// writableForTraffic replaces writable for the writes that keep traffic working: those that follow
// backends, keys and machines as they change, and those that control or undo an earlier change. Their
// events use the outbox's reserve.
func (t *transition) writableForTraffic() *Error {
	if t.level >= LevelSafeDefaults {
		return nil
	}
	return t.writable()
}

func (t *transition) initCluster(c *fsmpb.InitCluster) (*fsmpb.Result, *Error) {
	if t.identity != nil {
		return unchanged(), nil
	}
	if c.GetIdentity().GetClusterId() == "" || c.GetIdentity().GetEpoch() == "" {
		return nil, Refusal(CodeInvalid, "a cluster needs an id and an epoch")
	}
	if err := supported(c.FeatureLevel); err != nil {
		return nil, err
	}
	t.identity = c.Identity
	t.setLevel(c.FeatureLevel)
	var from *State
	if seed := c.GetSeedSha256(); len(seed) > 0 {
		var err *Error
		if from, err = t.backupOf(seed); err != nil {
			return nil, err
		}
		t.continueFrom(from)
		t.pauseRestored(c.ServeComplete)
	}
	t.emit(&fsmpb.Event{Data: &fsmpb.Event_ClusterInitialized{
		ClusterInitialized: &fsmpb.ClusterInitialized{Identity: t.identity},
	}})
	if from != nil {
		t.emitRestored(c.SeedSha256, from)
		t.cancelRestoredUpgrades()
	}
	return &fsmpb.Result{Created: true}, nil
}
