//go:build linux

package envoy

import (
	"context"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/internal/probe/probename"
)

// HealthName names the listener of the health URL, its statistics and its route configuration.
const HealthName = "ecp_agent_health"

// IsInternal reports whether the name of a listener, or the prefix of its statistics, belongs to the
// agent or to a probe.
func IsInternal(name string) bool { return strings.HasPrefix(name, "ecp_agent_") || probename.Is(name) }

// idleAfter is how long an Envoy must have had no traffic to be idle.
const idleAfter = 5 * time.Second

// Idleness tracks whether one Envoy still has traffic. Open HTTP connections without a request do not
// count, because draining never closes them and SIGTERM closes them cleanly. Neither do health checks.
// The zero value is ready for use.
type Idleness struct {
	finished uint64
	since    time.Time
}

// Check reports whether Envoy is idle, and how many requests and non-HTTP connections are open. An Envoy
// that does not respond, or that hides its statistics, is never idle.
func (d *Idleness) Check(ctx context.Context, admin Admin) (idle bool, inFlight uint64) {
	connections, err := admin.Connections(ctx)
	var stats map[string]uint64
	if err == nil {
		// The responses of a health_check filter are not counted as completed.
		stats, err = admin.usedStats(ctx, `^http\..*\.downstream_(cx_active|rq_active|rq_completed)$|^tcp\..*\.downstream_cx_total$`)
	}
	var httpConnections, finished uint64
	for name, n := range stats {
		switch _, scope, _ := strings.Cut(name, "."); {
		case IsInternal(scope), strings.HasPrefix(name, "http.admin.downstream_"), strings.HasPrefix(name, "http.async-client."):
		case strings.HasSuffix(name, ".downstream_cx_active"):
			httpConnections += n
		case strings.HasSuffix(name, ".downstream_rq_active"):
			inFlight += n
		default:
			finished += n
		}
	}
	inFlight += connections - min(connections, httpConnections)
	if err != nil || inFlight > 0 || finished != d.finished || d.since.IsZero() {
		d.finished, d.since = finished, time.Now()
	}
	return time.Since(d.since) >= idleAfter, inFlight
}
