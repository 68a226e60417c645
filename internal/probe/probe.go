// Package probe makes one proxy of a fleet send requests to backends that it need not serve yet.
//
// A [Sender] finds a suitable xDS stream, and asks its node to run the probe. That node adds the
// resources of a [Plan] to the stream, with which Envoy sends the requests to itself and logs them.
// The log may reach any node, which forwards the [Attempts] to the one with the stream.
package probe

import (
	"context"
	"errors"
	"net/http"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
)

// ErrNoResult is wrapped by the error of a probe that says nothing about its backends: no proxy is
// suitable, or the proxy has rejected the probe, disconnected or stayed silent.
var ErrNoResult = errors.New("the probe has no result")

// Sender sends probes.
type Sender interface {
	// Send returns when every request has a result, or when ctx ends. Requests without a result by
	// then are [Unfinished].
	Send(ctx context.Context, p Probe) (*Report, error)
}

// Probe is a set of requests that one proxy sends at the same time.
type Probe struct {
	Tenant, Fleet string
	Requests      []Request
	// Optional skips the probe if the proxy has used up its rate, instead of waiting.
	Optional bool
}

// Request is a request to one address of a backend.
type Request struct {
	// UseGet replaces the method HEAD, which costs most backends less.
	UseGet     bool
	Host, Path string
	// Route forwards the request. Its match, which Path satisfies, is the base of a prefix rewrite. It
	// also has the header changes of its virtual host and route configuration. The probe uses only
	// those, the rewrites and the timeout, and replaces the route's clusters with Cluster.
	Route *routev3.Route
	// Cluster is a copy of the backend with one inline address. The probe renames it, and removes its
	// health checks.
	Cluster *clusterv3.Cluster
}

// Method returns the request's HTTP method.
func (r Request) Method() string {
	if r.UseGet {
		return http.MethodGet
	}
	return http.MethodHead
}

// Report has the results of a probe.
type Report struct {
	// Proxy is the ID of the proxy that sent the requests.
	Proxy string
	// Results are in the order of the requests.
	Results []Result
}

// Result says how a request ended.
type Result struct {
	Outcome Outcome
	// Status is set for [Responded].
	Status int
	// Reason completes a sentence about the backend's address, as in "refused the connection" or
	// "responds with 200". It quotes nothing from the response but its status.
	Reason string
}

// Outcome is the kind of a result.
type Outcome uint8

// The outcomes of a request.
const (
	// Unfinished means that the probe ended before anything was known, or that the request was
	// skipped, for example because its cluster needs a secret that the proxy does not have.
	Unfinished Outcome = iota
	// Responded means that the backend sent a status. For 502 to 504, it did so three times.
	Responded
	// Unreachable means that the name did not resolve or the connection did not open within five
	// seconds, or that three attempts in a row failed, and the last did not connect or timed out.
	Unreachable
	// Silent means that the backend accepted the connection, but did not respond within five seconds.
	Silent
	// Closed means that three attempts in a row failed, and the last connection ended without a valid response.
	Closed
)
