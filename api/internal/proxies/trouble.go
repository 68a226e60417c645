package proxies

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/fsm/rolloutstate"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/envoy/proxyless"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

// proxyRefusal is how a node refuses a proxy.
type proxyRefusal struct {
	*fsmpb.ProxyRefusal

	node string
}

func (r proxyRefusal) String() string {
	return fmt.Sprintf("refused since %s by node %s: %s", rest.FormatTime(r.Since), r.node, r.Reason)
}

const checkAgent = "check the agent on the machine: sudo ecp-agent status"

// troubleOf says what is wrong with a proxy, and what to do next: the cause that has to go first. It returns nil if
// nothing is wrong.
func troubleOf(
	st *fsm.State, row *fsmpb.Proxy, p *wire.Proxy, told Report, certificate *fsmpb.Certificate, meant func(fleet string) string,
) *wire.ProxyProblem {
	id := wire.ShellWord(row.GetId())
	ecpctl := func(command string) string {
		if row.GetTenant() == wire.DefaultTenant {
			return "ecpctl " + command
		}
		return "ecpctl --tenant " + row.GetTenant() + " " + command
	}
	refusal, now := told.refusal, time.Now()
	plain := fmt.Sprintf("bootstrap %s --fleet %s", id, row.GetFleet())
	certified := plain + " --pki pki --out " + id
	certify := "issue a new certificate for the proxy: " + ecpctl(certified)
	if p.Agent != nil {
		certify = checkAgent // only the agent may replace the certificate
	}
	problem := func(next, detail string, values ...any) *wire.ProxyProblem {
		return &wire.ProxyProblem{Detail: fmt.Sprintf(detail, values...), Next: next}
	}
	expired := certificate != nil && certificate.NotAfter <= now.UnixNano()
	if p.Agent != nil && p.Agent.State == wire.AgentEnvoyUnresponsive { // its stream may well be open
		return problem(checkAgent, "its agent reports that Envoy does not respond")
	}
	if len(row.GetStreams()) == 0 {
		since := rest.FormatTime(row.GetChangedAt())
		switch {
		case p.Agent == nil && row.GetEnrolment() != "":
			return problem("to enrol the machine again, create a token for `ecp-agent join`: "+ecpctl("join-tokens create NAME --fleet "+row.GetFleet()),
				"not connected since %s: its agent is no longer enrolled", since)
		case p.Agent != nil && p.Agent.State == wire.AgentEnvoyDown:
			return problem(checkAgent, "not connected since %s: its agent reports that Envoy is not running", since)
		case refusal.ProxyRefusal != nil && refusal.At >= row.GetChangedAt():
			return problem(certify, "%s", refusal)
		case expired:
			return problem(certify, "not connected since %s: its certificate expired at %s", since, rest.FormatTime(certificate.NotAfter))
		case p.Agent != nil:
			return problem(checkAgent, "not connected since %s; its agent is %s", since, p.Agent.State)
		case row.GetDismissed():
			again := plain
			if certificate != nil {
				again = certified
			}
			return problem("check that Envoy is running and that its bootstrap lists all nodes, or a DNS name that resolves to them: "+ecpctl(again),
				"not connected since %s: %s", since, row.GetLeft())
		}
		if row.GetLeft() != "" {
			since += ": " + row.GetLeft()
		}
		return problem("see whether Envoy runs, and what its log says about "+xdscluster.Name, "not connected since %s", since)
	}
	if _, ok := st.Fleet(row.GetTenant(), row.GetFleet()); !ok {
		return problem("fix node.cluster in the proxy's bootstrap, or create the fleet: "+ecpctl("create fleet "+row.GetFleet()),
			"fleet %q does not exist%s", row.GetFleet(), lint.Suggestion(meant(row.GetFleet())))
	}
	for _, name := range slices.Sorted(maps.Keys(p.Types)) {
		if rejected := p.Types[name].Rejected; rejected != nil {
			return problem("fix the configuration; if the cause was on the proxy's machine, fix it there and run: "+ecpctl("proxies retry "+id), "it rejects %s: %s", name, rejected.Detail)
		}
	}
	if overdue := longestOverdue(told.streams); overdue != nil {
		owed := (time.Duration(overdue.GetOwedMs()) * time.Millisecond).Round(time.Second)
		return problem("check Envoy's load and its log, and see which resources it has not acknowledged: "+ecpctl("proxies config "+id),
			"it has not acknowledged its %s update for %s", fsm.ShortType(overdue.GetTypeUrl()), owed)
	}
	rollout, _ := st.Rollout(row.GetTenant(), row.GetFleet(), 0)
	// The streams of a node that is gone are not those of another proxy.
	sharesID := p.DuplicateID && len(told.streams) >= len(row.GetStreams())
	switch {
	case sharesID && proxyless.IsGRPC(row.GetBuild()):
		return problem("give each host a bootstrap with its own node ID", "gRPC applications on several hosts use this id")
	case sharesID:
		return problem("give each Envoy its own node ID, unless this is a hot restart", "several Envoys use this id")
	case strings.HasSuffix(p.WaitingFor, fsm.DoesNotExist):
		return problem("create the missing resource, or fix the reference to it", "it waits for %s", p.WaitingFor)
	case rolloutstate.IsPaused(rollout) && (p.Due != rollout.GetTo() || p.Sync != wire.SyncSynced):
		return problem(ecpctl("rollout status --fleet "+row.GetFleet()), "the rollout of revision %d has paused: %s", rollout.GetTo(), rollout.GetReason())
	case p.Agent != nil && fsm.ExpiresSoon(certificate, now):
		return problem(checkAgent, "its agent has not renewed the certificate, which expires at %s", rest.FormatTime(certificate.NotAfter))
	case fsm.ExpiresSoon(certificate, now):
		return problem("unless a new certificate is already installed for the next connection, "+certify, "it has connected with a certificate that expires at %s", rest.FormatTime(certificate.NotAfter))
	}
	return restartTrouble(st, row, ecpctl)
}

