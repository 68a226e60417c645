package gateway

import (
	"encoding/hex"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	authv3 "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Envoy takes context extensions only from the per-route configuration of ext_authz, whose place the
// composite's matcher has. So a script in the server's cluster appends them to each encoded CheckRequest,
// which merges them into the message.
const (
	contextHeader = envoyHeaders + "ecp-context"
	contextScript = `function envoy_on_request(handle)
  local path = handle:headers():get(":path")
  handle:headers():replace(":path", "/incomplete") -- an error in this script must fail the check
  local body, headers = handle:body(), handle:headers()
  local context = headers:get("` + contextHeader + `"):gsub("..", function(x) return string.char(tonumber(x, 16)) end)
  local message = body:getBytes(5, body:length() - 5) .. context
  local function size(shift) return bit.rshift(#message, shift) % 256 end
  body:setBytes(string.char(0, size(24), size(16), size(8), size(0)) .. message)
  headers:remove("` + contextHeader + `")
  headers:replace(":path", path)
end
function envoy_on_response() end
`
)

// maxContextBytes is the size of the names and values in a policy's extAuth.contextExtensions. More make
// the policy invalid.
const maxContextBytes = 7 << 10

func (b *builder) checkContextExtensions(p *policy, auth *policyapi.ExtAuth) {
	at, size := specOf(p.id).field("extAuth.contextExtensions"), 0
	for _, e := range auth.ContextExtensions {
		size += len(e.Name) + len(e.Value)
	}
	if size > maxContextBytes {
		b.rejectField(p, at, "the names and values have %d bytes, and the limit is %d", size, maxContextBytes)
	} else if size > 0 && auth.GRPC == nil {
		b.advise(Notice, at, "only a gRPC server receives context extensions")
	}
}

// contextMetadata returns the header for contextScript.
func (g *generator) contextMetadata(extensions []policyapi.ContextExtension) []*corev3.HeaderValue {
	values := map[string]string{}
	for _, e := range extensions {
		values[e.Name] = e.Value
	}
	encoded := g.marshal(&authv3.CheckRequest{Attributes: &authv3.AttributeContext{ContextExtensions: values}})
	return []*corev3.HeaderValue{{Key: contextHeader, Value: hex.EncodeToString(encoded)}}
}
