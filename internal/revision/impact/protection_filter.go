package impact

import (
	"net/http"
	"strings"

	xdsmatcherv3 "github.com/cncf/xds/go/xds/type/matcher/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	rbacv3 "github.com/envoyproxy/go-control-plane/envoy/config/rbac/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision"
)

// featureKinds has the protections that a generated route names in its metadata.
var featureKinds = map[string]ProtectionKind{
	policyapi.FeatureBasicAuth: BasicAuth,
	policyapi.FeatureAPIKey:    APIKey,
	policyapi.FeatureJWT:       JWT,
	policyapi.FeatureOIDC:      OIDC,
	policyapi.FeatureExtAuth:   AuthorizationServer,
	policyapi.FeatureRateLimit: RateLimit,
	policyapi.FeatureBodyLimit: BodyLimit,
}

// filterKinds has the protections of raw HTTP and network filters, by the name of their protobuf package.
var filterKinds = map[string]ProtectionKind{
	"basic_auth":      BasicAuth,
	"api_key_auth":    APIKey,
	"jwt_authn":       JWT,
	"oauth2":          OIDC,
	"ext_authz":       AuthorizationServer,
	"rbac":            AllowList,
	"local_ratelimit": RateLimit,
	"ratelimit":       RateLimit,
	"buffer":          BodyLimit,
	"body_size_limit": BodyLimit,
}

// gate is the protection of a filter chain.
type gate struct {
	// protections apply to every connection.
	protections

	// filters are the raw HTTP filters that can protect a route.
	filters []guardFilter
}

// guardFilter is a raw HTTP filter, with its effect on a route that has no configuration for it.
type guardFilter struct {
	protections

	name     string
	disabled bool
}

// guardedRoute is a route, reduced to the requests that it matches and to their protection.
type guardedRoute struct {
	protections

	rule  string
	match *routev3.RouteMatch
	// securityPolicy is the ID of the route's most specific SecurityPolicy, or "".
	securityPolicy string
	// conditions is what the route requires of a request, apart from its path.
	conditions []condition
	// serves means that a request can get content.
	serves bool
	// hides means that the route responds with 404 or 410 itself.
	hides bool
	// action is nil unless the route forwards requests.
	action *routev3.RouteAction
}

func (p *protectionIndex) gate(ch *revision.Chain) *gate {
	if known := p.gates[ch]; known != nil {
		return known
	}
	g := &gate{}
	p.gates[ch] = g
	settings := p.reader.DecodeChain(ch)
	if settings.TLS.GetRequireClientCertificate().GetValue() {
		g.kinds |= ClientCertificate
	}
	for _, f := range settings.Chain.GetFilters() {
		effect := p.effectOf(p.filterConfig(f.GetName(), f.GetTypedConfig()))
		g.kinds |= effect.kinds
		g.closed = g.closed || effect.closed
	}
	for _, f := range settings.Manager.GetHttpFilters() {
		if generated.IsFilter(f.GetName()) {
			continue
		}
		if config := p.filterConfig(f.GetName(), f.GetTypedConfig()); kindOfFilter(config) != 0 {
			g.filters = append(g.filters, guardFilter{p.effectOf(config), f.GetName(), f.GetDisabled()})
		}
	}
	return g
}

// filterConfig returns a filter's own configuration, or else the one that it receives through ECDS.
func (p *protectionIndex) filterConfig(name string, own *anypb.Any) *anypb.Any {
	if own != nil {
		return own
	}
	var extension corev3.TypedExtensionConfig
	p.decode(p.body(fsm.TypeExtension, name), &extension)
	return extension.GetTypedConfig()
}

func kindOfFilter(config *anypb.Any) ProtectionKind {
	return filterKinds[string(config.MessageName().Parent().Parent().Name())]
}

// effectOf returns the protection that a filter's configuration gives, also if it is that of a route.
func (p *protectionIndex) effectOf(config *anypb.Any) protections {
	kind := kindOfFilter(config)
	if kind == 0 || !p.charge(len(config.GetValue())) {
		return protections{}
	}
	message, err := config.UnmarshalNew()
	if err != nil {
		return protections{kinds: kind}
	}
	if perRoute, ok := message.(*rbacfilterv3.RBACPerRoute); ok {
		return effectOfRBAC(perRoute.GetRbac())
	}
	if rbac, ok := message.(rbacConfig); ok {
		return effectOfRBAC(rbac)
	}
	if isInert(message) {
		return protections{}
	}
	return protections{kinds: kind}
}

// isInert reports whether a filter's configuration lets every request pass.
func isInert(config proto.Message) bool {
	m := config.ProtoReflect()
	has := func(name protoreflect.Name) bool {
		field := m.Descriptor().Fields().ByName(name)
		return field != nil && m.Has(field)
	}
	switch m.Descriptor().Name() {
	case "JwtAuthentication":
		return !has("rules") && !has("filter_state_rules") && !has("requirement_map")
	case "OAuth2":
		return !has("config")
	case "LocalRateLimit":
		return !has("token_bucket")
	}
	return has("disabled")
}

// rbacConfig is the configuration of the RBAC filter for HTTP or for connections.
type rbacConfig interface {
	GetRules() *rbacv3.RBAC
	GetMatcher() *xdsmatcherv3.Matcher
}

