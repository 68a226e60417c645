package gateway

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"net/http"
	"slices"
	"strings"
	"unicode"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	basicauthv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/basic_auth/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// maxRealmBytes is the length of the setting basicAuth.realm. A longer one makes the policy invalid.
const maxRealmBytes = 256

// A route's metadata has the value of promptHeader in promptNamespace.
const promptNamespace, promptHeader = "ecp.password", "www-authenticate"

func (b *builder) checkBasicAuthSettings(p *policy, spec *policyapi.BasicAuth) {
	switch settings := p.extended.security.BasicAuth; {
	case spec == nil && settings != policyapi.BasicAuthSettings{}:
		b.rejectField(p, settingsAt(p.id), "basicAuth needs spec.basicAuth in the same policy")
	case len(settings.Realm) > maxRealmBytes || strings.ContainsFunc(settings.Realm, unicode.IsControl):
		b.rejectField(p, settingsAt(p.id), "basicAuth.realm must have at most %d bytes, and no control characters", maxRealmBytes)
	}
}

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
	// Browsers keep one password for each host and realm, so the default identifies the secret.
	settings := p.extended.security.BasicAuth
	realm := cmp.Or(settings.Realm, fmt.Sprintf("Restricted %08x", crc32.ChecksumIEEE([]byte(secret))))
	prompt := &structpb.Struct{Fields: map[string]*structpb.Value{
		promptHeader: structpb.NewStringValue(`Basic realm="` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(realm) + `"`),
	}}
	s.route = func(_ *generator, e *routev3.Route, _ *rule) {
		e.Metadata.FilterMetadata[promptNamespace] = prompt
		if settings.HideCredentials {
			e.RequestHeadersToRemove = append(slices.Clip(e.RequestHeadersToRemove), "authorization")
		}
	}
	return s
}

// passwordPrompt sets the realm in the refusals of Envoy's filter, and of the script that replaces it for
// apr1. Unlike the filter's own field, it works before Envoy 1.40. It has no effect on a route without the metadata.
func (g *generator) passwordPrompt() *hcmv3.ResponseMapper {
	const refused = "response.code_details.endsWith('_for_basic_auth') || response.code_details == 'lua_response'"
	return &hcmv3.ResponseMapper{
		Filter:       g.replyFilter(http.StatusUnauthorized, refused),
		HeadersToAdd: replaceHeader(promptHeader, "%METADATA(ROUTE:"+promptNamespace+":"+promptHeader+")%"),
	}
}
