package main

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
	"github.com/org/envoy-control-plane/internal/agent/agentserver"
	"github.com/org/envoy-control-plane/internal/pki"
)

// ecpAgents is the name of ecp when it serves agents instead of proxies.
const ecpAgents = "agents"

// agentsPerToken keeps each join token below the node's rate limit.
const agentsPerToken = 100

func (a *app) agentsCommand() *cobra.Command {
	o := &options{}
	cmd := &cobra.Command{
		Use:   "agents",
		Short: "Measure a node's cost of idle proxy agents",
		Long: `agents compares the memory that a node needs for idle agents with the memory for the
same number of idle xDS streams with mTLS (ecp-tls).

Each agent enrols, obtains a certificate and syncs twice, reporting the health of all its
fleet's clusters. One agent per fleet downloads the snapshot. CPU is per sync for agents,
which sync every 30 seconds, and per initial connection for ecp-tls.

Both servers have an in-memory state, without Raft or disk. Figures are medians across
rounds; ratios are relative to ecp-tls. All traffic stays on 127.0.0.1.`,
		Example: `  ecpbench agents
  ecpbench agents --streams 10000 --rounds 1`,
		Args: cobra.NoArgs,
	}
	flags := cmd.Flags()
	o.addFixture(flags)
	flags.IntVar(&o.streams, "streams", 1000, "number of proxies, each with one stream and one agent")
	flags.IntVar(&o.rounds, "rounds", 3, "number of times to measure each server")
	flags.IntVar(&o.parallel, "parallel", 64, "number of proxies or agents that connect concurrently")
	flags.DurationVar(&o.settle, "settle", 300*time.Millisecond, "time to wait before reading a server's memory usage")
	flags.DurationVar(&o.timeout, "timeout", 15*time.Minute, "time limit for the whole run")
	flags.StringVarP(&o.output, "output", "o", "table", "output format: table or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return a.measureAgents(cmd.Context(), o) }
	return cmd
}

func (a *app) measureAgents(ctx context.Context, o *options) (err error) {
	o.tls = true
	if err := o.check(); err != nil {
		return err
	}
	a.started, o.servers = true, []string{ecpTLS, ecpAgents}
	if o.authorities, err = makeAuthorities(); err != nil {
		return err
	}
	defer os.RemoveAll(o.authorities)
	ctx, cancel := context.WithTimeoutCause(ctx, o.timeout, errTimeout)
	defer cancel()
	samples, err := runRounds(a, o.rounds, o.servers, func(name string) (sample, error) {
		if name == ecpTLS {
			return measureServer(ctx, name, o, a.err)
		}
		s, err := measureIdleAgents(ctx, o, a.err)
		return s, errors.Join(err, context.Cause(ctx))
	}, sample.progress)
	if err != nil {
		return err
	}
	r := &result{
		Benchmark: "agents", Rounds: o.rounds, CPUs: runtime.NumCPU(), Go: runtime.Version(),
		XDSSetup: &XDSSetup{
			Protocol: o.protocol, Streams: o.streams, Fleets: o.fleets, Clusters: o.clusters, Endpoints: o.endpoints,
		},
	}
	for _, name := range o.servers {
		r.Servers = append(r.Servers, outcome{Server: name, Figures: []figure{
			memoryFigure(o, samples[name]),
			median("server CPU per connection", "us", samples[name], func(s sample) float64 {
				return micros(s.connectCPU.total()) / float64(o.streams)
			}),
		}})
	}
	r.compare(ecpTLS)
	return r.write(a.out, o.output)
}

// measureIdleAgents starts a server, enrols the agents and measures their second sync.
func measureIdleAgents(ctx context.Context, o *options, stderr io.Writer) (s sample, err error) {
	ctx, cancel := context.WithCancel(ctx) // kills the process
	defer cancel()
	c, err := startServer(ctx, ecpAgents, o, stderr)
	if err != nil {
		return s, err
	}
	defer c.stop()
	before, err := c.settle(ctx, o.settle)
	if err != nil {
		return s, err
	}
	if _, err := c.do(command{Do: "tokens", Count: o.streams}); err != nil {
		return s, err
	}
	cas, err := pki.OpenDirectory(o.authorities, pki.DefaultTrustDomain)
	if err != nil {
		return s, err
	}
	cluster := agentapi.Cluster{
		TrustDomain: pki.DefaultTrustDomain, Nodes: []string{c.first.Address}, CA: string(cas.Current().NodeBundle),
	}
	clients, report, began := make([]*agentapi.Client, o.streams), agentReport(o), time.Now()
	sync := func(ctx context.Context, i int) error {
		_, err := clients[i].Sync(ctx, report)
		return err
	}
	if err := forEachAgent(ctx, o, func(ctx context.Context, i int) (err error) {
		if clients[i], err = enrol(ctx, cluster, i, o.fleets); err != nil {
			return err
		}
		return sync(ctx, i)
	}); err != nil {
		return s, err
	}
	s.connected = time.Since(began)
	start, errStart := readCPU(c.cmd.Process.Pid)
	errSync := forEachAgent(ctx, o, sync)
	end, errEnd := readCPU(c.cmd.Process.Pid)
	after, errSettle := c.settle(ctx, o.settle)
	s.connectCPU, s.grown = end.since(start), after-min(after, before)
	return s, errors.Join(errStart, errSync, errEnd, errSettle)
}

func forEachAgent(ctx context.Context, o *options, do func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(o.parallel)
	for i := range o.streams {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}

// tokenOf returns the name of the join token of agent i, which is also its secret.
func tokenOf(i, fleets int) string { return fmt.Sprintf("t%d-%d", i%fleets, i/fleets/agentsPerToken) }

func enrol(ctx context.Context, cluster agentapi.Cluster, i, fleets int) (*agentapi.Client, error) {
	key, errKey := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	envoyKey, errEnvoyKey := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err := errors.Join(errKey, errEnvoyKey); err != nil {
		return nil, err
	}
	client, err := agentapi.NewClient(agentapi.Config{Key: key, Cluster: cluster})
	if err != nil {
		return nil, err
	}
	_, err = client.Join(ctx, agentapi.JoinRequest{Secret: []byte(tokenOf(i, fleets)), ID: fmt.Sprintf("proxy-%05d", i)})
	if err == nil {
		_, err = client.Certificate(ctx, envoyKey.Public())
	}
	if err == nil && i < fleets {
		_, _, err = client.Snapshot(ctx)
	}
	return client, err
}

// agentReport returns the report of a healthy machine.
func agentReport(o *options) agentapi.SyncRequest {
	envoy := &agentapi.Envoy{Version: "1.40.0", State: "live", UptimeSeconds: 86400, MemoryBytes: 50 << 20}
	for i := range o.clusters {
		envoy.Clusters = append(envoy.Clusters,
			agentapi.ClusterHealth{Name: clusterName(i), Healthy: o.endpoints, Total: o.endpoints})
	}
	return agentapi.SyncRequest{Instance: rand.Text(), Facts: agentapi.Facts{
		AgentVersion: "1.0.0", AgentUptimeSeconds: 86400, Envoy: envoy, CertificateExpiry: time.Now().Add(certificateLife),
		Cache: &agentapi.Cache{Revision: 1, AgeSeconds: 60},
	}}
}

// agentBackend is ecp with the agent endpoint. It is also that endpoint's cluster of one node.
type agentBackend struct {
	*ecp

	agents *agentserver.Server
}

func newAgentBackend(s *fixture, authorities string) (*agentBackend, error) {
	cas, err := pki.OpenDirectory(authorities, pki.DefaultTrustDomain)
	if err != nil {
		return nil, err
	}
	own, err := pki.Source{Self: pki.NewSelfIssued(cas, nodeName, nil)}.Load()
	if err != nil {
		return nil, err
	}
	b := &agentBackend{}
	b.agents = agentserver.New(agentserver.Deps{
		Log: slog.New(slog.DiscardHandler), Registry: prometheus.NewRegistry(), Cluster: b, CAs: cas.Current,
		Chain:     func() (*tls.Certificate, *x509.Certificate, error) { return cas.Current().Chain(own) },
		Addresses: func() []string { return nil }, Refused: func(wire.AuditEntry) {},
	})
	if b.ecp, err = newECP(s, authorities, b.agents.Accept); err != nil {
		return nil, err
	}
	return b, b.do(&fsmpb.Command{Op: &fsmpb.Command_RaiseLevel{RaiseLevel: &fsmpb.RaiseLevel{Level: fsm.LevelAgents}}})
}

func (b *agentBackend) run(ctx context.Context) error {
	var group errgroup.Group
	group.Go(func() error { return b.ecp.run(ctx) })
	group.Go(func() error { return b.agents.Run(ctx) })
	return group.Wait()
}

// putTokens creates the join tokens for a number of agents.
func (b *agentBackend) putTokens(agents int) error {
	fleets := b.fixture.fleets
	for i := range agents {
		if i/fleets%agentsPerToken > 0 {
			continue
		}
		hash := sha256.Sum256([]byte(tokenOf(i, fleets)))
		if err := b.do(&fsmpb.Command{Op: &fsmpb.Command_PutJoinToken{PutJoinToken: &fsmpb.PutJoinToken{
			Tenant: tenantName, Fleet: fleetName(i % fleets), Name: tokenOf(i, fleets), Hash: hash[:],
			TtlMs: time.Hour.Milliseconds(), Uses: agentsPerToken,
		}}}); err != nil {
			return err
		}
	}
	return nil
}

// State implements agentserver.Cluster.
func (b *agentBackend) State() *fsm.State {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.state
}

// ReadIndex implements agentserver.Cluster.
func (b *agentBackend) ReadIndex(context.Context) (uint64, error) { return b.State().Index(), nil }

// WaitApplied implements agentserver.Cluster.
func (b *agentBackend) WaitApplied(context.Context, uint64) (*fsm.State, error) {
	return b.State(), nil
}

// Gather implements agentserver.Cluster. Idle agents never cause a query.
func (*agentBackend) Gather(context.Context, *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	return nil, nil
}
