package diagnose

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentstatus"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/wait"
)

const (
	// maxListedProblems is the number of problems, and of notes, that ecpctl status lists. The most
	// severe come first, and further problems are only counted.
	maxListedProblems = 1000

	// checkupTimeout is shorter than the time after which a client tries another node.
	checkupTimeout = 10 * time.Second
	// checkupQueryTimeout limits each query to the other nodes.
	checkupQueryTimeout = 2 * time.Second

	problemWatchInterval = 20 * time.Second
	// inventoryInterval is how often the leader queries a database that had no problem.
	inventoryInterval = 10 * time.Minute
)

// checkup collects the problems that one principal may see. Causes are checked before their effects,
// which they hide.
type checkup struct {
	diagnosis.List

	service *Service
	who     fsm.Principal
	st      *fsm.State
	now     time.Time
	// onlyTenant is "" for all tenants.
	onlyTenant    string
	onlyUpgrade   bool
	skipInventory bool
	// ignore has the caller's patterns of the form CODE[=SUBJECT].
	ignore []string

	checked wire.StatusChecked
	agents  agentstatus.Reports
	overdue overdueProxies
	// refusals has one of the nodes' findings about proxies for each fleet.
	refusals map[diagnosis.Subject]diagnosis.Finding
	// stale is set if st may lack committed entries.
	stale bool
	// nodesMissing is set if the list already says that some node cannot be asked.
	nodesMissing bool
	// archiveAlarms is set if the archive has any.
	archiveAlarms bool
}

// tenantCheckup is the part of a checkup for one tenant.
type tenantCheckup struct {
	*checkup

	tenant string
	// view is a read of the tenant, so that the permission checks of the other routes apply.
	view *rest.Call
	// These have the problems that explain failing sites: by the name of a secret, and by fleet.
	certificates, rejections map[string]*diagnosis.Problem
	// grpcFleets is filled by checkProxies.
	grpcFleets map[string]*grpcFleet
	// lost has the IDs of the proxies that checkProxies has listed as lost.
	lost map[string]bool
}

func (s *Service) getStatus(c *rest.Call, st *fsm.State) (any, error) {
	k := &checkup{service: s, who: c.Principal, st: st, now: time.Now(), onlyTenant: c.Query.Get("tenant")}
	if k.onlyTenant != "" && len(k.tenants(c.Ctx)) == 0 {
		return nil, c.NotFound(rest.TenantNotFound(k.onlyTenant), !k.who.Sees(k.onlyTenant), "tenant "+k.onlyTenant)
	}
	k.ignore = c.Query["ignore"]
	k.onlyUpgrade = c.Query.Has("only")
	if k.onlyUpgrade && c.Query.Get("only") != "upgrade" {
		return nil, problem.InvalidParameter("only", `must be "upgrade"`)
	}
	probes := c.Route.Operation == "probeStatus"
	if probes {
		if err := s.node.ConfirmCaller(c, rest.QuorumOptional); err != nil {
			return nil, err
		}
		c.Ctx = peerwait.WithRenewable(c.Ctx, livetraffic.PeerSilence)
	}
	k.run(c.Ctx, checkupTimeout)
	if !k.onlyUpgrade {
		k.noteFleetsWithoutProxies(c.Ctx)
	}
	if probes {
		s.node.Log.Info("probing idle sites", "by", c.Principal.Shown(), "address", c.Address, "request_id", c.ID)
		k.probeIdleSites(c.Ctx)
	}
	return k.statusJSON(), nil
}

// WatchProblems keeps the metric ecp_problem current, and logs its changes, until ctx ends. Only the
// leader should run it.
func (s *Service) WatchProblems(ctx context.Context) {
	defer s.problems.Reset()
	s.problems.Update(ctx, nil)
	var nextInventory time.Time
	for {
		// The first pause lets a new leader's other jobs find their state.
		wait.Sleep(ctx, problemWatchInterval)
		if ctx.Err() != nil {
			return
		}
		k := &checkup{
			service: s, who: fsm.Principal{Grants: []*fsmpb.Grant{{Role: rest.Admin}}}, st: s.node.State(),
			now: time.Now(), skipInventory: time.Now().Before(nextInventory),
		}
		k.run(peerwait.WithRenewable(ctx, livetraffic.PeerSilence), time.Minute) // a new leader translates each fleet once
		if ctx.Err() != nil {
			return
		}
		if k.archiveAlarms {
			nextInventory = k.now
		} else if !k.skipInventory {
			nextInventory = k.now.Add(inventoryInterval)
		}
		k.Sort()
		s.problems.Update(ctx, k.List)
	}
}

