package diagnose

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// electionGrace is how long a checkup waits for a leader, so that an election is no problem.
	electionGrace = 2 * time.Second
	// readOnlyGrace is the delay of the alert ReadOnlyForLong.
	readOnlyGrace = time.Hour

	showCluster = "ecpctl cluster"
)

// checkCluster checks the control plane itself. It returns the report that it used, which may be nil.
func (k *checkup) checkCluster(ctx context.Context) *fsmpb.ClusterReport {
	report, nodes, err := k.clusterReport(ctx)
	if err != nil {
		k.Add(diagnosis.CheckFailed, diagnosis.Cluster(), "cannot check the nodes: "+rest.Redact(k.who, err.Error()), showCluster)
		return nil
	}
	k.checked.Nodes = len(report.GetNodes())
	k.nodesMissing = slices.ContainsFunc(report.GetNodes(), func(n *fsmpb.NodeReport) bool { return !n.GetHealthy() })
	if k.onlyUpgrade {
		return report
	}
	k.checkLeader(report)
	k.checkVoters(report)
	k.checkLocations(report)
	k.refusals = map[diagnosis.Subject]diagnosis.Finding{}
	for _, n := range report.GetNodes() {
		k.checkNode(n, nodes[n.GetId()], hasLeader(report))
	}
	if mode := k.st.ReadOnly(); mode != nil {
		p := k.Add(diagnosis.ReadOnlyForLong, diagnosis.Cluster(), fsm.ReadOnlyReason(mode), "ecpctl cluster read-only off")
		if k.age(mode.GetSince()) < readOnlyGrace {
			p.Severity = diagnosis.Note
		}
	}
	if hasLeader(report) {
		k.checkBackups(report.GetBackup())
		k.checkBackupSettings(report, nodes)
		k.checkArchive(ctx, report.GetArchive())
		k.mergeWaitingAuditEntries()
	}
	return report
}

func (k *checkup) age(nanos int64) time.Duration { return k.now.Sub(time.Unix(0, nanos)) }

// clusterReport waits briefly for a leader and for the node's replay of its log, and updates k.st.
func (k *checkup) clusterReport(ctx context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node, error) {
	node, deps := k.service.node, &k.service.deps
	if deps.Diagnose == nil {
		report, err := node.Cluster.Report(ctx)
		return report, nil, err
	}
	for {
		report, nodes := deps.Diagnose(ctx)
		k.stale = deps.Stale != nil && deps.Stale()
		k.st = node.State() // read second, so that it is current if the node was not stale
		isCurrent := hasLeader(report) && !k.stale
		waited := k.onlyUpgrade || time.Since(k.now) > electionGrace
		if isCurrent || waited || !wait.Sleep(ctx, electionGrace/10) {
			return report, nodes, nil
		}
	}
}

func responds(n *fsmpb.NodeReport) bool { return n.GetReachable() || n.GetHealthy() }

func hasLeader(report *fsmpb.ClusterReport) bool {
	return slices.ContainsFunc(report.GetNodes(), func(n *fsmpb.NodeReport) bool { return n.GetLeader() && responds(n) })
}

func (k *checkup) checkLeader(report *fsmpb.ClusterReport) {
	if hasLeader(report) {
		return
	}
	var silent []string
	for _, n := range report.GetNodes() {
		if !responds(n) {
			silent = append(silent, n.GetId())
		}
	}
	cause := fmt.Sprintf("node %s reaches no leader, so writes fail", k.service.node.Cluster.NodeID())
	if len(silent) > 0 {
		cause += "; no response from " + strings.Join(silent, ", ")
	}
	k.Add(diagnosis.NoLeader, diagnosis.Cluster(), cause, showCluster)
	k.Add(diagnosis.NotChecked, diagnosis.Cluster(),
		"without a leader, backups and the archive are not checked, and the other results may be out of date", showCluster)
}

// checkVoters notes a cluster with two voters. It tolerates no failure, and has two nodes that can fail.
func (k *checkup) checkVoters(report *fsmpb.ClusterReport) {
	var voters []string
	for _, n := range report.GetNodes() {
		if n.GetVoter() {
			voters = append(voters, n.GetId())
		}
	}
	if len(voters) == 2 {
		cause := fmt.Sprintf("only %s and %s are voters, so writes fail if either stops; add a third node", voters[0], voters[1])
		k.Add(diagnosis.TwoVoters, diagnosis.Cluster(), cause, showCluster)
	}
}

func (k *checkup) checkNode(n *fsmpb.NodeReport, details diagnosis.Node, withLeader bool) {
	subject := diagnosis.Subject{Name: n.GetId()}
	explained := !withLeader
	for _, f := range details.Findings {
		if f.Proxy.Fleet != "" {
			k.refusals[diagnosis.Fleet(f.Proxy.Tenant, f.Proxy.Fleet)] = f
			continue
		}
		p := k.Add(f.Code, subject, rest.Redact(k.who, f.Cause), showCluster)
		p.Severity = cmp.Or(f.Severity, p.Severity)
		explained = explained || f.Code == diagnosis.StorageFull
	}
	switch reason := rest.Redact(k.who, n.GetReason()); {
	case n.GetHealthy() || explained:
	case details.Restarting:
		k.Add(diagnosis.NotChecked, subject, "it has just become unavailable, and may be restarting: "+reason, showCluster)
	case n.GetReachable():
		k.Add(diagnosis.NodeNotReady, subject, reason, showCluster)
	default:
		k.Add(diagnosis.NodeDown, subject, reason, showCluster)
	}
}

// NodeProblem returns the causes of those problems of a node that its health and its warnings omit.
func NodeProblem(n *fsmpb.NodeReport, details diagnosis.Node) string {
	var causes []string
	for _, f := range details.Findings {
		isShown := f.Code == diagnosis.ClockSkew || slices.Contains(n.GetWarnings(), f.Cause)
		if f.Proxy.Fleet == "" && !isShown {
			causes = append(causes, f.Cause)
		}
	}
	return strings.Join(causes, "; ")
}

func describeExpiry(nanos int64, now time.Time) string {
	if nanos <= now.UnixNano() {
		return "expired at " + rest.FormatTime(nanos)
	}
	return "expires at " + rest.FormatTime(nanos)
}
