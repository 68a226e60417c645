package gateway

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	oauth2v3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/oauth2/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	tlsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/envoy/lint"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

const defaultRedirectURL = "%REQ(x-forwarded-proto)%://%REQ(:authority)%/oauth2/callback"

// redirectURLPattern captures the origin and the path of a callback. The path also scopes cookies, so
// it excludes the characters that a cookie attribute cannot have.
var redirectURLPattern = regexp.MustCompile(
	`^((?:https?|%REQ\((?i:x-forwarded-proto)\)%)://(?:[-\w.:\[\]]|%REQ\(:?[-\w]+\)%)+)(/[-\w.~!$&'()*+=:@%/]+)$`)

// oidcSlot returns the OAuth2 filter, which all chains share and each route configures. Envoy 1.36
// rejects an OAuth2 filter without settings, so a fleet without OIDC gets one that fails instead.
//
// The settings cannot be in the filter's own resource: after an update of that, Envoy does not
// request the secrets.
func (g *generator) oidcSlot(uses *usage) *hcmv3.HttpFilter {
	g.addOIDCFilter()
	return g.discoveredFilter(generated.OIDCFilter, uses, g.pack(&oauth2v3.OAuth2{}).GetTypeUrl(), g.pack(unavailableFilter()).GetTypeUrl())
}

// addOIDCFilter generates the resource of that filter if necessary. A part leaves that to the root.
func (g *generator) addOIDCFilter() {
	if g.role.isPart() {
		g.role.summary.usesOIDCFilter = true
		return
	}
	if g.has(fsm.TypeExtension, generated.OIDCFilter) {
		return
	}
	policies := g.oidcPolicies()
	for _, s := range g.role.otherParts() {
		policies = append(policies, s.oidcPolicies...)
	}
	resource := &corev3.TypedExtensionConfig{Name: generated.OIDCFilter, TypedConfig: g.pack(unavailableFilter())}
	if len(policies) > 0 {
		resource.TypedConfig = g.pack(&oauth2v3.OAuth2{})
	}
	g.add(fsm.TypeExtension, generated.OIDCFilter, g.marshal(resource), newUsage(policies...))
}

// oidcPolicies returns the IDs of the valid policies that have OIDC and apply to a route.
func (b *builder) oidcPolicies() (ids []string) {
	for _, p := range b.policies {
		if p.invalid == "" && len(p.routes) > 0 && p.setting(policyapi.FeatureOIDC) != nil {
			ids = append(ids, p.id)
		}
	}
	return ids
}

