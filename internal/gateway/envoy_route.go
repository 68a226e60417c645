package gateway

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	previoushostsv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/host/previous_hosts/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/wrapperspb"
	"k8s.io/utils/ptr"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

const (
	// connectionFailures are safe to retry for any method, because the backend has seen no request.
	connectionFailures = "connect-failure,refused-stream"
	defaultRetries     = 2
	// hostSelections is how often a retry selects a host before it accepts one that has failed.
	hostSelections = 5
	// retryBufferBytes is the largest request body that can be sent again. Envoy's default is the
	// size of the connection buffer, so most uploads would fail while a host refuses connections.
	retryBufferBytes = 1 << 20
	// grpcIdleTimeout lets watches and subscriptions be quiet. A GRPCRoute has no field for timeouts.
	grpcIdleTimeout = time.Hour
)

// compiledMatch has the Envoy routes for one match of a rule. They all have the name ID/RULE/MATCH.
type compiledMatch struct {
	rank  rank
	match *routev3.RouteMatch
	// routes is an encoded VirtualHost that has only the routes.
	routes []byte
	// protection is that of the rule with its policies.
	protection *protection
	// anyPath means that the match is for the prefix "/". ignoresParameters means that its path is a
	// regular expression without a semicolon.
	anyPath, ignoresParameters bool
	// upgradePolicy is the result of [routePolicies.otherUpgrades].
	upgradePolicy string
	// ingressUpgrades is set if the routes allow [ingressUpgrades].
	ingressUpgrades *versionSplit
	// defaultRetry means that a route needs the virtual host's retry policy.
	defaultRetry bool
	// name is that of the routes, and retriesReads the result of [route.retriesReads].
	name         string
	retriesReads bool
	// buffers means that retries, mirrors, policies or raw filters may need the whole body of a request.
	buffers bool
}

// branch is what happens to a share of a rule's requests.
type branch struct {
	filters  *filters
	policies *routePolicies
	// shares is empty if the requests are redirected, or must fail.
	shares []share
	// mirrors has the cluster of each of the filters' mirrors, or "" if it is invalid.
	mirrors []string
	// failover means that a retry could reach another host. Without it, the default retry policy is
	// omitted, which halves the size of a simple virtual host.
	failover bool
	// from is the share of the branches before this one, in millionths, and upTo includes this one.
	from, upTo uint32
}

const million = 1_000_000

// variant is what the Envoy routes for a document depend on in a virtual host.
type variant struct {
	// hostname is the host of all requests, if there is only one and a redirect needs it.
	hostname string
	// respell adds [generator.otherSpellings] to the paths of rules with filters.
	respell bool
}

// compileRoute returns the matches of an HTTPRoute or GRPCRoute.
func (g *generator) compileRoute(t *routeTable, l *listener, r *route, v variant) []compiledMatch {
	if !r.dropsPort || strings.HasPrefix(v.hostname, "*") {
		v.hostname = ""
	}
	if r.table != t || r.inherited != l.listenerPolicies {
		t.uses.documents = append(t.uses.documents, r.id)
		r.branches = make([][]branch, len(r.rules))
		for i, x := range r.rules {
			r.branches[i] = g.branches(t, l, x, g.compilePolicies(t, policiesOf(l, r, i)))
		}
	} else if r.variant == v {
		return r.matches
	}
	r.table, r.inherited, r.variant = t, l.listenerPolicies, v
	r.matches = g.cache.routes.lookUp(r, l, func() []compiledMatch { return g.encodeRoute(l, r) })
	return r.matches
}

// encodeRoute has no side effects except errors, and its result depends only on what [routeCache] compares.
func (g *generator) encodeRoute(l *listener, r *route) (out []compiledMatch) {
	pending := 0
	for i, x := range r.rules {
		for j, m := range x.matches {
			if m == nil || g.exceeds(pending) { // the caller's charge then fails
				continue
			}
			c := compiledMatch{
				rank: r.precedence(m), match: m.envoy, protection: x.protection().with(r.branches[i][0].policies),
				anyPath:           m.envoy.GetPrefix() == "/",
				ignoresParameters: m.rank[0] == rankRegex && !strings.Contains(m.envoy.GetSafeRegex().GetRegex(), ";"),
			}
			matches := []*routev3.RouteMatch{m.envoy}
			switch {
			case m.rank[0] == rankGRPC:
				matches = append(matches, grpcWebPreflight(m.envoy))
			case r.variant.respell && (c.protection.key != "" || c.protection.policies != "") && m.rank[0] != rankRegex && !c.anyPath:
				if m.respelled == nil {
					m.respelled = g.otherSpellings(m.envoy)
				}
				matches = append(matches, m.respelled)
				if c.protection.limited { // each Envoy route has its own counts, so one must get all spellings
					slices.Reverse(matches)
				}
			}
			host := &routev3.VirtualHost{Routes: g.refuseDotSegments(m.envoy, r.branches[i])}
			name, statistics := r.envoyNames(i, j)
			for _, match := range matches {
				for _, br := range r.branches[i] {
					e := &routev3.Route{Name: name, Match: match}
					if l.port.gateway.routeMetrics && br.forwards() {
						e.StatPrefix = statName(statistics)
					}
					host.Routes = append(host.Routes, g.policyRoutes(l, x, br, e)...)
					c.defaultRetry = c.defaultRetry || br.failover && x.retry == nil
					c.buffers = c.buffers || br.failover || x.retry != nil || len(br.mirrors)+len(br.filters.raw) > 0 ||
						br.policies != nil && len(br.policies.settings) > 0
				}
			}
			if r.branches[i][0].policies != nil && !g.fits(proto.Size(host)) { // each route repeats them
				return nil
			}
			c.routes = g.marshal(host)
			c.name = name
			c.retriesReads = r.retriesReads(host.Routes)
			c.upgradePolicy = r.branches[i][0].policies.otherUpgrades()
			if r.hasIngressUpgrades(l) && !r.branches[i][0].policies.listsUpgrades() {
				c.ingressUpgrades = &versionSplit{}
			}
			out, pending = append(out, c), pending+len(c.routes)
		}
	}
	return out
}

