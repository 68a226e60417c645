package gateway

import (
	"net/http"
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
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// compression handles both compressor and compression, which exclude each other.
func (b *builder) compression(p *policy, spec *policyapi.BackendTrafficPolicySpec) *setting {
	var names []string
	for _, c := range slices.Concat(spec.Compressor, spec.Compression) {
		names = append(names, strings.ToLower(c.Type))
	}
	if len(names) == 0 {
		return nil
	}
	// Envoy's zstd holds a streamed response back until it ends. The list of "ecpctl expose --compress" is
	// reordered here, so that stored sites need no edit.
	if p.belongsToSite() && slices.Equal(names, []string{"zstd", "brotli", "gzip"}) {
		slices.Reverse(names)
	}
	field := "compressor"
	if len(spec.Compressor) == 0 {
		field = "compression"
	}
	b.usesNewer(specOf(p.id).field(field), lint.WeakETag)
	s := &setting{name: "compression", summary: "responses compressed with " + strings.Join(names, " or ")}
	s.filters = func(g *generator, _ *routeTable) map[string]proto.Message {
		enabled, first := map[string]proto.Message{}, fsm.GeneratedPrefix+names[0]
		for _, name := range names {
			enabled[fsm.GeneratedPrefix+name] = nil
		}
		if len(enabled) > 1 {
			delete(enabled, first)
			enabled[generated.FirstEncodingFilter] = &compressorv3.CompressorPerRoute{Override: &compressorv3.CompressorPerRoute_Overrides{
				Overrides: &compressorv3.CompressorOverrides{CompressorLibrary: g.compressorLibrary(first)},
			}}
		}
		return enabled
	}
	return s
}

// compressionFilters returns a disabled filter for each encoding, and one that wins when a client
// accepts several equally. Each route gives that one the library of its first encoding.
func (g *generator) compressionFilters() (filters []*hcmv3.HttpFilter) {
	for _, name := range []string{generated.ZstdFilter, generated.BrotliFilter, generated.GzipFilter, generated.FirstEncodingFilter} {
		filters = append(filters, g.disabledFilter(name, &compressorv3.Compressor{
			CompressorLibrary: g.compressorLibrary(name), ChooseFirst: name == generated.FirstEncodingFilter,
			ResponseDirectionConfig: &compressorv3.Compressor_ResponseDirectionConfig{
				UncompressibleResponseCodes: []uint32{http.StatusPartialContent}, // Content-Range counts the original bytes
				WeakenEtagOnCompress:        true,
			},
		}))
	}
	return filters
}

func (g *generator) compressorLibrary(filter string) *corev3.TypedExtensionConfig {
	var library proto.Message = &gzipv3.Gzip{}
	switch filter {
	case generated.ZstdFilter:
		library = &zstdv3.Zstd{}
	case generated.BrotliFilter:
		library = &brotliv3.Brotli{}
	}
	return &corev3.TypedExtensionConfig{Name: strings.TrimPrefix(filter, fsm.GeneratedPrefix), TypedConfig: g.pack(library)}
}
