package xds

import (
	"context"
	"slices"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/probe/probepb"
	"github.com/org/envoy-control-plane/xds/content"
)

// Each probe leaves a listener of about 45 kB draining in Envoy.
const (
	// probeBurst is the number of probes that a proxy sends in a burst. Further ones are limited to a
	// rate.
	probeBurst = 100
	// probeRate is the number of probes that a proxy sends each second after a burst. Further ones use
	// another proxy or wait, except that those of a write which has already happened are skipped.
	probeRate = 2
)

// probeSilence is the time after which a proxy has logged even a request to a backend that hangs.
const probeSilence = 6 * time.Second

// probeStopInterval batches the updates that stop a probe's failed requests.
const probeStopInterval = 200 * time.Millisecond

// probeOutcome is how a probe ended, as the metrics call it.
type probeOutcome string

const (
	probeCompleted   probeOutcome = "completed"
	probeUnfinished  probeOutcome = "unfinished"
	probeRejected    probeOutcome = "rejected"
	probeUnavailable probeOutcome = "unavailable"
	probeSilent      probeOutcome = "silent"
	probeRateLimited probeOutcome = "rate_limited"
)

// probeFailures explains the outcomes without results.
var probeFailures = map[probeOutcome]string{
	probeRejected:    "rejected it",
	probeUnavailable: "disconnected, or is no longer suitable",
	probeSilent:      "reported no request",
	probeRateLimited: "has reached its limit on probes",
}

// streamProbes is the state of a stream that has been chosen for a probe. It is guarded by stream.mu.
type streamProbes struct {
	limiter *rate.Limiter
	running []*runningProbe
	// lastEnded is the ID of the last probe, whose log entries may still arrive.
	lastEnded string
	// failed is set if the proxy logged nothing for its last probe, for example because it rejected it.
	failed bool
}

// runningProbe is a probe whose resources are in a stream's view.
type runningProbe struct {
	plan *probe.Plan
	// ended receives the outcome if that is known before the time is up. Its capacity is 1.
	ended chan probeOutcome
}

func (p *runningProbe) end(o probeOutcome) {
	select {
	case p.ended <- o:
	default:
	}
}

// probeView adds the resources of a stream's running probes to its view. It is guarded by hub.mu.
type probeView struct {
	resources []*fsmpb.Resource
	// derived caches the result for base.
	base, derived *content.View
}

func (p *probeView) of(base *content.View) *content.View {
	if base == nil {
		return nil
	}
	if base != p.base {
		p.base = base
		p.derived = base.Probing(p.resources)
	}
	return p.derived
}

// answerProbe answers an encoded question of package probe.
func (s *Server) answerProbe(ctx context.Context, encoded []byte) (*fsmpb.Answer, error) {
	var q probepb.Question
	if err := proto.Unmarshal(encoded, &q); err != nil {
		return nil, fsm.Refusal(fsm.CodeInvalid, "decode the probe: %v", err)
	}
	key := fleetKey{q.GetTenant(), q.GetFleet()}
	var a probepb.Answer
	switch {
	case q.GetFind() != nil:
		if stream := s.offerStream(ctx, key, q.GetFind().GetOptional()); stream != nil {
			a.Answer = &probepb.Answer_Stream{Stream: stream}
		}
	case q.GetRun() != nil && q.GetRun().GetStream().GetNode() == s.config.NodeID:
		report, err := s.runProbe(ctx, key, q.GetRun())
		if err != nil {
			return nil, err
		}
		a.Answer = &probepb.Answer_Report{Report: report}
	case q.GetForward() != nil && s.deliverAttempts(key, q.GetForward()):
		a.Answer = &probepb.Answer_Delivered{Delivered: true}
	}
	if a.Answer == nil {
		return &fsmpb.Answer{}, nil
	}
	answer, err := proto.Marshal(&a)
	return &fsmpb.Answer{Answer: &fsmpb.Answer_Probe{Probe: answer}}, err
}

