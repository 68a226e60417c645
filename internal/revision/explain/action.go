package explain

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	rewritev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/path/rewrite/uri_template/v3"
	matcherv3 "github.com/envoyproxy/go-control-plane/envoy/type/matcher/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// act does the work of the router filter.
func (x *exchange) act() error {
	switch action := x.route.GetAction().(type) {
	case *routev3.Route_Route:
		return x.forwardHTTP(action.Route)
	case *routev3.Route_Redirect:
		if action.Redirect == nil {
			x.redirect(http.StatusMovedPermanently, "https://"+x.headers[":authority"]+x.headers[":path"], "the virtual host requires TLS")
			return nil
		}
		return x.redirectByRoute(action.Redirect)
	case *routev3.Route_DirectResponse:
		x.respond(int(action.DirectResponse.GetStatus()), "%s", x.whyDirect(action.DirectResponse))
		return understood(action.DirectResponse)
	}
	x.out.Status = http.StatusNotFound
	if x.host.hasRoutes() {
		x.conclude(wire.ExplainNoRoute, "no route of the virtual host matches")
		return nil
	}
	name, err := x.hostName()
	if x.host.VirtualHost == nil {
		x.conclude(wire.ExplainNoRoute, "no virtual host matches %s%s", name, domainAdvice(x.hosts(x.config), name))
		return err
	}
	// A Gateway listener always has a virtual host for its own hostname, where mistyped names end up.
	var served []string
	for host := range x.hosts(x.config) {
		if host.hasRoutes() && !strings.HasPrefix(host.GetName(), fsm.GeneratedPrefix) {
			served = append(served, host.GetDomains()...)
		}
	}
	advice := ""
	if slices.Sort(served); served != nil {
		advice = "; the listener has routes for " + list(served)
	}
	x.conclude(wire.ExplainNoRoute, "there are no routes for %s%s", name, advice)
	return err
}

// whyDirect returns the reason for a direct response.
func (x *exchange) whyDirect(response *routev3.DirectResponseAction) string {
	switch status, invalid := response.GetStatus(), generated.PoliciesOf(x.route.GetMetadata()).Invalid; {
	case invalid != "":
		return invalid
	case x.out.Document != "" && isRuleFailure(response):
		return `the rule has no valid backend, or an invalid filter; "ecpctl get documents" shows its conditions`
	case x.route.GetName() == generated.AmbiguousPathRoute:
		return "the host has filters on only some paths, or an authorization server, and a server could take this path for another"
	case status == http.StatusMisdirectedRequest && x.req.isTLS() && x.out.Document == "":
		return "the host is not served on a connection for this TLS server name"
	}
	return "the route has a direct response"
}

func isRuleFailure(response *routev3.DirectResponseAction) bool {
	return generated.IsRuleFailure(response.GetStatus(), response.GetBody() != nil)
}

// domainAdvice completes the message for a host that no virtual host matches.
func domainAdvice(hosts iter.Seq[virtualHost], name string) string {
	if bare, port := splitPort(name); port != "" && selectHost(hosts, bare).VirtualHost != nil {
		return fmt.Sprintf("; %s would match, but the port is part of the host unless the listener sets strip_any_host_port", bare)
	}
	var domains []string
	for host := range hosts {
		domains = append(domains, host.GetDomains()...)
	}
	if len(domains) == 0 {
		return "; the listener has none"
	}
	slices.Sort(domains)
	return "; the listener serves " + list(domains)
}

func (x *exchange) forwardHTTP(action *routev3.RouteAction) error {
	if err := understood(action, action.GetWeightedClusters()); err != nil {
		return err
	}
	backends, err := x.backendsOf(action)
	if err != nil {
		return err
	}
	notFound := map[routev3.RouteAction_ClusterNotFoundResponseCode]int{
		routev3.RouteAction_SERVICE_UNAVAILABLE:   http.StatusServiceUnavailable,
		routev3.RouteAction_NOT_FOUND:             http.StatusNotFound,
		routev3.RouteAction_INTERNAL_SERVER_ERROR: http.StatusInternalServerError,
	}[action.GetClusterNotFoundResponseCode()]
	if header := action.GetClusterHeader(); header != "" && backends[0].Cluster == "" {
		x.respond(notFound, "header %s selects the cluster, but is missing", header)
		return nil
	}
	if policy := action.GetPathRewritePolicy(); policy != nil {
		x.out.Path, err = x.rewriteByTemplate(policy.GetTypedConfig())
	} else {
		x.out.Path, err = x.rewrite(action.GetPrefixRewrite(), action.GetRegexRewrite())
	}
	if err != nil {
		return err
	}
	if host := action.GetHostRewriteLiteral(); host != "" {
		x.note("the backend receives the host %s", host)
	}
	return x.forward(backends, fmt.Sprint("responds with ", notFound), "responds with 503")
}

