package ingress

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// nginxSize matches a size, whose units are powers of 1024.
var nginxSize = regexp.MustCompile(`^0*(\d{1,12})([KMG]?)$`)

// parseTraffic reads the annotations that become a BackendTrafficPolicy.
func (s *source) parseTraffic() {
	switch protocol := strings.ToUpper(s.text("backend-protocol")); protocol {
	case "", "HTTP":
	case "HTTPS", "GRPC", "GRPCS":
		s.trafficSettings.BackendProtocol = protocol
	default:
		s.report(Blocked, "backend-protocol", "Only HTTP, HTTPS, GRPC and GRPCS are supported.")
	}
	switch size := nginxSize.FindStringSubmatch(strings.ToUpper(s.text("proxy-body-size"))); {
	case size == nil && s.values["proxy-body-size"] != nil:
		s.report(Note, "proxy-body-size", "The value is not a size such as 8m, so bodies have no limit.")
	case size == nil || size[1] == "0":
	case size[2] == "":
		s.trafficSettings.BodyLimit = new(policyapi.Quantity(size[1]))
	default:
		s.trafficSettings.BodyLimit = new(policyapi.Quantity(size[1] + size[2] + "i"))
	}
	s.parseTimeouts()
	s.parseAffinity()
	s.parseRateLimits()
}

func (s *source) parseTimeouts() {
	var timeout policyapi.BackendTimeout
	if n := s.number("proxy-connect-timeout", 0); n > 0 {
		timeout.TCP = &policyapi.BackendTCPTimeout{ConnectTimeout: seconds(n)}
	}
	const nginxDefault = 60
	if read, send := s.number("proxy-read-timeout", 0), s.number("proxy-send-timeout", 0); read > 0 || send > 0 {
		timeout.HTTP = &policyapi.BackendHTTPTimeout{StreamIdleTimeout: seconds(max(cmp.Or(read, nginxDefault), cmp.Or(send, nginxDefault)))}
	}
	if timeout != (policyapi.BackendTimeout{}) {
		s.traffic.Timeout = &timeout
	}
}

// seconds returns a duration. The Gateway API allows five digits for each unit.
func seconds(n int) policyapi.Duration {
	const largest, hour = 99_999, 3600
	if n <= largest {
		return policyapi.Duration(fmt.Sprintf("%ds", n))
	}
	return policyapi.Duration(fmt.Sprintf("%dh%ds", min(n/hour, largest), n%hour))
}

func (s *source) parseAffinity() {
	hash := &policyapi.ConsistentHash{Type: "SourceIP"}
	switch {
	case s.text("affinity") == "cookie":
		hash.Type, hash.Cookie = "Cookie", &policyapi.HashCookie{
			Name: cmp.Or(s.text("session-cookie-name"), "INGRESSCOOKIE"), Attributes: map[string]string{},
			TTL: seconds(cmp.Or(s.number("session-cookie-max-age", 0), s.number("session-cookie-expires", 0))),
		}
		for attribute, name := range map[string]string{"SameSite": "session-cookie-samesite", "Domain": "session-cookie-domain"} {
			if text := s.text(name); text != "" {
				hash.Cookie.Attributes[attribute] = text
			}
		}
		if s.flag("session-cookie-secure", false) || strings.EqualFold(hash.Cookie.Attributes["SameSite"], "None") {
			hash.Cookie.Attributes["Secure"] = ""
		}
		s.report(Note, "affinity", "Sessions move to another endpoint once at the cutover, and some move when endpoints change. "+
			"The cookie has the path /, and is Secure only if you ask for that or HTTP is redirected.")
	case s.text("affinity") != "":
		s.report(Note, "affinity", "The only type is cookie, so this has no effect, as in ingress-nginx.")
		fallthrough
	default:
		if key := s.text("upstream-hash-by"); key == "" {
			return
		} else if key != "$remote_addr" && key != "$binary_remote_addr" {
			s.report(Partial, "upstream-hash-by", "Only $remote_addr and $binary_remote_addr are converted, so requests use round robin.")
			return
		}
	}
	s.traffic.LoadBalancer = &policyapi.LoadBalancer{Type: "ConsistentHash", ConsistentHash: hash}
}

func (s *source) parseRateLimits() {
	var rules []policyapi.RateLimitRule
	for _, limit := range []struct{ name, unit string }{{"limit-rps", "Second"}, {"limit-rpm", "Minute"}} {
		n := s.number(limit.name, 0)
		if n == 0 {
			continue
		}
		s.report(Note, limit.name, "Each path and listener has its own count for a client, whereas ingress-nginx has one for the Ingress.")
		for _, all := range []string{"0.0.0.0/0", "::/0"} {
			rules = append(rules, policyapi.RateLimitRule{
				ClientSelectors: []policyapi.RateLimitSelector{{SourceCIDR: &policyapi.SourceCIDR{Type: "Distinct", Value: all}}},
				Limit:           policyapi.Rate{Requests: uint32(n), Unit: limit.unit},
			})
		}
	}
	if rules != nil {
		s.traffic.RateLimit = &policyapi.RateLimit{Local: &policyapi.LocalRateLimit{Rules: rules}}
		s.trafficSettings.RateLimit.BeforeLogin = true // as in nginx, where it slows down password guessing
		s.trafficSettings.RateLimit.BurstFactor = uint32(cmp.Or(s.number("limit-burst-multiplier", 0), 5))
	}
}

// withSecureCookie returns a load balancer whose cookie, if any, browsers send only over HTTPS.
func withSecureCookie(balancer *policyapi.LoadBalancer) *policyapi.LoadBalancer {
	if balancer == nil || balancer.ConsistentHash.Cookie == nil {
		return balancer
	}
	cookie := *balancer.ConsistentHash.Cookie
	cookie.Attributes = maps.Clone(cookie.Attributes)
	cookie.Attributes["Secure"] = ""
	return &policyapi.LoadBalancer{Type: balancer.Type, ConsistentHash: &policyapi.ConsistentHash{Type: "Cookie", Cookie: &cookie}}
}

// LabelOwnRetries marks the HTTPRoutes for an Ingress with a retry setting, with the value "true". They
// never repeat a request that a backend may have received.
const LabelOwnRetries = "ingress.ecp.internal/own-retries"

// retryKeys say which failures to retry, how often, and for how long, as annotations or in the ConfigMap.
var retryKeys = []string{"proxy-next-upstream", "proxy-next-upstream-tries", "proxy-next-upstream-timeout"}

func (s *source) hasOwnRetries() bool {
	return slices.ContainsFunc(retryKeys, func(name string) bool { return s.values[name] != nil })
}