func (k *checkup) run(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	report := k.checkCluster(ctx)
	// The queries run concurrently, so that an unresponsive node delays the checkup only once.
	var wg sync.WaitGroup
	wg.Go(func() { k.overdue = k.gatherOverdue(ctx) })
	k.gatherAgents(ctx)
	wg.Wait()
	k.noteUncheckedStreams()
	k.service.grpcTargets.dropDeletedTenants(k.st)
	tenants := k.tenants(ctx)
	if !k.onlyUpgrade {
		for _, t := range tenants {
			t.checkCertificates()
			t.checkSources()
			t.checkProxies(ctx)
			t.checkGRPCTargets(ctx)
			t.checkPriorities(ctx)
			t.checkRefusals()
			t.checkRollouts(ctx)
			t.addSites(ctx, k.service.deps.SiteHealth.Problems(ctx, k.st, t.tenant, t.view.HasRole))
		}
	}
	// This comes last, because it can be slow after a restart.
	k.checkUpgrade(ctx, report, tenants)
	if ctx.Err() != nil {
		k.Add(diagnosis.CheckFailed, diagnosis.Cluster(), fmt.Sprint("some checks did not finish within ", timeout), "ecpctl status")
	}
}

func (k *checkup) tenants(ctx context.Context) (out []*tenantCheckup) {
	for t := range k.st.Tenants("") {
		selected := k.onlyTenant == "" || k.onlyTenant == t.GetName()
		if !selected || !k.who.Sees(t.GetName()) {
			continue
		}
		out = append(out, &tenantCheckup{
			checkup: k, tenant: t.GetName(),
			view: &rest.Call{
				Ctx: ctx, Principal: k.who, Route: &rest.Route{Role: rest.Viewer}, Params: map[string]string{"tenant": t.GetName()},
			},
			certificates: map[string]*diagnosis.Problem{}, rejections: map[string]*diagnosis.Problem{},
			grpcFleets: map[string]*grpcFleet{}, lost: map[string]bool{},
		})
	}
	return out
}

// fleets yields the fleets that the principal may see.
func (t *tenantCheckup) fleets(yield func(*fsmpb.Fleet) bool) {
	for f := range t.st.Fleets(t.tenant, "") {
		if t.view.HasRole(f.GetName()) && !yield(f) {
			return
		}
	}
}

// ecpctl returns a command line for the tenant.
func (t *tenantCheckup) ecpctl(args ...string) string {
	line := "ecpctl"
	if t.tenant != wire.DefaultTenant {
		line += " --tenant " + t.tenant
	}
	for _, arg := range args {
		line += " " + wire.ShellWord(arg)
	}
	return line
}

func (k *checkup) ignores(p *diagnosis.Problem) bool { return slices.ContainsFunc(k.ignore, p.Matches) }

func (k *checkup) statusJSON() *wire.Status {
	k.Sort()
	out := &wire.Status{Problems: []wire.StatusProblem{}, Notes: []wire.StatusProblem{}, Checked: k.checked}
	out.UnknownCodes = k.UnknownCodes(k.ignore)
	for _, p := range k.List {
		item := wire.StatusProblem{
			Code: string(p.Code), Severity: p.Severity.String(), Tenant: p.Subject.Tenant, Fleet: p.Subject.Fleet,
			Subject: p.Subject.Name, Cause: p.Cause, Next: p.Next,
		}
		switch ignored := k.ignores(p); {
		case p.Severity == diagnosis.Note:
			if !ignored && len(out.Notes) < maxListedProblems {
				out.Notes = append(out.Notes, item)
			}
		case ignored:
			out.Ignored++
		case len(out.Problems) < maxListedProblems:
			out.Problems = append(out.Problems, item)
		default:
			out.Omitted++
		}
	}
	return out
}

// countProxies counts some proxies and names the first ones, as in "5 proxies (a, b, c and 2 more)".
func countProxies(rows []*fsmpb.Proxy) string {
	const named = 3
	if len(rows) == 1 {
		return fmt.Sprintf("1 proxy (%s)", rows[0].GetId())
	}
	var ids []string
	for _, row := range rows[:min(len(rows), named)] {
		ids = append(ids, row.GetId())
	}
	names := strings.Join(ids, ", ")
	if len(rows) > named {
		names += fmt.Sprintf(" and %d more", len(rows)-named)
	}
	return fmt.Sprintf("%d proxies (%s)", len(rows), names)
}

// oneOfMany names an example of count objects.
func oneOfMany(example string, count int) string {
	if count == 1 {
		return example
	}
	return fmt.Sprintf("%s (and %d more)", example, count-1)
}
