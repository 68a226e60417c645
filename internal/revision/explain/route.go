package explain

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/names"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
)

// maxSkipped is the number of skipped routes that an explanation lists. The rest are only counted.
const maxSkipped = 20

// skip is a route that does not match.
type skip struct {
	wire.SkippedRoute
	index       int
	pathMatches bool
}

// selectRoute sets x.host and x.branches, unless none matches. That is no conclusion yet, because a
// filter may still answer the request.
func (x *exchange) selectRoute() error {
	name, err := x.hostName()
	if err != nil {
		return err
	}
	if x.host = selectHost(x.hosts(x.config), name); x.host.VirtualHost == nil {
		return nil
	}
	x.out.VirtualHost = x.host.GetName()
	if x.fleet.Revision.IsGenerated(x.config.GetName()) && !x.fleet.Revision.IsGenerated(x.host.GetName()) {
		x.out.VirtualHost = strings.Join(x.host.GetDomains(), ", ") // the name is spelled for statistics
	}
	x.out.RouteMapIDs = []string{hostID(x.out.Listener, x.entranceKey(), x.host.VirtualHost)}
	if err := understood(x.host.VirtualHost); err != nil {
		return err
	}
	if x.headers["x-forwarded-proto"] != "https" {
		switch x.host.GetRequireTls() {
		case routev3.VirtualHost_ALL:
			// A redirect without settings stands for require_tls.
			x.branches = []branch{{route: &routev3.Route{Action: &routev3.Route_Redirect{}}, percent: 100}}
			return nil
		case routev3.VirtualHost_EXTERNAL_ONLY:
			return errors.New("the virtual host redirects to HTTPS unless the client has an internal address")
		}
	}
	skipped, err := x.matchRoutes()
	x.setSkipped(skipped)
	return err
}

// hostName returns the name that selects the virtual host.
func (x *exchange) hostName() (string, error) {
	name, _, err := x.header(cmp.Or(x.config.GetVhostHeader(), ":authority"))
	if err == nil && name == "" {
		err = fmt.Errorf("header %s selects the virtual host, but is missing", x.config.GetVhostHeader())
	}
	if x.config.GetIgnorePortInHostMatching() {
		name, _ = splitPort(name)
	}
	return lower(name), err
}

// selectHost returns the virtual host that matches a name best, without keeping the others in memory.
func selectHost(hosts iter.Seq[virtualHost], name string) (best virtualHost) {
	top := names.NoMatch
	for host := range hosts {
		for _, domain := range host.GetDomains() {
			rank := names.DomainRank(lower(domain), name)
			if rank == names.ExactMatch {
				return host
			}
			if rank > top {
				top, best = rank, host
			}
		}
	}
	return best
}

// matchRoutes selects the first route that matches, and returns those before it. If that route matches
// only a fraction of the requests, it also selects the routes that share the rest with it. Envoy
// draws one random number per request, so their fractions are cumulative.
func (x *exchange) matchRoutes() (skipped []skip, err error) {
	covered := 0.0
	for i, route := range x.routes(x.host) {
		s := skip{index: i}
		s.Route = routeName(route, i)
		upTo := 0.0
		if s.Reason, s.pathMatches, err = x.mismatch(route.GetMatch()); s.Reason == "" && err == nil {
			upTo, err = x.percent(route.GetMatch().GetRuntimeFraction())
		}
		if err != nil {
			return skipped, fmt.Errorf("route %s: %w", s.Route, err)
		}
		if upTo <= covered {
			s.Reason = cmp.Or(s.Reason, "its runtime_fraction selects no requests")
			skipped = append(skipped, s)
			continue
		}
		if n := len(x.branches); n > 0 && (n >= maxBackends || !sharesRequests(x.branches[n-1].route, route)) {
			break
		}
		x.branches, covered = append(x.branches, branch{route: route, percent: upTo - covered}), upTo
		x.out.Match = describePath(route.GetMatch())
		x.out.RouteMapIDs = append(x.out.RouteMapIDs, routeID(x.out.RouteMapIDs[0], i))
		x.setRoute(s.Route)
		x.describePolicies(generated.PoliciesOf(route.GetMetadata()))
		if err := understood(route); err != nil || covered == 100 {
			return skipped, err
		}
	}
	if covered > 0 {
		return skipped, fmt.Errorf("route %s matches a random %.4g%% of such requests (runtime_fraction)", x.out.Route, covered)
	}
	return skipped, nil
}

