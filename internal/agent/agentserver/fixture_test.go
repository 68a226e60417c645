package agentserver

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/pki"
	"github.com/org/envoy-control-plane/xds"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func newKey() *ecdsa.PrivateKey { return must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader)) }

// node is an xDS port with the agent endpoint. Its commands are applied without Raft.
type node struct {
	t       *testing.T
	server  *Server
	xds     *xds.Server
	cas     *pki.Directory
	files   *pki.Files
	address string

	mu       sync.Mutex
	state    *fsm.State
	lagging  *fsm.State // if set, the local state until the next strong read
	noQuorum bool
	behind   time.Duration   // the age of new log entries
	answers  []*fsmpb.Answer // to any query
	failed   map[string]error
	writes   int             // by the agent endpoint
	queries  int             // to all nodes
	output   strings.Builder // the log and the audit log
}

// newNode returns a node without a port.
func newNode(t *testing.T) *node {
	dir := t.TempDir()
	if err := pki.Init(dir, "here"); err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, state: fsm.New(), behind: time.Hour, cas: must(pki.OpenDirectory(dir, "here"))}
	n.files = must(pki.Source{
		Self: pki.NewSelfIssued(n.cas, "cp-0", nil), Authorities: []string{filepath.Join(dir, "proxies.crt")},
	}.Load())
	n.server = New(Deps{
		Log: slog.New(slog.NewTextHandler(n, nil)), Registry: prometheus.NewRegistry(), Cluster: n, Secrets: n,
		CAs: n.cas.Current, Addresses: func() []string { return []string{n.address} },
		Chain:    func() (*tls.Certificate, *x509.Certificate, error) { return n.cas.Current().Chain(n.files) },
		Refused:  func(e wire.AuditEntry) { fmt.Fprintf(n, "audit %+v\n", e) },
		JoinNode: joinNode,
	})
	n.xds = xds.New(xds.Config{TLS: &xds.TLS{Server: n.files.Server(), TrustDomain: "here", Only: true}},
		xds.Deps{Secrets: n, Agents: n.server.Accept})
	n.do(&fsmpb.Command{Op: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{
		Identity: &fsmpb.Identity{ClusterId: "c", Epoch: "e"}, FeatureLevel: fsm.SupportedLevel,
	}}})
	n.behind = 0
	n.background(n.server.Run)
	return n
}

func joinNode(_ context.Context, _ *fsmpb.Origin, keyHash []byte, r agentapi.JoinNodeRequest,
) (*agentapi.JoinNodeResponse, error) {
	switch string(r.Secret) {
	case "invited":
		return &agentapi.JoinNodeResponse{Files: map[string][]byte{"key hash": keyHash}}, nil
	case "used":
		return nil, fsm.Refusal(fsm.CodeTokenUsed, "the invitation was used")
	}
	return nil, fsm.Refusal(fsm.CodeTokenNotFound, "the invitation is not signed")
}

func (n *node) background(run func(context.Context) error) {
	var running sync.WaitGroup
	running.Go(func() { _ = run(n.t.Context()) })
	n.t.Cleanup(running.Wait)
}

func startNode(t *testing.T) *node {
	t.Parallel()
	n, ln := newNode(t), must(net.Listen("tcp", "127.0.0.1:0"))
	n.address = ln.Addr().String()
	g := grpc.NewServer(append(n.xds.ServerOptions(), grpc.Creds(n.xds.Credentials()))...)
	n.xds.Register(g)
	n.background(n.xds.Run)
	n.background(func(context.Context) error { return g.Serve(ln) })
	t.Cleanup(g.Stop)
	return n
}

func (n *node) locked(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *node) Write(b []byte) (int, error) {
	n.locked(func() { n.output.Write(b) })
	return len(b), nil
}

func (n *node) logged() (text string) {
	n.locked(func() { text = n.output.String() })
	return text
}

func (n *node) State() (st *fsm.State) {
	n.locked(func() {
		if st = n.lagging; st == nil {
			st = n.state
		}
	})
	return st
}