// runProbe runs a probe on one of this node's streams.
func (s *Server) runProbe(ctx context.Context, key fleetKey, run *probepb.Run) (*probepb.Report, error) {
	if wait := run.GetWaitMs(); wait > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(wait)*time.Millisecond)
		defer cancel()
	}
	s.mu.Lock()
	st := s.open[run.GetStream().GetNumber()]
	s.mu.Unlock()
	id := Identity{key.tenant, key.fleet, run.GetStream().GetProxy()}
	if st == nil || st.id != id || st.view.Load() == nil {
		return s.reportProbe(probeUnavailable, nil), nil
	}
	if !st.admitProbe(ctx, run.GetOptional()) {
		return s.reportProbe(probeRateLimited, nil), nil
	}
	plan, err := probe.NewPlan(run.GetRequests(), probe.Proxy{Revision: st.view.Load().Source, HasSecret: st.hasSecret})
	if err != nil {
		return nil, fsm.Refusal(fsm.CodeInvalid, "plan the probe: %v", err)
	}
	if plan.Done() {
		return plan.Report(), nil
	}
	return s.reportProbe(st.probe(ctx, plan), plan), nil
}

// reportProbe counts a probe that has ended, and returns its report.
func (s *Server) reportProbe(o probeOutcome, plan *probe.Plan) *probepb.Report {
	s.metrics.probes.WithLabelValues(string(o)).Inc()
	if failure, failed := probeFailures[o]; failed {
		return &probepb.Report{Failure: failure}
	}
	report := plan.Report()
	for _, r := range report.GetResults() {
		s.metrics.probeRequests.WithLabelValues(probe.Outcome(r.GetOutcome()).String()).Inc()
	}
	return report
}

// probeState returns st.probes, and creates it if necessary; st.mu is held.
func (st *stream) probeState() *streamProbes {
	if st.probes == nil {
		st.probes = &streamProbes{limiter: rate.NewLimiter(probeRate, probeBurst)}
	}
	return st.probes
}

// admitProbe reports whether the proxy's rate allows another probe. It waits unless that is optional.
func (st *stream) admitProbe(ctx context.Context, optional bool) bool {
	st.mu.Lock()
	limiter := st.probeState().limiter
	st.mu.Unlock()
	if optional {
		return limiter.Allow()
	}
	ctx, cancel := context.WithTimeout(ctx, probe.MaxTime)
	defer cancel()
	return limiter.Wait(ctx) == nil
}

func (st *stream) hasSecret(name string) bool {
	st.mu.Lock()
	defer st.mu.Unlock()
	return st.session.HasSecret(name)
}

// probe gives the proxy the resources of a plan, until it has all results or the context ends.
func (st *stream) probe(ctx context.Context, plan *probe.Plan) (outcome probeOutcome) {
	p := &runningProbe{plan: plan, ended: make(chan probeOutcome, 1)}
	st.mu.Lock()
	if st.closed || !st.at(time.Now()).CanProbe() {
		st.mu.Unlock()
		return probeUnavailable
	}
	st.setProbes(append(st.probeState().running, p))
	st.mu.Unlock()
	st.pump(false)

	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, probe.MaxTime)
	defer cancel()
	outcome = st.awaitProbe(ctx, p)

	st.mu.Lock()
	if outcome == probeUnfinished && !plan.Attempted() && time.Since(began) >= probeSilence {
		outcome = probeSilent
	}
	st.probes.failed = !plan.Attempted()
	st.probes.lastEnded = plan.ID
	st.setProbes(slices.DeleteFunc(st.probes.running, func(other *runningProbe) bool { return other == p }))
	st.mu.Unlock()
	st.pump(false)
	return outcome
}

// awaitProbe waits for the end of a probe, and meanwhile stops its failed requests.
func (st *stream) awaitProbe(ctx context.Context, p *runningProbe) probeOutcome {
	tick := time.NewTicker(probeStopInterval)
	defer tick.Stop()
	for {
		select {
		case outcome := <-p.ended:
			return outcome
		case <-ctx.Done():
			return probeUnfinished
		case <-tick.C:
		}
		st.mu.Lock()
		changed := p.plan.StopFailed()
		if changed {
			st.setProbes(st.probes.running)
		}
		st.mu.Unlock()
		if changed {
			st.pump(false)
		}
	}
}

// setProbes replaces the running probes, and updates the view; st.mu is held.
func (st *stream) setProbes(running []*runningProbe) {
	st.probes.running = running
	if st.closed {
		return
	}
	var view *probeView
	if len(running) > 0 {
		view = &probeView{}
		for _, p := range running {
			view.resources = append(view.resources, p.plan.Resources...)
		}
	}
	h := st.server.hub
	h.mu.Lock()
	defer h.mu.Unlock()
	st.probeView = view
	st.view.Store(st.fleet.viewOf(st))
}

// endProbes ends all running probes; st.mu is held.
func (st *stream) endProbes(o probeOutcome) {
	if st.probes == nil {
		return
	}
	for _, p := range st.probes.running {
		p.end(o)
	}
	st.setProbes(nil)
}
