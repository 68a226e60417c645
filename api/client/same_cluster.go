package client

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
)

// compareTimeout is short, because a write waits that long while one of the servers is frozen.
const compareTimeout = time.Second

// CheckServers returns an error if two servers report different clusters. Servers that report none
// are skipped, since the purpose of a list is to keep working while some of them are down.
func (c *Client) CheckServers(ctx context.Context) error { return c.compareClusters(ctx) }

func (s *session) compareClusters(ctx context.Context) error {
	if len(s.servers) < 2 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	ids := make([]string, len(s.servers))
	var group sync.WaitGroup
	for i, server := range s.servers {
		group.Go(func() { ids[i] = s.clusterOf(ctx, server) })
	}
	group.Wait()
	first := slices.IndexFunc(ids, func(id string) bool { return id != "" })
	for i, id := range ids {
		if id != "" && id != ids[first] {
			return fmt.Errorf("nothing was written, because the servers belong to different clusters: %s to %q, and %s to %q; "+
				"list the nodes of only one cluster", s.servers[first], ids[first], s.servers[i], id)
		}
	}
	return nil
}

// clusterOf returns the ID of a server's cluster, or "" if it is unknown. It sends no token, which
// another cluster must not get.
func (s *session) clusterOf(ctx context.Context, server string) string {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, server+"/health", http.NoBody)
	if err != nil {
		return ""
	}
	response, err := s.http.Do(req)
	if err != nil {
		return ""
	}
	defer func() { _ = response.Body.Close() }()
	return response.Header.Get(wire.HeaderCluster)
}
