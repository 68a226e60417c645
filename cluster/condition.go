package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/diskusage"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

const (
	// restartGrace is how long a node may be unavailable before that is a problem.
	restartGrace = 40 * time.Second
	// nearlyFullPercent is the disk usage from which a node reports DiskSpaceLow.
	nearlyFullPercent = 90
)

// condition is the node's contribution to the list of problems.
type condition struct {
	mu       sync.Mutex
	findings []*clusterpb.Finding
	// unavailableSince is indexed by node ID. The leader probes regularly, and the others follow it.
	unavailableSince map[string]time.Time
	observedAt       time.Time
	// commits needs no lock, because only sampleFindings uses it.
	commits commitWatch
}

func isAvailable(info *clusterpb.NodeInfo) bool { return info.GetReady() && info.GetReason() == "" }

// observe records the responses to a probe of all servers.
func (c *condition) observe(servers []raft.Server, infos map[string]*clusterpb.NodeInfo) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	before := c.unavailableSince
	c.observedAt = now
	c.unavailableSince = map[string]time.Time{}
	for _, s := range servers {
		if isAvailable(infos[string(s.ID)]) {
			continue
		}
		node := nodeOf(string(s.ID))
		since, known := before[node]
		if !known {
			since = now
		}
		c.unavailableSince[node] = since
	}
}

// follow copies the leader's list of down nodes, so that they get no new grace period if this node
// takes over.
func (c *condition) follow(leader *clusterpb.Condition) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.observedAt = time.Now()
	c.unavailableSince = map[string]time.Time{}
	for _, node := range leader.GetDownNodes() {
		c.unavailableSince[node] = c.observedAt.Add(-restartGrace)
	}
}

func (c *condition) message() *clusterpb.Condition {
	c.mu.Lock()
	defer c.mu.Unlock()
	out := &clusterpb.Condition{}
	for _, f := range c.findings {
		if f.Fleet == "" {
			out.Findings = append(out.Findings, f)
		} else {
			out.ProxyFindings = append(out.ProxyFindings, f)
		}
	}
	for node, since := range c.unavailableSince {
		if c.observedAt.Sub(since) >= restartGrace {
			out.DownNodes = append(out.DownNodes, node)
		}
	}
	return out
}

// sampleFindings updates the node's own findings. Probes must not do that, because a disk can hang.
func (n *Node) sampleFindings(rt *runtime) {
	var all []*clusterpb.Finding
	add := func(code diagnosis.Code, causes ...string) {
		for _, cause := range causes {
			all = append(all, &clusterpb.Finding{Code: string(code), Cause: cause})
		}
	}
	if rt.stores.Short() {
		add(diagnosis.StorageFull, fmt.Sprintf("the disk of %s is full", n.cfg.DataDir))
	} else if percent := diskusage.Percent(n.cfg.DataDir); percent >= nearlyFullPercent {
		add(diagnosis.DiskSpaceLow, fmt.Sprintf("the disk of %s is %d%% full", n.cfg.DataDir, percent))
	}
	if n.condition.commits.observe(rt.raft, time.Now()) >= stalledAfter {
		add(diagnosis.WritesStalled, fmt.Sprintf("it leads, but has committed none of its pending writes for more than %s, "+
			"because no quorum stores them", stalledAfter))
	}
	if problem := n.floorProblem(); problem != "" {
		add(diagnosis.WritesStalled, problem)
	}
	add(diagnosis.UnsafeSetting, n.cfg.Warnings...)
	add(diagnosis.FormerMemberRunning, n.formerMemberWarnings()...)
	add(diagnosis.ClockSkew, n.timekeeper.warnings()...)
	if n.deps.Findings != nil {
		for _, f := range n.deps.Findings() {
			all = append(all, &clusterpb.Finding{
				Code: string(f.Code), Cause: f.Cause, Tenant: f.Proxy.Tenant, Fleet: f.Proxy.Fleet, Proxy: f.Proxy.Name,
			})
		}
	}
	n.condition.mu.Lock()
	defer n.condition.mu.Unlock()
	n.condition.findings = all
}

// Diagnose is like Report, and also returns the details for the list of problems, by node ID.
func (n *Node) Diagnose(ctx context.Context) (*fsmpb.ClusterReport, map[string]diagnosis.Node) {
	report, byServer := n.report(ctx)
	infos := map[string]*clusterpb.NodeInfo{}
	for id, info := range byServer {
		infos[nodeOf(id)] = info
	}
	leader := infos[report.Leader].GetCondition()
	states := n.compareStates(byServer)
	nodes := map[string]diagnosis.Node{}
	for _, r := range report.Nodes {
		info := infos[r.Id]
		withinGrace := leader != nil && !slices.Contains(leader.DownNodes, r.Id)
		node := diagnosis.Node{
			Restarting:    withinGrace && !isAvailable(info) && !info.GetOutOfRaft(),
			StateAgreedAt: states[r.Id].AgreedAt,
			Findings:      n.stateFindings(states[r.Id]),
		}
		if condition := info.GetCondition(); condition != nil {
			node.BackupSettings = condition.BackupSettings
		}
		for _, f := range slices.Concat(info.GetCondition().GetFindings(), info.GetCondition().GetProxyFindings()) {
			proxy := diagnosis.Subject{Tenant: f.Tenant, Fleet: f.Fleet, Name: f.Proxy}
			node.Findings = append(node.Findings, diagnosis.Finding{Code: diagnosis.Code(f.Code), Cause: f.Cause, Proxy: proxy})
		}
		for _, warning := range r.Warnings {
			if !slices.Contains(info.GetWarnings(), warning) { // reportClocks has added it
				node.Findings = append(node.Findings, diagnosis.Finding{Code: diagnosis.ClockSkew, Cause: warning})
			}
		}
		nodes[r.Id] = node
	}
	return report, nodes
}
