package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
)

// proxyCounts is what happened to the proxies of a client process since its previous answer.
type proxyCounts struct {
	// Pending counts the proxies that have not yet been connected with the expected markers.
	Pending int `json:"pending,omitempty"`
	// Failed counts the attempts that ended before the proxy was configured.
	Failed    int    `json:"failed,omitempty"`
	LastError string `json:"last_error,omitempty"`
	// lastFailure is the error that LastError describes.
	lastFailure error
	// Outages are the times from the end of a stream until the next one was configured.
	Outages []time.Duration `json:"outages,omitempty"`
	// Restarts counts the restarts of the looping proxies.
	Restarts int `json:"restarts,omitempty"`
	// LastEndpoints is when a proxy last received a new endpoints marker. It is never reset.
	LastEndpoints time.Time `json:"last_endpoints,omitzero"`
}

// clients are the proxies of one client process of the cluster benchmark, or of the proxies command.
type clients struct {
	nodes   []string
	dialer  net.Dialer
	all     []*retryingProxy
	reports *metricReports // nil: the proxies send no metrics

	roundRobin bool
	running    sync.WaitGroup // the proxies that connect has started

	// Only the goroutine that runs commands uses these.
	expected markers
	pending  []*retryingProxy

	mu     sync.Mutex
	counts proxyCounts
}

// clientsCommand is a client process. Of all proxies, it runs those whose number modulo
// --processes is --process.
func (a *app) clientsCommand() *cobra.Command {
	o, process, processes := &options{}, 0, 1
	cmd := &cobra.Command{
		Use:    "clients ADDRESS...",
		Short:  "Run simulated proxies until standard input is closed",
		Hidden: true,
		Args:   cobra.MinimumNArgs(1),
	}
	f := cmd.Flags()
	o.addFixture(f)
	f.IntVar(&o.streams, "streams", 1, "number of proxies in all processes")
	f.IntVar(&o.parallel, "parallel", 1, "number of proxies that make their first attempt concurrently")
	f.DurationVar(&o.metrics, "metrics-interval", 0, "how often each proxy sends metrics; 0: never")
	f.BoolVar(&o.roundRobin, "round-robin", false, "try the nodes in turn")
	f.IntVar(&o.loops.perFleet, "looping", 0, "number of proxies in each fleet that keep restarting")
	f.DurationVar(&o.loops.uptime, "loop-uptime", 0, "mean time between two restarts of a looping proxy")
	f.IntVar(&process, "process", process, "number of this process, from 0")
	f.IntVar(&processes, "processes", processes, "number of processes")
	cmd.RunE = func(cmd *cobra.Command, nodes []string) error {
		a.started = true
		c, err := newClients(o, nodes, process, processes)
		if err != nil {
			return err
		}
		// The process exits without waiting for the proxies, which is much faster than closing each one.
		return runCommands("", a.in, a.out, func(line command) (answer, error) { return c.do(cmd.Context(), o, line) })
	}
	return cmd
}

func newClients(o *options, nodes []string, process, processes int) (*clients, error) {
	plain := *o
	plain.authorities = "" // only this process's share needs certificates
	set, err := newProxySet(&plain, "")
	if err != nil {
		return nil, err
	}
	c := &clients{nodes: nodes, roundRobin: o.roundRobin, dialer: net.Dialer{
		// Each source address has its own ephemeral ports.
		LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, byte(1+process))},
		Timeout:   connectTimeout, KeepAlive: -1, Control: choosePortOnConnect,
	}}
	if o.metrics > 0 {
		c.reports = &metricReports{fixture: set.fixture, interval: o.metrics, began: time.Now()}
	}
	var own []*proxy
	for i := process; i < len(set.all); i += processes {
		own = append(own, set.all[i])
		p := &retryingProxy{proxy: set.all[i], clients: c, versions: map[string]map[string]string{}}
		if o.isLooping(i) {
			p.uptime = o.loops.uptime
		}
		c.all = append(c.all, p)
	}
	set.all = own
	return c, set.certify(o.authorities)
}

func (c *clients) do(ctx context.Context, o *options, line command) (a answer, err error) {
	switch line.Do {
	case "connect":
		go c.connect(ctx, c.all, o.parallel)
	case "expect":
		c.expected = line.Markers
		c.pending = slices.DeleteFunc(slices.Clone(c.all), (*retryingProxy).isLooping)
	case "count":
		a.Proxies = c.count()
	default:
		err = fmt.Errorf("there is no command %q", line.Do)
	}
	return a, err
}

// nextNode returns the node for a proxy's next attempt. The generated bootstraps use round robin. A
// load balancer in front of the nodes chooses at random, possibly the node that has just failed.
func (c *clients) nextNode(previous int) int {
	if c.roundRobin {
		return (previous + 1) % len(c.nodes)
	}
	return rand.IntN(len(c.nodes))
}

// connect starts proxies. Only their first attempts are limited; nothing coordinates retries.
func (c *clients) connect(ctx context.Context, proxies []*retryingProxy, parallel int) {
	gate := make(chan struct{}, parallel)
	for _, p := range proxies {
		gate <- struct{}{}
		run := p.run
		if p.isLooping() {
			run = p.loop
		}
		c.running.Go(func() { run(ctx, sync.OnceFunc(func() { <-gate })) })
	}
}

// count returns the counts and resets them. A proxy that has converged stays converged until the
// next expect command, because the nodes keep moving proxies to balance their load.
func (c *clients) count() (counts proxyCounts) {
	cluster, endpoints := marker(c.expected.Cluster), marker(c.expected.Endpoints)
	c.pending = slices.DeleteFunc(c.pending, func(p *retryingProxy) bool { return p.has(cluster, endpoints) })
	c.record(func(recorded *proxyCounts) {
		counts = *recorded
		*recorded = proxyCounts{LastEndpoints: counts.LastEndpoints}
	})
	counts.Pending = len(c.pending)
	return counts
}

func (c *clients) record(update func(*proxyCounts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	update(&c.counts)
}
