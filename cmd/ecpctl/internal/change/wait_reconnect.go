package change

import (
	"context"
	"fmt"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
)

// reconnectWait tells a fleet without proxies from one whose proxies have lost their node. A rollout
// counts none in both cases.
type reconnectWait struct {
	// lastSeen is when proxies were last known to be reconnecting.
	lastSeen time.Time
	// isOver means that no more proxies are expected to join the rollout.
	isOver bool
}

// check updates isOver. A proxy that has restarted together with its node is counted only once it has
// the stable revision, for which it gets lastWait.
func (w *reconnectWait) check(ctx context.Context, c *client.Client, fleet string) error {
	status, err := c.FleetStatus(ctx, fleet, client.StatusQuery{})
	if err != nil {
		return fmt.Errorf("checking for reconnecting proxies: %w", err)
	}
	if status.Reconnecting > 0 {
		w.lastSeen = time.Now()
	}
	w.isOver = status.Proxies.Pending == 0 || time.Since(w.lastSeen) > lastWait
	return nil
}

// awaitsLostNode reports whether the loss of a node may be the reason why a status has not converged.
func awaitsLostNode(s *wire.FleetStatus) bool {
	lostNode := len(s.Missing) > 0 || s.Reconnecting > 0
	return lostNode && !s.Converged && s.Proxies.Rejected == 0
}
