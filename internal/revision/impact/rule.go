package impact

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/encoded"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
	"github.com/org/envoy-control-plane/internal/revision"
)

// rule is a [revision.Rule], reduced to what is compared.
type rule struct {
	Route

	match    *routev3.RouteMatch
	position int
	backends []revision.Backend
	policies []string
	// allowLists has the RBAC configurations of the routes, still encoded.
	allowLists []*anypb.Any
	// outcomes describes each backend, redirect or response.
	outcomes []string
	// These have the settings of each route, of each action that forwards, of each cluster, and of each
	// cluster's verification of its servers.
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
	hidden := false
	for source := range x.reader.Rules(h.Host) {
		if !x.charge(itemCost) {
			break
		}
		startsMaintenance := h.Generated && source.StartsMaintenance()
		r := x.newRule(h, source)
		r.Hidden = hidden
		hidden = hidden || startsMaintenance
		r.position = len(out.rules.items)
		out.rules.add(encode(r.match), r)
	}
	out.pathChecks = string(h.PathChecks())

	settings := &routev3.VirtualHost{}
	x.decode(encoded.Without(h.Body, encoded.HostName, encoded.HostDomains, encoded.HostRoutes), settings)
	out.traits = x.filterTraits(h, settings.TypedPerFilterConfig, "")
	settings.TypedPerFilterConfig = nil
	if h.Generated { // these follow from the rules
		settings.RetryPolicy = nil
		settings.RequestHeadersToAdd = generated.WithoutRetryHeader(settings.RequestHeadersToAdd)
		settings.RequestBodyBufferLimit = nil
	}
	out.traits.addFields(settings)
	return out
}

func (x *index) filterTraits(h *host, configs map[string]*anypb.Any, policy string) traits {
	t := traits{}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		if name == generated.StripHeadersFilter && hasOnlyAddressRules(configs) {
			continue // it follows from them, and is no login
		}
		optional := x.decodeChain(h.chain(), h.listener.Generated).optional[name]
		t.addFilter(name, configs[name].GetTypeUrl(), x.digest(name+encode(configs[name])+optional+x.extension(name, policy)))
	}
	return t
}

// hasOnlyAddressRules reports whether some filters check the client's address, but no credentials.
func hasOnlyAddressRules(configs map[string]*anypb.Any) bool {
	has := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return configs[name] != nil })
	}
	return has(generated.AuthorizationFilter, generated.ClientLimitFilter, generated.RateLimitFilter) &&
		!has(generated.ExtAuthFilter, generated.OIDCFilter, generated.SelectorFilter)
}

// newRule consumes a rule.
func (x *index) newRule(h *host, source *revision.Rule) *rule {
	r := &rule{match: source.Match, backends: source.Backends, policies: source.Policies}
	r.Fixed = source.Kind == revision.FixedResponse || source.Kind == revision.Redirect
	r.Logs = []string{source.LogName}
	if source.StatName != "" {
		r.Stats = []string{source.StatName}
	}
	for _, route := range source.Routes {
		x.addRoute(h, r, route)
	}
	r.outcomes = slices.Compact(r.outcomes)
	return r
}

// addRoute clears each field of a route that it has handled. The remaining ones become traits, so that no
// field goes unnoticed.
func (x *index) addRoute(h *host, r *rule, route revision.Route) {
	credentials := route.GetMetadata().GetFilterMetadata()[policyapi.MetadataNamespace].GetFields()["credentials"]
	t := x.filterTraits(h, route.TypedPerFilterConfig, credentials.GetStringValue())
	for _, config := range route.TypedPerFilterConfig {
		if kindOfFilter(config) == AllowList {
			r.allowLists = append(r.allowLists, config)
		}
	}
	route.TypedPerFilterConfig = nil
	if h.Generated {
		t[trait{Backend, "weights"}] = encode(route.Share)
		t[trait{Protection, "invalid policy"}] = route.InvalidPolicy
		r.fragile = r.fragile || route.Share != nil
		route.Metadata = nil
		route.RequestHeadersToAdd = generated.WithoutRetryHeader(route.RequestHeadersToAdd)
		t[trait{Rewrite, "proxy headers"}] = takeProxyHeaders(route.Route)
	}
	switch status := route.GetDirectResponse().GetStatus(); route.Kind {
	case revision.Forward:
		x.addAction(r, route.GetRoute())
		route.Action = nil
	case revision.Invalid:
		r.outcomes = append(r.outcomes, fmt.Sprintf("error %d (invalid backend, filter or policy)", status))
		r.fragile = true
		route.Action = nil
	case revision.FixedResponse:
		r.outcomes = append(r.outcomes, fmt.Sprint("fixed response ", status))
	case revision.Redirect:
		r.outcomes = append(r.outcomes, "redirect")
	case revision.Filtered:
		r.outcomes = append(r.outcomes, "a filter")
	}
	// The rule has these.
	route.Name = ""
	route.Match = nil
	route.StatPrefix = ""
	r.routes = append(r.routes, t.addFields(route.Route))
}

