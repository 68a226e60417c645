package node

import (
	"fmt"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const (
	lacksKey      = "this node lacks the key to decrypt %d of the secrets that proxies need"
	lacksDatabase = "events are waiting to be archived, but this node has no database"
)

// findings returns the problems that only this node can know.
func (s *server) findings() []diagnosis.Finding {
	out := s.xds.ExpiredProxies()
	out = append(out, expiringCertificates(s.cfg.Identity.Certificates(), time.Now())...)
	if n := s.xds.UndecryptableSecrets(); n > 0 {
		out = append(out, diagnosis.Finding{Code: diagnosis.SecretsUnreadable, Cause: fmt.Sprintf(lacksKey, n)})
	}
	if cause := s.api.ProviderKeysProblem(); cause != "" {
		out = append(out, diagnosis.Finding{Code: diagnosis.ProviderKeysMissing, Cause: cause})
	}
	if s.archive != nil {
		if err := s.archive.AuditError(time.Now()); err != nil {
			out = append(out, diagnosis.Finding{Code: diagnosis.AuditEntriesWaiting, Cause: err.Error()})
		}
	}
	if !s.cluster.IsLeader() || !s.cluster.State().Archive().GetEnabled() {
		return out
	}
	if s.archive == nil {
		return append(out, diagnosis.Finding{Code: diagnosis.ArchiveDown, Cause: lacksDatabase})
	}
	if err := s.archive.BaseError(); err != nil {
		out = append(out, diagnosis.Finding{Code: diagnosis.ArchiveBaseFailing, Cause: "the archive cannot " + err.Error()})
	}
	return out
}

// parts returns the state of the node's parts, for /ready.
func (s *server) parts() []wire.Part {
	health := s.cluster.Health()
	out := []wire.Part{{
		Name: "cluster", OK: health.Ready, Degraded: len(health.Reasons) > 0, Reason: strings.Join(health.Reasons, "; "),
	}}
	if now := s.cluster.State().ReadOnly(); now != nil {
		out = append(out, wire.Part{Name: "writes", OK: true, Degraded: true, Reason: fsm.ReadOnlyReason(now)})
	}
	if s.cluster.Stale() {
		out = append(out, wire.Part{Name: "xds", OK: true, Degraded: true, Reason: fmt.Sprintf(
			"serving proxies the last committed state on this node's disk (index %d), which may be stale", s.cluster.State().Index())})
	}
	if s.xds.Draining() {
		out = append(out, wire.Part{Name: "xds", Reason: "draining: proxies are moving to other nodes"})
	}
	if shut := s.xds.UndecryptableSecrets(); shut > 0 {
		out = append(out, wire.Part{
			Name: "secrets", OK: true, Degraded: true,
			Reason: fmt.Sprintf(lacksKey, shut),
		})
	}
	if b := s.backupReport(); b.GetReason() != "" {
		out = append(out, wire.Part{Name: "backup", OK: true, Degraded: true, Reason: b.GetReason()})
	}
	switch {
	case s.archive == nil && s.cluster.State().Archive().GetEnabled():
		out = append(out, wire.Part{Name: "archive", OK: true, Degraded: true, Reason: lacksDatabase})
	case s.archive != nil:
		status := s.archive.Status()
		part := wire.Part{Name: "archive", OK: true, Degraded: status.State != wire.ArchiveOK, Reason: status.Reason}
		if status.State == wire.ArchiveLagging {
			part.Reason = fmt.Sprintf("%d events are waiting to be archived, the oldest for %s", status.LastSeq-status.ArchivedSeq, s.archive.Lag().Round(time.Second))
		}
		if n := s.archive.Quarantined(); n > 0 && !part.Degraded {
			part.Degraded, part.Reason = true, fmt.Sprintf("Postgres rejected %d of the events; see the table archive_quarantine", n)
		}
		out = append(out, part)
	}
	return out
}

// backupReport returns nil if no backups are made.
func (s *server) backupReport() *fsmpb.BackupReport {
	if s.backup == nil {
		return nil
	}
	return s.backup.Report()
}
