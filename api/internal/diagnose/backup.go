package diagnose

import (
	"fmt"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

func (k *checkup) checkBackups(b *fsmpb.BackupReport) {
	if b.GetSkipped() != "" {
		k.Add(diagnosis.BackupCleanupSkipped, diagnosis.Cluster(), rest.Redact(k.who, b.GetSkipped()), showCluster)
	}
	if b.GetReason() == "" {
		return
	}
	code := diagnosis.BackupTooOld
	if b.GetState() == fsmpb.BackupReport_OK { // only the removal of old backups fails
		code = diagnosis.BackupFailed
	}
	k.Add(code, diagnosis.Cluster(), rest.Redact(k.who, b.GetReason()), showCluster)
}

// checkBackupSettings compares the other nodes with the leader, which alone takes backups. The causes omit
// the settings, because only administrators may see where backups are stored.
func (k *checkup) checkBackupSettings(report *fsmpb.ClusterReport, nodes map[string]diagnosis.Node) {
	leader := nodes[report.GetLeader()].BackupSettings
	if leader == nil {
		return
	}
	var lacking, different []string
	for _, n := range report.GetNodes() {
		switch settings := nodes[n.GetId()].BackupSettings; {
		case settings == nil || *settings == *leader:
		case *leader == "":
			cause := fmt.Sprintf("no backups are taken, because they are off on the leader %s; node %s has another --backup-to", report.GetLeader(), n.GetId())
			k.Add(diagnosis.BackupsStopped, diagnosis.Cluster(), cause, showCluster)
			return
		case !n.GetVoter(): // it cannot become the leader
		case *settings == "":
			lacking = append(lacking, n.GetId())
		default:
			different = append(different, n.GetId())
		}
	}
	if len(lacking) > 0 {
		cause := fmt.Sprintf("node %s takes no backups, so backups would stop if it became the leader", oneOfMany(lacking[0], len(lacking)))
		k.Add(diagnosis.BackupSettingsDiffer, diagnosis.Cluster(), cause, showCluster)
	}
	if len(different) > 0 {
		cause := fmt.Sprintf("the backup settings of node %s differ from those of the leader %s", oneOfMany(different[0], len(different)), report.GetLeader())
		k.Add(diagnosis.BackupSettingsDiffer, diagnosis.Cluster(), cause, showCluster)
	}
}
