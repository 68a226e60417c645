package probe

import (
	"context"
	"time"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/probe/probepb"
)

// explainTime limits the second probe of explainRefusals.
const explainTime = 2 * time.Second

// HidesHandshakeFailures reports whether a cluster tries TLS on both IPv4 and IPv6, as for localhost.
// After a failed handshake, Envoy tries the other address and reports only that failure, which is
// usually a refusal.
func HidesHandshakeFailures(c *clusterv3.Cluster) bool {
	return c.GetDnsLookupFamily() == clusterv3.Cluster_ALL && describe(c).tls
}

// explainRefusals corrects the reasons of refusals that may hide a failed handshake. If there is time,
// a second probe tries each address family separately. No outcome changes.
func (s sender) explainRefusals(ctx context.Context, p Probe, stream *probepb.Stream, results []*probepb.Result) {
	var separate []Request
	var originals []*probepb.Result
	for i, r := range p.Requests {
		if !isRefusal(results[i]) || !HidesHandshakeFailures(r.Cluster) {
			continue
		}
		results[i].Reason = "has a bad certificate, or is not listening for TLS"
		// AUTO prefers IPv6. Unlike V6_ONLY, it does not wait for an address that the name lacks.
		for _, family := range []clusterv3.Cluster_DnsLookupFamily{clusterv3.Cluster_AUTO, clusterv3.Cluster_V4_PREFERRED} {
			r.Cluster = proto.CloneOf(r.Cluster)
			r.Cluster.DnsLookupFamily = family
			separate = append(separate, r)
		}
		originals = append(originals, results[i])
	}
	requests, err := encodeRequests(separate)
	limit := explainTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)-returnTime)
	}
	if err != nil || len(requests) == 0 || limit < maxFailures*retryInterval {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	second := s.run(ctx, p, &probepb.Run{Stream: stream, Requests: requests, Optional: true}).GetResults()
	if len(second) != len(separate) {
		return
	}
	for i, original := range originals {
		v6, v4 := second[2*i], second[2*i+1]
		decisive := v4
		if isRefusal(v4) && !isRefusal(v6) {
			decisive = v6
		}
		if Outcome(decisive.GetOutcome()) == Unreachable {
			original.Reason = decisive.GetReason()
		}
	}
}

// isRefusal includes the failure on a machine without IPv6.
func isRefusal(r *probepb.Result) bool {
	return r.GetCause() == probepb.Attempt_REFUSED || r.GetCause() == probepb.Attempt_CONNECT_FAILED
}
