package api_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestSitesByBackend(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.putWebEndpoint()
	const toPayments = `"route":{"cluster":"Payments"}`
	payments := `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"Payments"}`
	r.change(web, payments, strings.Replace(rawSites("shop", "blog"), `"route":{"cluster":"web"}`, toPayments, 1))
	for _, c := range []struct {
		query string
		want  []string
	}{
		{"backend=paym", []string{"shop.test"}},
		{"backend=10.0.0.5:80", []string{"*", "blog.test", "shop.test"}},
		{"backend=WEB&search=blog", []string{"blog.test"}},
		{"backend=10.0.0.6", nil},
		{"backend=", []string{"*", "blog.test", "shop.test"}}, // the filter has left the cached list intact
	} {
		page := decoded[wire.Sites](r.get(siteListPath+"?"+c.query), 200)
		var got []string
		for _, site := range page.Items {
			got = append(got, site.Host)
		}
		if !slices.Equal(got, c.want) || page.Total != len(c.want) {
			t.Errorf("%s: got %q of %d, want %q", c.query, got, page.Total, c.want)
		}
	}
}

func TestSearchEndpoints(t *testing.T) {
	t.Parallel()
	const services = "/api/v1/tenants/default/endpoints"
	r := newRig(t, withEnvoy)
	for _, name := range []string{"blog", "shop-API", "shop-db", "shop-web", "wiki-api"} {
		r.put(services+"/"+name, `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
			{"socket_address": {"address": "10.0.0.5", "port_value": 80}}}}]}]}`).is(201)
	}
	r.delete(services + "/shop-db").is(200)
	for query, want := range map[string][]string{
		"search=SHOP":              {"shop-API", "shop-web"},
		"search=api+shop":          {"shop-API"},
		"search=shop&deleted=true": {"shop-db"},
		"search=mail":              nil,
	} {
		var got []string
		for cursor := ""; ; {
			page := decoded[wire.List[wire.Endpoints]](r.get(services+"?limit=1&cursor="+cursor+"&"+query), 200)
			for _, item := range page.Items {
				got = append(got, item.Service)
			}
			cursor = page.Next
			if cursor == "" {
				break
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
