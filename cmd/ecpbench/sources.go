package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

// The proxies have two services: the endpoints of one are written by hand, those of the other come from the source.
const (
	byHand = iota
	bySource
	proxied
)

const (
	// changePause lets a source end the gathering of the change before.
	changePause = 1200 * time.Millisecond
	// warming is for how long others write before it counts.
	warming = 3 * time.Second
	// watchers are the proxies that wait for a change after the leader was killed.
	watchers = 10
	// killedChurn is how many services change a second meanwhile.
	killedChurn = 50
)

type sourcesOptions struct {
	clusterOptions

	proxies                      options
	services, endpoints, changes int
	churn                        int
}

func (a *app) sourcesCommand() *cobra.Command {
	o := &sourcesOptions{}
	cmd := &cobra.Command{
		Use:   "sources",
		Short: "Measure service discovery from Kubernetes",
		Long: `sources starts a three-node cluster and a fake Kubernetes API server, whose services
the leader watches. The command measures:

- the performance of unrelated writes and the leader's CPU usage while services change at
  a fixed rate, with and without the source
- the memory used by the services, after garbage collection
- the time from a change in Kubernetes until the last proxy has it
- the time from killing the leader until a few proxies receive a change made after the kill,
  while other services keep changing. Any earlier updates are counted as unexplained

Ratios are relative to endpoints written through the REST API. All traffic stays on 127.0.0.1.`,
		Example: `  ecpbench sources
  ecpbench sources --services 1000 --kills 20 --streams 100`,
		Args: cobra.NoArgs,
	}
	f := cmd.Flags()
	o.addCluster(f, 1)
	f.IntVar(&o.services, "services", 10_000, "number of services in the source")
	f.IntVar(&o.endpoints, "endpoints", 50, "endpoints per service")
	f.IntVar(&o.churn, "rate", 500, "number of services that change per second")
	f.DurationVar(&o.lasting, "for", 20*time.Second, "how long to keep changing services")
	f.IntVar(&o.proxies.streams, "streams", 10_000, "number of proxies")
	f.IntVar(&o.changes, "changes", 20, "number of changes of each kind to send to the proxies, one at a time")
	f.IntVar(&o.kills, "kills", 5, "number of times to kill the leader")
	o.servers, o.clients, o.size, o.rate = []string{threenodes.ECP}, 8, 512, 100
	o.ecpArgs = []string{"--source-networks", "127.0.0.1/32", "--xds-balance", "off"}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		setup := ClusterSetup{
			Clients: o.clients, Size: o.size, Seconds: o.lasting.Seconds(), Offered: o.rate, Kills: o.kills,
			Services: o.services, Instances: o.endpoints, Proxies: o.proxies.streams, Churn: o.churn,
		}
		return a.measureClusters(cmd.Context(), "sources", &o.clusterOptions, setup, o.measure)
	}
	return cmd
}

func (o *sourcesOptions) check() error {
	for _, n := range []struct {
		flag         string
		value, least int
	}{{"services", o.services, proxied + 1}, {"endpoints", o.endpoints, 1}, {"rate", o.churn, 1}, {"streams", o.proxies.streams, 1}, {"changes", o.changes, 1}, {"kills", o.kills, 1}} {
		if n.value < n.least {
			return misuse("--%s is %d; it must be at least %d", n.flag, n.value, n.least)
		}
	}
	o.proxies.protocol, o.proxies.fleets, o.proxies.clusters, o.proxies.endpoints, o.proxies.parallel = delta, 1, proxied, o.endpoints, 256
	if err := o.proxies.checkFiles(); err != nil {
		return err
	}
	return o.clusterOptions.check()
}

