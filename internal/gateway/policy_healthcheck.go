package gateway

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// The defaults of active health checks are Envoy Gateway's.
const (
	healthCheckInterval, healthCheckTimeout = 3 * time.Second, time.Second
	healthyThreshold, unhealthyThreshold    = 1, 3
)

func (b *builder) healthCheck(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	active, at := spec.HealthCheck.Active, specOf(p.id).field("healthCheck.active")
	if active == nil {
		return nil
	}
	interval := cmp.Or(b.positiveDuration(p, at.field("interval"), active.Interval), healthCheckInterval)
	timeout := cmp.Or(b.positiveDuration(p, at.field("timeout"), active.Timeout), healthCheckTimeout)
	summary := "a TCP connection"
	if active.HTTP != nil {
		summary = "GET " + active.HTTP.Path
	}
	hostnames := sync.OnceValue(p.hostnamesByService)
	s := &setting{name: "health_check", summary: fmt.Sprintf("%s to each endpoint every %v", summary, interval)}
	s.cluster = func(_ *generator, c *clusterv3.Cluster, be *backend) {
		if be.protocol == protocolUDP {
			return
		}
		check := &corev3.HealthCheck{
			Timeout: durationpb.New(timeout), Interval: durationpb.New(interval), NoTrafficInterval: durationpb.New(interval),
			HealthyThreshold:   wrapperspb.UInt32(cmp.Or(active.HealthyThreshold, healthyThreshold)),
			UnhealthyThreshold: wrapperspb.UInt32(cmp.Or(active.UnhealthyThreshold, unhealthyThreshold)),
			HealthChecker:      &corev3.HealthCheck_TcpHealthCheck_{TcpHealthCheck: &corev3.HealthCheck_TcpHealthCheck{}},
		}
		if active.HTTP != nil {
			check.HealthChecker = &corev3.HealthCheck_HttpHealthCheck_{HttpHealthCheck: httpHealthCheck(active.HTTP, be, hostnames()[be.service])}
		}
		// Otherwise Envoy would keep using a removed endpoint for as long as it passes its checks.
		c.HealthChecks, c.IgnoreHealthOnHostRemoval = []*corev3.HealthCheck{check}, true
		// By default, Envoy ignores the checks once half of the endpoints fail them. It should do so only
		// if all fail, which more likely means that the check is wrong.
		c.CommonLbConfig = &clusterv3.Cluster_CommonLbConfig{HealthyPanicThreshold: &typev3.Percent{Value: 1}}
	}
	return exceptSitePaths(p, s)
}

// hostnamesByService returns the first exact hostname by which the policy's routes reach each Service.
func (p *policy) hostnamesByService() map[*service]string {
	first := map[*service]string{}
	for _, r := range p.routes {
		var hostnames []gatewayv1.Hostname
		switch object := r.object.(type) {
		case *gatewayv1.HTTPRoute:
			hostnames = object.Spec.Hostnames
		case *gatewayv1.GRPCRoute:
			hostnames = object.Spec.Hostnames
		}
		if i := slices.IndexFunc(hostnames, func(h gatewayv1.Hostname) bool { return h[0] != '*' }); i >= 0 {
			for _, s := range r.services {
				first[s] = cmp.Or(first[s], string(hostnames[i]))
			}
		}
	}
	return first
}

func httpHealthCheck(spec *policyapi.HTTPHealthCheck, be *backend, hostname string) *corev3.HealthCheck_HttpHealthCheck {
	// Envoy's default host is the name of the cluster, which servers refuse because of its slashes.
	check := &corev3.HealthCheck_HttpHealthCheck{Path: spec.Path, Host: cmp.Or(spec.Hostname, hostname, be.service.name)}
	if be.protocol == protocolHTTP2 {
		check.CodecClientType = typev3.CodecClientType_HTTP2
	}
	for _, status := range spec.ExpectedStatuses {
		if n := len(check.ExpectedStatuses); n > 0 && check.ExpectedStatuses[n-1].End == status {
			check.ExpectedStatuses[n-1].End++
		} else {
			check.ExpectedStatuses = append(check.ExpectedStatuses, &typev3.Int64Range{Start: status, End: status + 1})
		}
	}
	return check
}
