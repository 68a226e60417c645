package translation

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

// sameOutput reports whether two snapshots, which may be nil, generate the same resources.
func (s *snapshot) sameOutput(other *snapshot) bool {
	return s != nil && other != nil && slices.EqualFunc(s.resources(), other.resources(), func(a, b *fsmpb.Resource) bool {
		return bytes.Equal(a.GetHash(), b.GetHash())
	})
}

// connectWarning names the GRPCRoutes that an earlier translator matched by path alone. Unlike other
// differences between translators, this one takes traffic away, so it must stop --strict.
func (p *planner) connectWarning(drift []*fsmpb.ResourceKey) []wire.FieldError {
	narrowed := map[string]bool{}
	for _, k := range drift {
		var config routev3.RouteConfiguration
		if k.GetTypeUrl() != fsm.TypeRoute || proto.Unmarshal(p.storedGenerated(k.TypeUrl, k.Name).GetBody(), &config) != nil {
			continue
		}
		for _, host := range config.VirtualHosts {
			for _, r := range host.Routes {
				id := path.Dir(path.Dir(r.Name)) // without the numbers of the rule and the match
				if _, kept := findEntry(p.after.entries, id); kept && strings.HasPrefix(id, "GRPCRoute/") && forwardsAnyProtocol(r) {
					narrowed[id] = true
				}
			}
		}
	}
	if len(narrowed) == 0 {
		return nil
	}
	return []wire.FieldError{{Detail: "after this change, " + list(slices.Sorted(maps.Keys(narrowed))) +
		" will no longer match Connect or plain HTTP requests, only gRPC and gRPC-Web; such clients need an HTTPRoute " +
		"for the same paths; if there are none, accept the difference with `ecpctl retranslate`"}}
}

func forwardsAnyProtocol(r *routev3.Route) bool {
	restricts := func(h *routev3.HeaderMatcher) bool {
		return h.Name == ":method" || h.Name == "content-type" && h.GetStringMatch().GetPrefix() == "application/grpc"
	}
	return r.GetRoute() != nil && r.GetMatch().GetGrpc() == nil && !slices.ContainsFunc(r.GetMatch().GetHeaders(), restricts)
}
