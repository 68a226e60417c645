package review

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/netip"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	endpointv3 "github.com/envoyproxy/go-control-plane/envoy/config/endpoint/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// unusableEndpoints finds the endpoints that pass validation, but that Envoy rejects. They have no
// rollout that would notice.
func (r *Review) unusableEndpoints(context.Context) ([]wire.FieldError, error) {
	return r.rejectedEndpoints(r.change.Services)
}

func (r *Review) rejectedEndpoints(services []string) ([]wire.FieldError, error) {
	var details []string
	for _, service := range services {
		row, _ := r.after.Endpoints(r.change.Tenant, service)
		body, _ := fsm.ServedEndpoints(row)
		var assignment endpointv3.ClusterLoadAssignment
		if err := proto.Unmarshal(body, &assignment); err != nil {
			return nil, fmt.Errorf("decode the endpoints of %q: %w", service, err)
		}
		if reason := whyRejected(&assignment); reason != "" {
			details = append(details, fmt.Sprintf("Envoy will reject the endpoints of service %s, because %s; "+
				"a proxy keeps its previous endpoints until it restarts, and then has none", service, reason))
		}
	}
	return list(wire.CodeUnusableEndpoints, details, "Envoy will reject the endpoints of further services"), nil
}

// IsRejected reports whether Envoy would reject an encoded ClusterLoadAssignment. It needs no state, so
// a write of good endpoints never waits for the review.
func IsRejected(body []byte) bool {
	var assignment endpointv3.ClusterLoadAssignment
	return proto.Unmarshal(body, &assignment) == nil && whyRejected(&assignment) != ""
}

// whyRejected returns the first reason for Envoy to reject endpoints from EDS, or "".
func whyRejected(assignment *endpointv3.ClusterLoadAssignment) string {
	for _, locality := range assignment.GetEndpoints() {
		var weight uint64
		for _, item := range locality.GetLbEndpoints() {
			weight += uint64(max(item.GetLoadBalancingWeight().GetValue(), 1))
			reason := checkAddress(item.GetEndpoint().GetAddress())
			for _, other := range item.GetEndpoint().GetAdditionalAddresses() {
				reason = cmp.Or(reason, checkAddress(other.GetAddress()))
			}
			if reason != "" {
				return reason
			}
		}
		if weight > math.MaxUint32 {
			return "the weights in a locality add up to more than 4294967295"
		}
	}
	return ""
}

func checkAddress(address *corev3.Address) string {
	socket := address.GetSocketAddress()
	switch {
	case address == nil:
		return "an endpoint has no address"
	case socket == nil, socket.GetResolverName() != "":
		return ""
	case socket.GetNamedPort() != "":
		return fmt.Sprintf("the port %.100q is not a number", socket.GetNamedPort())
	}
	if _, err := netip.ParseAddr(socket.GetAddress()); err != nil {
		return fmt.Sprintf("%.100q is not an IP address (a hostname needs a DNS source or a DNS cluster)", socket.GetAddress())
	}
	return ""
}