func (o *sourcesOptions) measure(ctx context.Context, r *clusterRun) error {
	samples, err := clusterRounds(ctx, r, func(ctx context.Context, c *threenodes.Cluster) (*followed, error) {
		s := &followed{sourcesOptions: o, run: r, cluster: c, kubernetes: newKubernetes(o.services, o.endpoints)}
		return s, s.measure(ctx)
	}, func(s *followed) string { return fmt.Sprintf("followed after %s", seconds(s.listed)) })
	if err != nil {
		return err
	}
	all := samples[threenodes.ECP]
	for i, name := range []string{"by hand", "source"} {
		figures := quantiles("until the last proxy has a change", "ms", time.Millisecond, all, func(s *followed) []time.Duration { return s.last[i] })
		figures = append(figures, quantiles("other writes: time", "ms", time.Millisecond, all, func(s *followed) []time.Duration { return s.loads[i].latencies })...)
		figures = append(figures, median("cores that the leader uses", "", all, func(s *followed) float64 { return s.loads[i].cores }))
		if i == bySource {
			figures = append(figures, quantiles("leader killed, until proxies have a change", "s", time.Second, all, func(s *followed) []time.Duration { return s.back })...)
			figures = append(figures,
				median("unexplained updates meanwhile", "", all, func(s *followed) float64 { return float64(s.extra) }),
				median("until all services are followed", "s", all, func(s *followed) float64 { return s.listed.Seconds() }),
				median("memory for the services, a follower", "MiB", all, func(s *followed) float64 { return s.grown(slices.Min[[]float64]) }),
				median("memory for the services, the leader", "MiB", all, func(s *followed) float64 { return s.grown(slices.Max[[]float64]) }))
		}
		r.result.Servers = append(r.result.Servers, outcome{Server: name, Figures: figures})
	}
	r.result.compare("by hand")
	return nil
}

// followed is a cluster that follows a source, and what was measured of it.
type followed struct {
	*sourcesOptions

	run        *clusterRun
	cluster    *threenodes.Cluster
	kubernetes *kubernetes
	changed    int // changes that proxies were told to expect

	loads  [proxied]load // without changes of the source, and with them
	last   [proxied][]time.Duration
	back   []time.Duration
	extra  uint64
	listed time.Duration
}

// load is what a cluster has used while others write.
type load struct {
	writes

	cores float64 // of the leader
	heap  []float64
}

func (s *followed) measure(ctx context.Context) (err error) {
	server := httptest.NewServer(s.kubernetes)
	defer server.Config.Close() // server.Close would wait for the watches, which have no end
	if err = s.baseline(ctx, server.URL); err != nil {
		return err
	}
	if err = s.follow(ctx, server.URL); err != nil {
		return err
	}
	err = s.churning(ctx, s.churn, func() (err error) {
		s.loads[bySource], err = s.load(ctx)
		return err
	})
	if err == nil {
		err = s.reach(ctx)
	}
	for n := 0; err == nil && n < s.kills; n++ {
		err = s.churning(ctx, killedChurn, func() error { return s.kill(ctx) })
	}
	return err
}

// baseline has others write while Kubernetes tells the same changes to a client that drops them: what it costs to play Kubernetes is not
// the cluster's.
func (s *followed) baseline(ctx context.Context, address string) error {
	if _, err := s.run.write(ctx, s.cluster, warming); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { _ = drop(ctx, address+"?watch=1") }() // ends with the context
	return s.churning(ctx, s.churn, func() (err error) {
		s.loads[byHand], err = s.load(ctx)
		return err
	})
}

// drop reads an answer that nobody needs.
func drop(ctx context.Context, address string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, http.NoBody)
	if err != nil {
		return err
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body)
	return err
}

// churning calls f while services change that no proxy has.
func (s *followed) churning(ctx context.Context, rate int, f func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { s.kubernetes.churn(ctx, proxied, rate) })
	return f()
}

// load has others write.
func (s *followed) load(ctx context.Context) (l load, err error) {
	leader, err := s.cluster.Leader(ctx)
	if err != nil {
		return l, err
	}
	start, err := readCPU(s.cluster.PID(leader))
	if err != nil {
		return l, err
	}
	began := time.Now()
	if l.writes, err = s.run.write(ctx, s.cluster, s.lasting); err != nil {
		return l, err
	}
	if l.failure != nil {
		return l, fmt.Errorf("write by hand: %w", l.failure)
	}
	end, err := readCPU(s.cluster.PID(leader))
	l.cores = end.since(start).total().Seconds() / time.Since(began).Seconds()
	for i := range threenodes.Members {
		// The next collection is due when the heap is twice as large as after the last one.
		next, failed := s.cluster.Metric(ctx, i, "go_memstats_next_gc_bytes")
		if failed != nil {
			return l, failed
		}
		l.heap = append(l.heap, next/2)
	}
	return l, err
}

// grown returns by how much the heap of a member has grown.
func (s *followed) grown(of func([]float64) float64) float64 {
	var all []float64
	for i, now := range s.loads[bySource].heap {
		all = append(all, (now-s.loads[byHand].heap[i])/(1<<20))
	}
	return of(all)
}