// restartTrouble returns the problem of a proxy that keeps restarting, or nil. ecpctl completes a command for
// its tenant.
func restartTrouble(st *fsm.State, row *fsmpb.Proxy, ecpctl func(command string) string) *wire.ProxyProblem {
	if !keepsRestarting(st, row) {
		return nil
	}
	f, _ := st.Fleet(row.GetTenant(), row.GetFleet())
	detail := "it has restarted repeatedly"
	isHeld := rolloutstate.SubjectOf(f.GetExperiment(), row.GetId()).GetRole() == fsmpb.Experiment_Subject_HELD
	if isHeld {
		detail += fmt.Sprintf("; if that was planned, %q ends its hold, and skips any remaining steps",
			ecpctl("rollout promote --full --fleet "+f.GetName()))
	}
	return &wire.ProxyProblem{
		Detail: detail,
		Next:   "check Envoy's log and its machine, and see whether a change is suspected: " + ecpctl("status"),
	}
}

// longestOverdue returns the ACK or NACK that a proxy has owed the longest, or nil if none is overdue.
func longestOverdue(streams []*fsmpb.StreamReport) (longest *fsmpb.Overdue) {
	for _, stream := range streams {
		if stream.GetOverdue().GetOwedMs() > longest.GetOwedMs() {
			longest = stream.GetOverdue()
		}
	}
	return longest
}

// FleetSuggester returns a function that suggests the fleet whose name is closest to a misspelt
// one. It suggests none to a caller who sees only some fleets.
func FleetSuggester(c *rest.Call, st *fsm.State) func(string) string {
	known := map[string]string{}
	return func(name string) string {
		if _, ok := known[name]; !ok && c.HasRole("") {
			known[name] = lint.ClosestName(name, rest.MapSeq(st.Fleets(c.Param("tenant"), ""), (*fsmpb.Fleet).GetName))
		}
		return known[name]
	}
}
