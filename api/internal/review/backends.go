package review

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe/preflight"
)

const (
	// maxReportWait is how long the response to a successful write waits for its probe.
	maxReportWait = time.Second
	// maxProbedFleets is the number of fleets in which one write of endpoints is probed. Further fleets
	// receive the endpoints without a probe.
	maxProbedFleets = 4
	// maxProbeFindings is the number of failing backends that a response lists, worst first. The rest
	// are omitted.
	maxProbeFindings = 20
)

// fleetProbe is the probe of one fleet.
type fleetProbe struct {
	fleet string
	plan  *preflight.Plan
	// refusesFrom is the mildest severity that refuses the write, or 0 if none does.
	refusesFrom preflight.Severity
}

// mayRefuse reports whether the write has to wait for the probe.
func (p fleetProbe) mayRefuse() bool {
	if p.refusesFrom == preflight.Down {
		return p.plan.MayFindDown()
	}
	return p.refusesFrom != 0
}

// wantsProbeNotices reports whether the caller asks for the findings of probes that cannot refuse the write.
func (r *Review) wantsProbeNotices() bool { return r.intent.Probe != "" || r.WantsAll() }

// planProbes plans the probes of the new backends. The findings follow when the probes run.
func (r *Review) planProbes(context.Context) ([]wire.FieldError, error) {
	if r.deps.Probes == nil {
		return nil, nil
	}
	fleets := r.fleetsToProbe()
	for _, f := range fleets {
		change := preflight.Change{
			Before:   preflight.Latest(r.change.Before, f.GetTenant(), f.GetName()),
			After:    preflight.Latest(r.after, f.GetTenant(), f.GetName()),
			Services: r.change.Services,
			Secrets:  r.change.Secrets,
		}
		p := fleetProbe{fleet: f.GetName(), refusesFrom: r.threshold(f)}
		p.plan = preflight.ForChange(change, preflight.MaxRequests/len(fleets))
		switch {
		case p.plan == nil:
		case r.intent.DryRun && !p.plan.MayFindDown(): // a new site's backend often starts later
		case p.mayRefuse():
			r.early = append(r.early, p)
		case r.wantsProbeNotices():
			p.refusesFrom = 0
			r.late = append(r.late, p)
		}
	}
	return nil, nil
}

// fleetsToProbe returns the changed fleet, and then those that use the written services. Only a fleet's
// operators may make its proxies send requests.
func (r *Review) fleetsToProbe() (fleets []*fsmpb.Fleet) {
	names := r.users(fsmpb.Reference_ENDPOINTS, r.change.Services...)
	if own := r.change.Fleet; own != "" {
		names = slices.DeleteFunc(names, func(name string) bool { return name == own })
		names = slices.Insert(names, 0, own)
	}
	for _, name := range names {
		f, exists := r.after.Fleet(r.change.Tenant, name)
		if !exists || !r.intent.HasFleet(name) || len(fleets) == maxProbedFleets {
			continue
		}
		isAllowed := f.GetSettings().GetProbe() != fsmpb.FleetSettings_PROBE_OFF
		isWanted := r.wantsProbeNotices() || r.threshold(f) != 0
		if isAllowed && isWanted && r.hasProxy(f) {
			fleets = append(fleets, f)
		}
	}
	return fleets
}

// hasProxy reports whether a fleet has a connected proxy, or one for which a repeated write must wait.
func (r *Review) hasProxy(f *fsmpb.Fleet) bool {
	if r.intent.Probe != wire.ProbeRecheck {
		return hasConnectedProxy(r.after, f)
	}
	for range r.after.ProxiesOf(f.GetTenant(), f.GetName()) {
		return true
	}
	return false
}

func hasConnectedProxy(st *fsm.State, f *fsmpb.Fleet) bool {
	for p := range st.ProxiesOf(f.GetTenant(), f.GetName()) {
		if len(p.GetStreams()) > 0 {
			return true
		}
	}
	return false
}

// runProbes probes fleets at the same time, and records the findings.
func (r *Review) runProbes(ctx context.Context, probes []fleetProbe, limit time.Duration) {
	if len(probes) == 0 {
		return
	}
	r.deps.EndTurn()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	findings := make([][]preflight.Finding, len(probes))
	errs := make([]error, len(probes))
	var running sync.WaitGroup
	for i, p := range probes {
		r.deps.LogProbe(p.fleet, p.plan)
		running.Go(func() { findings[i], errs[i] = p.plan.Run(ctx, r.deps.Probes, p.refusesFrom == 0) })
	}
	running.Wait()
	r.finished = append(r.finished, probes...)
	for i, p := range probes {
		r.record(p, findings[i])
	}
	for i, p := range probes {
		// Silence would look like a probe that has passed.
		if errs[i] != nil && (p.refusesFrom != 0 || r.WantsAll()) {
			r.recordNoResult(p, errs[i])
		}
	}
	// One fleet's result is enough, since another one that shares the endpoints may never have any.
	if r.intent.Probe == wire.ProbeRecheck && probes[0].refusesFrom != 0 && !slices.Contains(errs, nil) {
		r.refusal = wire.CodeBackendUnreachable
	}
}

func (r *Review) record(p fleetProbe, findings []preflight.Finding) {
	r.passed = append(r.passed, p.plan.Passed()...)
	for _, finding := range findings[:min(len(findings), maxProbeFindings)] {
		item := wire.FieldError{Code: wire.CodeBackendUnreachable, Detail: finding.String()}
		switch finding.Severity {
		case preflight.Note:
			item.Code = wire.CodeBackendFailing
		case preflight.Suspect:
			item.Code = wire.CodeBackendSuspect
		}
		if !slices.Contains(r.probed, item) {
			r.probed = append(r.probed, item)
		}
		if p.refusesFrom != 0 && finding.Severity >= p.refusesFrom {
			r.refusal = wire.CodeBackendUnreachable
		}
	}
}

func (r *Review) recordNoResult(p fleetProbe, err error) {
	detail := fmt.Sprintf("the new backends of fleet %s are unchecked, because %v", p.fleet, err)
	r.probed = append(r.probed, wire.FieldError{Code: wire.CodeNoProbe, Detail: detail})
}
