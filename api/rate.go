package api

import (
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	lru "github.com/hashicorp/golang-lru/v2"
	"golang.org/x/time/rate"

	"github.com/org/envoy-control-plane/api/internal/problem"
	"github.com/org/envoy-control-plane/api/wire"
)

// limits bounds the requests of each caller, so that one leaves room for others. A caller is the subject of a
// valid token, or else an IP address.
type limits struct {
	perSecond int // 0: no limit
	callers   *lru.Cache[string, *rate.Limiter]
}

// limitedCallers is the number of callers that the rate limiter tracks. With more active callers,
// the limit has little effect.
const limitedCallers = 10_000

func newLimits(perSecond int) (*limits, error) {
	callers, err := lru.New[string, *rate.Limiter](limitedCallers)
	return &limits{perSecond: perSecond, callers: callers}, err
}

// allow counts a request. It reports false if the caller has sent too many: more than a second's
// worth ahead of time.
func (l *limits) allow(caller string) bool {
	if l.perSecond == 0 {
		return true
	}
	limiter, ok := l.callers.Get(caller)
	if !ok {
		limiter = rate.NewLimiter(rate.Limit(l.perSecond), l.perSecond)
		if first, raced, _ := l.callers.PeekOrAdd(caller, limiter); raced {
			limiter = first
		}
	}
	return limiter.Allow()
}

func errTooManyRequests() error {
	return problem.New(wire.CodeTooManyRequests, "rate limit exceeded on this control plane node; retry in a second")
}

// addressOf returns the IP address of the client. If the connection is from a configured proxy, the
// proxy says who the client is. X-Forwarded-For is read from its end, because the client may have written
// the beginning.
func (s *Server) addressOf(r *http.Request) string {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		return r.RemoteAddr
	}
	forwarded := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	for _, before := range slices.Backward(forwarded) {
		if !s.trusts(host) {
			break
		}
		address, ok := forwardedFrom(strings.TrimSpace(before))
		if !ok {
			break
		}
		host = address.Unmap().String()
	}
	return host
}

// forwardedFrom reads an address of X-Forwarded-For. Some load balancers write the port behind it.
func forwardedFrom(text string) (netip.Addr, bool) {
	if both, err := netip.ParseAddrPort(text); err == nil {
		return both.Addr(), true
	}
	address, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(text, "["), "]"))
	return address, err == nil
}

// trusts reports whether an address is that of a configured proxy.
func (s *Server) trusts(host string) bool {
	address, err := netip.ParseAddr(host)
	return err == nil && slices.ContainsFunc(s.cfg.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(address.Unmap()) })
}
