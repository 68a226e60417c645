package xds

import (
	"context"
	"errors"
	"slices"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/recheck"
)

// A node that lags behind a revocation still accepts the proxy. Its reports must not reach the state,
// because a rejection or a restart can roll the fleet back. They are therefore proposed like the
// commands of an API caller: the leader turns them back until this node knows the revocation.

var errRevokedReport = errors.New("the batch has a report from a revoked certificate")

// proposeBatch is like proposeUntilApplied, but leaves out the reports of revoked certificates.
func (r *reporter) proposeBatch(ctx context.Context, c *fsmpb.Command) (index uint64, ok bool) {
	batch := c.GetReportProxies()
	senders := r.provenSenders()
	isRevoked := func(st *fsm.State) func(*fsmpb.ProxyReport) bool {
		return func(p *fsmpb.ProxyReport) bool {
			// The end of a stream must be recorded, whoever has opened it.
			return p.GetDisconnected() == nil && senders[p.Stream].checkRevoked(st.Access()) != nil
		}
	}
	if len(senders) > 0 {
		ctx = recheck.With(ctx, func() (uint64, error) {
			st := r.state.Load()
			if slices.ContainsFunc(batch.Reports, isRevoked(st)) {
				return 0, errRevokedReport
			}
			return st.Index(), nil
		})
	}
	return r.proposeUntilApplied(ctx, func() *fsmpb.Command {
		batch.Reports = slices.DeleteFunc(batch.Reports, isRevoked(r.state.Load()))
		return c
	})
}

// provenSenders returns the TLS connections of the streams in the current batch.
func (r *reporter) provenSenders() map[uint64]*provenConn {
	r.mu.Lock()
	defer r.mu.Unlock()
	senders := map[uint64]*provenConn{}
	for number, conn := range r.inFlight {
		if conn != nil {
			senders[number] = conn
		}
	}
	return senders
}
