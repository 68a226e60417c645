package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	// warmFor is how long clients write before their writes are measured.
	warmFor = time.Second
	// countFor is how long clients write while calls of fdatasync are counted.
	countFor = 3 * time.Second
)

func (a *app) writeCommand() *cobra.Command {
	o := &clusterOptions{}
	cmd := &cobra.Command{
		Use:   "write",
		Short: "Compare write performance of a three-node cluster with etcd",
		Long: `write starts three-node clusters of envoy-control-plane and of etcd (with default
settings), one after the other on the same disk. Clients PUT a service's endpoints through
the REST API, or write a value of the same size through etcd's gRPC API. Each client has its
own key and a connection to one member. Every write changes the value, and a client sends
its next write as soon as the previous one is acknowledged. With --rate, the clients write
at a fixed total rate. --busy starts processes that compete for the CPU. Leader elections
are counted. The server etcd-json is etcd with clients that use its JSON gateway.

If strace is installed, an extra round counts fdatasync and fsync calls. That round is
excluded from the other results.

Figures are medians across rounds; ratios are relative to etcd. All traffic stays on 127.0.0.1.`,
		Example: `  ecpbench write
  ecpbench write --clients 256 --rounds 5 --dir /var/lib
  ecpbench write --rate 500 --for 10m --busy 4 --rounds 1 --servers ecp`,
		Args: cobra.NoArgs,
	}
	o.addFlags(cmd.Flags(), 3)
	cmd.Flags().IntVar(&o.clients, "clients", 64, "number of clients, spread across the members, each with its own connection and key")
	cmd.Flags().IntVar(&o.size, "size", 512, "size of each value (endpoints as JSON), in bytes")
	cmd.Flags().DurationVar(&o.lasting, "for", 10*time.Second, "how long to measure each cluster per round")
	cmd.Flags().IntVar(&o.rate, "rate", 0, "total writes per second across all clients; 0 means unlimited")
	cmd.Flags().IntVar(&o.busy, "busy", 0, "number of processes that each use a full core, to create CPU contention")
	cmd.Flags().BoolVar(&o.syncs, "syncs", true, "count fdatasync and fsync calls with strace")
	cmd.Flags().BoolVar(&o.auth, "auth", false, "turn authentication on in envoy-control-plane, with a signed token for each client")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		setup := ClusterSetup{Clients: o.clients, Size: o.size, Seconds: o.lasting.Seconds(), Offered: o.rate, Busy: o.busy}
		return a.measureClusters(cmd.Context(), "write", o, setup, measureWrites)
	}
	return cmd
}

// writes is what was measured of the writes to one cluster.
type writes struct {
	took      time.Duration
	latencies []time.Duration
	failed    int
	failure   error // of the last failed write
	cpu       cpu   // of all members
	elections float64
}

func (w writes) rate() float64 { return float64(len(w.latencies)) / w.took.Seconds() }

func (w writes) progress() string {
	text := fmt.Sprintf("%.0f a second", w.rate())
	if w.failed > 0 {
		text += fmt.Sprintf(", %d failed, the last one: %v", w.failed, w.failure)
	}
	return fmt.Sprintf("%s, %.0f elections", text, w.elections)
}

func measureWrites(ctx context.Context, r *clusterRun) error {
	samples, err := clusterRounds(ctx, r, r.writeBusy, writes.progress)
	if err != nil {
		return err
	}
	for _, kind := range r.servers {
		syncs, err := r.countSyncs(ctx, kind)
		if err != nil {
			return fmt.Errorf("count the calls of fdatasync of %s: %w", kind, err)
		}
		r.result.Servers = append(r.result.Servers, outcome{Server: kind, Figures: append(writeFigures(samples[kind]), syncs...)})
	}
	return nil
}

func writeFigures(samples []writes) []figure {
	figures := []figure{
		median("writes per second", "", samples, writes.rate),
		median("writes: servers' CPU for each", "us", samples, func(w writes) float64 {
			return micros(w.cpu.total()) / float64(max(1, len(w.latencies)))
		}),
	}
	figures = append(figures, quantiles("writes: time", "ms", time.Millisecond, samples,
		func(w writes) []time.Duration { return w.latencies })...)
	return append(figures,
		median("failed writes", "", samples, func(w writes) float64 { return float64(w.failed) }),
		median("elections", "", samples, func(w writes) float64 { return w.elections }))
}

