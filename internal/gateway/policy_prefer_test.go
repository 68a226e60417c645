package gateway

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	routev3 "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	prioritiesv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/retry/priority/previous_priorities/v3"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/nearest"
)

// mergedPolicies returns a Gateway and a route, whose policies are merged. Each policy is given as its
// extended settings and the fields of its spec.
func mergedPolicies(gatewaySettings, gatewayFields, routeSettings, routeFields string) string {
	return fmt.Sprintf(`{kind: Gateway, metadata: {name: edge}, spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}]}}
---
{kind: HTTPRoute, metadata: {name: app}, spec: {parentRefs: [{name: edge}], rules: [{backendRefs: [{name: app, port: 80}]}]}}
---
{kind: BackendTrafficPolicy, metadata: {name: wide, annotations: {ecp.internal/settings: '{%s}'}},
  spec: {%s targetSelectors: [{kind: Gateway}]}}
---
{kind: BackendTrafficPolicy, metadata: {name: own, annotations: {ecp.internal/settings: '{%s}'}},
  spec: {%s mergeType: JSONMerge, targetSelectors: [{kind: HTTPRoute}]}}`, gatewaySettings, gatewayFields, routeSettings, routeFields)
}

func TestPreferenceSurvivesOtherSettings(t *testing.T) {
	const prefer, retry = `"prefer": "zone"`, "retry: {numRetries: 7},"
	for name, c := range map[string]struct {
		documents string
		prefers   bool
		retries   uint32
		// frequency is the number of attempts at each priority.
		frequency int32
	}{
		"no preference":        {mergedPolicies("", "", "", retry), false, 7, 0},
		"alone":                {mergedPolicies("", "", prefer, ""), true, 5, 2},
		"like the default":     {mergedPolicies("", "", prefer, "retry: {retryOn: {triggers: [connect-failure, refused-stream]}},"), true, 2, 1},
		"inherited retries":    {mergedPolicies("", retry, prefer, ""), true, 7, 1},
		"inherited preference": {mergedPolicies(prefer, "", "", retry), true, 7, 1},
	} {
		result, err := new(Translator).Translate(t.Context(), Input{Documents: admit(t, c.documents), Environment: testEnvironment{}})
		if err != nil {
			t.Fatal(err)
		}
		var table routev3.RouteConfiguration
		var cluster clusterv3.Cluster
		for url, message := range map[string]proto.Message{fsm.TypeRoute: &table, fsm.TypeCluster: &cluster} {
			i := slices.IndexFunc(result.Resources, func(r *fsmpb.Resource) bool { return r.TypeUrl == url })
			if err := proto.Unmarshal(result.Resources[i].Body, message); err != nil {
				t.Fatal(err)
			}
		}
		policy := table.VirtualHosts[0].Routes[0].GetRoute().GetRetryPolicy()
		if hasPriority := policy.GetRetryPriority() != nil; hasPriority != c.prefers || policy.GetNumRetries().GetValue() != c.retries {
			t.Errorf("%s: the retry policy is %v", name, policy)
		}
		var priorities prioritiesv3.PreviousPrioritiesConfig
		err = proto.Unmarshal(policy.GetRetryPriority().GetTypedConfig().GetValue(), &priorities)
		if err != nil || priorities.UpdateFrequency != c.frequency {
			t.Errorf("%s: the retry policy is %v: %v", name, policy, err)
		}
		_, hasPreference := nearest.In(cluster.Metadata)
		ejectsAll := cluster.OutlierDetection.MaxEjectionPercent.GetValue() == 100
		if hasPreference != c.prefers || ejectsAll != c.prefers {
			t.Errorf("%s: the cluster is %v", name, &cluster)
		}
	}
}

func TestPreferenceExcludesHashing(t *testing.T) {
	const prefer, hash = `"prefer": "region"`, "loadBalancer: {type: ConsistentHash, consistentHash: {type: SourceIP}},"
	for documents, want := range map[string]string{
		mergedPolicies("", "", prefer, hash):           "cannot be combined with consistent hashing",
		mergedPolicies(prefer, "", "", hash):           "cannot be merged",
		mergedPolicies("", hash, prefer, ""):           "cannot be merged",
		mergedPolicies("", "", `"prefer": "rack"`, ""): "must be zone or region",
	} {
		problems := translate(t, Input{Documents: admit(t, documents)}).Problems
		if !slices.ContainsFunc(problems, func(p Problem) bool { return strings.Contains(p.Detail, want) }) {
			t.Errorf("no problem says %q: %v", want, problems)
		}
	}
}