func effectOfRBAC(config rbacConfig) protections {
	rules := config.GetRules()
	hasPolicies := len(rules.GetPolicies()) > 0
	switch {
	case config.GetMatcher() != nil:
		return effectOfMatcher(config.GetMatcher())
	case rules == nil:
	case rules.GetAction() == rbacv3.RBAC_ALLOW:
		return protections{kinds: AllowList, closed: !hasPolicies}
	case rules.GetAction() == rbacv3.RBAC_DENY && hasPolicies:
		return protections{kinds: DenyList}
	}
	return protections{}
}

// effectOfMatcher classifies RBAC rules in the form that the translator uses.
func effectOfMatcher(m *xdsmatcherv3.Matcher) (out protections) {
	denies := func(on *xdsmatcherv3.Matcher_OnMatch) bool {
		var action rbacv3.Action
		err := on.GetAction().GetTypedConfig().UnmarshalTo(&action)
		return on == nil || err == nil && action.GetAction() == rbacv3.RBAC_DENY
	}
	allowsAddresses := m.GetMatcherTree() != nil
	allowsTokens := false
	for _, item := range m.GetMatcherList().GetMatchers() {
		inputs := encode(item.GetPredicate()) // they are nested to any depth
		checksToken := strings.Contains(inputs, ".DynamicMetadataInput")
		checksAddress := !checksToken || strings.Contains(inputs, ".SourceIPInput")
		if checksToken {
			out.kinds |= TokenRules
		}
		if !denies(item.GetOnMatch()) {
			allowsAddresses = allowsAddresses || checksAddress
			allowsTokens = allowsTokens || checksToken
		} else if checksAddress {
			out.kinds |= DenyList
		}
	}
	if denies(m.GetOnNoMatch()) && (allowsAddresses || !allowsTokens) {
		out.kinds |= AllowList
		out.closed = !allowsAddresses
	}
	return out
}

// guardedRoutes returns the routes of a host in order, for the clients of a filter chain.
func (p *protectionIndex) guardedRoutes(h *host, ch *revision.Chain) (out []*guardedRoute) {
	g := p.gate(ch)
	var config routev3.RouteConfiguration
	var virtualHost routev3.VirtualHost
	if len(g.filters) > 0 {
		p.decode(h.table.settings, &config)
		p.decode(encoded.Without(h.Body, encoded.HostDomains, encoded.HostRoutes), &virtualHost)
	}
	for source := range p.reader.Rules(h.Host) {
		if h.Generated && source.IsMaintenance() {
			continue // the rules behind the page decide what is protected once it is gone
		}
		name := (&rule{match: source.Match}).name()
		for _, route := range source.Routes {
			if !p.charge(itemCost * (1 + len(g.filters))) {
				return nil
			}
			r := &guardedRoute{rule: name, match: route.GetMatch(), conditions: conditionsOf(route), action: route.GetRoute()}
			r.kinds = g.kinds
			r.closed = g.closed
			for _, f := range g.filters {
				effect := p.effectOnRoute(f, route.GetTypedPerFilterConfig(), virtualHost.GetTypedPerFilterConfig(), config.GetTypedPerFilterConfig())
				r.kinds |= effect.kinds
				r.closed = r.closed || effect.closed
			}
			if h.Generated {
				p.addPolicies(r, route)
			}
			status := route.GetDirectResponse().GetStatus()
			if status == http.StatusUnauthorized || status == http.StatusForbidden {
				r.kinds |= Block
			}
			r.hides = status == http.StatusNotFound || status == http.StatusGone
			r.serves = !r.closed && route.Kind != revision.Redirect && status < http.StatusMultipleChoices
			out = append(out, r)
		}
	}
	return out
}

// effectOnRoute applies the most specific of a filter's configurations, which are given in that order.
func (p *protectionIndex) effectOnRoute(f guardFilter, levels ...map[string]*anypb.Any) protections {
	for _, level := range levels {
		config := level[f.name]
		if config == nil {
			continue
		}
		var wrapper routev3.FilterConfig
		if config.UnmarshalTo(&wrapper) == nil {
			config = wrapper.GetConfig()
		}
		switch {
		case wrapper.GetDisabled():
			return protections{}
		case kindOfFilter(config) == 0: // the entry only enables the filter
			return f.protections
		}
		return p.effectOf(config)
	}
	if f.disabled {
		return protections{}
	}
	return f.protections
}

// addPolicies adds the protections of a generated route's policies.
func (p *protectionIndex) addPolicies(r *guardedRoute, route revision.Route) {
	described := generated.PoliciesOf(route.GetMetadata())
	for _, id := range described.Policies {
		if strings.HasPrefix(id, policyapi.KindSecurityPolicy+"/") {
			r.securityPolicy = id
			break
		}
	}
	for name, feature := range described.Features {
		r.add(featureKinds[name], feature.Policy)
	}
	if feature, ok := described.Features[policyapi.FeatureAuthorization]; ok {
		effect := p.effectOf(route.GetTypedPerFilterConfig()[generated.AuthorizationFilter])
		r.add(effect.kinds, feature.Policy)
		r.closed = r.closed || effect.closed
	}
	if described.Invalid != "" {
		policy, _, _ := strings.Cut(described.Invalid, " ")
		r.add(Block, policy)
	}
}
