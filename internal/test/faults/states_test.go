//go:build full

package faults

import (
	"fmt"
	"time"
)

// shortCheckPeriod makes the nodes hash their states during the faults, and soon after them.
const shortCheckPeriod = "ECP_TEST_STATE_CHECK_PERIOD=10s"

// hashPatience allows for a node's pause after its last hash, which lasts a hundred times as long as
// the hash, whatever the period. A hash can take seconds while the node replays a long log.
const hashPatience = 10 * time.Minute

// compareStates ends every test. It waits until the hashes of the nodes' whole states agree, which
// also covers the parts that no client reads.
func (c *cluster) compareStates() {
	if c.t.Failed() {
		return
	}
	if err := c.steady(); err != nil {
		c.t.Error(err)
		return
	}
	began := time.Now()
	err := within(hashPatience, "the hashes of the nodes' states agree", func() error {
		said, err := c.asks(0)
		if err != nil {
			return err
		}
		for _, n := range said.Nodes {
			if n.StateAgreedAt.Before(began) {
				return fmt.Errorf("%s last agreed at %s: %s", n.ID, n.StateAgreedAt, n.Problem)
			}
		}
		return nil
	})
	if err != nil {
		c.t.Error(err)
	}
}
