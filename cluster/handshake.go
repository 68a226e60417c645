package cluster

import (
	"errors"

	"github.com/org/envoy-control-plane/cluster/clusterpb"
	"github.com/org/envoy-control-plane/cluster/internal/dialerror"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// lastDialError returns why the last attempt to connect to a server failed, or nil.
func (p *peers) lastDialError(serverID string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if conn, ok := p.conns[serverID].(*grpcConn); ok {
		if err := conn.dialError.Load(); err != nil {
			return *err
		}
	}
	return nil
}

// reportHandshake gives a failed handshake as the reason why a node is unreachable. An explicit error
// rules out a firewall, so it also replaces the reason from reportBlocked.
func (p *peers) reportHandshake(r *fsmpb.NodeReport, serverID string, infos map[string]*clusterpb.NodeInfo) {
	failure, failed := errors.AsType[*dialerror.Handshake](p.lastDialError(serverID))
	if r.Reachable || !failed {
		return
	}
	switch {
	case !failure.Closed:
		r.Reason = failure.Error()
	case len(blockedFor(serverID, infos)) == 0:
		r.Reason = failure.Error() + "; the connection was closed, so check that node's log and --peer-tls"
	}
}
