package gateway

import (
	"slices"
	"strings"

	apikeyv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/api_key_auth/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) apiKeyAuth(p *policy, spec *policyapi.SecurityPolicySpec) *setting {
	auth, at, filter := spec.APIKeyAuth, specOf(p.id).field("apiKeyAuth"), &apikeyv3.ApiKeyAuth{}
	s := &setting{
		name:        policyapi.FeatureAPIKey,
		credentials: func(*generator, *routeTable, *usage) proto.Message { return filter },
	}
	for i, ref := range auth.CredentialRefs {
		secret, _, f := b.resolveKeyedSecret(p.referrer, ref, "")
		if f != nil {
			b.reject(p, at.item("credentialRefs", i), f)
		}
		s.secrets = append(s.secrets, secret)
	}
	s.summary = "an API key in the secret " + strings.Join(s.secrets, " or ")
	for i, from := range auth.ExtractFrom {
		for _, name := range from.Headers {
			filter.KeySources = append(filter.KeySources, &apikeyv3.KeySource{Header: name})
		}
		for _, name := range from.Params {
			filter.KeySources = append(filter.KeySources, &apikeyv3.KeySource{Query: name})
		}
		for _, name := range from.Cookies {
			filter.KeySources = append(filter.KeySources, &apikeyv3.KeySource{Cookie: name})
		}
		if slices.ContainsFunc(from.Params, func(name string) bool { return len(name) > maxAPIKeyParamBytes }) {
			b.rejectField(p, at.item("extractFrom", i).field("params"), "a name is longer than %d bytes", maxAPIKeyParamBytes)
		}
	}
	header := auth.ForwardClientIDHeader
	if header != "" || auth.Sanitize {
		filter.Forwarding = &apikeyv3.Forwarding{Header: header, HideCredentials: auth.Sanitize}
	}
	hasKey := func(from *apikeyv3.KeySource) bool { return strings.EqualFold(from.GetHeader(), header) }
	if header != "" && !slices.ContainsFunc(filter.KeySources, hasKey) {
		s.strip = []string{header}
	}
	return s
}

// maxAPIKeyParamBytes is Envoy's limit on the name of a query parameter with an API key.
const maxAPIKeyParamBytes = 1024
