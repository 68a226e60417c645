package gateway

import (
	"cmp"
	"crypto/sha256"
	"maps"
	"net/http"
	"slices"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	customresponsev3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/custom_response/v3"
	headermutationv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/header_mutation/v3"
	localratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/local_ratelimit/v3"
	rbacfilterv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/rbac/v3"
	hcmv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/structpb"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/gateway/generated"
	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// metadataCredentials is the key in a route's metadata that selects its entry in the credentials filter.
const metadataCredentials = "credentials"

// credentialsFilter returns the name of the filter that checks the passwords, keys and tokens of a table.
func (t *routeTable) credentialsFilter() string { return t.name + generated.CredentialsSuffix }

// policyFilters returns the filters of a chain that can enforce policies. The list must not depend
// on the policies, because changing it drains the chain; digestFilters is the one exception.
func (g *generator) policyFilters(t *routeTable, uses *usage) (filters []*hcmv3.HttpFilter) {
	// Error pages come first, so that they also replace the responses of other filters.
	filters = append(filters, g.disabledFilter(generated.ErrorPagesFilter, &customresponsev3.CustomResponse{}))

	// Preflight requests carry no credentials.
	filters = append(filters, g.corsFilter())

	// A client with the wrong address, or with too many requests, must not get to test a password.
	filters = append(filters, g.disabledFilter(generated.AddressFilter, &rbacfilterv3.RBAC{}),
		g.disabledFilter(generated.ClientLimitFilter, &localratelimitv3.LocalRateLimit{StatPrefix: "gateway"}))

	// Logins that another server checks.
	filters = append(filters, g.disabledFilter(generated.StripHeadersFilter, &headermutationv3.HeaderMutation{}), g.extAuthSlot(), g.oidcSlot(uses))

	// Credentials that Envoy checks.
	filters = append(filters, g.credentialsFilters(t, uses)...)

	// The body limit follows the logins, so that strangers cannot make Envoy buffer.
	filters = append(filters, g.bodyLimitFilters()...)

	// Rules can refer to the claims of a token.
	filters = append(filters, g.disabledFilter(generated.AuthorizationFilter, &rbacfilterv3.RBAC{}))

	// Only admitted requests count towards the other rate limits.
	filters = append(filters, g.digestFilters(t)...)
	filters = append(filters, g.disabledFilter(generated.RateLimitFilter, &localratelimitv3.LocalRateLimit{StatPrefix: "gateway"}))

	filters = append(filters, g.stickyFilter())

	// Raw filters see responses before they are compressed.
	filters = append(filters, g.rawFilters(t, uses)...)

	return append(filters, g.compressionFilters()...)
}

// disabledFilter returns a filter that runs only for the routes that enable it.
func (g *generator) disabledFilter(name string, config proto.Message) *hcmv3.HttpFilter {
	return &hcmv3.HttpFilter{Name: name, Disabled: true, ConfigType: &hcmv3.HttpFilter_TypedConfig{TypedConfig: g.pack(config)}}
}

// discoveredFilter is like disabledFilter, for a filter whose configuration is a resource of its own.
func (g *generator) discoveredFilter(name string, uses *usage, typeURLs ...string) *hcmv3.HttpFilter {
	uses.refer(fsmpb.Reference_EXTENSION, name)
	source := &corev3.ExtensionConfigSource{ConfigSource: ads(), TypeUrls: typeURLs}
	return &hcmv3.HttpFilter{Name: name, Disabled: true, ConfigType: &hcmv3.HttpFilter_ConfigDiscovery{ConfigDiscovery: source}}
}

// routePolicies is a [policySet] as the routes of one table enforce it. It is nil for an empty set.
type routePolicies struct {
	set policySet
	// settings is empty if an access policy is invalid. invalid then has the reason.
	settings []*setting
	invalid  string
	// guarded means that a route must not serve connections that lack the policy filters.
	guarded bool
	cors    *gatewayv1.HTTPCORSFilter
	// clusterSuffix is set if the settings change clusters.
	clusterSuffix string

	// The remaining fields are not set for TCP, TLS and UDP.
	metadata *structpb.Struct
	filters  map[string]*anypb.Any
	// strip names the request headers that the logins set, even if they are skipped.
	strip []string
	// digest is a hash of metadata and filters. With objects, it determines the effect on a route.
	digest  string
	objects *policyObjects
}

// policyObjects identifies the documents of a [policySet] across translations.
type policyObjects [len(policySet{})]metav1.Object

// combine returns the part of a set's effect that does not depend on a table.
func (set policySet) combine() *routePolicies {
	if set == (policySet{}) {
		return nil
	}
	rp := &routePolicies{set: set}
	for _, p := range set {
		if p.inForce() && p.invalid != "" {
			return &routePolicies{set: set, invalid: p.id + " is invalid: " + p.invalid}
		}
		if !p.inForce() {
			continue
		}
		rp.settings = append(rp.settings, p.settings...)
		if slices.ContainsFunc(p.settings, func(s *setting) bool { return s.cluster != nil }) {
			rp.clusterSuffix += "/policy/" + p.namespace + "/" + p.name
		}
	}
	// A preference adds to the retry policy and the metadata that other settings replace.
	if i := slices.IndexFunc(rp.settings, (*setting).prefersNearest); i >= 0 {
		prefer := rp.settings[i]
		rp.settings = append(slices.Delete(rp.settings, i, i+1), prefer)
	}
	return rp
}

// compilePolicies returns the effect of a set on the routes of a table, and adds its needs to the table.
func (g *generator) compilePolicies(t *routeTable, set policySet) *routePolicies {
	if rp := t.policies[set]; rp != nil || set == (policySet{}) || g.err != nil {
		return rp
	}
	rp := set.combine()
	t.policies[set], rp.filters, rp.objects = rp, map[string]*anypb.Any{}, &policyObjects{}
	var ids []*structpb.Value
	for i, p := range set {
		if p.inForce() {
			rp.objects[i], ids, t.uses.documents = p.object, append(ids, structpb.NewStringValue(p.id)), append(t.uses.documents, p.id)
		}
	}
	fields := map[string]*structpb.Value{policyapi.MetadataPolicies: structpb.NewListValue(&structpb.ListValue{Values: ids})}
	features := map[string]*structpb.Value{}
	var strip []string
	if set[skipLoginSlot] != nil {
		rp.settings, strip = withoutLogins(rp.settings)
		rp.guarded = strip != nil
	}
	for _, s := range rp.settings {
		features[s.name] = s.metadata()
		rp.guarded, rp.cors, strip = rp.guarded || s.restricts(), cmp.Or(rp.cors, s.cors), append(strip, s.strip...)
		if filters := s.filtersAmong(rp.settings); filters != nil {
			for name, config := range filters(g, t) {
				if rp.filters[name] = g.enableFilter(); config != nil {
					rp.filters[name] = g.pack(config)
				}
			}
		}
		if t.listener.addressHeader().mustBeReadable(s) {
			rp.filters[generated.UnreadableAddressFilter] = g.enableFilter()
		}
		if s.credentials != nil {
			t.credentials[s.policy.id], fields[metadataCredentials] = s, structpb.NewStringValue(s.policy.id)
			rp.filters[generated.SelectorFilter], rp.filters[t.credentialsFilter()] = g.enableFilter(), g.enableFilter()
		}
	}
	g.handleBrokenSessions(t, rp)
	// Clients must not be able to send the headers that a login sets.
	rp.strip = strip
	if rp.controlsAccess() {
		rp.filters[generated.StripHeadersFilter] = g.pack(stripHeaders(strip))
	}

	if len(features) > 0 {
		fields[policyapi.MetadataFeatures] = structpb.NewStructValue(&structpb.Struct{Fields: features})
	}
	if rp.invalid != "" {
		fields[policyapi.MetadataInvalid] = structpb.NewStringValue(rp.invalid)
	}
	t.digests = t.digests || rp.filters[generated.DigestFilter] != nil
	for name := range rp.filters {
		t.policyFilters = t.policyFilters || name != corsFilter // every chain has that one
	}
	rp.metadata, t.policyFilters = &structpb.Struct{Fields: fields}, t.policyFilters || rp.guarded
	encoded := g.marshal(&routev3.Route{Metadata: policyMetadata(rp.metadata), TypedPerFilterConfig: rp.filters})
	g.chargePolicies(len(encoded))
	sum := sha256.Sum256(encoded)
	rp.digest = string(sum[:])
	return rp
}

// filtersAmong returns the hook, or nil, that configures a setting's filters on a route with the given settings.
func (s *setting) filtersAmong(all []*setting) func(*generator, *routeTable) map[string]proto.Message {
	isOtherLogin := func(x *setting) bool { return x.isLogin() && x.name != policyapi.FeatureBasicAuth }
	switch {
	case !slices.ContainsFunc(all, (*setting).isLogin):
		return s.filters
	case s.withOnlyPassword != nil && !slices.ContainsFunc(all, isOtherLogin):
		return s.withOnlyPassword
	case s.withLogin != nil:
		return s.withLogin
	}
	return s.filters
}

func (s *setting) metadata() *structpb.Value {
	fields := map[string]*structpb.Value{
		policyapi.MetadataPolicy:  structpb.NewStringValue(s.policy.id),
		policyapi.MetadataSummary: structpb.NewStringValue(shorten(s.summary)),
	}
	if s.onlyTokens {
		fields[policyapi.MetadataOnlyTokens] = structpb.NewBoolValue(true)
	}
	secrets := &structpb.ListValue{}
	for _, name := range s.secrets {
		secrets.Values = append(secrets.Values, structpb.NewStringValue(name))
		fields[policyapi.MetadataSecrets] = structpb.NewListValue(secrets)
	}
	return structpb.NewStructValue(&structpb.Struct{Fields: fields})
}

func policyMetadata(fields *structpb.Struct) *corev3.Metadata {
	return &corev3.Metadata{FilterMetadata: map[string]*structpb.Struct{policyapi.MetadataNamespace: fields}}
}

// policyRoutes is like envoyRoutes, but also applies the policies of the branch and guards the routes.
func (g *generator) policyRoutes(l *listener, x *rule, br branch, e *routev3.Route) []*routev3.Route {
	routes, rp := g.envoyRoutes(l, x, br, e), br.policies
	if rp == nil {
		return x.guard(routes, nil, br.filters.raw)
	}
	for i, e := range routes {
		e.Metadata = policyMetadata(rp.metadata)
		if rp.invalid != "" {
			routes[i] = &routev3.Route{Name: e.Name, Match: e.Match, Metadata: e.Metadata, Action: respond(http.StatusInternalServerError)}
			continue
		}
		own := e.TypedPerFilterConfig
		e.TypedPerFilterConfig = maps.Clone(rp.filters)
		maps.Copy(e.TypedPerFilterConfig, own)
		for _, s := range rp.settings {
			if s.route != nil {
				s.route(g, e, x)
			}
		}
	}
	if rp.invalid != "" {
		return routes
	}
	for _, s := range rp.settings {
		if s.split != nil {
			routes = s.split(g, routes)
		}
	}
	return x.guard(rp.hidePasswords(routes), rp, br.filters.raw)
}

// editsClusters cannot rely on clusterSuffix, which is empty for the cluster of an authentication URL.
func (rp *routePolicies) editsClusters() bool {
	return rp != nil && slices.ContainsFunc(rp.settings, func(s *setting) bool { return s.cluster != nil })
}

func (rp *routePolicies) editCluster(g *generator, c *clusterv3.Cluster, be *backend, uses *usage) {
	if rp == nil {
		return
	}
	for _, s := range rp.settings {
		if s.cluster != nil {
			s.cluster(g, c, be)
			uses.documents = append(uses.documents, s.policy.id)
		}
	}
}
