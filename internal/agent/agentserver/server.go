// Package agentserver is the node's side of package agentapi: enrolment, certificates for Envoy,
// facts and cold-start snapshots.
//
// Package xds hands over each agent connection before its TLS handshake. A connection carries one
// request and has one goroutine. Its client is anonymous until its key matches an agent's record,
// and the names in its certificate are never used.
//
// Signing, syncing and snapshots use the local state, so they work without a quorum. A node confirms
// its state with a quorum only to answer a join or to reject a key, since the state may lag. Rejected
// requests and idle agents write nothing to the Raft log.
package agentserver

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pending"
	"github.com/org/envoy-control-plane/internal/pki"
)

// Cluster is the part of a node that the server uses.
type Cluster interface {
	State() *fsm.State
	Propose(context.Context, *fsmpb.Command) (*fsmpb.Result, error)
	ReadIndex(context.Context) (uint64, error)
	WaitApplied(ctx context.Context, index uint64) (*fsm.State, error)
	Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error)
}

// Opener decrypts secrets.
type Opener interface {
	Open(tenant, name, keyID string, sealed []byte) ([]byte, error)
}

// Deps are the server's dependencies.
type Deps struct {
	Log      *slog.Logger
	Registry prometheus.Registerer
	Cluster  Cluster
	// CAs returns the current CAs, and Chain the node's certificate followed by its CA. They and
	// Addresses are needed only if Accept is called.
	CAs   func() *pki.CAs
	Chain func() (*tls.Certificate, *x509.Certificate, error)
	// Addresses returns the xDS addresses for agents whose token specified none.
	Addresses func() []string
	// Behind reports whether other nodes may have a newer state. It may be nil.
	Behind func() bool
	// Secrets is nil if the node has no key for secrets.
	Secrets Opener
	// Refused adds a rejected request to the audit log. It must not block.
	Refused func(wire.AuditEntry)
	// JoinNode redeems an invitation for the machine with the given key. It rejects a request with an
	// *agentapi.Error or an *fsm.Error. It is not limited by address, so it must check the signature
	// first, and return fsm.CodeTokenNotFound if that is wrong. If it is nil, the route does not exist.
	JoinNode func(ctx context.Context, from *fsmpb.Origin, keyHash []byte, r agentapi.JoinNodeRequest,
	) (*agentapi.JoinNodeResponse, error)
}

// Server serves agents. Its methods are safe for concurrent use.
type Server struct {
	deps    Deps
	metrics *metrics
	started time.Time

	config     atomic.Pointer[cachedConfig]
	pending    *pending.Conns
	handshakes chan struct{} // semaphore
	hosts      *limiters
	tokens     *limiters
	refusalLog rate.Sometimes
	snapshots  snapshots

	serving sync.WaitGroup
	mu      sync.Mutex
	conns   map[*conn]struct{} // nil once Run has stopped
	agents  map[string]*agent  // by enrolment ID
}

// New returns a server.
func New(d Deps) *Server {
	s := &Server{
		deps: d, started: time.Now(), pending: pending.New(maxPending),
		// Agents get at most half of the CPUs, so that a flood of handshakes cannot starve xDS.
		handshakes: make(chan struct{}, max(1, runtime.GOMAXPROCS(0)/2)),
		hosts:      newLimiters(hostRate, hostBurst), tokens: newLimiters(tokenRate, tokenBurst),
		refusalLog: rate.Sometimes{Interval: time.Second},
		snapshots:  snapshots{secrets: d.Secrets, fleets: map[fleetKey]*fleetSnapshot{}},
		conns:      map[*conn]struct{}{}, agents: map[string]*agent{},
	}
	s.metrics = newMetrics(s)
	return s
}

// Accept serves a connection in the background. It does not block.
func (s *Server) Accept(raw net.Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil {
		_ = raw.Close()
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	c := &conn{Conn: raw, cancel: cancel, unread: maxConnBytes}
	s.conns[c] = struct{}{}
	s.serving.Go(func() {
		s.serve(ctx, c)
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.conns, c)
	})
}

// Run frees unused data until ctx ends. It then closes all connections and waits for their
// goroutines.
func (s *Server) Run(ctx context.Context) error {
	for tick := time.Tick(agentapi.SyncInterval); ; {
		select {
		case now := <-tick:
			s.forgetRemoved()
			s.snapshots.evict(now)
		case <-ctx.Done():
			s.mu.Lock()
			for c := range s.conns {
				_ = c.Close()
			}
			s.conns = nil
			s.mu.Unlock()
			s.serving.Wait()
			return nil
		}
	}
}
