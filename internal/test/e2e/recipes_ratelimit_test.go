//go:build full

package e2e

import (
	"context"
	"net"
	"sync"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
)

// rateLimitService stands in for envoyproxy/ratelimit with the recipe's limits.yaml.
type rateLimitService struct {
	mu     sync.Mutex
	counts map[string]int
}

func (s *rateLimitService) ShouldRateLimit(_ context.Context, r *ratelimitv3.RateLimitRequest) (*ratelimitv3.RateLimitResponse, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range r.Descriptors {
		if r.Domain != "quotes" || len(d.Entries) != 1 || d.Entries[0].Key != "remote_address" {
			continue
		}
		s.counts[d.Entries[0].Value]++
		if s.counts[d.Entries[0].Value] > 10 {
			return &ratelimitv3.RateLimitResponse{OverallCode: ratelimitv3.RateLimitResponse_OVER_LIMIT}, nil
		}
	}
	return &ratelimitv3.RateLimitResponse{OverallCode: ratelimitv3.RateLimitResponse_OK}, nil
}

func startRateLimitService(t *testing.T, address string) {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	server := grpc.NewServer()
	ratelimitv3.RegisterRateLimitServiceServer(server, &rateLimitService{counts: map[string]int{}})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
}
