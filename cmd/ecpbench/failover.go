package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/org/envoy-control-plane/cmd/ecpbench/internal/threenodes"
)

const (
	writeTimeout    = 250 * time.Millisecond // before a client tries another member
	writePause      = 5 * time.Millisecond   // between two writes of a client
	killPause       = time.Second            // from when all members are ready until the next leader is killed
	failoverTimeout = 30 * time.Second       // until a write is acknowledged again
)

func (a *app) failoverCommand() *cobra.Command {
	o := &clusterOptions{}
	cmd := &cobra.Command{
		Use:   "failover",
		Short: "Compare write downtime after a leader failure with etcd",
		Long: `failover starts three-node clusters of envoy-control-plane and of etcd (with default
settings), and repeatedly kills the leader. Meanwhile, clients write through the other two
members, switching members if a write takes more than 250 ms. The command measures the time
from the kill until a write that started after the kill is acknowledged. It then restarts
the member, and kills the next leader one second after all members are ready.

With --orderly, the leader receives SIGTERM instead. The command then measures the longest
gap between acknowledged writes, from the signal until the leader has exited.

With --pause, the leader is suspended for that long instead, and the command measures the
longest gap meanwhile. A short pause should cause no election; a long one is a hung process.

Figures cover all kills; ratios are relative to etcd. All traffic stays on 127.0.0.1.`,
		Example: `  ecpbench failover
  ecpbench failover --kills 200 --servers ecp
  ecpbench failover --orderly -o json`,
		Args: cobra.NoArgs,
	}
	o.addFlags(cmd.Flags(), 1)
	o.size, o.lasting = 512, time.Second
	cmd.Flags().IntVar(&o.clients, "clients", 8, "number of clients, each with its own key")
	cmd.Flags().IntVar(&o.kills, "kills", 100, "number of times to kill the leader per round")
	cmd.Flags().BoolVar(&o.orderly, "orderly", false, "stop the leader gracefully, with SIGTERM")
	cmd.Flags().DurationVar(&o.paused, "pause", 0, "suspend the leader for this long, with SIGSTOP")
	cmd.MarkFlagsMutuallyExclusive("orderly", "pause")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := o.check(); err != nil {
			return err
		}
		if o.kills < 1 {
			return misuse("--kills is %d; it must be at least 1", o.kills)
		}
		if o.paused < 0 {
			return misuse("--pause is %s; it must not be negative", o.paused)
		}
		setup := ClusterSetup{Clients: o.clients, Kills: o.kills, Orderly: o.orderly, Paused: o.paused.Seconds()}
		return a.measureClusters(cmd.Context(), "failover", o, setup, measureFailover)
	}
	return cmd
}

func measureFailover(ctx context.Context, r *clusterRun) error {
	samples, err := clusterRounds(ctx, r, r.failover, func(s failovers) string {
		return fmt.Sprintf("%d leaders stopped, the longest gap %s", len(s.gaps), seconds(slices.Max(s.gaps)))
	})
	if err != nil {
		return err
	}
	for _, kind := range r.servers {
		figures := quantiles("until the next acknowledged write", "s", time.Second, samples[kind],
			func(s failovers) []time.Duration { return s.gaps })
		if r.paused > 0 { // etcd's counter does not survive a restart
			figures = append(figures, median("elections", "", samples[kind], func(s failovers) float64 { return s.elections }))
		}
		r.result.Servers = append(r.result.Servers, outcome{Server: kind, Figures: figures})
	}
	return nil
}

// failovers is the result of one round.
type failovers struct {
	gaps      []time.Duration // without an acknowledged write, for each stopped leader
	elections float64
}

