package api

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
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

// writeProbes is the state of a write whose new backends may be probed. A nil one does nothing.
//
// The steps are plan, probeBeforeWrite, the write, finishPlan and probeAfterWrite. A write is planned only
// once: if it has to be translated again, somebody else has changed the fleet, not this write's backends.
type writeProbes struct {
	// mode is the query parameter, or "" if only a fleet's setting can ask for a probe.
	mode    string
	planned bool
	// postponedPlan plans the checks of a write that no finding can refuse, or is nil. Planning compares
	// whole revisions, and the proxies of a large fleet can apply the change in the meantime.
	postponedPlan func()
	// early has the probes that may refuse the write, and late those that follow it. Each is emptied
	// when it has run.
	early, late []fleetProbe
	findings    []wire.FieldError
	// passed describes the backends without a finding.
	passed []string
	// refusal is the code of a finding that refuses the write, or "".
	refusal wire.Code
}

// fleetProbe is the probe of one fleet.
type fleetProbe struct {
	fleet string
	plan  *preflight.Plan
	// refusesFrom is the mildest severity that refuses the write, or 0 if none does.
	refusesFrom preflight.Severity
}

// probing lets a handler's write be probed, on request or because its fleet asks for that.
func probing(handle handler) handler {
	return func(s *Server, c *call) (*answer, error) {
		mode := c.query.Get("probe")
		modes := []string{wire.ProbeReport, wire.ProbeRefuse, wire.ProbeWait, wire.ProbeRecheck, wire.ProbeOff}
		if c.query.Has("probe") && !slices.Contains(modes, mode) {
			return nil, refuseParameter("probe", "must be report, refuse, wait, recheck or off, not %.40q", mode)
		}
		if force, _ := c.flag("force"); !force && mode != wire.ProbeOff { // the handler checks the flag
			c.probes = &writeProbes{mode: mode}
		}
		return handle(s, c)
	}
}

// probingOnRequest is like probing, but ignores the fleets' settings unless the request has the
// parameter. The Kubernetes controller must be able to write endpoints in any state.
func probingOnRequest(handle handler) handler {
	return func(s *Server, c *call) (*answer, error) {
		if !c.query.Has("probe") {
			return handle(s, c)
		}
		return probing(handle)(s, c)
	}
}

// planProbes plans the probes of a command that is about to be proposed. ch is its translated change
// set, or nil. st is a state with all acknowledged writes, or nil if the caller has not needed one.
func (s *Server) planProbes(c *call, st *fsm.State, command *fsmpb.Command, ch *changeRequest) error {
	if !s.needsProbePlan(c, ch) {
		return nil
	}
	if st == nil && c.probes.mode == wire.ProbeReport {
		st = s.deps.Cluster.State() // a notice is not worth a round trip to the leader
	}
	if st == nil {
		var err error
		if st, err = s.confirmed(c.ctx); err != nil {
			return err
		}
	}
	// A rejected or repeated command causes no probe, and gets its result from the real write.
	after, r, err := c.simulate(st, command)
	if err == nil && !r.GetReplayed() {
		s.planProbesBetween(c, st, after, command, ch)
	}
	return nil
}

// needsProbePlan keeps the writes that ask for no probe as fast as they can be.
func (s *Server) needsProbePlan(c *call, ch *changeRequest) bool {
	isUrgent := ch != nil && ch.command.GetStrategy().GetPreset() == "now"
	if c.probes == nil || c.probes.planned || isUrgent {
		return false
	}
	if c.probes.mode != "" {
		return true
	}
	st := s.deps.Cluster.State()
	refuses := func(f *fsmpb.Fleet) bool { return f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_REFUSE }
	if c.route.Operation != "applyResources" {
		f, _ := st.Fleet(c.param("tenant"), c.param("fleet"))
		return refuses(f)
	}
	for f := range st.Fleets(c.param("tenant"), "") { // a bundle's endpoints may reach any fleet
		if refuses(f) {
			return true
		}
	}
	return false
}

// planProbesBetween is like planProbes, for a command that has already been simulated.
func (s *Server) planProbesBetween(c *call, before, after *fsm.State, command *fsmpb.Command, ch *changeRequest) {
	if !s.needsProbePlan(c, ch) || before.ReadOnly() != nil {
		return
	}
	w := c.probes
	w.planned = true
	services, secrets := writtenNames(command)
	var fleets []*fsmpb.Fleet
	if s.deps.Probes != nil {
		fleets = w.fleetsToProbe(c, after, services, ch)
	}
	var changed *fsmpb.Fleet
	if ch != nil {
		changed, _ = after.Fleet(c.param("tenant"), ch.command.GetFleet())
	}
	plan := func() {
		w.recordMistakes(changed, s.mistakes(c, before, after, ch))
		w.planBackends(before, after, fleets, services, secrets)
	}
	mayRefuse := func(f *fsmpb.Fleet) bool { return w.threshold(f) != 0 }
	if mayRefuse(changed) || slices.ContainsFunc(fleets, mayRefuse) {
		plan()
	} else {
		w.postponedPlan = plan
	}
}

