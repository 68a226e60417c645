package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/history"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const (
	// toleratedLag is the threshold of the alert ArchiveLag.
	toleratedLag = 5 * time.Minute

	showArchive = "ecpctl archive status"
)

func (k *checkup) checkArchive(ctx context.Context, leader *fsmpb.ArchiveReport) {
	// The database of a new cluster has no tables until the first events are stored.
	inUse := k.service.deps.History.HasArchive() && k.st.ArchivedSeq() > 0
	inventory := inUse && !k.skipInventory && leader.GetReason() == ""
	a := k.service.deps.History.ArchiveJSON(&rest.Call{Ctx: ctx, Principal: k.who}, k.st, leader, inventory)
	found := history.Alarms(a, k.now)
	k.archiveAlarms = len(found) > 0
	for _, f := range found {
		k.Add(f.Code, diagnosis.Cluster(), f.Cause, showArchive)
	}
	if a.Database != nil && len(a.Database.MissingIndexes) > 0 {
		k.Add(diagnosis.ArchiveIndexesMissing, diagnosis.Cluster(),
			"the archive lacks indexes, so filters of the history and the audit log can be slow", showArchive)
	}
	if a.Database != nil && a.Database.ReplayedRevocations > 0 {
		cause := fmt.Sprintf("the restored cluster has repeated revocations that were made after its backup (%d); "+
			"create any token, role binding or agent again that is still needed", a.Database.ReplayedRevocations)
		k.Add(diagnosis.RevocationsReplayed, diagnosis.Cluster(), cause, "ecpctl audit --by archive")
	}
	lag := time.Duration(a.LagSeconds) * time.Second
	if a.State == wire.ArchiveLagging && a.DatabaseError == "" && lag >= toleratedLag {
		k.Add(diagnosis.ArchiveLag, diagnosis.Cluster(), fmt.Sprintf("events have waited for %s to be archived", lag), showArchive)
	}
}

// mergeWaitingAuditEntries makes the nodes' waiting entries part of ArchiveDown, so that an outage is
// one problem. It still names the nodes, because a restart would lose the entries.
func (k *checkup) mergeWaitingAuditEntries() {
	i := slices.IndexFunc(k.List, func(p *diagnosis.Problem) bool { return p.Code == diagnosis.ArchiveDown })
	if i < 0 {
		return
	}
	outage := k.List[i]
	var nodes []string
	k.List = slices.DeleteFunc(k.List, func(p *diagnosis.Problem) bool {
		isWaiting := p.Code == diagnosis.AuditEntriesWaiting
		if isWaiting {
			nodes = append(nodes, p.Subject.Name)
		}
		return isWaiting
	})
	if len(nodes) > 0 {
		outage.Cause += "; audit entries are waiting on " + strings.Join(nodes, ", ") + ", and are lost if their node stops"
	}
}
