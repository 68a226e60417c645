// Package outage corrects the times in a node's reports of its streams, from which the archive computes
// the availability of proxies.
//
// A report has the time at which the node queued it. That is wrong after two kinds of outage:
//
//   - A node that was frozen notices only afterwards that its streams have ended (freeze.go).
//   - A node that was cut off from a working leader had streams, but they received no changes
//     (isolation.go). Without a quorum there are no changes to miss, so those streams still count.
//
// Rollouts do not use these times. All methods are safe for concurrent use.
package outage

import (
	"context"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/orphan"
)

// Cluster is the node's view of the cluster.
type Cluster interface {
	State() *fsm.State
	// LeaderID is empty while the node knows no leader.
	LeaderID() string
	Term() uint64
	ReadIndex(ctx context.Context) (uint64, error)
	WaitApplied(ctx context.Context, index uint64) (*fsm.State, error)
	Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error)
}

// Corrector proposes the commands of a node's xDS server, with corrected times.
type Corrector struct {
	Cluster Cluster
	// ProxyGrace is how long the xDS server may defer the report of a stream's end.
	ProxyGrace time.Duration
	Now        func() time.Time

	mu sync.Mutex
	// aliveAt is the last time at which the process ran, and aliveStamp the same as a log time.
	aliveAt    time.Time
	aliveStamp int64
	// frozenFrom and frozenUntil are the log times of the latest freeze.
	frozenFrom, frozenUntil int64
	// lostLeader is set from the loss of the leader until the node knows the reason.
	lostLeader bool
	// isolatedUntil is the log time at which the latest isolation ended.
	isolatedUntil int64
}

// Propose corrects the reports in a command in place, and proposes it. The caller repeats a command
// after an error, which corrects it again.
func (c *Corrector) Propose(ctx context.Context, command *fsmpb.Command) (*fsmpb.Result, error) {
	if err := c.awaitLeader(ctx); err != nil {
		return nil, err
	}
	c.NoteAlive()
	st := c.Cluster.State()
	c.mu.Lock()
	batch := command.GetReportProxies()
	for _, r := range batch.GetReports() {
		c.correctEnd(st, batch, r)
		c.correctStart(st, r)
	}
	c.mu.Unlock()

	began := c.Now()
	result, err := c.Cluster.Propose(ctx, command)
	if c.Now().Sub(began) >= orphan.NodeGrace { // a request can hang for a whole isolation
		c.mu.Lock()
		c.lostLeader = true
		c.mu.Unlock()
	}
	return result, err
}

// logTime returns a time as reports have it. The state's time limits the effect of a clock that is behind.
func logTime(st *fsm.State, now time.Time) int64 { return max(now.UnixNano(), st.Stamp()) }
