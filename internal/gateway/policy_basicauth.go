package gateway

import (
	basicauthv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/basic_auth/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/internal/gateway/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

func (b *builder) basicAuth(p *policy, spec *policyapi.SecurityPolicySpec) *setting {
	secret, _, f := b.resolveKeyedSecret(p.referrer, spec.BasicAuth.Users, credentials.PasswordsKey)
	if f != nil {
		b.reject(p, specOf(p.id).field("basicAuth.users"), f)
		return nil
	}
	filter := &basicauthv3.BasicAuth{Users: inline(credentials.NoUsers), ForwardUsernameHeader: spec.BasicAuth.ForwardUsernameHeader}
	s := &setting{
		name: policyapi.FeatureBasicAuth, summary: "a password in the secret " + secret, secrets: []string{secret},
		credentials: func(*generator, *routeTable, *usage) proto.Message { return filter },
	}
	if header := filter.ForwardUsernameHeader; header != "" {
		s.strip = []string{header}
	}
	return s
}
