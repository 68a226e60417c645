package main

import (
	"context"
	"net"
	"sync"
	"time"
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
