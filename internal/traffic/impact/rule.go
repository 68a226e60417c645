package impact

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/gateway/routepolicy"
	"github.com/org/envoy-control-plane/internal/traffic"
)

// rule is a raw route, or the routes that one match of a document generates.
type rule struct {
	Route

	match    *routev3.RouteMatch
	position int
	// outcomes describes each backend, redirect or response.
	outcomes, backends, policies     []string
	routes, actions, clusters, trust []traits
	// fragile means that a change of the backends may be one of access: some backends have their own
	// filters, or the rule fails closed. A missing backend gets the same response as a missing login
	// filter or a revoked ReferenceGrant.
	fragile bool
}

// decodedHost is a virtual host. Its zero value stands for a missing one.
type decodedHost struct {
	traits traits
	rules  keyed[rule]
	// pathChecks has the generated routes that refuse ambiguous paths.
	pathChecks string
}

func (x *index) decodeHost(h *host) (out decodedHost) {
	if h == nil || x.Truncated {
		return out
	}
	v, generated := &routev3.VirtualHost{}, h.listener.generated
	x.decode(without(h.encoded, hostDomains), v)
	for routes := v.Routes; len(routes) > 0 && x.charge(itemCost); {
		n := 1
		for generated && n < len(routes) && routes[n].GetName() == routes[0].GetName() {
			n++
		}
		switch name := routes[0].GetName(); {
		case generated && name == routepolicy.ChallengeRoute:
		case generated && name == routepolicy.AmbiguousPathRoute:
			out.pathChecks += encode(&routev3.VirtualHost{Routes: routes[:n]})
		default:
			r := x.newRule(h, v.GetName(), routes[:n])
			r.position = len(out.rules.items)
			out.rules.add(encode(r.match), r)
		}
		routes = routes[n:]
	}
	out.traits = x.filterTraits(h, v.TypedPerFilterConfig, "")
	v.Name, v.Routes, v.TypedPerFilterConfig = "", nil, nil
	if generated { // these follow from the rules
		v.RetryPolicy, v.RequestBodyBufferLimit = nil, nil
	}
	out.traits.addFields(v)
	return out
}

func (x *index) filterTraits(h *host, configs map[string]*anypb.Any, policy string) traits {
	t := traits{}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		optional := x.decodeChain(h.chain(), h.listener.generated).optional[name]
		t.addFilter(name, configs[name].GetTypeUrl(), x.digest(name+encode(configs[name])+optional+x.extension(name, policy)))
	}
	return t
}

// newRule consumes the routes of a rule.
func (x *index) newRule(h *host, hostName string, routes []*routev3.Route) *rule {
	r, generated := &rule{Route: Route{Logs: []string{routes[0].GetName()}, Fixed: true}}, h.listener.generated
	literal := slices.ContainsFunc(routes, func(e *routev3.Route) bool { return e.GetMatch().GetSafeRegex() == nil })
	for _, e := range routes {
		// A route's twin for old connections, and the other spellings of its path, follow from that route.
		if generated && (routepolicy.IsUnavailable(e.Metadata) || routepolicy.IsUpgradeCopy(e) || literal && e.Match.GetSafeRegex() != nil) {
			continue
		}
		policies := routepolicy.Of(e.Metadata)
		entry := e.Metadata.GetFilterMetadata()[policyapi.MetadataNamespace].GetFields()["credentials"].GetStringValue()
		t := x.filterTraits(h, e.TypedPerFilterConfig, entry)
		if generated && e.Match != nil {
			t[trait{Backend, "weights"}], t[trait{Protection, "invalid policy"}] = encode(e.Match.RuntimeFraction), policies.Invalid
			r.policies, r.fragile = policies.Policies, r.fragile || e.Match.RuntimeFraction != nil
			e.Match.RuntimeFraction, e.Match.FilterState, e.Metadata = nil, nil, nil
		}
		if r.match == nil || len(encode(e.Match)) < len(encode(r.match)) { // routes for special cases add conditions
			r.match = e.Match
		}
		switch response := e.GetDirectResponse(); {
		case e.GetRoute() != nil:
			if e.StatPrefix != "" {
				r.Stats = []string{traffic.RouteName(&wire.RouteMetrics{VirtualHost: strings.Trim(hostName, "."), Route: strings.Trim(e.StatPrefix, ".")})}
			}
			x.addAction(r, e.GetRoute())
			r.Fixed, e.Action = false, nil
		case generated && response.GetStatus() >= http.StatusInternalServerError && response.GetBody() == nil:
			r.outcomes = append(r.outcomes, fmt.Sprintf("error %d (invalid backend, filter or policy)", response.GetStatus()))
			r.Fixed, r.fragile, e.Action = false, true, nil
		case response != nil:
			r.outcomes = append(r.outcomes, fmt.Sprint("fixed response ", response.GetStatus()))
		case e.GetRedirect() != nil:
			r.outcomes = append(r.outcomes, "redirect")
		default:
			r.outcomes, r.Fixed = append(r.outcomes, "a filter"), false
		}
		e.Name, e.Match, e.StatPrefix, e.TypedPerFilterConfig = "", nil, "", nil
		r.routes = append(r.routes, t.addFields(e))
	}
	r.outcomes = slices.Compact(r.outcomes)
	return r
}