func (b *builder) oidc(p *policy, spec *policyapi.SecurityPolicySpec) *setting {
	o, at := spec.OIDC, specOf(p.id).field("oidc")
	endpoints, tokenServer := b.oidcProvider(p, &o.Provider)
	redirectURI, callback := b.oidcCallback(p, o)
	logout := cmp.Or(o.LogoutPath, "/logout")
	if logout == callback || strings.ContainsAny(logout, "?#") {
		b.rejectField(p, at.field("logoutPath"), "the path must differ from the callback's, and have no query")
	}
	// Each abandoned sign-in leaves two cookies behind, which only the callback needs.
	forCallback := &oauth2v3.CookieConfig{Path: callback}
	config := &oauth2v3.OAuth2Config{
		AuthorizationEndpoint: endpoints.AuthorizationEndpoint, EndSessionEndpoint: endpoints.EndSessionEndpoint,
		Credentials: b.oidcCredentials(p, o), AuthType: oauth2v3.OAuth2Config_BASIC_AUTH, AuthScopes: o.Scopes,
		RedirectUri: redirectURI, RedirectPathMatcher: exactPath(callback), SignoutPath: exactPath(logout),
		CookieConfigs:      &oauth2v3.CookieConfigs{OauthNonceCookieConfig: forCallback, CodeVerifierCookieConfig: forCallback},
		ForwardBearerToken: o.ForwardAccessToken, PreserveAuthorizationHeader: !o.ForwardAccessToken,
		UseRefreshToken:    wrapperspb.Bool(o.RefreshToken == nil || *o.RefreshToken),
		PassThroughMatcher: b.oidcPassThrough(p, spec), DenyRedirectMatcher: backgroundRequests(),
		TokenCookieChunking: &oauth2v3.TokenCookieChunking{},
	}
	b.usesNewer(at, lint.CookieChunking)
	if !slices.Contains(o.Scopes, "openid") {
		config.AuthScopes = slices.Concat([]string{"openid"}, o.Scopes)
	}
	if o.DefaultTokenTTL != "" {
		config.DefaultExpiresIn = durationpb.New(o.DefaultTokenTTL.Value())
	}
	if o.DefaultRefreshTokenTTL != "" {
		config.DefaultRefreshTokenExpiresIn = durationpb.New(o.DefaultRefreshTokenTTL.Value())
	}
	s := &setting{name: policyapi.FeatureOIDC, summary: "a sign-in with " + o.Provider.Issuer}
	s.filters = func(g *generator, t *routeTable) map[string]proto.Message {
		if p.once("callback") && !slices.ContainsFunc(p.routes, func(r *route) bool { return r.mayMatchPath(callback) }) {
			g.advise(Warning, at.field("redirectURL"), "no route of this policy matches the callback %s, so nobody can "+
				"finish signing in; add a match for that path, or set redirectURL to a path that a route matches", callback)
		}
		t.uses.refer(fsmpb.Reference_SECRET, config.Credentials.GetTokenSecret().GetName())
		t.uses.refer(fsmpb.Reference_SECRET, config.Credentials.GetHmacSecret().GetName())
		config.TokenEndpoint = clusterURI(endpoints.TokenEndpoint, g.serverCluster(tokenServer, t.uses), durationpb.New(loginTimeout))
		return map[string]proto.Message{generated.OIDCFilter: &oauth2v3.OAuth2PerRoute{Config: config}}
	}
	return s
}

// oidcCallback returns the redirect URL as a format string for Envoy, and its path.
func (b *builder) oidcCallback(p *policy, o *policyapi.OIDC) (format, path string) {
	if m := redirectURLPattern.FindStringSubmatch(cmp.Or(o.RedirectURL, defaultRedirectURL)); m != nil {
		if _, err := url.PathUnescape(m[2]); err == nil {
			return m[1] + strings.ReplaceAll(m[2], "%", "%%"), m[2]
		}
	}
	b.rejectField(p, specOf(p.id).field("oidc.redirectURL"),
		"the URL needs a path and no query, as in https://wiki.example.com/oauth2/callback")
	return "", ""
}

func (b *builder) oidcCredentials(p *policy, o *policyapi.OIDC) *oauth2v3.OAuth2Credentials {
	at, clientID := specOf(p.id).field("oidc"), o.ClientID
	if o.ClientIDRef != nil {
		name, secret, f := b.resolveKeyedSecret(p.referrer, *o.ClientIDRef, credentials.ClientIDKey)
		if clientID = secret.GetClientId(); f != nil {
			b.reject(p, at.field("clientIDRef"), f)
		} else if clientID == AssumedClientID {
			b.advise(Notice, at.field("clientIDRef"), "the secret %q is not available here, so a placeholder stands for the client ID", name)
		}
	}
	clientSecret, _, f := b.resolveKeyedSecret(p.referrer, o.ClientSecret, credentials.ClientSecretKey)
	if f != nil {
		b.reject(p, at.field("clientSecret"), f)
	}
	// Policies on one domain must not overwrite each other's cookies.
	hash := sha256.Sum256([]byte(p.id))
	suffix, own := fmt.Sprintf("-%x", hash[:4]), cmp.Or(o.CookieNames, &policyapi.OIDCCookieNames{})
	names := &oauth2v3.OAuth2Credentials_CookieNames{
		BearerToken: cmp.Or(own.AccessToken, "AccessToken"+suffix), IdToken: cmp.Or(own.IDToken, "IdToken"+suffix),
		RefreshToken: "RefreshToken" + suffix, OauthHmac: "OauthHMAC" + suffix, OauthExpires: "OauthExpires" + suffix,
		OauthNonce: "OauthNonce" + suffix, CodeVerifier: "CodeVerifier" + suffix,
	}
	if names.BearerToken == names.IdToken {
		b.rejectField(p, at.field("cookieNames"), "the two cookies need different names")
	}
	sessionKey := b.env.lookUpSessionKey(SessionKey(b.fleet, p.object))
	return &oauth2v3.OAuth2Credentials{
		ClientId: clientID, TokenSecret: &tlsv3.SdsSecretConfig{Name: clientSecret, SdsConfig: ads()},
		TokenFormation: &oauth2v3.OAuth2Credentials_HmacSecret{HmacSecret: &tlsv3.SdsSecretConfig{Name: sessionKey, SdsConfig: ads()}},
		CookieNames:    names, CookieDomain: o.CookieDomain,
	}
}

