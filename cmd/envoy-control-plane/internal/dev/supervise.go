package dev

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/devctl"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/wait"
)

// maxNodes is the cluster size at which add-node refuses, because each node is a process on this machine.
const maxNodes = 16

// supervisor restarts the nodes of a started cluster, and adds and kills them for the subcommands.
type supervisor struct {
	// mu guards cluster.nodes and cluster.Out while the control API runs.
	mu      sync.Mutex
	cluster *cluster
	// unwatched has the numbers of the nodes that run does not watch yet. It has room for all nodes.
	unwatched chan int
}

func newSupervisor(c *cluster) *supervisor {
	s := &supervisor{cluster: c, unwatched: make(chan int, max(len(c.nodes), maxNodes))}
	for i := range c.nodes {
		s.unwatched <- i
	}
	return s
}

// serveAndPrintTour starts the control API first, because the tour's last line means that everything works.
func (s *supervisor) serveAndPrintTour() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	stop, err := devctl.Serve(s.cluster.Dir, s)
	if err != nil {
		return err
	}
	s.cluster.stopControl = stop
	s.cluster.printTour()
	return nil
}

// run restarts nodes that die, until ctx ends or a restart fails.
func (s *supervisor) run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	for {
		select {
		case <-ctx.Done():
			return group.Wait()
		case i := <-s.unwatched:
			group.Go(func() error { return s.keepRunning(ctx, i) })
		}
	}
}

// keepRunning restarts node i whenever it dies, until ctx ends.
func (s *supervisor) keepRunning(ctx context.Context, i int) error {
	c := s.cluster
	s.mu.Lock()
	node := c.nodes[i]
	s.mu.Unlock()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-node.Done():
		}
		s.mu.Lock()
		c.say("%s exited; restarting it in %s", node.ID, restartWait)
		s.mu.Unlock()
		if !wait.Sleep(ctx, restartWait) {
			return nil
		}
		var err error
		if node, err = launch.StartNode(c.options(i)); err != nil {
			return err
		}
		s.mu.Lock()
		c.nodes[i] = node
		s.mu.Unlock()
	}
}

// Layout implements devctl.Supervisor.
func (s *supervisor) Layout() devctl.Layout {
	s.mu.Lock()
	defer s.mu.Unlock()
	var layout devctl.Layout
	for _, n := range s.cluster.nodes {
		layout.Nodes = append(layout.Nodes, devctl.Node{ID: n.ID, URL: n.URL()})
	}
	if s.cluster.Envoys > 0 {
		layout.Envoy = s.cluster.routed()
	}
	return layout
}

// KillNode implements devctl.Supervisor.
func (s *supervisor) KillNode(id string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.cluster.nodes {
		if n.ID == id {
			n.Kill()
			return nil
		}
	}
	return fmt.Errorf("dev has not started node %s, so it cannot kill it", id)
}

// AddNode implements devctl.Supervisor.
func (s *supervisor) AddNode() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.cluster
	i := len(c.nodes)
	if i >= maxNodes {
		return fmt.Errorf("no node was added, because the cluster already has %d", i)
	}
	if taken := portsInUse(c.nodePorts(i)); len(taken) > 0 {
		return fmt.Errorf("no node was added, because another program is listening on port %s: "+
			"stop that program, or restart dev with --port-offset 1000", strings.Join(taken, ", "))
	}
	marker := c.addedMarker(i)
	if err := errors.Join(os.MkdirAll(filepath.Dir(marker), 0o750), atomicfile.Write(marker, nil, 0o600)); err != nil {
		return fmt.Errorf("no node was added: %w", err)
	}
	if err := c.startNode(i); err != nil {
		return err
	}
	c.say("added %s at %s", nodeID(i), c.nodes[i].URL())
	s.unwatched <- i
	return nil
}

// addedMarker is the file that makes later runs start node i, although --nodes does not include it.
func (c *cluster) addedMarker(i int) string { return filepath.Join(c.Dir, nodeID(i), "added") }

// countNodes returns how many nodes to start: those of --nodes, and those added in earlier runs.
func (c *cluster) countNodes() int {
	count := c.Nodes
	for !c.Reset {
		if _, err := os.Stat(c.addedMarker(count)); err != nil {
			break
		}
		count++
	}
	return count
}