func routeName(route *routev3.Route, i int) string {
	if name := route.GetName(); name != "" {
		return name
	}
	return fmt.Sprintf("routes[%d]", i)
}

// IsUnnamed reports whether a route's name only gives its position, because it has none.
func IsUnnamed(route string) bool { return strings.HasPrefix(route, "routes[") }

// sharesRequests reports whether a fractional route and the next matching one are parts of one rule:
// they have the same name, or the first fails some of the requests that the second would forward.
func sharesRequests(route, next *routev3.Route) bool {
	first, second := route.GetMatch().GetRuntimeFraction(), next.GetMatch().GetRuntimeFraction()
	if second != nil && first.GetDefaultValue().GetDenominator() != second.GetDefaultValue().GetDenominator() {
		return false
	}
	if route.GetName() != "" && route.GetName() == next.GetName() {
		return true
	}
	match := proto.CloneOf(route.GetMatch())
	match.RuntimeFraction = nil
	return route.GetDirectResponse().GetStatus() >= 400 && next.GetRoute() != nil && proto.Equal(match, next.GetMatch())
}

// setSkipped lists the most useful skipped routes: a route whose path matches was probably meant to
// match. Routes with the same name count as one.
func (x *exchange) setSkipped(skipped []skip) {
	skipped = slices.DeleteFunc(skipped, func(s skip) bool { return s.Route == x.out.Route })
	skipped = slices.CompactFunc(skipped, func(a, b skip) bool { return a.Route == b.Route })
	if len(skipped) > maxSkipped {
		x.out.MoreSkipped = len(skipped) - maxSkipped
		near := slices.DeleteFunc(slices.Clone(skipped), func(s skip) bool { return !s.pathMatches })
		far := slices.DeleteFunc(skipped, func(s skip) bool { return s.pathMatches })
		skipped = slices.Concat(near, far)[:maxSkipped]
		slices.SortFunc(skipped, func(a, b skip) int { return a.index - b.index })
	}
	for _, s := range skipped {
		x.out.Skipped = append(x.out.Skipped, s.SkippedRoute)
	}
}

// percent returns the share of requests that a fraction selects. A nil fraction selects all.
func (e *evaluation) percent(fraction *corev3.RuntimeFractionalPercent) (float64, error) {
	if fraction == nil {
		return 100, nil
	}
	return percentOf(fraction), e.checkRuntimeKey(fraction.GetRuntimeKey())
}

func percentOf(fraction *corev3.RuntimeFractionalPercent) float64 {
	denominator := map[typev3.FractionalPercent_DenominatorType]float64{
		typev3.FractionalPercent_HUNDRED: 100, typev3.FractionalPercent_TEN_THOUSAND: 1e4, typev3.FractionalPercent_MILLION: 1e6,
	}[fraction.GetDefaultValue().GetDenominator()]
	return math.Min(100, 100*float64(fraction.GetDefaultValue().GetNumerator())/denominator)
}

// checkRuntimeKey returns an error if a runtime layer of the revision may override a value. Keys can
// be nested at any dot, so it searches for their last part.
func (e *evaluation) checkRuntimeKey(key string) error {
	if key == "" {
		return nil
	}
	last := []byte(key[strings.LastIndexByte(key, '.')+1:])
	for res := range e.fleet.Revision.Resources(fsm.TypeRuntime) {
		if err := e.charge(len(res.GetBody())); err != nil {
			return err
		}
		if bytes.Contains(res.GetBody(), last) {
			return fmt.Errorf("runtime layer %s may override %s", res.GetName(), key)
		}
	}
	e.note("this assumes that the proxies' bootstrap and admin interface override no runtime key")
	return nil
}
