package lint

import (
	"testing"

	clusterv3 "github.com/envoyproxy/go-control-plane/envoy/config/cluster/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestSlowResolvers(t *testing.T) {
	const (
		strict = `"type": "STRICT_DNS"`
		cares  = `"typed_dns_resolver_config": {"typed_config": {
			"@type": "type.googleapis.com/envoy.extensions.network.dns_resolver.cares.v3.CaresDnsResolverConfig"`
		extension = `"cluster_type": {"typed_config": {"@type": "type.googleapis.com/envoy.extensions.clusters.dns.v3.DnsCluster"`
	)
	for _, x := range []struct {
		fields string
		want   int
	}{
		{strict, 0},
		{strict + `,` + cares + `}}`, 1},
		{strict + `, "dns_resolvers": [{}]`, 1},
		{`"type": "EDS",` + cares + `}}`, 0},
		{extension + `}}`, 0},
		{extension + `,` + cares + `}}}}`, 1},
		{strict + `,` + cares + `, "query_tries": 2}}`, 0},
		{strict + `,` + cares + `}}, "wait_for_warm_on_init": false`, 0},
	} {
		var c clusterv3.Cluster
		if err := protojson.Unmarshal([]byte("{"+x.fields+"}"), &c); err != nil {
			t.Fatal(err)
		}
		body, _ := proto.Marshal(&c)
		if got := slowResolvers([]edit{{res: &fsmpb.Resource{TypeUrl: fsm.TypeCluster, Body: body}}}); len(got) != x.want {
			t.Errorf("%s: got %v, want %d notices", x.fields, got, x.want)
		}
	}
}
