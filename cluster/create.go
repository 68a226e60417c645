package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cluster/gossip"
)

// Create bootstraps a single-node cluster in cfg.DataDir, from cfg.Restore if that is set, and stops
// the node again. If the directory already has a single-node cluster, Create keeps it. In both cases
// the cluster ends up at the highest feature level. The configured ports are not opened.
func Create(ctx context.Context, cfg Config, deps Deps) error {
	cfg.BootstrapExpect, cfg.Join, cfg.InitialMembers = 1, nil, nil
	deps.env.gossip = func(gossip.Config) memberList { return noGossip{} }
	deps.env.listen = func(ctx context.Context, network, _ string) (net.Listener, error) {
		return new(net.ListenConfig).Listen(ctx, network, "127.0.0.1:0")
	}
	n, err := New(cfg, deps)
	if err != nil {
		return err
	}
	running, stop := context.WithCancel(ctx)
	defer stop()
	stopped := make(chan error, 1)
	go func() {
		stopped <- n.Run(running)
		stop()
	}()
	for !n.Ready() && pause(running, 10*time.Millisecond) {
		if rt := n.rt.Load(); rt != nil && len(rt.servers()) > 1 {
			stop()
			return errors.Join(fmt.Errorf("%s belongs to a cluster that has other nodes", cfg.DataDir), <-stopped)
		}
	}
	if !n.Ready() {
		reasons := strings.Join(n.Health().Reasons, "; ")
		if err := <-stopped; err != nil {
			return err
		}
		return fmt.Errorf("the node did not become ready (%s): %w", reasons, ctx.Err())
	}
	_, err = n.Finalize(running, "init")
	stop()
	return errors.Join(err, <-stopped)
}

// noGossip is the member list of a node that talks to no other.
type noGossip struct{}

func (noGossip) Start(context.Context) error               { return nil }
func (noGossip) Run(context.Context) error                 { return nil }
func (noGossip) Members() []gossip.Member                  { return nil }
func (noGossip) RaftAddresses(string) []string             { return nil }
func (noGossip) Addresses(context.Context) (_, _ []string) { return nil, nil }
func (noGossip) JoinedIndirectly() bool                    { return false }
func (noGossip) Leave(time.Duration) error                 { return nil }
func (noGossip) Close() error                              { return nil }
