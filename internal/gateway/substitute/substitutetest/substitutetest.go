// Package substitutetest has the resources for testing that credentials are inserted.
package substitutetest

import (
	xdscorev3 "github.com/cncf/xds/go/xds/core/v3"
	matcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	matchingv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/matching/v3"
	apikeyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/api_key_auth/v3"
	compositev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/composite/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
)

// APIKeyFilter returns the ECDS resource "auth", whose API keys are in the secret "keys".
func APIKeyFilter() *fsmpb.Resource {
	pack := func(m proto.Message) *anypb.Any {
		return &anypb.Any{TypeUrl: fsm.TypePrefix + string(proto.MessageName(m)), Value: marshal(m)}
	}
	action := &xdscorev3.TypedExtensionConfig{TypedConfig: pack(&compositev3.ExecuteFilterAction{
		TypedConfig: &corev3.TypedExtensionConfig{Name: credentials.FilterName("keys"), TypedConfig: pack(&apikeyv3.ApiKeyAuth{})},
	})}
	tree := &matcherv3.Matcher_MatcherTree{TreeType: &matcherv3.Matcher_MatcherTree_ExactMatchMap{
		ExactMatchMap: &matcherv3.Matcher_MatcherTree_MatchMap{Map: map[string]*matcherv3.Matcher_OnMatch{
			"policy": {OnMatch: &matcherv3.Matcher_OnMatch_Action{Action: action}},
		}},
	}}
	body := marshal(&corev3.TypedExtensionConfig{Name: "auth", TypedConfig: pack(&matchingv3.ExtensionWithMatcher{
		XdsMatcher: &matcherv3.Matcher{MatcherType: &matcherv3.Matcher_MatcherTree_{MatcherTree: tree}},
	})})
	return &fsmpb.Resource{
		TypeUrl: fsm.TypeExtension, Name: "auth", Body: body, Hash: fsm.ResourceHash(body, nil, 0),
		References: []*fsmpb.Reference{{Kind: fsmpb.Reference_SECRET, Name: "keys", Inserted: true}},
	}
}

// APIKeySecret returns the secret "keys" with one API key.
func APIKeySecret(key string) *tlsv3.Secret {
	return &tlsv3.Secret{Name: "keys", Type: &tlsv3.Secret_GenericSecret{GenericSecret: &tlsv3.GenericSecret{
		Secrets: map[string]*corev3.DataSource{"app": {Specifier: &corev3.DataSource_InlineString{InlineString: key}}},
	}}}
}

func marshal(m proto.Message) []byte {
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		panic(err)
	}
	return b
}
