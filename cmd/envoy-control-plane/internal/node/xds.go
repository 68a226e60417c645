package node

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds"
)

// serveXDS serves proxies and agents, except while the node is fenced. The port is closed then, so
// that clients and load balancers turn to the recovered cluster without waiting for a timeout.
func (s *server) serveXDS(ctx context.Context, ln net.Listener) error {
	for {
		if err := s.serveUntilFenced(ctx, ln); err != nil {
			return err
		}
		if !s.awaitFenced(ctx, false) {
			return nil
		}
		var err error
		ln, err = new(net.ListenConfig).Listen(context.WithoutCancel(ctx), "tcp", s.cfg.Address(s.cfg.XDSPort))
		if err != nil {
			return fmt.Errorf("xds port: %w", err)
		}
	}
}

// serveUntilFenced runs serveProxies until the node is fenced or ctx ends.
func (s *server) serveUntilFenced(ctx context.Context, ln net.Listener) error {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	serving, stop := context.WithCancel(ctx)
	defer stop()
	watcher.Go(func() {
		if s.awaitFenced(serving, true) {
			s.log.Warn("closing the xDS port and its streams, because this node is fenced")
			stop()
		}
	})
	return s.serveProxies(serving, ln)
}

// awaitFenced waits until the node is fenced, or until it is not. It returns false if ctx ends first.
func (s *server) awaitFenced(ctx context.Context, want bool) bool {
	for ctx.Err() == nil {
		fenced, changed := s.cluster.Fenced()
		if fenced == want {
			return true
		}
		select {
		case <-ctx.Done():
		case <-changed:
		}
	}
	return false
}

// serveProxies serves proxies once the node has caught up with the cluster. If it finds
// no majority, it serves the last committed state on its disk, which may be stale,
// until it has caught up. When ctx ends, it closes the listener and all connections.
func (s *server) serveProxies(ctx context.Context, ln net.Listener) error {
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
	} else if s.xds.EndStale(ctx, index) != nil { // the fence may have interrupted a stale phase
		return ln.Close()
	}
	port := grpc.NewServer(append(s.xds.ServerOptions(), grpc.Creds(s.xds.Credentials()))...)
	s.xds.Register(port)
	served := make(chan error, 1)
	go func() { served <- port.Serve(s.xds.Listener(ln)) }()
	select {
	case err := <-served:
		return err
	case <-ctx.Done():
		port.Stop()
		if err := <-served; !errors.Is(err, grpc.ErrServerStopped) { // Stop was faster than Serve
			return err
		}
		return nil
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
