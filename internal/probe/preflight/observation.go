package preflight

import (
	"cmp"
	"context"
	"net/http"
	"time"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/internal/probe"
)

// minSecondProbeTime is the time that must be left for a second probe. With less, it would have no
// result, and the proxy would seem unable to probe.
const minSecondProbeTime = 300 * time.Millisecond

// health classifies the result of an attempt. Higher values are worse.
type health uint8

const (
	unknown health = iota
	// serving is a 2xx, 3xx, 401 or 403.
	serving
	// indifferent is a status that a working backend may well send to a HEAD request, such as 405 or 501.
	indifferent
	// rejecting is a 400 or 404, or a refusal from a backend that passes its health check.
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
	case probe.Unreachable, probe.Closed:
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
	// proxy and method are "" if the failure was known without a request.
	proxy, method string
	// passesHealthCheck is set if the backend refuses the request, but responds to its health check.
	passesHealthCheck bool
	// betterWithGet is the result of GET, if the application responded to HEAD with a worse status. It
	// counts only for a new backend: a better predecessor would cause more refusals.
	betterWithGet *observation
}

// works reports whether the server responded without an error of its own. A health check does not
// show that, since a web server may respond to it for an application that is down.
func (o observation) works() bool {
	return o.health != unknown && o.health < failing && !o.passesHealthCheck
}

// reason also describes a request that the probe has not finished.
func (o observation) reason() string { return cmp.Or(o.result.Reason, "has not responded in time") }

// remark returns what a description must add to the reason, or "".
func (o observation) remark() string {
	if o.passesHealthCheck {
		return ", but passes its health check"
	}
	return ""
}

// observe returns an observation for each of the plan's requests. After an error, they are all unknown.
func (p *Plan) observe(ctx context.Context, sender probe.Sender, optional bool) ([]observation, error) {
	observations, err := p.send(ctx, sender, p.requests, optional)
	deadline, hasDeadline := ctx.Deadline()
	if err != nil || hasDeadline && time.Until(deadline) < minSecondProbeTime {
		return observations, err
	}
	requests, origins := p.secondRequests(observations)
	// The first results remain valid if the second probe has none.
	results, _ := p.send(ctx, sender, requests, optional)
	for i, second := range results {
		first := &observations[origins[i].request]
		switch {
		case second.health == unknown, second.health >= first.health:
		case origins[i].isSuspect:
			first.betterWithGet = &second
		case first.health != unusable:
		case !origins[i].isHealthCheck:
			*first = second
		case second.result.Status/100 == 2:
			first.health = rejecting
			first.passesHealthCheck = true
		}
	}
	return observations, nil
}

// origin says why a second request is sent.
type origin struct {
	// request is an index into Plan.requests.
	request       int
	isHealthCheck bool
	// isSuspect is set if the first request is among the suspectRequests.
	isSuspect bool
}

// secondRequests returns other requests for the backends that accept connections, but seem unusable. A
// working one may close the connection after HEAD, or respond with 503 on a path that it does not serve.
// Such a result cannot simply be ignored, because a backend that is still starting has the same one.
// The suspectRequests are also repeated with GET.
func (p *Plan) secondRequests(observations []observation) (requests []probe.Request, origins []origin) {
	suspect := p.suspectRequests(observations)
	for i, o := range observations {
		seemsUnusable := o.health == unusable && o.result.Outcome != probe.Unreachable
		if !seemsUnusable && !suspect[i] {
			continue
		}
		r := p.requests[i]
		r.UseGet = true
		requests = append(requests, r)
		origins = append(origins, origin{request: i, isSuspect: suspect[i]})
		if check, found := healthCheckOf(r); found && seemsUnusable {
			requests = append(requests, check)
			origins = append(origins, origin{request: i, isHealthCheck: true})
		}
	}
	return requests, origins
}

// suspectRequests returns the indexes of the requests whose status may count against a new backend. Some
// frameworks have no route for HEAD, and respond to it with 404 or another error.
func (p *Plan) suspectRequests(observations []observation) map[int]bool {
	suspect := map[int]bool{}
	for _, t := range p.trials {
		old := bestOf(t.predecessor, observations).health
		if old != serving && old != unusable { // an unusable one may yet serve its second request
			continue
		}
		for _, a := range t.backend {
			if h := t.relevant(a.observation(observations)); h == rejecting || h == failing {
				suspect[a.request] = true
			}
		}
	}
	return suspect
}

// healthCheckOf returns the request of a backend's HTTP health check, to which no rewrite applies.
func healthCheckOf(r probe.Request) (_ probe.Request, found bool) {
	for _, check := range r.Cluster.GetHealthChecks() {
		if h := check.GetHttpHealthCheck(); h != nil {
			route := plainRoute()
			route.RequestHeadersToAdd = h.GetRequestHeadersToAdd()
			host := cmp.Or(h.GetHost(), r.Host)
			return probe.Request{UseGet: true, Host: host, Path: h.GetPath(), Route: route, Cluster: r.Cluster}, true
		}
	}
	return probe.Request{}, false
}

// plainRoute returns a route that forwards every request unchanged.
func plainRoute() *routev3.Route {
	return &routev3.Route{Match: everyPath(), Action: &routev3.Route_Route{Route: &routev3.RouteAction{}}}
}

// send sends one probe, and returns an observation for each request.
func (p *Plan) send(ctx context.Context, sender probe.Sender, requests []probe.Request, optional bool) ([]observation, error) {
	observations := make([]observation, len(requests))
	if len(requests) == 0 {
		return observations, nil
	}
	report, err := sender.Send(ctx, probe.Probe{Tenant: p.fleet.Tenant, Fleet: p.fleet.Name, Requests: requests, Optional: optional})
	if err != nil {
		return observations, err
	}
	for i, result := range report.Results {
		observations[i] = observation{result: result, health: healthOf(result), proxy: report.Proxy, method: requests[i].Method()}
	}
	return observations, nil
}

// observation returns the attempt's result, given those of the plan's requests.
func (a attempt) observation(observations []observation) observation {
	var o observation
	switch {
	case a.loop == certainLoop:
		o.result = probe.Result{Outcome: probe.Unreachable, Reason: "is the proxy's own listener, so requests would loop"}
		o.health = unusable
	case a.loop == possibleLoop:
		o.result = probe.Result{Reason: "seems to be the proxy's own listener, so requests may loop"}
	case a.isEmptyService:
		o.result = probe.Result{Outcome: probe.Unreachable, Reason: "has no endpoints"}
		o.health = unusable
	default:
		o = observations[a.request]
	}
	o.address = a.address
	return o
}
