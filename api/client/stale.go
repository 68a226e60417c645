package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

// staleSearchPause is how long reads accept stale responses after a search has found no current node.
// Without a quorum, each of them would otherwise wait for the unreachable nodes.
const staleSearchPause = 10 * time.Second

// balancerAttempts is how often the only address is tried again, since it may be a load balancer.
const balancerAttempts = 4

var errStale = errors.New("the node's state may be out of date")

// checksStale reports whether a request reads the replicated state for a caller with [Options.OnStale].
func (s *session) checksStale(r *request) bool {
	return s.onStale != nil && r.key == "" && (!r.stateless || r.endless)
}

// tryCurrent makes an attempt at a server. If its response is stale, it prefers that of a current node.
func (s *session) tryCurrent(ctx context.Context, place int64, r *request, out any) error {
	count := int64(len(s.servers))
	if count > 1 && r.long == snapshotLimit {
		// Only silence counts, because an unhealthy node may have the last copy of the state.
		if err := s.checkHealth(ctx, s.servers[place]); errors.Is(err, context.DeadlineExceeded) {
			return err
		}
	}
	// Repeating a long poll would multiply the caller's wait, and repeating a stream its events.
	if !s.checksStale(r) || r.wait > 0 || r.endless || r.acceptStale ||
		time.Since(time.Unix(0, s.allStaleAt.Load())) < staleSearchPause {
		return s.try(ctx, s.servers[place], r, out)
	}
	strict := *r
	strict.rejectStale = true
	if err := s.try(ctx, s.servers[place], &strict, out); !errors.Is(err, errStale) {
		return err
	}
	others := count - 1
	if others == 0 {
		others = balancerAttempts
	}
	for i := range others {
		other := (place + 1 + i) % count
		if r.long > 0 && s.checkHealth(ctx, s.servers[other]) != nil {
			continue
		}
		if err := s.try(ctx, s.servers[other], &strict, out); err == nil || judge(ctx, r, err, 0).decided {
			s.current.Store(other)
			return err
		}
	}
	s.allStaleAt.Store(time.Now().UnixNano())
	return s.try(ctx, s.servers[place], r, out)
}

// checkHealth precedes a long attempt, because a frozen node would hold up a backup for an hour.
func (s *session) checkHealth(ctx context.Context, server string) error {
	return s.try(ctx, server, &request{method: http.MethodGet, path: "/health", stateless: true}, new([]byte))
}
