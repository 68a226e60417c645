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

// health classifies the result of an attempt. Higher values are worse.
type health uint8

const (
	unknown health = iota
	// serving is a 2xx, 3xx, 401 or 403.
	serving
	// indifferent is a status that a working backend may well send to a HEAD request, such as 405 or 501.
	indifferent
	// rejecting is a 400 or 404.
	rejecting
	// failing is a 5xx of the application itself.
	failing
	silent
	// unusable is no response, or a 502 to 504.
	unusable
)

func healthOf(result probe.Result) health {
	switch result.Outcome {
	case probe.Unfinished:
		return unknown
	case probe.Silent:
		return silent
	case probe.Unreachable:
		return unusable
	}
	switch status := result.Status; {
	case status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout:
		return unusable
	case status >= http.StatusInternalServerError && status != http.StatusNotImplemented:
		return failing
	case status == http.StatusBadRequest, status == http.StatusNotFound:
		return rejecting
	case status < http.StatusBadRequest, status == http.StatusUnauthorized, status == http.StatusForbidden:
		return serving
	}
	return indifferent
}

// observation is an attempt with its result.
type observation struct {
	address string
	result  probe.Result
	health  health
	// proxy is "" if the failure was known without a request.
	proxy string
}

// Run sends the plan's probe, and returns the findings, worst first. An optional probe is skipped if
// the proxy is busy with others.
//
// The error says why some backend has no result. There may still be findings about others, and about
// those that need no request, such as a loop.
func (p *Plan) Run(ctx context.Context, sender probe.Sender, optional bool) ([]Finding, error) {
	report, err := p.send(ctx, sender, optional)
	if err != nil {
		report = &probe.Report{Results: make([]probe.Result, len(p.requests))}
	}
	var findings []Finding
	for _, t := range p.trials {
		o := t.outcome(report)
		if severity := o.severity(); severity != 0 {
			findings = append(findings, Finding{Rule: t.rule, Severity: severity, Detail: o.detail()})
		} else if o.best.health == unknown && err == nil {
			err = fmt.Errorf("%w: %s %s", probe.ErrNoResult, o.best.address, o.best.reason())
		}
	}
	slices.SortStableFunc(findings, func(a, b Finding) int { return cmp.Compare(b.Severity, a.Severity) })
	return findings, err
}

// reason also describes a request that the probe has not finished.
func (o observation) reason() string { return cmp.Or(o.result.Reason, "has not responded in time") }

func (p *Plan) send(ctx context.Context, sender probe.Sender, optional bool) (*probe.Report, error) {
	if len(p.requests) == 0 {
		return &probe.Report{}, nil
	}
	return sender.Send(ctx, probe.Probe{Tenant: p.fleet.Tenant, Fleet: p.fleet.Name, Requests: p.requests, Optional: optional})
}

func (a attempt) observe(report *probe.Report) observation {
	o := observation{address: a.address}
	switch {
	case a.loop == certainLoop:
		o.result = probe.Result{Outcome: probe.Unreachable, Reason: "is the proxy's own listener, so requests would loop"}
	case a.loop == possibleLoop:
		o.result = probe.Result{Reason: "seems to be the proxy's own listener, so requests may loop"}
	case a.isEmptyService:
		o.result = probe.Result{Outcome: probe.Unreachable, Reason: "has no endpoints"}
	default:
		o.result = report.Results[a.request]
		o.proxy = report.Proxy
	}
	o.health = healthOf(o.result)
	return o
}

// outcome is a trial with its results.
type outcome struct {
	trial

	// best and worst are among the new backend's addresses. best is unknown if any result is missing.
	best, worst observation
	// old is the predecessor's best address, or its authorization server if that cannot be used. It is
	// unknown if there is no predecessor, or if a missing result might have been better.
	old observation
}

func (t trial) outcome(report *probe.Report) outcome {
	byHealth := func(a, b observation) int { return cmp.Compare(a.health, b.health) }
	var observations []observation
	for _, a := range t.backend {
		o := a.observe(report)
		o.health = t.relevant(o)
		observations = append(observations, o)
	}
	out := outcome{trial: t, best: slices.MinFunc(observations, byHealth), worst: slices.MaxFunc(observations, byHealth)}
	out.old = bestOf(t.predecessor, report)
	if server := bestOf(t.oldAuthServer, report); server.health >= silent {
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

func bestOf(attempts []attempt, report *probe.Report) observation {
	var best observation
	incomplete := false
	for _, a := range attempts {
		switch o := a.observe(report); {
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

// works reports whether the server responded without an error of its own.
func (o observation) works() bool { return o.health != unknown && o.health < failing }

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
	case o.worst.health >= failing:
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
	case o.worst.result.Outcome == probe.Unreachable:
		detail += " from proxy " + o.worst.proxy
	default: // people who try the backend themselves usually send GET
		detail += " to HEAD " + o.path + " from proxy " + o.worst.proxy
	}
	other := o.old
	if o.best.works() && o.best.health < o.worst.health {
		other = o.best
	}
	switch {
	case other.health == unknown, other.address == o.worst.address && other.result == o.worst.result:
		return detail
	case other.address == o.worst.address:
		return detail + "; with the previous settings, it " + other.result.Reason
	}
	return detail + "; " + other.address + " " + other.result.Reason
}