// envoyNames returns the name of the Envoy routes for a match of a rule, and that of their statistics.
func (r *route) envoyNames(rule, match int) (name, statistics string) {
	if r.expanded != nil {
		name = r.id + "/" + pathNumbers(r.expanded.rules[rule].Field)
		return name, name
	}
	statistics = r.id + "/" + strconv.Itoa(rule)
	return statistics + "/" + strconv.Itoa(match), statistics
}

// branches splits the requests of a rule. Usually one Envoy route with weighted clusters suffices.
// If a backend is invalid or has its own filters, each backend gets a route that matches a fraction of
// the requests. Envoy draws one random number per request, so the fractions are cumulative.
func (g *generator) branches(t *routeTable, l *listener, x *rule, rp *routePolicies) []branch {
	if x.invalid != nil {
		return []branch{{filters: &filters{}, policies: rp, upTo: million}}
	}
	whole, split, total := branch{filters: &x.filters, policies: rp, upTo: million}, false, uint64(0)
	clusters := make([]string, len(x.backends))
	whole.shares = make([]share, 0, len(x.backends))
	for i, w := range x.backends {
		if rp.usesStandby(x) {
			clusters[i] = g.clusterWithStandby(w.backend, x.standby, l, t.uses, rp)
			whole.failover = true
		} else {
			clusters[i] = g.cluster(w.backend, l, t.uses, rp)
		}
		whole.shares, whole.failover = addShare(whole.shares, clusters[i], w.weight), whole.failover || w.backend.mayHaveSeveralHosts()
		split, total = split || clusters[i] == "" || w.filters != nil, total+uint64(w.weight)
	}
	if !split {
		return []branch{g.resolveFilters(t, l, whole)}
	}
	var out []branch
	var sum uint64
	for i, w := range x.backends {
		br := branch{filters: cmp.Or(w.filters, &x.filters), policies: rp, from: uint32(sum * million / total)}
		sum += uint64(w.weight)
		br.upTo = uint32(sum * million / total)
		if clusters[i] != "" {
			br.shares, br.failover = []share{{clusters[i], w.weight}}, w.backend.mayHaveSeveralHosts()
		}
		out = append(out, g.resolveFilters(t, l, br))
	}
	return out
}

// resolveFilters adds the raw filters of a branch to the table, and generates its mirrors' clusters.
func (g *generator) resolveFilters(t *routeTable, l *listener, br branch) branch {
	for _, name := range br.filters.raw {
		t.rawFilters[name] = true
	}
	t.changesQueries = t.changesQueries || br.filters.extension.needsQueryScript()
	t.largeBodies = t.largeBodies || len(br.filters.extension.body) > defaultResponseBodyBytes
	if br.forwards() {
		for _, m := range br.filters.mirrors {
			br.mirrors = append(br.mirrors, g.cluster(m.backend, l, t.uses, nil))
		}
	}
	return br
}

func (br branch) forwards() bool {
	return len(br.shares) > 0 && !br.filters.blocks()
}

// envoyRoutes completes a route that has only its names and match.
func (g *generator) envoyRoutes(l *listener, x *rule, br branch, e *routev3.Route) []*routev3.Route {
	if br.upTo < million {
		e.Match = proto.CloneOf(e.Match)
		e.Match.RuntimeFraction = millionths(br.upTo)
	}
	f := br.filters
	g.applyFilters(e, f)
	switch {
	case !f.unresolved && f.extension.status != 0:
		f.extension.setResponse(e)
	case f.unresolved || f.redirect == nil && len(br.shares) == 0:
		e.Action = respond(http.StatusInternalServerError)
		if x.route.kind == "GRPCRoute" {
			e.Action = respond(http.StatusServiceUnavailable) // the gRPC status UNAVAILABLE
		}
	case f.redirect != nil:
		routes := redirectRoutes(l, x.route.variant.hostname, e, f.redirect)
		f.extension.setRedirect(routes, f.redirect)
		if x.redirectsWithinSite(f.redirect) {
			e.GetRedirect().PortRedirect = 0
		}
		return routes
	default:
		action := forwardTo(br.shares)
		g.setTimeoutsAndRetries(action, x)
		setRewrite(action, e.Match, f.rewrite)
		f.extension.setRewrite(action)
		setMirrors(action, br)
		markSplit(action, x)
		if x.route.hasIngressUpgrades(l) { // a policy may replace them
			action.UpgradeConfigs = ingressUpgrades()
		}
		e.Action = &routev3.Route_Route{Route: action}
		if x.route.setsProxyHeaders(l) {
			addProxyHeaders(e)
		}
		if x.route.belongsToSite() {
			removeSiteLookalikes(e, f, br.policies)
		}
		if f.cors == nil && br.policies != nil {
			return withPreflight(e, br.policies.cors)
		}
		return withPreflight(e, f.cors)
	}
	return []*routev3.Route{e}
}

