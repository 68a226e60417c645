package gateway

import (
	_ "embed"
	"strings"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	luav3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/lua/v3"
	codecv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/upstream_codec/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/kinds"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// An extAuth with a URL uses ext_authz too, but the server gets a cluster of its own, in which a fixed
// script converts each check and its response. So no listener changes, and the decision stays with a
// filter that fails closed. The script gets its settings as headers of the check.
//
//go:embed policy_authurl.lua
var authURLScript string

// envoyHeaders starts the names of the headers that control Envoy's router, and of the script's settings.
const envoyHeaders = "x-envoy-"

// maxCopiedNameBytes keeps the script's list of headersToBackend within Envoy's limit for a header value.
const maxCopiedNameBytes = 8192

func isSettingsMarker(ref policyapi.BackendRef) bool {
	return ref == policyapi.BackendRef{Group: kinds.EnvoyGatewayGroup, Kind: policyapi.KindBackend, Name: policyapi.SettingsMarker}
}

// checkAuthURL rejects a policy whose spec and settings disagree on the protocol. auth may be nil.
func (b *builder) checkAuthURL(p *policy, auth *policyapi.ExtAuth) {
	at, wanted := specOf(p.id).field("extAuth"), p.extended.security.ExtAuth != nil
	marked := auth != nil && auth.HTTP != nil && len(auth.HTTP.BackendRefs) > 1
	switch {
	case p.invalid != "" || !wanted && !marked:
	case !wanted:
		b.rejectField(p, at.field("http.backendRefs"), "the annotation %s has no extAuth.url; add it, or upgrade the controller "+
			"that has dropped it", policyapi.AnnotationSettings)
	case !marked || !isSettingsMarker(auth.HTTP.BackendRefs[0]):
		b.rejectField(p, settingsAt(p.id), "extAuth needs two spec.extAuth.http.backendRefs: {group: %s, kind: Backend, name: %s}, "+
			"and then the server", kinds.EnvoyGatewayGroup, policyapi.SettingsMarker)
	case auth.HTTP.Path != "" || auth.HeadersToExtAuth != nil || auth.FailOpen:
		b.rejectField(p, at, "http.path, headersToExtAuth and failOpen cannot be combined with the setting extAuth.url")
	}
}

// authURLSettings checks the settings of a policy, and returns them as the script reads them.
func (b *builder) authURLSettings(p *policy, in *policyapi.ExtAuthSettings, toBackend []string) []*corev3.HeaderValue {
	u, err := policyapi.ParseAuthURL(in.URL)
	if err != nil {
		b.rejectField(p, settingsAt(p.id), "extAuth.url %v", err)
		return nil
	}
	headers := []*corev3.HeaderValue{
		{Key: envoyHeaders + "ecp-client", Value: "%DOWNSTREAM_REMOTE_ADDRESS_WITHOUT_PORT%"},
		// The server may close an idle connection just as a check is sent. Envoy retries once.
		{Key: envoyHeaders + "retry-on", Value: "reset"},
	}
	add := func(name, text string) {
		headers = append(headers, &corev3.HeaderValue{Key: envoyHeaders + "ecp-" + name, Value: strings.ReplaceAll(text, "%", "%%")})
	}
	add("host", u.Host)
	add("path", u.RequestURI())
	format := func(field, text string) string {
		result, err := policyapi.RequestFormat(text)
		if err != nil {
			b.rejectField(p, settingsAt(p.id), "extAuth.%s %v", field, err)
		}
		return result
	}
	if in.HasTemplates() {
		b.addAuthTemplates(p, in, add)
	} else {
		headers[len(headers)-1].Value += format("urlSuffix", in.URLSuffix)
		if in.RequestRedirect != "" {
			headers = append(headers, &corev3.HeaderValue{Key: "x-auth-request-redirect", Value: format("requestRedirect", in.RequestRedirect)})
		}
	}
	copied := strings.ToLower(strings.Join(toBackend, ","))
	if len(copied) > maxCopiedNameBytes {
		b.rejectField(p, specOf(p.id).field("extAuth.http.headersToBackend"),
			"with the setting extAuth.url, the names can have at most %d characters in total", maxCopiedNameBytes)
	}
	add("copy", copied)
	if in.SignIn == "" {
		return headers
	}
	add("sign-in", in.SignIn)
	switch query, err := policyapi.ParseSignIn(in.SignIn); {
	case err != nil:
		b.rejectField(p, settingsAt(p.id), "extAuth.signIn %v", err)
	case query.Has("rd"):
	case strings.Contains(in.SignIn, "?"):
		add("return", "&rd=")
	default:
		add("return", "?rd=")
	}
	return headers
}

// useAuthURL adapts a filter to the script.
func useAuthURL(config *extauthzv3.ExtAuthz, settings []*corev3.HeaderValue) {
	all := &matcherv3.StringMatcher_SafeRegex{SafeRegex: &matcherv3.RegexMatcher{Regex: ".*"}}
	config.AllowedHeaders = &matcherv3.ListStringMatcher{Patterns: []*matcherv3.StringMatcher{{MatchPattern: all}}}
	// See extAuthMatcher for the danger of the content type.
	config.DisallowedHeaders = headerNames([]string{"content-type", "connection", "upgrade"})
	config.DisallowedHeaders.Patterns = append(config.DisallowedHeaders.Patterns,
		&matcherv3.StringMatcher{MatchPattern: &matcherv3.StringMatcher_Prefix{Prefix: envoyHeaders}})
	config.StatusOnError = &typev3.HttpStatus{Code: typev3.StatusCode_InternalServerError}
	server := config.GetHttpService()
	server.AuthorizationRequest = &extauthzv3.AuthorizationRequest{HeadersToAdd: settings}
	server.AuthorizationResponse.AllowedClientHeadersOnSuccess = headerNames([]string{"set-cookie"})
}

// scriptedCluster is like [generator.serverCluster], for a cluster in which a script converts the checks.
func (g *generator) scriptedCluster(p *policy, be *backend, uses *usage, purpose, script string) string {
	name := be.cluster.name + "/" + purpose
	uses.refer(fsmpb.Reference_CLUSTER, name)
	if !g.has(fsm.TypeCluster, name) {
		edit := func(g *generator, c *clusterv3.Cluster, be *backend) { g.addClusterScript(c, be, purpose, script) }
		g.addCluster(name, be, be.policy, &gateway{}, &routePolicies{settings: []*setting{{policy: p, cluster: edit}}})
	} else {
		g.addSource(name, p.id)
	}
	return name
}

func (g *generator) addClusterScript(c *clusterv3.Cluster, be *backend, purpose, script string) {
	filter := func(name string, config proto.Message) *hcmv3.HttpFilter {
		return &hcmv3.HttpFilter{Name: name, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: g.pack(config)}}
	}
	options := httpOptions(be.protocol)
	options.HttpFilters = []*hcmv3.HttpFilter{
		filter(fsm.GeneratedPrefix+purpose, &luav3.Lua{DefaultSourceCode: inline(script)}),
		filter("envoy.filters.http.upstream_codec", &codecv3.UpstreamCodec{}),
	}
	c.TypedExtensionProtocolOptions[string(proto.MessageName(options))] = g.pack(options)
}
