package gateway

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	jwtv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/jwt_authn/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// Envoy Gateway's defaults.
const (
	jwksTimeout       = 10 * time.Second
	jwksCacheDuration = 5 * time.Minute
)

func (b *builder) jwt(p *policy, spec *policyapi.SecurityPolicySpec) *setting {
	s := &setting{name: policyapi.FeatureJWT}
	var servers []*backend
	var issuers []string
	for i, provider := range spec.JWT.Providers {
		servers = append(servers, b.resolveJWKS(p, specOf(p.id).item("jwt.providers", i).field("remoteJWKS"), provider.RemoteJWKS))
		issuers = append(issuers, cmp.Or(provider.Issuer, provider.Name))
		for _, c := range provider.ClaimToHeaders {
			s.strip = append(s.strip, c.Header)
		}
	}
	s.summary = "a JWT from " + strings.Join(issuers, " or ")
	if spec.JWT.Optional {
		s.summary += ", or no token"
	}
	s.credentials = func(g *generator, _ *routeTable, uses *usage) proto.Message {
		providers := map[string]*jwtv3.JwtProvider{}
		for i, provider := range spec.JWT.Providers {
			providers[provider.Name] = jwtProvider(provider, g.serverCluster(servers[i], uses))
		}
		return &jwtv3.JwtAuthentication{Providers: providers, Rules: []*jwtv3.RequirementRule{{
			// Envoy admits a request that matches no rule, and not every path starts with a slash.
			Match:           &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{}},
			RequirementType: &jwtv3.RequirementRule_Requires{Requires: jwtRequirement(spec.JWT)},
		}}}
	}
	return s
}

// resolveJWKS returns the server that has a provider's keys, or nil after rejecting the policy.
func (b *builder) resolveJWKS(p *policy, at Location, jwks policyapi.RemoteJWKS) *backend {
	if jwks.CacheDuration != "" && jwks.CacheDuration.Value() < time.Millisecond {
		b.rejectField(p, at.field("cacheDuration"), "must be at least 1ms")
	}
	if !isEnvoyURL(jwks.URI) {
		b.rejectField(p, at.field("uri"), "must be a URL such as https://login.example.com/keys, in ASCII and without a user name")
		return nil
	}
	server, f := b.resolveServer(p.referrer, at, jwks.BackendRefs, jwks.URI, false)
	if f != nil {
		b.reject(p, at, f)
	}
	return server
}

// isEnvoyURL reports whether Envoy can parse a URL. It would reject the other policies of the table too.
func isEnvoyURL(text string) bool {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.Hostname() == "" {
		return false
	}
	_, err = strconv.ParseUint(cmp.Or(u.Port(), "1"), 10, 16)
	host := strings.ToLower(u.Hostname())
	return err == nil && !strings.HasSuffix(u.Host, ":") && (!strings.Contains(host, ":") || u.Host[0] == '[') &&
		strings.Trim(host, "abcdefghijklmnopqrstuvwxyz0123456789.-:") == "" &&
		!strings.ContainsFunc(text, func(r rune) bool { return r <= ' ' || r > '~' })
}

// jwtProvider fetches keys in the background, because Envoy then keeps them while their server is down.
// Listeners do not wait for the first fetch.
func jwtProvider(p policyapi.JWTProvider, cluster string) *jwtv3.JwtProvider {
	out := &jwtv3.JwtProvider{
		Issuer: p.Issuer, Audiences: p.Audiences, Forward: true,
		// Authorization rules read these.
		PayloadInMetadata:          p.Name,
		NormalizePayloadInMetadata: &jwtv3.JwtProvider_NormalizePayload{SpaceDelimitedClaims: []string{"scope", "scp"}},
		JwksSourceSpecifier: &jwtv3.JwtProvider_RemoteJwks{RemoteJwks: &jwtv3.RemoteJwks{
			HttpUri: &corev3.HttpUri{
				Uri: p.RemoteJWKS.URI, HttpUpstreamType: &corev3.HttpUri_Cluster{Cluster: cluster}, Timeout: durationpb.New(jwksTimeout),
			},
			AsyncFetch: &jwtv3.JwksAsyncFetch{FastListener: true},
			// Envoy rounds down to seconds, and would fetch without a pause.
			CacheDuration: durationpb.New(max(cmp.Or(p.RemoteJWKS.CacheDuration.Value(), jwksCacheDuration), time.Second)),
		}},
	}
	for _, c := range p.ClaimToHeaders {
		out.ClaimToHeaders = append(out.ClaimToHeaders, &jwtv3.JwtClaimToHeader{HeaderName: c.Header, ClaimName: c.Claim})
	}
	if from := p.ExtractFrom; from != nil {
		out.FromCookies, out.FromParams = from.Cookies, from.Params
		for _, h := range from.Headers {
			out.FromHeaders = append(out.FromHeaders, &jwtv3.JwtHeader{Name: h.Name, ValuePrefix: h.ValuePrefix})
		}
	}
	return out
}

func jwtRequirement(jwt *policyapi.JWT) *jwtv3.JwtRequirement {
	var choices []*jwtv3.JwtRequirement
	for _, p := range jwt.Providers {
		choices = append(choices, &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_ProviderName{ProviderName: p.Name}})
	}
	if jwt.Optional {
		choices = append(choices, &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_AllowMissing{AllowMissing: &emptypb.Empty{}}})
	}
	if len(choices) == 1 {
		return choices[0]
	}
	return &jwtv3.JwtRequirement{RequiresType: &jwtv3.JwtRequirement_RequiresAny{RequiresAny: &jwtv3.JwtRequirementOrList{Requirements: choices}}}
}
