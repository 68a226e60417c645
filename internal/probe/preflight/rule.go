package preflight

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/encoded"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// rule is a rule of one host. A nil rule has no backends.
type rule struct {
	*revision.Rule

	id     probe.Rule
	host   *host
	config *config
}

// rules decodes the rules of a host.
func (c *config) rules(h *host) []*rule {
	if h.rules == nil {
		for source := range c.reader.Rules(h.Host) {
			id := probe.Rule{Site: h.site, Rule: impact.RuleName(source.Match)}
			h.rules = append(h.rules, &rule{Rule: source, id: id, host: h, config: c})
		}
	}
	return h.rules
}

func (r *rule) forwards() bool { return r.Kind == revision.Forward }

// predecessor returns the rule that forwarded the requests of a rule from the other side, or nil.
func (c *config) predecessor(r *rule) *rule {
	for _, h := range c.versionsOf(r.host) {
		rules := c.rules(h)
		i := slices.IndexFunc(rules, func(old *rule) bool { return old.id == r.id })
		if i < 0 {
			path := cmp.Or(r.prefix(), r.Match.GetPath(), "/")
			i = slices.IndexFunc(rules, func(old *rule) bool { return old.isUnconditional() && old.serves(path) })
		}
		// A redirect to HTTPS is not the predecessor: the rule that it leads to is.
		if i >= 0 && rules[i].forwards() {
			return rules[i]
		}
	}
	return nil
}

func (r *rule) isUnconditional() bool {
	return len(r.Match.GetHeaders()) == 0 && len(r.Match.GetQueryParameters()) == 0
}

func (r *rule) prefix() string { return cmp.Or(r.Match.GetPrefix(), r.Match.GetPathSeparatedPrefix()) }

// probePath returns the path to request. The probe passes no login, so it never asks for a protected
// path other than the root.
func (r *rule) probePath() string {
	if !strings.HasPrefix(r.prefix(), "/") || r.isProtected() {
		return "/"
	}
	return r.prefix()
}

// isProtected reports whether the rule may have a login or an address rule.
func (r *rule) isProtected() bool {
	if !r.host.Generated {
		manager := r.host.table.Entrance.Chains[0].Manager
		return bytes.Contains(manager, []byte("auth")) || bytes.Contains(manager, []byte(".rbac."))
	}
	for _, route := range r.Routes {
		for name := range route.GetTypedPerFilterConfig() {
			switch name {
			case generated.ExtAuthFilter, generated.OIDCFilter, generated.SelectorFilter, generated.AuthorizationFilter:
				return true
			}
		}
	}
	return false
}

// serves reports whether a path is one of the rule's. It is false for a regular expression.
func (r *rule) serves(path string) bool {
	return slices.ContainsFunc(r.Routes, func(route revision.Route) bool { return matches(route.GetMatch(), path) })
}

// matches compares a path with the literal path of a match.
func matches(match *routev3.RouteMatch, path string) bool {
	normalize := func(text string) string { return text }
	if sensitive := match.GetCaseSensitive(); sensitive != nil && !sensitive.GetValue() {
		normalize = strings.ToLower
	}
	path = normalize(path)
	switch m := match.GetPathSpecifier().(type) {
	case *routev3.RouteMatch_Prefix:
		return strings.HasPrefix(path, normalize(m.Prefix))
	case *routev3.RouteMatch_PathSeparatedPrefix:
		return strings.HasPrefix(path+"/", normalize(m.PathSeparatedPrefix)+"/")
	case *routev3.RouteMatch_Path:
		return path == normalize(m.Path)
	}
	return false
}

// backends returns the backends that get a share of the rule's requests, each with the route for a
// request to a path. It omits those that cannot be probed.
func (r *rule) backends(path string) []*backend {
	if r == nil {
		return nil
	}
	var out []*backend
	seen := map[string]bool{}
	var total float64
	for _, route := range r.forwardingRoutes(path) {
		for _, item := range weightedClusters(route.GetRoute()) {
			weight := float64(item.GetWeight().GetValue())
			if weight == 0 || seen[item.GetName()] {
				continue
			}
			seen[item.GetName()] = true
			total += weight
			if target := r.config.cluster(item.GetName()); target != nil {
				b := &backend{cluster: target, rule: r, host: r.hostHeader(), path: path, share: weight}
				b.route = r.probeRoute(route, item, path)
				out = append(out, b)
			}
		}
	}
	for _, b := range out {
		b.share /= total
	}
	return out
}