// writeBusy measures writes while --busy processes compete for the CPU.
func (r *clusterRun) writeBusy(ctx context.Context, c *threenodes.Cluster) (out writes, err error) {
	stop, err := useCores(r.busy)
	if err != nil {
		return out, err
	}
	defer stop()
	before, err := c.Elections(ctx)
	if err != nil {
		return out, err
	}
	out, err = r.write(ctx, c, r.lasting)
	if err != nil {
		return out, err
	}
	after, err := c.Elections(ctx)
	out.elections = after - before
	return out, err
}

// write lets all clients write for a while, after a warm-up.
func (r *clusterRun) write(ctx context.Context, c *threenodes.Cluster, lasting time.Duration) (out writes, err error) {
	began := time.Now().Add(warmFor)
	end := began.Add(lasting)
	each := make([]writes, r.clients)
	var wg sync.WaitGroup
	for i := range each {
		wg.Go(func() {
			w := c.Writer(clientKey(i))
			defer w.Close()
			each[i] = r.client(ctx, w, i, began, end)
		})
	}
	var start cpu
	if err = pause(ctx, time.Until(began)); err == nil {
		start, err = membersCPU(c)
	}
	wg.Wait()
	if err != nil {
		return out, err
	}
	out.took = time.Since(began)
	for _, e := range each {
		out.latencies = append(out.latencies, e.latencies...)
		out.failed += e.failed
		out.failure = errors.Join(out.failure, e.failure)
	}
	used, err := membersCPU(c)
	out.cpu = used.since(start)
	return out, errors.Join(err, context.Cause(ctx))
}

func clientKey(i int) string { return fmt.Sprintf("service-%05d", i) }

// client is the writes of client i.
func (r *clusterRun) client(ctx context.Context, w threenodes.Writer, i int, began, end time.Time) (out writes) {
	var every time.Duration
	if r.rate > 0 {
		every = time.Duration(r.clients) * time.Second / time.Duration(r.rate)
	}
	due := time.Now().Add(every * time.Duration(i) / time.Duration(r.clients))
	for n := 0; ctx.Err() == nil; n++ {
		if every > 0 {
			if pause(ctx, time.Until(due)) != nil {
				return out
			}
		}
		start := time.Now()
		if start.After(end) {
			return out
		}
		one, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
		err := w.Put(one, i%threenodes.Members, threenodes.Endpoints(clientKey(i), r.size, n))
		cancel()
		if every > 0 {
			start = due // a write that starts late has waited
			due = due.Add(every)
		}
		switch {
		case start.Before(began):
		case err != nil:
			out.failed++
			out.failure = err
		default:
			out.latencies = append(out.latencies, time.Since(start))
		}
	}
	return out
}

func membersCPU(c *threenodes.Cluster) (sum cpu, err error) {
	for i := range threenodes.Members {
		one, err := readCPU(c.PID(i))
		if err != nil {
			return sum, err
		}
		sum.user += one.user
		sum.system += one.system
	}
	return sum, nil
}

// countSyncs counts the calls of fdatasync and fsync of a new cluster. Without
// strace there is no figure.
func (r *clusterRun) countSyncs(ctx context.Context, kind string) ([]figure, error) {
	strace, _ := exec.LookPath("strace")
	switch {
	case !r.syncs:
		return nil, nil
	case strace == "":
		r.app.note("strace is not installed: calls of fdatasync are not counted")
		return nil, nil
	}
	calls := 0
	w, err := withCluster(ctx, r, kind, true, func(ctx context.Context, c *threenodes.Cluster) (writes, error) {
		w, err := r.write(ctx, c, countFor)
		if err == nil {
			err = c.Stop()
		}
		if err == nil {
			calls, err = c.Syncs()
		}
		return w, err
	})
	if err != nil {
		return nil, err
	}
	// strace has also counted the calls during the warm-up.
	all := w.rate() * (countFor + warmFor).Seconds()
	return []figure{{Name: "fdatasync and fsync per 1,000 writes", Value: 1000 * float64(calls) / all}}, nil
}

// useCores starts n processes that use a core each, and returns the function
// that ends them.
func useCores(n int) (stop func(), err error) {
	var all []*exec.Cmd
	stop = func() {
		for _, cmd := range all {
			_ = cmd.Process.Kill()
			_ = cmd.Wait() // it was killed
		}
	}
	for range n {
		cmd := exec.Command("/bin/sh", "-c", "while :; do :; done")
		cmd.SysProcAttr = killedWithParent()
		if err := cmd.Start(); err != nil {
			stop()
			return nil, fmt.Errorf("start a busy process: %w", err)
		}
		all = append(all, cmd)
	}
	return stop, nil
}
