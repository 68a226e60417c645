package backup

import (
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// status is what Report needs to know.
type status struct {
	leading bool
	since   time.Time
	// last is the newest verified backup.
	last Backup
	// fault is why the last attempt failed, failing is when the failures began.
	fault   error
	failing time.Time
	// cleanup is the one that followed the last backup.
	cleanup cleanup
}

func (k *Keeper) begin() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now = status{leading: true, since: time.Now()}
}

func (k *Keeper) end() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now = status{}
}

func (k *Keeper) failed(err error) {
	k.metrics.failures.Inc()
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.now.fault == nil {
		k.now.failing = time.Now()
	}
	k.now.fault = err
}

func (k *Keeper) succeeded(last Backup, tidied cleanup) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.now.last = last
	k.now.fault = nil
	k.now.cleanup = tidied
	k.last = last
}

func (k *Keeper) newestKnown() Backup {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.last
}

// Report returns the state of the scheduled backups, nil if this node does not lead.
func (k *Keeper) Report() *fsmpb.BackupReport {
	k.mu.Lock()
	defer k.mu.Unlock()
	v := &k.now
	if !v.leading {
		return nil
	}
	r := &fsmpb.BackupReport{Target: k.cfg.Target.String(), State: fsmpb.BackupReport_OK}
	if v.last.Name != "" {
		r.Name, r.Index, r.Bytes, r.At = v.last.Name, v.last.Index, uint64(v.last.Size), v.last.At.UnixNano()
	}
	switch late := k.late(); {
	case v.fault != nil:
		r.State = fsmpb.BackupReport_FAILING
		r.Reason = fmt.Sprintf("backups have been failing since %s: %v", v.failing.UTC().Format(time.RFC3339), v.fault)
	case late > 0:
		r.State = fsmpb.BackupReport_OVERDUE
		r.Reason = fmt.Sprintf("a backup is overdue by %s", late.Round(time.Second))
	case v.cleanup.failed != nil:
		r.Reason = v.cleanup.failed.Error()
	case v.cleanup.skipped != nil:
		r.Skipped = v.cleanup.skipped.Error()
	}
	return r
}

// late returns how long a backup has been due, or 0 if that is less than half of the
// interval.
func (k *Keeper) late() time.Duration {
	due := k.now.since
	if k.now.last.Name != "" {
		due = k.now.last.At.Add(k.cfg.Every)
	}
	if late := time.Since(due); late > k.cfg.Every/2 {
		return late
	}
	return 0
}