// forwardingRoutes returns the rule's routes to backends: those for a path, if it has any.
func (r *rule) forwardingRoutes(path string) []*routev3.Route {
	var routes []*routev3.Route
	servesPath := r.serves(path)
	for _, route := range r.Routes {
		if route.Kind == revision.Forward && (!servesPath || matches(route.GetMatch(), path)) {
			routes = append(routes, route.Route)
		}
	}
	return routes
}

// hostHeader returns a name of the rule's site.
func (r *rule) hostHeader() string { return strings.ReplaceAll(r.id.Site, "*", "probe") }

// probeRoute returns a copy of a route for one of its clusters, with all changes to a request's headers.
func (r *rule) probeRoute(source *routev3.Route, item *routev3.WeightedCluster_ClusterWeight, path string) *routev3.Route {
	route := proto.CloneOf(source)
	action := route.GetRoute()
	if !matches(route.GetMatch(), path) {
		route.Match = everyPath()
		action.PrefixRewrite = ""
		action.RegexRewrite = nil
		action.PathRewritePolicy = nil
		action.PathRewrite = ""
	}
	if name := item.GetHostRewriteLiteral(); name != "" {
		action.HostRewriteSpecifier = &routev3.RouteAction_HostRewriteLiteral{HostRewriteLiteral: name}
	}

	var host routev3.VirtualHost
	var table routev3.RouteConfiguration
	_ = proto.Unmarshal(encoded.Without(r.host.Body, encoded.HostRoutes, encoded.HostDomains), &host) // stored resources are valid
	_ = proto.Unmarshal(r.host.tableSettings, &table)
	route.RequestHeadersToAdd = slices.Concat(r.schemeHeader(),
		item.GetRequestHeadersToAdd(), route.GetRequestHeadersToAdd(), host.GetRequestHeadersToAdd(), table.GetRequestHeadersToAdd())
	route.RequestHeadersToRemove = slices.Concat(
		item.GetRequestHeadersToRemove(), route.GetRequestHeadersToRemove(), host.GetRequestHeadersToRemove(), table.GetRequestHeadersToRemove())
	return route
}

// schemeHeader makes the probe of an HTTPS site look like its visitors' requests. Otherwise, many
// applications would respond with a redirect to HTTPS, whatever the path.
func (r *rule) schemeHeader() []*corev3.HeaderValueOption {
	if !r.host.hasTLS() {
		return nil
	}
	return []*corev3.HeaderValueOption{{
		Header:       &corev3.HeaderValue{Key: "x-forwarded-proto", Value: "https"},
		AppendAction: corev3.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
	}}
}

func everyPath() *routev3.RouteMatch {
	return &routev3.RouteMatch{PathSpecifier: &routev3.RouteMatch_Prefix{Prefix: "/"}}
}

// authServer returns the authorization server that a policy gives the rule. It returns nil if there
// is none, or if requests pass without it.
func (r *rule) authServer() *backend {
	if r == nil || !r.host.Generated {
		return nil
	}
	var config *extauthzv3.ExtAuthz
	for _, route := range r.Routes {
		if filter := route.GetTypedPerFilterConfig()[generated.ExtAuthFilter]; filter != nil && config == nil {
			config = findExtAuthz(filter)
		}
	}
	if config == nil || config.GetFailureModeAllow() {
		return nil
	}
	name := cmp.Or(config.GetHttpService().GetServerUri().GetCluster(), config.GetGrpcService().GetEnvoyGrpc().GetClusterName())
	target := r.config.cluster(name)
	if target == nil {
		return nil
	}
	authority := strings.TrimPrefix(config.GetHttpService().GetServerUri().GetUri(), "http://")
	authority = cmp.Or(authority, config.GetGrpcService().GetEnvoyGrpc().GetAuthority(), r.hostHeader())
	route := &routev3.Route{Match: everyPath(), Action: &routev3.Route_Route{Route: &routev3.RouteAction{}}}
	return &backend{cluster: target, host: authority, path: "/", route: route}
}

// findExtAuthz returns the first ext_authz configuration within a filter's matcher, or nil.
func findExtAuthz(filter proto.Message) (found *extauthzv3.ExtAuthz) {
	_ = protorange.Range(filter.ProtoReflect(), func(values protopath.Values) error { // only Terminate ends it
		last := values.Index(-1)
		if last.Step.Kind() != protopath.AnyExpandStep {
			return nil
		}
		if config, ok := last.Value.Message().Interface().(*extauthzv3.ExtAuthz); ok {
			found = config
			return protorange.Terminate
		}
		return nil
	})
	return found
}
