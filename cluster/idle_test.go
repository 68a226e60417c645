package cluster

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/org/envoy-control-plane/cluster/transport"
)

// countingCarrier counts the AppendEntries requests that it sends, including heartbeats.
type countingCarrier struct {
	transport.Carrier
	sent *atomic.Int64
}

func (c countingCarrier) AppendEntries(
	id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse,
) error {
	c.sent.Add(1)
	return c.Carrier.AppendEntries(id, to, req, resp)
}

func TestIdleLeaderSendsFewMessages(t *testing.T) {
	simulated(t, func(t *testing.T) {
		var sent atomic.Int64
		sites := newSites(t, 3, func(_ int, c *Config, d *Deps) {
			c.Commit = 0 // the default
			d.env.carrier = func(s *transport.Streams) transport.Carrier {
				return countingCarrier{raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
					Stream: s, MaxPool: 3, MaxRPCsInFlight: 1, Timeout: raftTimeout, Logger: hclog.NewNullLogger(),
				}), &sent}
			}
		})
		upAll(sites)
		awaitReady(t, sites...)
		follower := others(sites, leader(t, sites))[0].node
		for i := range 5 {
			time.Sleep(time.Second)
			sent.Store(0)
			time.Sleep(time.Second)
			if n := sent.Load(); n > 2*50 {
				t.Errorf("the leader sent %d messages in a second to two followers", n)
			}
			// In simulated time, the round trips and the wait for the commit index take under 20 ms.
			began := time.Now()
			proposeOnce(t, follower, fmt.Sprint("tenant-", i))
			if took := time.Since(began); took > 25*time.Millisecond {
				t.Errorf("a write after a pause took %s", took)
			}
		}
	})
}