// SessionKey returns two names for the secret that signs the sessions of an object, or none unless it is
// a policy with OIDC. A cookie does not say who has issued it, so the first name is only for the policy's
// first provider and client. The second differs for each.
func SessionKey(fleet string, object metav1.Object) (first, own string) {
	p, ok := object.(*document.SecurityPolicy)
	if !ok || p.Spec.OIDC == nil {
		return "", ""
	}
	o := p.Spec.OIDC
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q %q", o.Provider.Issuer, o.Provider.TokenEndpoint, o.ClientID))
	first = policyapi.SessionKeyPrefix(fleet) + p.GetNamespace() + "/" + p.GetName()
	return first, fmt.Sprintf("%s/%x", first, sum[:8])
}

// oidcPassThrough returns the headers with which a request skips the sign-in. They are those in which
// the policy's jwt looks for a token, since nothing else would check such a request.
func (b *builder) oidcPassThrough(p *policy, spec *policyapi.SecurityPolicySpec) (matchers []*routev3.HeaderMatcher) {
	if !spec.OIDC.PassThroughAuthHeader {
		return nil
	}
	jwt := cmp.Or(spec.JWT, &policyapi.JWT{})
	for _, provider := range jwt.Providers {
		headers := []policyapi.JWTHeader{{Name: "authorization", ValuePrefix: "Bearer "}}
		if provider.ExtractFrom != nil {
			headers = provider.ExtractFrom.Headers
		}
		for _, h := range headers {
			m := &routev3.HeaderMatcher{Name: strings.ToLower(h.Name), HeaderMatchSpecifier: &routev3.HeaderMatcher_PresentMatch{PresentMatch: true}}
			if h.ValuePrefix != "" {
				prefix := &matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: h.ValuePrefix}}
				m.HeaderMatchSpecifier = &routev3.HeaderMatcher_StringMatch{StringMatch: prefix}
			}
			matchers = append(matchers, m)
		}
	}
	if matchers == nil || jwt.Optional {
		b.rejectField(p, specOf(p.id).field("oidc.passThroughAuthHeader"),
			"requests that skip the sign-in need a check: add a jwt provider that reads a header, without optional")
	}
	return matchers
}

func exactPath(path string) *matcherv3.PathMatcher {
	return &matcherv3.PathMatcher{Rule: &matcherv3.PathMatcher_Path{Path: exactString(path)}}
}

// mayMatchPath reports whether a rule can match a path. It assumes that regular expressions do.
func (r *route) mayMatchPath(path string) bool {
	return slices.ContainsFunc(r.rules, func(x *rule) bool {
		return slices.ContainsFunc(x.matches, func(m *match) bool {
			if m == nil {
				return false
			}
			if exact := m.envoy.GetPath(); exact != "" {
				return exact == path
			}
			return strings.HasPrefix(path, m.envoy.GetPrefix()) && strings.HasPrefix(path+"/", m.envoy.GetPathSeparatedPrefix()+"/")
		})
	})
}
