package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/diagnosis"
)

// checkUpgrade lists the remaining steps of an upgrade. While the nodes differ, those are the only
// problem, because the other results would depend on the node that is asked.
func (k *checkup) checkUpgrade(ctx context.Context, report *fsmpb.ClusterReport, tenants []*tenantCheckup) {
	var versions []string
	var supported uint32
	for _, n := range report.GetNodes() {
		if n.GetSupportedLevel() > 0 {
			versions = append(versions, fmt.Sprintf("%s at level %d", n.GetBuild(), n.GetSupportedLevel()))
			supported = n.GetSupportedLevel()
		}
	}
	versions = slices.Compact(slices.Sorted(slices.Values(versions)))
	if len(versions) > 1 {
		cause := fmt.Sprintf("the nodes run different versions (%s); upgrade them all, and then finalize, which prevents a downgrade",
			strings.Join(versions, ", "))
		k.Add(diagnosis.UpgradeUnfinished, diagnosis.Cluster(), cause, showCluster)
		return
	}
	// A node that has just started may not have replayed the last finalization yet. Below the
	// floor, finalizing would fail too, and the nodes report the reason as WritesStalled.
	canFinalize := supported > k.st.FeatureLevel() && k.st.FeatureLevel() >= fsm.FloorLevel
	if canFinalize && !k.stale {
		cause := fmt.Sprintf("the cluster is at feature level %d, but its nodes support %d; finalizing prevents a downgrade",
			k.st.FeatureLevel(), supported)
		k.Add(diagnosis.UpgradeUnfinished, diagnosis.Cluster(), cause, "ecpctl cluster finalize")
	}
	for _, t := range tenants {
		t.checkTranslations(ctx)
		t.checkAgentVersions()
	}
}

func (t *tenantCheckup) checkTranslations(ctx context.Context) {
	for f := range t.fleets {
		name := f.GetName()
		subject := diagnosis.Fleet(t.tenant, name)
		if t.service.deps.Translations.NeedsRetranslation(ctx, t.st, t.tenant, name) {
			t.Add(diagnosis.UpgradeUnfinished, subject,
				"the fleet lacks this version's fixes to generated resources, which may concern access control",
				t.ecpctl("retranslate", "--fleet", name))
		}
		if missing := t.service.deps.Translations.MissingFeatures(ctx, t.st, t.tenant, name); len(missing) > 0 {
			t.Add(diagnosis.FeatureNotEnabled, subject, "the fleet predates these optional features: "+strings.Join(missing, ", "),
				t.ecpctl("retranslate", "--fleet", name, "--enable", strings.Join(missing, ","), "--dry-run"))
		}
	}
}

func (t *tenantCheckup) checkAgentVersions() {
	outdated := map[string][]*fsmpb.AgentReport{}
	for agent := range t.st.Access().Agents(t.tenant, "") {
		report := t.agents.Of(agent).AgentReport
		online := t.agents.State(t.st, agent, t.now) == wire.AgentOnline
		if online && t.view.HasRole(agent.GetFleet()) && t.service.isOutdatedAgent(report) {
			outdated[agent.GetFleet()] = append(outdated[agent.GetFleet()], report)
		}
	}
	for fleet, reports := range outdated {
		cause := fmt.Sprintf("the agent of %s has version %s, but the nodes have %s; upgrade the ecp-agent package",
			oneOfMany(reports[0].GetProxy(), len(reports)), reports[0].GetAgentVersion(), t.service.deps.Version)
		t.Add(diagnosis.UpgradeUnfinished, diagnosis.Fleet(t.tenant, fleet), cause, t.ecpctl("agents", "list", "--fleet", fleet))
	}
}

// isOutdatedAgent reports whether an agent is from another release than this node. Versions may be
// commit hashes, which have no order, but agents are upgraded after the nodes.
func (s *Service) isOutdatedAgent(r *fsmpb.AgentReport) bool {
	const unversioned, shortHash = "dev", 7
	agent := strings.TrimPrefix(r.GetAgentVersion(), "v")
	node := strings.TrimPrefix(s.deps.Version, "v")
	switch {
	case agent == "":
		return false
	case agent == unversioned || node == unversioned:
		return !r.GetUpgrade().GetOrders()
	}
	// Packages, images and "go install" name the same commit differently.
	sameCommit := len(s.deps.Commit) >= shortHash && strings.Contains(agent, s.deps.Commit[:shortHash])
	return agent != node && !sameCommit
}
