package gateway

import (
	"fmt"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (*builder) circuitBreaker(_ *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	limit := func(n *uint32) *wrapperspb.UInt32Value { return wrapperspb.UInt32(ptr.Deref(n, circuitBreakerLimit)) }
	limits := &clusterv3.CircuitBreakers_Thresholds{
		MaxConnections: limit(spec.CircuitBreaker.MaxConnections), MaxPendingRequests: limit(spec.CircuitBreaker.MaxPendingRequests),
		MaxRequests: limit(spec.CircuitBreaker.MaxParallelRequests), MaxRetries: limit(spec.CircuitBreaker.MaxParallelRetries),
	}
	return &setting{
		name: "circuit_breaker",
		summary: fmt.Sprintf("at most %d connections, %d active and %d waiting requests per backend",
			limits.MaxConnections.Value, limits.MaxRequests.Value, limits.MaxPendingRequests.Value),
		cluster: func(_ *generator, c *clusterv3.Cluster, _ *backend) {
			c.CircuitBreakers = &clusterv3.CircuitBreakers{Thresholds: []*clusterv3.CircuitBreakers_Thresholds{limits}}
		},
	}
}
