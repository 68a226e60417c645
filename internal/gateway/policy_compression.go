package gateway

import (
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	brotliv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/compression/brotli/compressor/v3"
	gzipv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/compression/gzip/compressor/v3"
	zstdv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/compression/zstd/compressor/v3"
	compressorv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/compressor/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
)

// compression handles both compressor and compression, which exclude each other.
func (*builder) compression(_ *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	enabled, names := map[string]proto.Message{}, []string{}
	for _, c := range slices.Concat(spec.Compressor, spec.Compression) {
		name := strings.ToLower(c.Type)
		enabled[fsm.GeneratedPrefix+name], names = nil, append(names, name)
	}
	if len(names) == 0 {
		return nil
	}
	return &setting{
		name: "compression", summary: "responses compressed with " + strings.Join(names, " or "),
		filters: func(*generator, *routeTable) map[string]proto.Message { return enabled },
	}
}

// compressionFilters returns a disabled filter for each encoding.
func (g *generator) compressionFilters() []*hcmv3.HttpFilter {
	filter := func(name string, library proto.Message) *hcmv3.HttpFilter {
		return g.disabledFilter(name, &compressorv3.Compressor{
			CompressorLibrary: &corev3.TypedExtensionConfig{Name: strings.TrimPrefix(name, fsm.GeneratedPrefix), TypedConfig: g.pack(library)},
		})
	}
	return []*hcmv3.HttpFilter{
		filter(routepolicy.ZstdFilter, &zstdv3.Zstd{}), filter(routepolicy.BrotliFilter, &brotliv3.Brotli{}),
		filter(routepolicy.GzipFilter, &gzipv3.Gzip{}),
	}
}