// finishPlan runs the postponed plan, if there is one. The caller must have the turn of the request or of
// the fleet, which limits the number of concurrent comparisons.
func (w *writeProbes) finishPlan() {
	if w != nil && w.postponedPlan != nil {
		w.postponedPlan()
		w.postponedPlan = nil
	}
}

func (w *writeProbes) recordMistakes(f *fsmpb.Fleet, found []wire.FieldError) {
	w.findings = append(w.findings, found...)
	if len(found) > 0 && w.threshold(f) == preflight.Suspect {
		w.refusal = found[0].Code
	}
}

// planBackends plans the probes of the fleets' new backends. services and secrets are the written ones.
func (w *writeProbes) planBackends(before, after *fsm.State, fleets []*fsmpb.Fleet, services, secrets []string) {
	for _, f := range fleets {
		change := preflight.Change{
			Before:   preflight.Latest(before, f.GetTenant(), f.GetName()),
			After:    preflight.Latest(after, f.GetTenant(), f.GetName()),
			Services: services,
			Secrets:  secrets,
		}
		p := fleetProbe{fleet: f.GetName(), refusesFrom: w.threshold(f)}
		p.plan = preflight.ForChange(change, preflight.MaxRequests/len(fleets))
		switch {
		case p.plan == nil:
		case p.refusesFrom == 0:
			w.late = append(w.late, p)
		default:
			w.early = append(w.early, p)
		}
	}
}

// writtenNames returns the names of the endpoints and secrets in a command.
func writtenNames(command *fsmpb.Command) (services, secrets []string) {
	for _, part := range append([]*fsmpb.Command{command}, command.GetBatch().GetCommands()...) {
		if put := part.GetPutEndpoints(); put != nil {
			services = append(services, put.GetService())
		}
		if put := part.GetPutSecret(); put != nil {
			secrets = append(secrets, put.GetName())
		}
	}
	return services, secrets
}

// fleetsToProbe returns the fleet of the change set, and then those that use the written services.
// Only a fleet's operators may make its proxies send requests.
func (w *writeProbes) fleetsToProbe(c *call, st *fsm.State, services []string, ch *changeRequest) []*fsmpb.Fleet {
	var names []string
	for _, users := range st.FleetsUsing(c.param("tenant"), fsmpb.Reference_ENDPOINTS, services) {
		names = append(names, users...)
	}
	names = sortedSet(names)
	if ch != nil {
		names = slices.DeleteFunc(names, func(name string) bool { return name == ch.command.GetFleet() })
		names = slices.Insert(names, 0, ch.command.GetFleet())
	}
	var fleets []*fsmpb.Fleet
	for _, name := range names {
		f, exists := st.Fleet(c.param("tenant"), name)
		setting := f.GetSettings().GetProbe()
		wanted := setting == fsmpb.FleetSettings_PROBE_REFUSE || w.mode != "" && setting != fsmpb.FleetSettings_PROBE_OFF
		if !exists || !wanted || !c.has(name) || len(fleets) == maxProbedFleets {
			continue
		}
		if w.awaitsProxy(st, f) || hasConnectedProxy(st, f) {
			fleets = append(fleets, f)
		}
	}
	return fleets
}