// takeProxyHeaders removes X-Real-IP and X-Forwarded-Host from the headers that a site's route adds, and returns
// their names. They say nothing that a backend could not get otherwise, so their change may be rolled back.
func takeProxyHeaders(route *routev3.Route) (taken string) {
	route.RequestHeadersToAdd = slices.DeleteFunc(slices.Clone(route.RequestHeadersToAdd), func(h *corev3.HeaderValueOption) bool {
		isProxyHeader := generated.IsProxyHeader(h.GetHeader())
		if isProxyHeader {
			taken += h.GetHeader().GetKey()
		}
		return isProxyHeader
	})
	return taken
}

// addAction is like addRoute, for an action that forwards.
func (x *index) addAction(r *rule, a *routev3.RouteAction) {
	t := traits{}
	addCluster := func(name, weight string) {
		c := x.cluster(name)
		x.charge(len(x.body(fsm.TypeCluster, name)) / revision.ScanRatio) // each rule compares it
		r.outcomes = append(r.outcomes, c.label+weight)
		r.clusters = append(r.clusters, c.traits...)
		r.trust = append(r.trust, c.trust...)
	}
	switch weighted := a.GetWeightedClusters(); {
	case a.GetCluster() != "":
		addCluster(a.GetCluster(), "")
		a.ClusterSpecifier = nil
	case weighted != nil:
		if weighted.GetUseHashPolicy().GetValue() {
			weighted.RandomValueSpecifier = nil
			t[trait{Balancing, "choice among weighted backends"}] = "by hash"
		}
		if weighted.RuntimeKeyPrefix == policyapi.SplitMark {
			weighted.RuntimeKeyPrefix = ""
			r.SmallestShare = smallestShare(weighted)
		}
		onlyWeights := len(encoded.Without(encoded.Marshal(weighted), encoded.WeightedItems)) == 0
		for _, w := range weighted.Clusters {
			addCluster(w.Name, fmt.Sprintf(" (weight %d)", w.Weight.GetValue()))
			w.Name = ""
			w.Weight = nil
			onlyWeights = onlyWeights && proto.Size(w) == 0
		}
		if onlyWeights {
			a.ClusterSpecifier = nil
		} else {
			r.fragile = true
		}
	default:
		r.outcomes = append(r.outcomes, "a cluster that the request selects")
	}
	if retry := a.RetryPolicy; retry != nil {
		t[fieldTrait("timeout")] = encode(retry.PerTryTimeout)
		retry.PerTryTimeout = nil
	}
	r.actions = append(r.actions, t.addFields(a))
}

// smallestShare returns 0 if one cluster gets all requests.
func smallestShare(weighted *routev3.WeightedCluster) float64 {
	var smallest, total float64
	for _, c := range weighted.GetClusters() {
		if weight := float64(c.GetWeight().GetValue()); weight > 0 {
			smallest = min(cmp.Or(smallest, weight), weight)
			total += weight
		}
	}
	if smallest == total {
		return 0
	}
	return smallest / total
}

// compareRules adds the differences between two versions of a rule.
func (d differences) compareRules(old, now *rule) {
	switch maintenance := (trait{Other, "maintenance"}); {
	case now.Hidden && !old.Hidden:
		d[maintenance] = "maintenance starts"
	case old.Hidden && !now.Hidden:
		d[maintenance] = "maintenance ends"
	}
	d.compareLists(old.routes, now.routes)
	d.nameAddresses(old, now)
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
