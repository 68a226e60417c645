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

// explainRefusals corrects the reasons for TLS backends with both IPv4 and IPv6 addresses, such as
// localhost. After a failed handshake, Envoy tries the other address and reports only that failure,
// which is usually a refusal. A second probe tries each family separately. No outcome changes.
func (s sender) explainRefusals(ctx context.Context, p Probe, stream *probepb.Stream, results []*probepb.Result) {
	var separate []Request
	var originals []*probepb.Result
	for i, r := range p.Requests {
		triesBoth := r.Cluster.GetDnsLookupFamily() == clusterv3.Cluster_ALL
		if !triesBoth || !isRefusal(results[i]) || !describe(r.Cluster).tls {
			continue
		}
		// AUTO prefers IPv6. Unlike V6_ONLY, it does not wait for an address that the name lacks.
		for _, family := range []clusterv3.Cluster_DnsLookupFamily{clusterv3.Cluster_AUTO, clusterv3.Cluster_V4_PREFERRED} {
			r.Cluster = proto.CloneOf(r.Cluster)
			r.Cluster.DnsLookupFamily = family
			separate = append(separate, r)
			originals = append(originals, results[i])
		}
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
	if len(second) != len(originals) {
		return
	}
	for i, r := range second {
		if Outcome(r.GetOutcome()) == Unreachable && !isRefusal(r) {
			originals[i].Reason = r.GetReason()
		}
	}
}

// isRefusal includes the failure on a machine without IPv6.
func isRefusal(r *probepb.Result) bool {
	return r.GetCause() == probepb.Attempt_REFUSED || r.GetCause() == probepb.Attempt_CONNECT_FAILED
}
