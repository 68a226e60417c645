package gateway

import (
	"bytes"
	"net/http"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// challengeFilter answers ACME HTTP-01 challenges. One Lua filter per port serves all hostnames. The
// alternative, a formatted direct response, needs Envoy 1.37 and makes Envoy compile a CEL expression
// for each hostname on every route change.
const challengeFilter = generated.ChallengeFilter

// challengeScript returns the token from the path, followed by the account's thumbprint. Anyone can
// choose the path, so the script repeats only the characters that a token can have.
func challengeScript() *luav3.Lua {
	return &luav3.Lua{DefaultSourceCode: inline(`function envoy_on_request(request)
  local token = string.match(request:headers():get(":path"), "^/%.well%-known/acme%-challenge/([%w_-]+)$")
  if not token then
    request:respond({[":status"] = "404"}, "")
    return
  end
  request:respond({[":status"] = "200", ["content-type"] = "text/plain"}, token .. "." .. request:metadata():get("thumbprint"))
end
`)}
}

// challengeRoute has the thumbprint, so that rotating the account key changes no listener.
func (g *generator) challengeRoute() *routev3.Route {
	thumbprint := challengeMetadata(g.env.Thumbprint())
	return &routev3.Route{
		Name: generated.ChallengeRoute, Match: prefixMatch("/.well-known/acme-challenge/"), Action: respond(http.StatusOK),
		Metadata:             &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{challengeFilter: thumbprint}},
		TypedPerFilterConfig: map[string]*anypb.Any{challengeFilter: g.enableFilter()},
	}
}

func challengeMetadata(thumbprint string) *structpb.Struct {
	return &structpb.Struct{Fields: map[string]*structpb.Value{"thumbprint": structpb.NewStringValue(thumbprint)}}
}

// ReplaceThumbprint updates the body of a generated resource for a new ACME account key. It needs no
// translation, which could bring other changes with it, and leaves a thumbprint that comes from a
// document alone. The result stays a valid encoding because all thumbprints have the same length.
func ReplaceThumbprint(body []byte, old, current string) []byte {
	from, _ := proto.Marshal(challengeMetadata(old)) // thumbprints are valid UTF-8
	to, _ := proto.Marshal(challengeMetadata(current))
	return bytes.ReplaceAll(body, from, to)
}

// challengeNames returns the hostnames that get the challenge route: only those of the certificates
// that the fleet's listeners use. On other hostnames, it would intercept other ACME clients.
func (g *generator) challengeNames() map[string]bool {
	out := map[string]bool{}
	for _, names := range g.env.challenges {
		for _, name := range names {
			if !strings.ContainsAny(name, "*:") {
				out[strings.ToLower(name)] = true
			}
		}
	}
	return out
}
