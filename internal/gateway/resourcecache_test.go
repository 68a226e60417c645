package gateway

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/xdscluster"
	"github.com/org/envoy-control-plane/internal/gateway/document"
	"github.com/org/envoy-control-plane/internal/test/short"
)

// cachedVariants returns versions of the Gateway and of the first site's Service, which change the
// content of a manager or a cluster. The cluster keeps its name.
func cachedVariants(t *testing.T) (gateways, services []*document.Document) {
	t.Helper()
	for _, annotation := range []string{"", "ecp.internal/trusted-hops: '1'", "ecp.internal/access-log: json"} {
		gateways = append(gateways, admit(t, fmt.Sprintf(`{kind: Gateway, metadata: {name: edge, annotations: {%s}}, spec: {
  gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 80}], allowedListeners: {namespaces: {from: Same}}}}`, annotation))...)
	}
	for _, annotation := range []string{
		"",
		"ecp.internal/endpoints: 80=blue",
		"ecp.internal/endpoints: 80=green",
		"ecp.internal/addresses: '10.0.0.1:80'",
		"ecp.internal/addresses: '10.0.0.1:81'",
		"ecp.internal/addresses: '10.0.0.2:80'",
		"ecp.internal/addresses: '10.0.0.1:80,10.0.0.2:80'",
	} {
		const format = `{kind: Service, metadata: {name: site-00000, annotations: {%s}}, spec: {ports: [{port: 80}]}}`
		services = append(services, admit(t, fmt.Sprintf(format, annotation))...)
	}
	return gateways, services
}

func TestCachedResourcesFollowTheirDocuments(t *testing.T) {
	sites := httpsSites(t, maxInlineSites+2)[1:]
	gateways, services := cachedVariants(t)
	translator := &Translator{}
	for seed := range short.Seeds(t, 100) {
		random := rand.New(rand.NewPCG(seed, 0))
		docs := append(slices.Clip(sites), gateways[random.IntN(len(gateways))])
		if i := random.IntN(len(services) + 1); i < len(services) {
			docs = append(docs, services[i])
		}
		in := Input{Documents: docs, Environment: testEnvironment{}, Features: discoveringFeatures()}
		got, err := translator.Translate(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}
		want := translate(t, in)
		same := func(x, y *fsmpb.Resource) bool {
			return proto.Equal(x, y) && slices.Equal(got.Sources(x.GetTypeUrl(), x.GetName()), want.Sources(y.GetTypeUrl(), y.GetName()))
		}
		if !slices.EqualFunc(got.Resources, want.Resources, same) || got.Usage != want.Usage {
			t.Fatalf("seed %d: the result depends on the previous translation", seed)
		}
	}
}

func TestUnchangedClustersAndManagersAreNotEncodedAgain(t *testing.T) {
	const discovered = 3
	docs := httpsSites(t, maxInlineSites+discovered)
	translator := &Translator{}
	in := Input{Documents: docs, Environment: testEnvironment{}, Features: discoveringFeatures()}
	first, err := translator.Translate(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	second, err := translator.Translate(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	reused := map[string]int{}
	for _, res := range second.Resources {
		if slices.Contains(first.Resources, res) {
			reused[res.GetTypeUrl()]++
		}
	}
	if reused[fsm.TypeCluster] != maxInlineSites+discovered || reused[fsm.TypeExtension] != discovered {
		t.Errorf("the second translation reused %v", reused)
	}
}

func TestCachedResourcesShareTheMemoryOfARevision(t *testing.T) {
	translator := &Translator{}
	in := Input{Documents: httpsSites(t, maxInlineSites+1), Environment: testEnvironment{}, Features: discoveringFeatures()}
	if _, err := translator.Translate(t.Context(), in); err != nil {
		t.Fatal(err)
	}
	rev := fsm.NewRevision(nil, translate(t, in).Resources)
	translator.ShareMemory(nil)
	translator.ShareMemory(rev)

	result, err := translator.Translate(t.Context(), in)
	if err != nil {
		t.Fatal(err)
	}
	for _, res := range result.Resources {
		stored, _ := rev.Resource(res.GetTypeUrl(), res.GetName())
		if !proto.Equal(res, stored) {
			t.Errorf("%s has changed", res.GetName())
		}
		isCached := res.GetTypeUrl() == fsm.TypeCluster || xdscluster.IsManager(res.GetName())
		if isCached && &res.GetBody()[0] != &stored.GetBody()[0] {
			t.Errorf("the cache has its own copy of %s", res.GetName())
		}
	}
}
