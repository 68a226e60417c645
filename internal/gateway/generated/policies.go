// Package generated has the conventions that the translator shares with the readers of its output: the
// names of generated resources, routes and filters, and the metadata in which a route describes its
// policies. The function that builds a name is beside the one that parses it.
package generated

import (
	"net/http"
	"slices"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"

	"github.com/org/envoy-control-plane/internal/gateway/policyapi"
)

// RoutePolicies is the zero value for a route without policies.
type RoutePolicies struct {
	// Policies are document IDs.
	Policies []string
	// Features are keyed by their names, such as [policyapi.FeatureJWT].
	Features map[string]Feature
	// Secrets have the passwords and API keys that the route accepts.
	Secrets []string
	// Unavailable marks a route that refuses requests on connections that lack its filters.
	Unavailable bool
	// Invalid is the error for which the route answers 500. It begins with the policy's ID.
	Invalid string
}

// Feature is an effective setting of a policy.
type Feature struct {
	Policy, Summary string
	// OnlyTokens is [policyapi.MetadataOnlyTokens].
	OnlyTokens bool
}

// IsUnavailable is a cheaper way to get [RoutePolicies.Unavailable].
func IsUnavailable(metadata *corev3.Metadata) bool {
	return metadata.GetFilterMetadata()[policyapi.MetadataNamespace].GetFields()[policyapi.MetadataUnavailable].GetBoolValue()
}

// IsUnavailableStatus reports whether a route with [RoutePolicies.Unavailable] can have a status. It is
// 503 for GRPCRoutes and in the stored revisions of earlier versions, and otherwise 421.
func IsUnavailableStatus(status uint32) bool {
	return status == http.StatusMisdirectedRequest || status == http.StatusServiceUnavailable
}

// IsUpgradeCopy reports whether a route repeats the next one in order to exempt upgrades from a body limit,
// or to allow them only on newer Envoys.
func IsUpgradeCopy(route *routev3.Route) bool {
	for _, state := range route.GetMatch().GetFilterState() {
		if state.GetKey() == policyapi.UpgradeState {
			return true
		}
	}
	return route.GetTypedPerFilterConfig()[StreamedSizeFilter] != nil
}

// PoliciesOf reads a route's metadata, which may be nil.
func PoliciesOf(metadata *corev3.Metadata) RoutePolicies {
	fields := metadata.GetFilterMetadata()[policyapi.MetadataNamespace].GetFields()
	if fields == nil {
		return RoutePolicies{}
	}
	d := RoutePolicies{
		Features:    map[string]Feature{},
		Unavailable: IsUnavailable(metadata),
		Invalid:     fields[policyapi.MetadataInvalid].GetStringValue(),
	}
	for _, id := range fields[policyapi.MetadataPolicies].GetListValue().GetValues() {
		if !slices.Contains(d.Policies, id.GetStringValue()) { // all policies of an Ingress have its ID
			d.Policies = append(d.Policies, id.GetStringValue())
		}
	}
	for name, value := range fields[policyapi.MetadataFeatures].GetStructValue().GetFields() {
		f := value.GetStructValue().GetFields()
		d.Features[name] = Feature{
			Policy:     f[policyapi.MetadataPolicy].GetStringValue(),
			Summary:    f[policyapi.MetadataSummary].GetStringValue(),
			OnlyTokens: f[policyapi.MetadataOnlyTokens].GetBoolValue(),
		}
		for _, secret := range f[policyapi.MetadataSecrets].GetListValue().GetValues() {
			d.Secrets = append(d.Secrets, secret.GetStringValue())
		}
	}
	return d
}