// failover stops one leader after another.
func (r *clusterRun) failover(ctx context.Context, c *threenodes.Cluster) (out failovers, err error) {
	before, err := c.Elections(ctx)
	if err != nil {
		return out, err
	}
	watch := &ackWatch{}
	watch.down.Store(-1)
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i := range r.clients {
		wg.Go(func() {
			w := c.Writer(clientKey(i))
			defer w.Close()
			r.keepWriting(ctx, w, i, watch)
		})
	}
	for n := range r.kills {
		gap, err := r.stopLeader(ctx, c, watch)
		if err != nil {
			return out, fmt.Errorf("leader %d: %w", n+1, err)
		}
		out.gaps = append(out.gaps, gap)
	}
	after, err := c.Elections(ctx)
	out.elections = after - before
	return out, err
}

// keepWriting writes through the members that run until the context ends.
func (r *clusterRun) keepWriting(ctx context.Context, w threenodes.Writer, client int, watch *ackWatch) {
	for n := client; pause(ctx, writePause) == nil; n++ {
		member := n % threenodes.Members
		if int64(member) == watch.down.Load() {
			continue
		}
		one, cancel := context.WithTimeout(ctx, writeTimeout)
		began := time.Now()
		err := w.Put(one, member, threenodes.Endpoints(clientKey(client), r.size, n))
		cancel()
		if err == nil {
			watch.acked(began, time.Now())
		}
	}
}

// stopLeader stops the leader, measures the gap, and starts the member again.
func (r *clusterRun) stopLeader(ctx context.Context, c *threenodes.Cluster, watch *ackWatch) (time.Duration, error) {
	if err := pause(ctx, killPause); err != nil {
		return 0, err
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return 0, err
	}
	watch.down.Store(int64(leader))
	if err := pause(ctx, writeTimeout); err != nil { // until no client writes through it
		return 0, err
	}
	watch.begin()
	if r.paused > 0 {
		defer watch.down.Store(-1)
		err := errors.Join(c.Signal(leader, syscall.SIGSTOP), pause(ctx, r.paused), c.Signal(leader, syscall.SIGCONT))
		if err != nil {
			return 0, err
		}
		return watch.gap(ctx, true)
	}
	if r.orderly {
		err = c.Signal(leader, syscall.SIGTERM)
		c.Ended(leader)
	} else {
		c.Kill(leader)
	}
	if err != nil {
		return 0, err
	}
	gap, err := watch.gap(ctx, r.orderly)
	if err != nil {
		return 0, err
	}
	if err := c.Begin(leader); err != nil {
		return 0, err
	}
	back, cancel := context.WithTimeout(ctx, threenodes.RequestTimeout)
	defer cancel()
	if err := c.Ready(back); err != nil {
		return 0, err
	}
	watch.down.Store(-1)
	return gap, nil
}

// ackWatch records when writes are acknowledged.
type ackWatch struct {
	down atomic.Int64 // member that clients do not write through; -1: none

	mu      sync.Mutex
	from    time.Time     // when the leader was stopped
	first   time.Time     // first acknowledgement since then
	last    time.Time     // last acknowledgement
	longest time.Duration // between two acknowledgements
}

func (a *ackWatch) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.from = time.Now()
	a.first, a.last, a.longest = time.Time{}, a.from, 0
}

// acked records a write that began and was acknowledged at these times.
func (a *ackWatch) acked(began, at time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if began.Before(a.from) {
		return
	}
	if a.first.IsZero() {
		a.first = at
	}
	a.longest = max(a.longest, at.Sub(a.last))
	a.last = at
}

// gap waits until writes are acknowledged again. It returns the time until the
// first acknowledgement or, if longest is set, the longest time between two.
func (a *ackWatch) gap(ctx context.Context, longest bool) (time.Duration, error) {
	now := time.Now()
	for end := now.Add(failoverTimeout); time.Now().Before(end); {
		a.mu.Lock()
		first, last, most := a.first, a.last, a.longest
		from := a.from
		a.mu.Unlock()
		switch {
		case longest && last.After(now):
			return most, nil
		case !longest && !first.IsZero():
			return first.Sub(from), nil
		}
		if err := pause(ctx, time.Millisecond); err != nil {
			return 0, err
		}
	}
	return 0, errors.New("no write was acknowledged after the leader had stopped")
}
