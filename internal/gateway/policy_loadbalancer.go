package gateway

import (
	"slices"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"golang.org/x/net/http/httpguts"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) loadBalancer(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	algorithm := map[string]clusterv3.Cluster_LbPolicy{
		"RoundRobin": clusterv3.Cluster_ROUND_ROBIN, "LeastRequest": clusterv3.Cluster_LEAST_REQUEST,
		"Random": clusterv3.Cluster_RANDOM, "ConsistentHash": clusterv3.Cluster_MAGLEV,
	}[spec.LoadBalancer.Type]
	s := &setting{
		name: "load_balancer", summary: "endpoints chosen by " + spec.LoadBalancer.Type,
		cluster: func(_ *generator, c *clusterv3.Cluster, _ *backend) { c.LbPolicy = algorithm },
	}
	if spec.LoadBalancer.ConsistentHash != nil {
		hash, key := b.hashPolicy(p, spec.LoadBalancer.ConsistentHash)
		s.hashes = true
		s.summary, s.hashesAddress = "the same endpoint for each "+key, hash.GetConnectionProperties() != nil
		s.route = forwarding(func(_ *generator, action *routev3.RouteAction, x *rule) {
			action.HashPolicy = []*routev3.RouteAction_HashPolicy{hash}
			keepSideOfSplit(action, x)
		})
	}
	return s
}

func (rp *routePolicies) streamHashPolicy() []*typev3.HashPolicy {
	if rp == nil || !slices.ContainsFunc(rp.settings, func(s *setting) bool { return s.hashesAddress }) {
		return nil
	}
	return []*typev3.HashPolicy{{PolicySpecifier: &typev3.HashPolicy_SourceIp_{SourceIp: &typev3.HashPolicy_SourceIp{}}}}
}

// hashPolicy also returns a description of what is hashed.
func (b *builder) hashPolicy(p *policy, spec *policyapi.ConsistentHash) (*routev3.RouteAction_HashPolicy, string) {
	switch {
	case spec.Header != nil:
		return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_Header_{
			Header: &routev3.RouteAction_HashPolicy_Header{HeaderName: spec.Header.Name},
		}}, "value of the header " + spec.Header.Name
	case spec.Cookie != nil:
		return &routev3.RouteAction_HashPolicy{
			PolicySpecifier: &routev3.RouteAction_HashPolicy_Cookie_{Cookie: b.hashCookie(p, spec.Cookie)},
		}, "value of the cookie " + spec.Cookie.Name
	}
	return &routev3.RouteAction_HashPolicy{PolicySpecifier: &routev3.RouteAction_HashPolicy_ConnectionProperties_{
		ConnectionProperties: &routev3.RouteAction_HashPolicy_ConnectionProperties{SourceIp: true},
	}}, "client address"
}

func (b *builder) hashCookie(p *policy, spec *policyapi.HashCookie) *routev3.RouteAction_HashPolicy_Cookie {
	// Without a path, a browser would get another cookie, and so another endpoint, for each directory.
	cookie := &routev3.RouteAction_HashPolicy_Cookie{Name: spec.Name, Path: "/"}
	if spec.TTL != "" {
		cookie.Ttl = durationpb.New(spec.TTL.Value())
	}
	for _, name := range sortedKeys(spec.Attributes) {
		switch value := spec.Attributes[name]; {
		case !httpguts.ValidHeaderFieldName(name) || len(name) > 256:
			b.rejectField(p, specOf(p.id).field("loadBalancer.consistentHash.cookie.attributes"),
				"%q is not the name of a cookie attribute, such as SameSite", shorten(name))
		case strings.EqualFold(name, "Path"):
			cookie.Path = value
		default:
			cookie.Attributes = append(cookie.Attributes, &routev3.RouteAction_HashPolicy_CookieAttribute{Name: name, Value: value})
		}
	}
	return cookie
}
