package preflight

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/org/envoy-control-plane/internal/probe"
)

// Severity says what a failing backend means for a change.
type Severity uint8

// The severities, from the mildest.
const (
	// Note means that nothing which works is lost, or that only some addresses fail.
	Note Severity = iota + 1
	// Suspect means that the new backend may be meant to behave as it does. Unlike its predecessor, it
	// responds with an error or not in time, or it has an address that may be the proxy's own.
	Suspect
	// Down means that the new backend cannot be used, while its predecessor works.
	Down
)

// Finding is a new backend that fails.
type Finding struct {
	probe.Rule

	Severity Severity
	// Detail describes the backend and its predecessor, as in [probe.Comparison].
	Detail string
}

func (f Finding) String() string { return fmt.Sprintf("%s %s: %s", f.Site, f.Rule.Rule, f.Detail) }

// Run sends the plan's probe, and returns the findings, worst first. An optional probe is skipped if
// the proxy is busy with others.
//
// The error says why some backend has no result. There may still be findings about others, and about
// those that need no request, such as a loop.
func (p *Plan) Run(ctx context.Context, sender probe.Sender, optional bool) ([]Finding, error) {
	results, err := p.observe(ctx, sender, optional)
	p.probed = p.fleet.probedBackends(p.trials, results)
	var findings []Finding
	for _, t := range p.trials {
		o := t.outcome(results)
		switch severity := o.severity(); {
		case severity != 0:
			findings = append(findings, Finding{Rule: t.rule, Severity: severity, Detail: o.detail()})
		case o.best.health != unknown:
			o.old = observation{} // only a failure needs the comparison
			p.passed = append(p.passed, Finding{Rule: t.rule, Detail: o.detail()}.String())
		case err == nil:
			err = fmt.Errorf("%w: %s %s", probe.ErrNoResult, o.best.address, o.best.reason())
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return findings, err
}

// MayFindDown reports whether some results would give [Plan.Run] a finding of the severity [Down]. That
// takes a loop, or a predecessor that may work.
func (p *Plan) MayFindDown() bool {
	loops := func(a attempt) bool { return a.loop == certainLoop }
	mayWork := func(a attempt) bool { return !a.isEmptyService }
	return slices.ContainsFunc(p.trials, func(t trial) bool {
		return slices.ContainsFunc(t.backend, loops) || slices.ContainsFunc(t.predecessor, mayWork)
	})
}

// Passed describes the new backends that have responded to [Plan.Run] without a finding.
func (p *Plan) Passed() []string { return p.passed }

// outcome is a trial with its results.
type outcome struct {
	trial

	// best and worst are among the new backend's addresses. best is unknown if any result is missing.
	best, worst observation
	// old is the predecessor's best address, or its authorization server if that cannot be used. It is
	// unknown if there is no predecessor, or if a missing result might have been better.
	old observation
}

func (t trial) outcome(results []observation) outcome {
	byHealth := func(a, b observation) int { return cmp.Compare(a.health, b.health) }
	var observations []observation
	for _, a := range t.backend {
		o := a.observation(results)
		if o.betterWithGet != nil {
			o = *o.betterWithGet
			o.address = a.address
		}
		o.health = t.relevant(o)
		observations = append(observations, o)
	}
	out := outcome{trial: t, best: slices.MinFunc(observations, byHealth), worst: slices.MaxFunc(observations, byHealth)}
	out.old = bestOf(t.predecessor, results)
	if server := bestOf(t.oldAuthServer, results); server.health >= silent {
		out.old = server
	}
	return out
}

// relevant returns the health of one of the new backend's addresses, without the statuses that say
// nothing about the requests of the rule's visitors.
func (t trial) relevant(o observation) health {
	responded := o.health != unknown && o.health < silent
	missesOtherPath := o.result.Status == http.StatusNotFound && !t.ownPath
	if responded && t.isAuthServer || missesOtherPath {
		return indifferent
	}
	return o.health
}

func bestOf(attempts []attempt, results []observation) observation {
	var best observation
	incomplete := false
	for _, a := range attempts {
		switch o := a.observation(results); {
		case o.health == unknown:
			incomplete = true
		case best.health == unknown || o.health < best.health:
			best = o
		}
	}
	if incomplete && !best.works() {
		return observation{}
	}
	return best
}

// severity returns 0 if there is nothing to report.
func (o outcome) severity() Severity {
	byLoop := func(a, b attempt) int { return cmp.Compare(a.loop, b.loop) }
	loop := slices.MinFunc(o.backend, byLoop).loop
	switch {
	case loop == certainLoop, o.best.health == unusable && o.old.works():
		return Down
	case loop == possibleLoop, o.best.health == silent && o.old.works():
		return Suspect
	case o.best.health >= rejecting && o.old.health == serving:
		return Suspect
	case o.worst.health >= failing, o.worst.passesHealthCheck:
		return Note
	}
	// Many applications have no index page, so a 400 or 404 counts only beside a better predecessor.
	return 0
}

func (o outcome) detail() string {
	subject := o.worst.address
	if o.isAuthServer {
		subject = "the authorization server " + subject
	}
	detail := subject + " " + o.worst.result.Reason
	switch {
	case o.worst.proxy == "":
	case o.worst.result.Outcome == probe.Unreachable, o.worst.result.Outcome == probe.Closed:
		detail += " from proxy " + o.worst.proxy
	default: // people who try the backend themselves usually send GET
		detail += " to " + o.worst.method + " " + o.path + " from proxy " + o.worst.proxy
	}
	detail += o.worst.remark()
	other := o.old
	if o.best.works() && o.best.health < o.worst.health {
		other = o.best
	}
	switch {
	case other.health == unknown, other.address == o.worst.address && other.result == o.worst.result:
		return detail
	case other.address == o.worst.address:
		return detail + "; with the previous settings, it " + other.result.Reason + other.remark()
	}
	return detail + "; " + other.address + " " + other.result.Reason + other.remark()
}
