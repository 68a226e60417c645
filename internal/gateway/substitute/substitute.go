// Package substitute makes the variants of ECDS resources that some proxies get in place of the
// stored ones. The xDS server and the agents' snapshots share it, so that both serve equal versions.
package substitute

import (
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
)

const setFilterState = "type.googleapis.com/envoy.extensions.filters.network.set_filter_state.v3.Config"

// WithoutRequestLog returns the variant of a resource for a proxy that must not send its request
// log, or nil if the resource needs none. A filter of another type is never emptied, because it
// might control access.
func WithoutRequestLog(r *fsmpb.Resource) *fsmpb.Resource {
	if r.GetTypeUrl() != fsm.TypeExtension || r.GetName() != xdscluster.RequestLog && r.GetName() != xdscluster.RawRequestLog {
		return nil
	}
	var extension corev3.TypedExtensionConfig
	if proto.Unmarshal(r.GetBody(), &extension) != nil || extension.GetTypedConfig().GetTypeUrl() != setFilterState {
		return nil
	}
	extension.TypedConfig.Value = nil
	empty := proto.CloneOf(r)
	empty.Body, _ = proto.Marshal(&extension) // it was decoded, so it is valid
	empty.Hash = fsm.ResourceHash(empty.GetBody(), r.GetAliases(), r.GetTtlMs())
	empty.Version = fsm.Version(r.GetIndex(), empty.GetHash())
	return empty
}
