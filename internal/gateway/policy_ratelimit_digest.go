package gateway

import (
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	metadatav3 "github.com/envoyproxy/go-control-plane/envoy/type/metadata/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// Envoy keeps each value that a rate limit counts, and a header can have 60 KiB. So limits count the
// SHA-256 digests of headers. A prefix would not do, since tokens often differ only at their end.

// digestNamespace is the dynamic metadata that has the digests by the names of their headers.
const digestNamespace = "ecp.digests"

// digestScript implements SHA-256, because Envoy offers scripts no hash function. The constants are the
// fractions of the square and cube roots of the first primes.
const digestScript = `local xor, band, ror, shr, int = bit.bxor, bit.band, bit.ror, bit.rshift, bit.tobit
local initial, k, w = {}, {}, {}
for n = 2, 311 do
  local divisor = 2
  while n % divisor ~= 0 do divisor = divisor + 1 end
  if divisor == n then
    table.insert(initial, math.floor(n^(1/2) % 1 * 2^32))
    table.insert(k, math.floor(n^(1/3) % 1 * 2^32))
  end
end
local function sha256(text)
  local state, bits = {unpack(initial, 1, 8)}, 8 * #text
  text = text .. "\128" .. string.rep("\0", 8 + (55 - #text) % 64)
  for block = 0, #text - 64, 64 do
    for i = 1, 16 do
      local p, q, r, s = text:byte(block + 4*i - 3, block + 4*i)
      w[i] = int(((p*256 + q)*256 + r)*256 + s)
    end
    if block + 64 == #text then w[16] = bits end
    for i = 17, 64 do
      local x, y = w[i-15], w[i-2]
      w[i] = int(w[i-16] + xor(ror(x, 7), ror(x, 18), shr(x, 3)) + w[i-7] + xor(ror(y, 17), ror(y, 19), shr(y, 10)))
    end
    local a, b, c, d, e, f, g, h = unpack(state)
    for i = 1, 64 do
      local x = h + xor(ror(e, 6), ror(e, 11), ror(e, 25)) + xor(g, band(e, xor(f, g))) + k[i] + w[i]
      local y = xor(ror(a, 2), ror(a, 13), ror(a, 22)) + xor(band(a, b), band(c, xor(a, b)))
      a, b, c, d, e, f, g, h = int(x + y), a, b, c, int(d + x), e, f, g
    end
    for i, x in ipairs({a, b, c, d, e, f, g, h}) do state[i] = int(state[i] + x) end
  end
  for i = 1, 8 do state[i] = bit.tohex(state[i]) end
  return table.concat(state)
end
function envoy_on_request(request)
  for name in pairs(request:filterContext():get("headers")) do
    local value = request:headers():getAtIndex(name, 0)
    if value then request:streamInfo():dynamicMetadata():set("` + digestNamespace + `", name, sha256(value)) end
  end
end
`

// digestFilters returns the filter with the script. It costs an interpreter for each worker thread, so a
// chain for one hostname has it only while a route needs it.
func (g *generator) digestFilters(t *routeTable) []*hcmv3.HttpFilter {
	if t.listener.usesTLS() && t.listener.hostname[0] != '*' && !t.digests {
		return nil
	}
	return []*hcmv3.HttpFilter{g.disabledFilter(generated.DigestFilter, &luav3.Lua{DefaultSourceCode: inline(digestScript)})}
}

// digestHeaders returns a route's configuration of the script.
func digestHeaders(names []string) *luav3.LuaPerRoute {
	set := &structpb.Struct{Fields: map[string]*structpb.Value{}}
	for _, name := range names {
		set.Fields[name] = structpb.NewBoolValue(true)
	}
	return &luav3.LuaPerRoute{FilterContext: &structpb.Struct{Fields: map[string]*structpb.Value{"headers": structpb.NewStructValue(set)}}}
}

// digestAction describes a request by the digest of a header. Without the header, the rule does not apply.
func digestAction(name string) *routev3.RateLimit_Action {
	path := []*metadatav3.MetadataKey_PathSegment{{Segment: &metadatav3.MetadataKey_PathSegment_Key{Key: name}}}
	return &routev3.RateLimit_Action{ActionSpecifier: &routev3.RateLimit_Action_Metadata{
		Metadata: &routev3.RateLimit_Action_MetaData{DescriptorKey: name, MetadataKey: &metadatav3.MetadataKey{Key: digestNamespace, Path: path}},
	}}
}
