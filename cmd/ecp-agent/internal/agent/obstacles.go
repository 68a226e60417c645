//go:build linux

package agent

import (
	"context"
	"os"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/overlap"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// listenerObstacles caches what an instance's listeners say about overlapping. Every sync reports
// it, and dumping the listeners of a large configuration occupies Envoy's main thread.
type listenerObstacles struct {
	instance string
	updates  uint64
	found    []string
}

// cannotOverlap returns the known reasons why a second Envoy cannot run beside an instance, or "".
func (a *Agent) cannotOverlap(ctx context.Context, i *Instance) string {
	const updates = "listener_manager.lds.update_attempt"
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	a.mu.Lock()
	known := a.obstacles
	a.mu.Unlock()
	stats, err := i.admin().Stats(ctx, "^"+updates+"$")
	if err == nil && (known.instance != i.ID || known.updates != stats[updates]) {
		if _, found, err := overlap.Inspect(ctx, i.admin()); err == nil {
			known = listenerObstacles{i.ID, stats[updates], found}
			a.mu.Lock()
			a.obstacles = known
			a.mu.Unlock()
		}
	}
	all := slices.Concat(overlap.HostObstacles(os.DirFS("/"), i.Process.PID), known.found)
	return envoy.Printable(strings.Join(all, "; "), agentapi.MaxOrderDetail)
}
