package preflight

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	extauthzv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"

	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/revision"
	"github.com/org/envoy-control-plane/internal/revision/impact"
)

// maxBackends is the number of weighted backends in a rule that is probed. A rule with more is skipped.
const maxBackends = 16

// rule is a rule of one host. A nil rule has no backends.
type rule struct {
	*revision.Rule

	id     probe.Rule
	host   *host
	config *config
}

// ruleKey is equal for the copies of a rule on a site's listeners.
type ruleKey struct {
	probe.Rule

	backends string
}

func (r *rule) key() ruleKey { return ruleKey{r.id, fmt.Sprint(r.Backends)} }

// rules decodes the rules of a host.
func (c *config) rules(h *host) []*rule {
	if h.byID != nil {
		return h.rules
	}
	h.byID = map[probe.Rule]*rule{}
	h.headers = c.sharedHeaders(h)
	for source := range c.reader.Rules(h.Host) {
		id := probe.Rule{Site: h.site, Rule: impact.RuleName(source.Match)}
		r := &rule{Rule: source, id: id, host: h, config: c}
		h.rules = append(h.rules, r)
		h.inMaintenance = h.inMaintenance || h.Generated && source.StartsMaintenance()
		h.byID[id] = cmp.Or(h.byID[id], r)
	}
	return h.rules
}

// sharedHeaders returns the changes that a host and its table make to the headers of all requests.
func (c *config) sharedHeaders(h *host) *routev3.Route {
	var host routev3.VirtualHost
	var table routev3.RouteConfiguration
	c.decode(encoded.Without(h.Body, encoded.HostRoutes, encoded.HostDomains), &host)
	c.decode(h.tableSettings, &table)
	return &routev3.Route{
		RequestHeadersToAdd:    slices.Concat(generated.WithoutRetryHeader(host.GetRequestHeadersToAdd()), table.GetRequestHeadersToAdd()),
		RequestHeadersToRemove: slices.Concat(host.GetRequestHeadersToRemove(), table.GetRequestHeadersToRemove()),
	}
}

// forwards reports whether the rule has backends, and few enough to be probed.
func (r *rule) forwards() bool { return r.Kind == revision.Forward && len(r.Backends) <= maxBackends }

// predecessor returns the rule that forwarded the requests of a rule from the other side, or nil.
func (c *config) predecessor(r *rule) *rule {
	for _, h := range c.versionsOf(r.host) {
		rules := c.rules(h)
		if h.inMaintenance && !r.host.inMaintenance {
			return nil // the backends have had no requests, and may have been changed or stopped
		}
		old := h.byID[r.id]
		if old == nil && c.charge(len(rules)) == nil {
			old = firstServing(rules, r.examplePath())
		}
		// A redirect to HTTPS is not the predecessor: the rule that it leads to is.
		if old != nil && old.forwards() {
			return old
		}
	}
	return nil
}

// firstServing returns the rule that gets a request for a path without special headers, or nil.
func firstServing(rules []*rule, path string) *rule {
	for _, r := range rules {
		if r.isUnconditional() && r.serves(path) {
			return r
		}
	}
	return nil
}

func (r *rule) isUnconditional() bool {
	return len(r.Match.GetHeaders()) == 0 && len(r.Match.GetQueryParameters()) == 0
}

func (r *rule) prefix() string { return cmp.Or(r.Match.GetPrefix(), r.Match.GetPathSeparatedPrefix()) }

// examplePath returns the rule's literal path or prefix, or else the root.
func (r *rule) examplePath() string { return cmp.Or(r.prefix(), r.Match.GetPath(), "/") }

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
		return r.config.hasAccessFilter(r.host.table.Entrance.Chains[0])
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

// hasAccessFilter reports whether one of a raw chain's HTTP filters seems to be a login or an address rule.
func (c *config) hasAccessFilter(chain *revision.Chain) bool {
	found, known := c.accessFilters[chain]
	if !known {
		for filter := range encoded.Values(chain.Manager, encoded.ManagerFilters) {
			found = found || bytes.Contains(filter, []byte("auth")) || bytes.Contains(filter, []byte(".rbac."))
		}
		c.accessFilters[chain] = found
	}
	return found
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
func (r *rule) hostHeader() string {
	if r.host.PortSite() != "" {
		return "localhost" // development servers refuse most other names
	}
	return strings.ReplaceAll(r.id.Site, "*", "probe")
}

// probeRoute returns the parts of a route that a probe uses for one of its clusters. They share
// their content with the original.
func (r *rule) probeRoute(source *routev3.Route, item *routev3.WeightedCluster_ClusterWeight, path string) *routev3.Route {
	original := source.GetRoute()
	action := &routev3.RouteAction{
		HostRewriteSpecifier: original.GetHostRewriteSpecifier(),
		AppendXForwardedHost: original.GetAppendXForwardedHost(),
		Timeout:              original.GetTimeout(),
	}
	if name := item.GetHostRewriteLiteral(); name != "" {
		action.HostRewriteSpecifier = &routev3.RouteAction_HostRewriteLiteral{HostRewriteLiteral: name}
	}
	route := &routev3.Route{Match: everyPath(), Action: &routev3.Route_Route{Route: action}}
	if matches(source.GetMatch(), path) {
		route.Match = source.GetMatch()
		action.PrefixRewrite = original.GetPrefixRewrite()
		action.RegexRewrite = original.GetRegexRewrite()
		action.PathRewritePolicy = original.GetPathRewritePolicy()
		action.PathRewrite = original.GetPathRewrite()
	}
	route.RequestHeadersToAdd = slices.Concat(r.schemeHeader(), item.GetRequestHeadersToAdd(), source.GetRequestHeadersToAdd())
	route.RequestHeadersToAdd = generated.WithoutRetryHeader(route.RequestHeadersToAdd) // a probe has its own retries
	route.RequestHeadersToRemove = slices.Concat(item.GetRequestHeadersToRemove(), source.GetRequestHeadersToRemove())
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
	return &backend{cluster: target, host: authority, path: "/", route: plainRoute()}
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