func millionths(n uint32) *corev3.RuntimeFractionalPercent {
	return &corev3.RuntimeFractionalPercent{DefaultValue: &typev3.FractionalPercent{Numerator: n, Denominator: typev3.FractionalPercent_MILLION}}
}

func forwardTo(shares []share) *routev3.RouteAction {
	if len(shares) == 1 {
		return &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_Cluster{Cluster: shares[0].cluster}}
	}
	weighted := &routev3.WeightedCluster{}
	for _, s := range shares {
		weighted.Clusters = append(weighted.Clusters, &routev3.WeightedCluster_ClusterWeight{Name: s.cluster, Weight: wrapperspb.UInt32(s.weight)})
	}
	return &routev3.RouteAction{ClusterSpecifier: &routev3.RouteAction_WeightedClusters{WeightedClusters: weighted}}
}

// setTimeoutsAndRetries turns off Envoy's default timeout of 15 s, which would break streaming.
func (g *generator) setTimeoutsAndRetries(action *routev3.RouteAction, x *rule) {
	timeouts := ptr.Deref(x.timeouts, gatewayv1.HTTPRouteTimeouts{})
	total, attempt := duration(timeouts.Request), duration(timeouts.BackendRequest)
	if x.retry == nil && attempt > 0 {
		total = attempt // only connections are retried, so there is one request to the backend
	}
	action.Timeout = durationpb.New(total)
	switch longest := max(total, attempt); { // the idle timeout must not end a request earlier
	case x.route.kind == "GRPCRoute":
		action.IdleTimeout = durationpb.New(grpcIdleTimeout)
	case longest > streamIdleTimeout:
		action.IdleTimeout = durationpb.New(longest)
	case longest == 0 && (timeouts.Request != nil || timeouts.BackendRequest != nil):
		action.IdleTimeout = durationpb.New(0)
	}
	if x.retry == nil {
		return
	}
	on := []string{connectionFailures, "reset"}
	if len(x.retry.Codes) > 0 {
		on = append(on, "retriable-status-codes")
	}
	policy := g.retryPolicy(strings.Join(on, ","), uint32(min(ptr.Deref(x.retry.Attempts, defaultRetries), million)))
	for _, code := range slices.Compact(slices.Sorted(slices.Values(x.retry.Codes))) {
		policy.RetriableStatusCodes = append(policy.RetriableStatusCodes, uint32(code))
	}
	if attempt > 0 {
		policy.PerTryTimeout = durationpb.New(attempt)
	}
	if backoff := duration(x.retry.Backoff); backoff > 0 {
		policy.RetryBackOff = &routev3.RetryPolicy_RetryBackOff{BaseInterval: durationpb.New(backoff)}
	}
	action.RetryPolicy = policy
}

// failoverPolicy returns the default retry policy, which repeats only requests that no backend has seen.
func (g *generator) failoverPolicy() *routev3.RetryPolicy {
	policy := g.retryPolicy(connectionFailures, defaultRetries)
	// Envoy keeps reading an upload while it waits to retry, and answers 507 if the buffer fills up.
	policy.RetryBackOff = &routev3.RetryPolicy_RetryBackOff{BaseInterval: durationpb.New(time.Millisecond)}
	return policy
}

// retryPolicy returns a policy that retries on another host if possible.
func (g *generator) retryPolicy(on string, retries uint32) *routev3.RetryPolicy {
	return &routev3.RetryPolicy{
		RetryOn: on, NumRetries: wrapperspb.UInt32(retries), HostSelectionRetryMaxAttempts: hostSelections,
		RetryHostPredicate: []*routev3.RetryPolicy_RetryHostPredicate{{
			Name:       "previous_hosts",
			ConfigType: &routev3.RetryPolicy_RetryHostPredicate_TypedConfig{TypedConfig: g.pack(&previoushostsv3.PreviousHostsPredicate{})},
		}},
	}
}

// duration returns 0 for nil. The schema allows only a subset of Go's syntax.
func duration(d *gatewayv1.Duration) time.Duration {
	if d == nil {
		return 0
	}
	parsed, _ := time.ParseDuration(string(*d))
	return parsed
}