func (n *node) quorum() (err error) {
	n.locked(func() {
		if n.noQuorum {
			err = fsm.Refusal(fsm.CodeNoLeader, "no leader")
		}
	})
	return err
}

func (n *node) ReadIndex(context.Context) (uint64, error) { return 0, n.quorum() }

func (n *node) WaitApplied(context.Context, uint64) (*fsm.State, error) {
	n.locked(func() { n.lagging = nil })
	return n.State(), nil
}

func (n *node) Propose(_ context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if err := n.quorum(); err != nil {
		return nil, err
	}
	n.locked(func() { n.writes++ })
	return n.apply(c), nil
}

func (n *node) Gather(_ context.Context, q *fsmpb.Query) (answers []*fsmpb.Answer, failed map[string]error) {
	n.locked(func() { n.queries, answers, failed = n.queries+1, n.answers, n.failed })
	n.server.AcceptStandby(q.GetStandby())
	return answers, failed
}

func (n *node) wantCounts(writes, queries int) {
	n.t.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.writes != writes || n.queries != queries {
		n.t.Errorf("%d writes and %d queries, want %d and %d", n.writes, n.queries, writes, queries)
	}
}

// Open implements xds.Opener. The node has only the key "k1".
func (*node) Open(_, _, keyID string, sealed []byte) ([]byte, error) {
	if keyID != "k1" {
		return nil, errors.New("unknown key")
	}
	return bytes.TrimPrefix(sealed, []byte("sealed ")), nil
}

func (n *node) apply(c *fsmpb.Command) *fsmpb.Result {
	n.mu.Lock()
	defer n.mu.Unlock()
	stamp := time.Now().Add(-n.behind).UnixNano()
	next, results, _ := n.state.Apply(n.state.Index()+1, &fsmpb.Entry{Stamp: stamp, Commands: []*fsmpb.Command{c}})
	n.state = next
	n.xds.Applied(next, nil)
	return results[0]
}

func (n *node) do(c *fsmpb.Command) {
	n.t.Helper()
	if err := fsm.ResultError(n.apply(c)); err != nil {
		n.t.Fatal(err)
	}
}

// token creates a join token for a fleet and returns its secret.
func (n *node) token(fleet string, uses uint32, change ...func(*fsmpb.PutJoinToken)) []byte {
	n.t.Helper()
	secret := []byte(rand.Text())
	hash := sha256.Sum256(secret)
	put := &fsmpb.PutJoinToken{
		Tenant: "default", Fleet: fleet, Name: fmt.Sprintf("t%x", hash[:4]), Hash: hash[:], Uses: uses,
		TtlMs: time.Hour.Milliseconds(), CreateFleet: true,
	}
	for _, f := range change {
		f(put)
	}
	n.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: put}})
	return secret
}

func (n *node) client(key *ecdsa.PrivateKey) *agentapi.Client {
	pin := agentapi.KeyHash(n.cas.Current().Nodes.Certificate())
	return must(agentapi.Token{Addresses: []string{n.address}, TrustDomain: "here", Pin: pin}.Client(key))
}

// enrol returns the client of a new agent.
func (n *node) enrol(fleet, id string) *agentapi.Client {
	c := n.client(newKey())
	must(c.Join(n.t.Context(), agentapi.JoinRequest{Secret: n.token(fleet, 1), ID: id}))
	return c
}

func (n *node) remove(id string) {
	n.do(&fsmpb.Command{Op: &fsmpb.Command_RemoveAgent{RemoveAgent: &fsmpb.RemoveAgent{Tenant: "default", Id: id}}})
}

func wantCode(t *testing.T, err error, code agentapi.Code) {
	t.Helper()
	if agentapi.CodeOf(err) != code || (err == nil) != (code == "") {
		t.Errorf("got %v, want code %q", err, code)
	}
}

func second[T any](_ T, err error) error { return err }