func (x *index) addAction(r *rule, a *routev3.RouteAction) {
	t := traits{}
	add := func(name, weight string) {
		c := x.cluster(name)
		x.charge(len(x.body(fsm.TypeCluster, name)) / scanRatio) // each rule compares it
		r.backends, r.outcomes = append(r.backends, name), append(r.outcomes, c.label+weight)
		r.clusters, r.trust = append(r.clusters, c.traits...), append(r.trust, c.trust...)
	}
	switch weighted := a.GetWeightedClusters(); {
	case a.GetCluster() != "":
		add(a.GetCluster(), "")
		a.ClusterSpecifier = nil
	case weighted != nil:
		plain := len(without([]byte(encode(weighted)), weightedItems)) == 0
		for _, w := range weighted.Clusters {
			add(w.Name, fmt.Sprintf(" (weight %d)", w.Weight.GetValue()))
			w.Name, w.Weight = "", nil
			plain = plain && encode(w) == ""
		}
		r.fragile = r.fragile || !plain
		if plain {
			a.ClusterSpecifier = nil
		}
	default:
		r.outcomes = append(r.outcomes, "a cluster that the request selects")
	}
	if retry := a.RetryPolicy; retry != nil {
		t[fieldTrait("timeout")], retry.PerTryTimeout = encode(retry.PerTryTimeout), nil
	}
	r.actions = append(r.actions, t.addFields(a))
}

// compareRules adds the differences between two versions of a rule.
func (d differences) compareRules(old, now *rule) {
	d.compareLists(old.routes, now.routes)
	d.compareLists(old.actions, now.actions)
	d.compareLists(old.clusters, now.clusters)
	d.compareLists(old.trust, now.trust)
	if !slices.Equal(old.outcomes, now.outcomes) && (!old.Fixed || !now.Fixed) {
		d[trait{Backend, "backend"}] = old.outcome() + " -> " + list(now.outcomes, ", ")
	}
}

func (r *rule) outcome() string {
	if r.backends == nil {
		return list(r.outcomes, ", ")
	}
	return "backend " + list(r.outcomes, ", ")
}

// path returns the literal path or prefix, or "".
func (r *rule) path() string {
	return cmp.Or(r.match.GetPrefix(), r.match.GetPathSeparatedPrefix(), r.match.GetPath())
}

// overlaps reports whether a request might match both rules.
func (r *rule) overlaps(other *rule) bool {
	a, b := r.path(), other.path()
	n := min(len(a), len(b))
	return strings.EqualFold(a[:n], b[:n])
}

// name describes the match. A hash stands for the values of headers and parameters, which may be keys.
func (r *rule) name() string {
	words, hidden := []string{cmp.Or(r.path(), "*")}, false
	if r.match.GetPath() != "" {
		words[0] = "exact " + r.path()
	} else if regex := r.match.GetSafeRegex(); regex != nil {
		words[0] = "regex " + regex.GetRegex()
	}
	for _, h := range r.match.GetHeaders() {
		if method := h.GetStringMatch().GetExact(); h.GetName() == ":method" && method != "" && !h.GetInvertMatch() {
			words = append(words, "method "+method)
		} else {
			words, hidden = append(words, "header "+h.GetName()), true
		}
	}
	for _, q := range r.match.GetQueryParameters() {
		words, hidden = append(words, "query "+q.GetName()), true
	}
	if hidden {
		return fmt.Sprintf("%s (%.2x)", list(words, ", "), sha256.Sum256([]byte(encode(r.match))))
	}
	return list(words, ", ")
}

// list joins the first items, and shortens long ones.
func list(items []string, separator string) string {
	const shown, length = 5, 300
	var out []string
	for _, item := range items[:min(len(items), shown)] {
		if len(item) > length {
			item = strings.ToValidUTF8(item[:length], "") + "..."
		}
		out = append(out, item)
	}
	if len(items) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(out, separator), len(items)-shown)
	}
	return strings.Join(out, separator)
}
