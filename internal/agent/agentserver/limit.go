package agentserver

import (
	"net/netip"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Secrets are too long to guess, so these limits only protect the node, the leader and the audit log.
// Valid tokens and keys are not limited by address, because many machines may share one.
const (
	// hostRate is the number of requests per second that one address may make to one route with an
	// unknown token or agent key, after a burst of 30. Further ones are refused.
	hostRate  = 1
	hostBurst = 30
	// tokenRate is the number of joins per second with one join token or invitation on one node, after
	// a burst of 200. Further ones are refused.
	tokenRate  = 50
	tokenBurst = 200
	// agentRate is the number of syncs per second from one agent, after a burst of 100. Further ones are
	// refused. Any other request counts as five syncs.
	agentRate  = 10
	agentBurst = 100
	// maxAgentRequests is the number of concurrent requests from one agent. Further ones are
	// refused.
	maxAgentRequests = 8
)

// limiters has a token bucket for each recently used key.
type limiters struct {
	limit   rate.Limit
	burst   int
	buckets *lru.Cache[string, *rate.Limiter]
}

func newLimiters(limit rate.Limit, burst int) *limiters {
	buckets, _ := lru.New[string, *rate.Limiter](10_000) // fails only without a size
	return &limiters{limit: limit, burst: burst, buckets: buckets}
}

func (l *limiters) allow(key string) bool {
	l.buckets.ContainsOrAdd(key, rate.NewLimiter(l.limit, l.burst))
	bucket, ok := l.buckets.Get(key)
	return !ok || bucket.Allow()
}

// admitHost applies hostRate. An IPv6 /64 counts as one address. Each route has its own limit, because
// removed agents keep syncing, and behind a load balancer they share an address with new machines.
func (s *Server) admitHost(r *request) error {
	key := r.host
	if ip, err := netip.ParseAddr(r.host); err == nil && ip.Unmap().Is6() {
		key = netip.PrefixFrom(ip, 64).Masked().String()
	}
	if !s.hosts.allow(key + r.path) {
		return refusal(agentapi.CodeRateLimited,
			"too many requests from %s had an unknown token or key; try again in a minute", r.host)
	}
	return nil
}

// admitToken applies tokenRate to the token with the given hash.
func (s *Server) admitToken(hash []byte) error {
	if !s.tokens.allow(string(hash)) {
		return refusal(agentapi.CodeRateLimited, "too many machines are joining with this token at once; try again")
	}
	return nil
}

// admit applies the limits of one agent. Unless it fails, the caller must call release.
func (a *agent) admit(cost int) (release func(), err error) {
	release = func() { a.requests.Add(-1) }
	if a.requests.Add(1) > maxAgentRequests || !a.limiter.AllowN(time.Now(), cost) {
		release()
		return nil, refusal(agentapi.CodeRateLimited, "this agent is sending too many requests; "+
			"check that its data directory was not copied to other machines")
	}
	return release, nil
}
