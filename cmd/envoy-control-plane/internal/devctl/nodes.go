package devctl

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/wait"
)

// pollInterval is the time between two reads of the cluster's status, or two requests to Envoy.
const pollInterval = 50 * time.Millisecond

// awaitNode returns the first node that matches, once there is one. what describes it in an error.
func (s *session) awaitNode(ctx context.Context, what string, matches func(wire.Node) bool) (wire.Node, error) {
	for {
		cluster, err := s.api.Cluster(ctx)
		if err == nil {
			if i := slices.IndexFunc(cluster.Nodes, matches); i >= 0 {
				return cluster.Nodes[i], nil
			}
		}
		if !wait.Sleep(ctx, pollInterval) {
			logs := filepath.Join(s.dir, "node-*", "node.log")
			return wire.Node{}, fmt.Errorf(`stopped waiting for %s: %w; see "ecpctl cluster" and %s`, what, ctx.Err(), logs)
		}
	}
}

func (s *session) awaitLeader(ctx context.Context) (wire.Node, error) {
	return s.awaitNode(ctx, "a leader", func(n wire.Node) bool { return n.Leader && n.Healthy })
}

func (s *session) awaitHealthy(ctx context.Context, id string) (wire.Node, error) {
	return s.awaitNode(ctx, id+" to become healthy", func(n wire.Node) bool { return n.ID == id && n.Healthy })
}

// printFollower prints only the URL on standard output, so that a shell can substitute it.
func (s *session) printFollower(ctx context.Context) error {
	if len(s.layout.Nodes) == 1 {
		return errors.New(`a cluster of one node has no follower: add one with "envoy-control-plane dev add-node"`)
	}
	leader, err := s.awaitLeader(ctx)
	if err != nil {
		return err
	}
	urls := map[string]string{}
	for _, node := range s.layout.Nodes {
		if node.ID != leader.ID {
			urls[node.ID] = node.URL
		}
	}
	follower, err := s.awaitNode(ctx, "a healthy follower", func(n wire.Node) bool { return n.Healthy && urls[n.ID] != "" })
	if err != nil {
		return err
	}
	fmt.Fprintf(s.stderr, "%s is a follower, and forwards writes to the leader, %s\n", follower.ID, leader.ID)
	s.say("%s", urls[follower.ID])
	return nil
}

func (s *session) addNode(ctx context.Context) error {
	layout, err := control(ctx, s.dir, http.MethodPost, "/nodes")
	if err != nil {
		return err
	}
	added := layout.Nodes[len(layout.Nodes)-1]
	s.say("started %s at %s; it finds the other nodes through gossip", added.ID, added.URL)
	node, err := s.awaitHealthy(ctx, added.ID)
	if err != nil {
		return err
	}
	s.say("%s has joined as a %s, and serves the API and xDS", node.ID, node.Role)
	s.say(`the leader keeps the number of voters odd; "ecpctl cluster" shows the roles`)
	return nil
}