func (x *exchange) backendsOf(action *routev3.RouteAction) (backends []wire.ExplainedBackend, err error) {
	weighted := action.GetWeightedClusters()
	if weighted == nil {
		name, err := x.clusterName(action.GetCluster(), action.GetClusterHeader())
		return only(name), err
	}
	if name := weighted.GetHeaderName(); name != "" {
		if _, present, err := x.header(name); present || err != nil {
			return nil, fmt.Errorf("explain cannot evaluate the choice of a weighted cluster by header %s", name)
		}
	}
	for _, c := range weighted.GetClusters() {
		name, err := x.clusterName(c.GetName(), c.GetClusterHeader())
		if err := cmp.Or(err, understood(c)); err != nil {
			return nil, err
		}
		if name == "" {
			return nil, fmt.Errorf("header %s selects one of the weighted clusters, but is missing", c.GetClusterHeader())
		}
		if prefix := weighted.GetRuntimeKeyPrefix(); prefix != "" {
			if err := x.checkRuntimeKey(prefix + "." + c.GetName()); err != nil {
				return nil, err
			}
		}
		backends = append(backends, wire.ExplainedBackend{Cluster: name, Weight: c.GetWeight().GetValue()})
	}
	return backends, nil
}

func (x *exchange) clusterName(name, header string) (string, error) {
	if header == "" {
		return name, nil
	}
	name, _, err := x.header(header)
	return name, err
}

// rewrite returns the path and query after a prefix or regex rewrite, if there is one.
func (x *exchange) rewrite(prefix string, regex *matcherv3.RegexMatchAndSubstitute) (string, error) {
	path, query := splitQuery(x.headers[":path"])
	var err error
	switch match := x.route.GetMatch(); {
	case prefix != "" && match.GetPathMatchPolicy() != nil:
		return "", errors.New("explain cannot evaluate prefix_rewrite with a path_match_policy")
	case prefix != "" && match.GetSafeRegex() != nil:
		path = prefix
	case prefix != "":
		path = prefix + path[len(match.GetPrefix()+match.GetPath()+match.GetPathSeparatedPrefix()):] // only one is set
	case regex != nil:
		path, err = x.replaceAll(regex, path)
	}
	if err == nil && path == "" {
		err = errors.New("the handling of a path that is rewritten to nothing depends on the version of Envoy")
	}
	return path + query, err
}

// rewriteByTemplate returns the path and query after substituting the variables of a URI template.
func (x *exchange) rewriteByTemplate(config *anypb.Any) (string, error) {
	var rewrite rewritev3.UriTemplateRewriteConfig
	pattern, err := templatePattern(x.route.GetMatch().GetPathMatchPolicy().GetTypedConfig())
	if err := cmp.Or(unpack(config, &rewrite), err); err != nil {
		return "", err
	}
	path, query := splitQuery(x.headers[":path"])
	re, err := x.compile("^"+pattern+"$", path)
	if err != nil {
		return "", err
	}
	template := strings.ReplaceAll(rewrite.GetPathTemplateRewrite(), "$", "$$")
	path, err = expand(re, templateVariable.ReplaceAllString(template, "$$$0"), path)
	return path + query, err
}

func (x *exchange) redirectByRoute(action *routev3.RedirectAction) error {
	target, err := x.rewrite(action.GetPrefixRewrite(), action.GetRegexRewrite())
	if err := cmp.Or(understood(action), err); err != nil {
		return err
	}
	path, query := splitQuery(target)
	if action.GetStripQuery() {
		query = ""
	}
	if path = cmp.Or(action.GetPathRedirect(), path); !strings.Contains(path, "?") {
		path += query
	}
	forwarded := x.headers["x-forwarded-proto"]
	scheme := action.GetSchemeRedirect()
	if action.GetHttpsRedirect() {
		scheme = "https"
	} else if scheme == "" {
		if scheme, _, err = x.header(":scheme"); err != nil {
			return err
		}
	}
	host, port := splitPort(x.headers[":authority"])
	if action.GetHostRedirect() != "" {
		host, port = action.GetHostRedirect(), ""
	}
	switch {
	case action.GetPortRedirect() != 0:
		port = fmt.Sprint(":", action.GetPortRedirect())
	case scheme != forwarded && (forwarded+port == "http:80" || forwarded+port == "https:443"):
		port = ""
	}
	x.redirect(redirectStatus(action), scheme+"://"+host+port+"/"+strings.TrimPrefix(path, "/"), "the route redirects")
	return nil
}

func redirectStatus(action *routev3.RedirectAction) int {
	return map[routev3.RedirectAction_RedirectResponseCode]int{
		routev3.RedirectAction_MOVED_PERMANENTLY:  http.StatusMovedPermanently,
		routev3.RedirectAction_FOUND:              http.StatusFound,
		routev3.RedirectAction_SEE_OTHER:          http.StatusSeeOther,
		routev3.RedirectAction_TEMPORARY_REDIRECT: http.StatusTemporaryRedirect,
		routev3.RedirectAction_PERMANENT_REDIRECT: http.StatusPermanentRedirect,
	}[action.GetResponseCode()]
}
