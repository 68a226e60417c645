package cluster

import (
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Requests wait out an election, but not a quorum that is lost.
func TestRequestsFailSoonerWithoutAQuorum(t *testing.T) {
	simulated(t, func(t *testing.T) {
		const failover = 4 * time.Second
		sites := newSites(t, 3, func(_ int, c *Config, _ *Deps) { c.Failover = failover })
		upAll(sites)
		awaitReady(t, sites...)
		survivor := others(sites, leader(t, sites))[0]
		for _, s := range others(sites, survivor) {
			s.kill()
		}
		n := survivor.node
		testkit.Until(t, "no leader", func() bool { return n.LeaderID() == "" })

		timeToFail := func(err func() error) time.Duration {
			began := time.Now()
			if got := err(); fsm.CodeOf(got) != fsm.CodeNoLeader {
				t.Errorf("got %v", got)
			}
			return time.Since(began)
		}
		write := func() error {
			_, err := n.Propose(t.Context(), putTenant("refused"))
			return err
		}
		read := func() error {
			_, err := n.ReadIndex(t.Context())
			return err
		}
		transfer := func() error { return n.TransferLeadership(t.Context(), "") }

		if took := timeToFail(write); took < failover-time.Second {
			t.Errorf("the first write failed after only %s", took)
		}
		for name, request := range map[string]func() error{"write": write, "strong read": read, "transfer": transfer} {
			if took := timeToFail(request); took >= 2*time.Second {
				t.Errorf("a %s failed after %s", name, took)
			}
		}
	})
}
