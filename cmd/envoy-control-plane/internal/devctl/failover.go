package devctl

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/internal/wait"
)

// killLeader returns only when the killed node is back, so that the next command can use any node.
func (s *session) killLeader(ctx context.Context) error {
	leader, err := s.awaitLeader(ctx)
	if err != nil {
		return err
	}
	var sent, succeeded int
	var traffic sync.WaitGroup
	trafficCtx, stopTraffic := context.WithCancel(ctx)
	if s.layout.Envoy != "" {
		traffic.Go(func() { sent, succeeded = sendRequests(trafficCtx, s.layout.Envoy) })
	}
	err = s.failOver(ctx, leader.ID)
	stopTraffic()
	traffic.Wait()
	if err == nil && sent > 0 {
		s.say("meanwhile, %d of %d requests through Envoy succeeded", succeeded, sent)
	}
	return err
}

// failOver kills the leader, times the next write, and waits until the killed node is healthy again.
func (s *session) failOver(ctx context.Context, leader string) error {
	start := time.Now()
	if _, err := control(ctx, s.dir, http.MethodPost, "/nodes/"+leader+"/kill"); err != nil {
		return err
	}
	s.say("killed the leader, %s", leader)

	// The name is random, so that the write cannot replace one of the user's services.
	service := "failover-" + strings.ToLower(rand.Text()[:8])
	if _, err := s.api.PutEndpoints(ctx, service, json.RawMessage(`{"endpoints": []}`)); err != nil {
		return fmt.Errorf("write the temporary service %s: %w", service, err)
	}
	elapsed := time.Since(start)
	if _, err := s.api.DeleteEndpoints(ctx, service, false); err != nil {
		return fmt.Errorf("delete the temporary service %s: %w", service, err)
	}
	successor, err := s.awaitLeader(ctx)
	if err != nil {
		return err
	}
	s.say("a write succeeded after %.2f s; the leader is now %s", elapsed.Seconds(), successor.ID)

	if _, err := s.awaitHealthy(ctx, leader); err != nil {
		return err
	}
	s.say("%s has been restarted, and is healthy again", leader)
	return nil
}

// sendRequests requests a URL until ctx ends, and counts the responses with the status 200.
func sendRequests(ctx context.Context, url string) (sent, succeeded int) {
	for wait.Sleep(ctx, pollInterval) {
		ok := respondsOK(ctx, url)
		if ctx.Err() != nil {
			break // an interrupted request is no failure
		}
		sent++
		if ok {
			succeeded++
		}
	}
	return sent, succeeded
}

// requestTimeout makes a request that hangs count as a failure.
const requestTimeout = 2 * time.Second

func respondsOK(ctx context.Context, url string) bool {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}
