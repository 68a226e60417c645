package api_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestStreamRoutes(t *testing.T) {
	t.Parallel()
	const path = "/api/v1/tenants/default/stream-routes"
	r := newRig(t, withEnvoy).withFleet()
	if empty := decoded[wire.StreamRoutes](r.get(path), 200); empty.Total != 0 {
		t.Errorf("without a revision: %+v", empty)
	}
	listener := func(name string, port int) string {
		return fmt.Sprintf(`{"@type":"type.googleapis.com/envoy.config.listener.v3.Listener","name":%q,
			"address":{"socket_address":{"address":"127.0.0.1","port_value":%d}},
			"filter_chains":[{"filters":[{"name":"tcp","typed_config":{"stat_prefix":%[1]q,"cluster":"web",
				"@type":"type.googleapis.com/envoy.extensions.filters.network.tcp_proxy.v3.TcpProxy"}}]}]}`, name, port)
	}
	r.putWebEndpoint()
	r.change(web, rawSites("shop"), listener("postgres", 5432), listener("redis", 6379))
	list := func(query string) (routes []string) {
		for cursor := ""; ; {
			page := decoded[wire.StreamRoutes](r.get(path+"?limit=1&cursor="+cursor+query), 200)
			for _, route := range page.Items {
				routes = append(routes, route.Name+" "+route.Traffic.Health)
			}
			if cursor = page.Next; cursor == "" {
				return routes
			}
		}
	}
	for query, want := range map[string][]string{
		"": {"postgres no_data", "redis no_data"}, "&search=:6379": {"redis no_data"}, "&search=POST": {"postgres no_data"}, "&fleet=other": nil,
	} {
		if got := list(query); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", query, got, want)
		}
	}
	decoded[wire.Problem](r.get(path+"?window=1h"), 400)
}