// follow makes the source, and waits until each member has all its endpoints.
func (s *followed) follow(ctx context.Context, address string) error {
	api, err := client.New(client.Options{Servers: []string{s.cluster.URL(0)}})
	if err != nil {
		return err
	}
	defer api.Close()
	definition := wire.SourceDefinition{Kubernetes: &wire.SourceKubernetes{Address: address}, Services: map[string]wire.SourceService{}}
	for i := bySource; i < s.services; i++ {
		definition.Services[clusterName(i)] = wire.SourceService{}
	}
	began := time.Now()
	if _, err := api.PutSource(ctx, "bench", definition, client.SourceOptions{}); err != nil {
		return err
	}
	for i := range threenodes.Members {
		for {
			n, _ := s.cluster.Metric(ctx, i, "ecp_source_endpoints") // there is none at first
			if int(n) == (s.services-bySource)*s.endpoints {
				break
			}
			if err := pause(ctx, 50*time.Millisecond); err != nil {
				return fmt.Errorf("a member has %.0f endpoints of the source: %w", n, err)
			}
		}
	}
	s.listed = time.Since(began)
	if err := s.write(ctx, 0); err != nil {
		return err
	}
	if _, err := api.PutFleet(ctx, fleetName(0), wire.FleetPut{}); err != nil {
		return err
	}
	var set wire.ChangeSet
	for i := range proxied {
		packed, err := anypb.New(s.kubernetes.fixture.cluster(i))
		if err != nil {
			return err
		}
		body, err := protojson.Marshal(packed)
		if err != nil {
			return err
		}
		set.Upsert = append(set.Upsert, json.RawMessage(body))
	}
	_, err = api.Change(ctx, fleetName(0), set, client.ChangeOptions{})
	return err
}

// write writes the endpoints of the service that does not follow the source.
func (s *followed) write(ctx context.Context, n int) error {
	f := newFixture(1, proxied, s.endpoints)
	f.changes[byHand] = n
	body, err := protojson.Marshal(f.assignment(byHand))
	if err != nil {
		return err
	}
	w := s.cluster.Writer(clusterName(byHand))
	defer w.Close()
	return w.Put(ctx, 0, body)
}

// reach measures how changes reach all proxies.
func (s *followed) reach(ctx context.Context) error {
	proxies, err := s.connect(ctx, &s.proxies, 0)
	if err != nil {
		return err
	}
	defer proxies.close()
	for range s.changes {
		for way := range s.last {
			if err := pause(ctx, changePause); err != nil {
				return err
			}
			s.changed++
			d := proxies.expect(s.changed)
			if way == bySource {
				s.kubernetes.change(bySource, s.changed)
			} else if err := s.write(ctx, s.changed); err != nil {
				return err
			}
			if err := proxies.await(ctx, d.done); err != nil {
				return fmt.Errorf("%d proxies have not acknowledged change %d: %w", d.missing.Load(), s.changed, err)
			}
			s.last[way] = append(s.last[way], time.Duration(d.last.Load()))
		}
	}
	return nil
}

func (s *followed) connect(ctx context.Context, o *options, member int) (*proxySet, error) {
	proxies, err := newProxySet(o, s.cluster.XDS(member))
	if err == nil {
		err = proxies.connect(ctx, o.parallel)
	}
	if err != nil {
		proxies.close()
	}
	return proxies, err
}

// kill kills the leader, and measures how long it takes until changes of the source arrive again.
func (s *followed) kill(ctx context.Context) error {
	leader, err := s.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	few := s.proxies
	few.streams = watchers
	proxies, err := s.connect(ctx, &few, (leader+1)%threenodes.Members)
	if err != nil {
		return err
	}
	defer proxies.close()
	if err := pause(ctx, killPause); err != nil {
		return err
	}
	s.changed++
	d := proxies.expect(s.changed)
	s.cluster.Kill(leader)
	s.kubernetes.change(bySource, s.changed)
	if err := proxies.await(ctx, d.done); err != nil {
		return fmt.Errorf("no change arrives after the leader was killed: %w", err)
	}
	s.back = append(s.back, time.Duration(d.last.Load()))
	s.extra += proxies.extra.Load()
	if err := s.cluster.Begin(leader); err != nil {
		return err
	}
	return s.cluster.Ready(ctx)
}