// awaitsProxy reports whether a repeated write must wait for one of a fleet's proxies to return.
func (w *writeProbes) awaitsProxy(st *fsm.State, f *fsmpb.Fleet) bool {
	if w.mode != wire.ProbeRecheck {
		return false
	}
	for range st.ProxiesOf(f.GetTenant(), f.GetName()) {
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

// threshold returns the mildest severity that refuses the write in a fleet, or 0 if none does.
func (w *writeProbes) threshold(f *fsmpb.Fleet) preflight.Severity {
	waits := w.mode == wire.ProbeWait || w.mode == wire.ProbeRecheck
	switch {
	case w.mode == wire.ProbeRefuse, f.GetSettings().GetProbe() == fsmpb.FleetSettings_PROBE_REFUSE:
		return preflight.Suspect
	case waits && f.GetSettings().GetSiteCheck() == fsmpb.SiteCheck_ROLLBACK:
		// In any other fleet, a script that waits has never failed because of a broken site.
		return preflight.Down
	}
	return 0
}

// isDue reports whether probeBeforeWrite has anything to do.
func (w *writeProbes) isDue() bool { return w != nil && (len(w.early) > 0 || w.refusal != "") }

// probeBeforeWrite runs the probes that may refuse the write, and returns the refusal.
func (s *Server) probeBeforeWrite(c *call) error {
	w := c.probes
	if w == nil {
		return nil
	}
	s.runProbes(c, w.early, probe.MaxTime)
	w.early = nil
	if w.refusal == "" {
		return nil
	}
	p := refuse(w.refusal, "nothing was written: %s", refusalReason(w.refusal))
	p.Errors = w.findings
	return p
}

func refusalReason(code wire.Code) string {
	if code == wire.CodeBackendUnreachable {
		return "a new backend fails where the previous one works; correct it, or repeat the request with probe=off"
	}
	return "the change removes something that it does not name; to confirm it, repeat the request with probe=off"
}

// probeAfterWrite runs the probes whose findings are only notices.
func (s *Server) probeAfterWrite(c *call) {
	if w := c.probes; w != nil && !c.replayed {
		s.runProbes(c, w.late, maxReportWait)
		w.late = nil
	}
}

// runProbes probes fleets at the same time, and records the findings.
func (s *Server) runProbes(c *call, probes []fleetProbe, limit time.Duration) {
	if len(probes) == 0 {
		return
	}
	c.endTurn()
	ctx, cancel := context.WithTimeout(c.ctx, limit)
	defer cancel()
	findings := make([][]preflight.Finding, len(probes))
	errs := make([]error, len(probes))
	var running sync.WaitGroup
	for i, p := range probes {
		s.logProbe(c, p.fleet, p.plan)
		running.Go(func() { findings[i], errs[i] = p.plan.Run(ctx, s.deps.Probes, p.refusesFrom == 0) })
	}
	running.Wait()
	for i, p := range probes {
		c.probes.record(p, findings[i])
	}
	for i, p := range probes {
		// A caller that relies on the probe must learn that it has not passed.
		if errs[i] != nil && p.refusesFrom != 0 {
			c.probes.recordNoResult(p, errs[i])
		}
	}
	// One fleet's result is enough, since another one that shares the endpoints may never have any.
	if c.probes.mode == wire.ProbeRecheck && probes[0].refusesFrom != 0 && !slices.Contains(errs, nil) {
		c.probes.refusal = wire.CodeBackendUnreachable
	}
}

// logProbe is the only record of a probe whose write is refused.
func (s *Server) logProbe(c *call, fleet string, plan *preflight.Plan) {
	s.log.LogAttrs(c.ctx, slog.LevelInfo, "probing backends",
		slog.String("tenant", c.param("tenant")), slog.String("fleet", fleet), slog.Any("targets", plan.Targets()),
		slog.String("by", c.principal.Shown()), slog.String("address", c.address), slog.String("request_id", c.id))
}

func (w *writeProbes) record(p fleetProbe, findings []preflight.Finding) {
	w.passed = append(w.passed, p.plan.Passed()...)
	for _, finding := range findings[:min(len(findings), maxProbeFindings)] {
		item := wire.FieldError{Code: wire.CodeBackendUnreachable, Detail: finding.String()}
		switch finding.Severity {
		case preflight.Note:
			item.Code = wire.CodeBackendFailing
		case preflight.Suspect:
			item.Code = wire.CodeBackendSuspect
		}
		if !slices.Contains(w.findings, item) {
			w.findings = append(w.findings, item)
		}
		if p.refusesFrom != 0 && finding.Severity >= p.refusesFrom {
			w.refusal = wire.CodeBackendUnreachable
		}
	}
}

func (w *writeProbes) recordNoResult(p fleetProbe, err error) {
	detail := fmt.Sprintf("the new backends of fleet %s are unchecked, because %v", p.fleet, err)
	w.findings = append(w.findings, wire.FieldError{Code: wire.CodeNoProbe, Detail: detail})
}

// takeFindings returns the findings of a write that has succeeded, only once.
func (w *writeProbes) takeFindings() []wire.FieldError {
	if w == nil {
		return nil
	}
	findings := w.findings
	w.findings = nil
	return findings
}

// sendProbed is like send, with the probes of the command around it.
func (s *Server) sendProbed(c *call, command *fsmpb.Command, ch *changeRequest) (*fsmpb.Result, error) {
	if err := s.planProbes(c, nil, command, ch); err != nil {
		return nil, err
	}
	c.probes.finishPlan() // sending ends the request's turn
	if err := s.probeBeforeWrite(c); err != nil {
		return nil, err
	}
	r, err := s.send(c, command)
	if err == nil {
		s.probeAfterWrite(c)
	}
	return r, err
}
