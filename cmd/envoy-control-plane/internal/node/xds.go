package node

import (
	"context"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds"
)

// serveXDS serves proxies once the node has caught up with the cluster. If it finds
// no majority, it serves the last committed state on its disk, which may be stale,
// until it has caught up.
func (s *server) serveXDS(ctx context.Context, ln net.Listener) error {
	if !await(ctx, func() bool { return s.cluster.Ready() || s.cluster.Stale() }) {
		return ln.Close()
	}
	index := s.cluster.State().Index()
	if s.xds.Seen(ctx, index) != nil {
		return ln.Close() // the node stops
	}
	var background sync.WaitGroup
	defer background.Wait()
	if !s.cluster.Ready() {
		s.log.Warn("serving possibly stale configuration to proxies", "index", index)
		s.xds.ServeStale(index)
		background.Go(func() { s.catchUp(ctx) })
	}
	served := make(chan error, 1)
	go func() { served <- s.grpc.Serve(s.xds.Listener(ln)) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
		s.grpc.Stop()
		return <-served
	}
}

// catchUp ends the stale phase once the node is ready. The node may still lag behind its proxies
// then, so package xds protects each stream separately.
func (s *server) catchUp(ctx context.Context) {
	if !await(ctx, s.cluster.Ready) {
		return
	}
	index := s.cluster.State().Index()
	if s.xds.EndStale(ctx, index) == nil { // otherwise the node stops
		s.log.Info("caught up: the configuration served to proxies is no longer stale", "index", index)
	}
}

// await waits until condition returns true. It returns false if ctx ends first.
func await(ctx context.Context, condition func() bool) bool {
	for !condition() {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(5 * time.Millisecond):
		}
	}
	return true
}

// refusedProxy tells the audit of a proxy that was refused.
func (s *server) refusedProxy(r xds.Refusal) {
	if s.archive == nil {
		return
	}
	e := wire.AuditEntry{At: time.Now().UTC(), Outcome: wire.OutcomeRefused, What: "xds: " + r.Wanted, By: r.Principal, Detail: r.Reason}
	if e.Address, _, _ = net.SplitHostPort(r.Peer); e.Address == "" {
		e.Address = r.Peer
	}
	if name, err := url.Parse(r.Principal); err == nil {
		if who, err := fsm.PrincipalOf([]*url.URL{name}, s.cfg.Identity.TrustDomain); err == nil {
			e.Tenant, e.Fleet = who.Tenant, who.Fleet
		}
	}
	s.archive.Refused(e)
}
