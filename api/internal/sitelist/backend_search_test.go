package sitelist

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

func endpointAt(address string) string {
	return fmt.Sprintf(`"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
		{"socket_address": {"address": %q, "port_value": 80}}}}]}]`, address)
}

func TestSearchByBackend(t *testing.T) {
	t.Parallel()
	codec := resource.New()
	var clusters []*fsmpb.Resource
	for name, fields := range map[string]string{
		"Blog": `"load_assignment": {"cluster_name": "Blog", ` + endpointAt("10.0.0.5") + `}`,
		"shop": `"load_assignment": {"cluster_name": "shop", ` + endpointAt("10.0.1.5") + `}`,
		"web":  `"type": "EDS", "eds_cluster_config": {"service_name": "pool", "eds_config": {"ads": {}}}`,
	} {
		cluster, errs := codec.Decode(t.Context(), "", fmt.Appendf(nil, `{"@type": %q, "name": %q, %s}`, fsm.TypeCluster, name, fields))
		if cluster == nil {
			t.Fatal(errs)
		}
		clusters = append(clusters, cluster)
	}
	var endpoints []byte
	moveTo := func(address string) {
		endpoints, _, _ = codec.DecodeEndpoints(t.Context(), "pool", []byte("{"+endpointAt(address)+"}"))
	}
	fleet := explain.Fleet{
		Revision:  fsm.NewRevision(&fsmpb.Revision{Revision: 1}, clusters),
		Endpoints: func(string) []byte { return endpoints },
	}
	list := &List{SiteList: &explain.SiteList{Sites: []*explain.Site{
		{Host: "a", Clusters: []string{"Blog", "shop"}},
		{Host: "b"},
		{Host: "c", Clusters: []string{"web"}},
		{Host: "d", Clusters: []string{"shop", "web"}},
		{Host: "e", Clusters: []string{"missing"}},
	}}}
	search := func(text, want string) {
		t.Helper()
		var indexed, single string
		for _, site := range list.WithBackend(t.Context(), fleet, list.Sites, text) {
			indexed += site.Host
		}
		for i := range list.Sites { // a part of the list needs no index
			single += strings.Repeat(list.Sites[i].Host, len(list.WithBackend(t.Context(), fleet, list.Sites[i:i+1], text)))
		}
		if indexed != want || single != want {
			t.Errorf("%q finds %q in the list and %q site by site, want %q", text, indexed, single, want)
		}
	}

	moveTo("10.0.2.5")
	for text, want := range map[string]string{
		"bLOG": "a", "shop": "ad", "10.0.": "acd", "10.0.1.5:80": "ad", "10.0.2": "cd", "pool": "cd", "miss": "e",
		"80shop": "", "80\x00shop": "",
	} {
		search(text, want)
	}
	moveTo("10.0.3.5")
	search("10.0.2", "")
	search("10.0.3", "cd")
}

// backendsAt returns a revision in which the site sN has the cluster cN with the Nth address. The address
// "pool" stands for that service, and "" for no endpoints.
func backendsAt(t *testing.T, addresses ...string) *fsm.Revision {
	t.Helper()
	codec := resource.New()
	var resources []*fsmpb.Resource
	add := func(typeURL, fields string) {
		res, errs := codec.Decode(t.Context(), "", fmt.Appendf(nil, `{"@type": %q, %s}`, typeURL, fields))
		if res == nil {
			t.Fatal(errs)
		}
		resources = append(resources, res)
	}
	var hosts []string
	for i, address := range addresses {
		fields := `"load_assignment": {"cluster_name": "any", ` + endpointAt(address) + `}`
		switch address {
		case "pool":
			fields = `"type": "EDS", "eds_cluster_config": {"service_name": "pool", "eds_config": {"ads": {}}}`
		case "":
			fields = `"load_assignment": {"cluster_name": "any"}`
		}
		add(fsm.TypeCluster, fmt.Sprintf(`"name": "c%d", %s`, i, fields))
		hosts = append(hosts, fmt.Sprintf(`{"name": "s%d", "domains": ["s%[1]d"],
			"routes": [{"match": {"prefix": "/"}, "route": {"cluster": "c%[1]d"}}]}`, i))
	}
	add(fsm.TypeListener, `"name": "in", "address": {"socket_address": {"address": "0.0.0.0", "port_value": 80}},
		"filter_chains": [{"filters": [{"name": "http", "typed_config": {
			"@type": "`+fsm.TypePrefix+`envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager",
			"stat_prefix": "in", "route_config": {"virtual_hosts": [`+strings.Join(hosts, ",")+`]}}}]}]`)
	return kept(t, fsm.NewRevision(&fsmpb.Revision{}, resources))
}

func TestSearchAfterAWriteDescribesOnlyItsClusters(t *testing.T) {
	t.Parallel()
	pool, _, _ := resource.New().DecodeEndpoints(t.Context(), "pool", []byte("{"+endpointAt("10.0.2.5")+"}"))
	decodes := 0
	fleet := explain.Fleet{
		Endpoints: func(string) []byte { return pool },
		Reserve: func(int) error {
			decodes++
			return nil
		},
	}
	searches := func(c *Cache) (results []string) {
		list, err := c.Get(t.Context(), "t", "edge", fleet)
		if err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{"10.0.0.1", "10.0.0.2", "10.0.0.9", "10.0.2", "c4"} {
			for _, site := range list.WithBackend(t.Context(), fleet, list.Sites, text) {
				results = append(results, text+" finds "+site.Host)
			}
		}
		hasProblem := list.BackendProblems(t.Context(), fleet)
		for i, site := range list.Sites {
			if hasProblem(i) {
				results = append(results, site.Host+" fails")
			}
		}
		return results
	}
	c := NewCache()
	write := func(addresses ...string) (got []string, work int) {
		t.Helper()
		fleet.Revision = backendsAt(t, addresses...)
		want := searches(NewCache())
		decodes = 0
		if got = searches(c); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", addresses, got, want)
		}
		return got, decodes
	}

	write("10.0.0.1", "10.0.0.2", "pool", "10.0.0.1")
	if _, work := write("10.0.0.1", "10.0.0.9", "pool", "10.0.0.1"); work != 1 {
		t.Errorf("one changed backend takes %d decodes", work)
	}
	write("10.0.0.1", "pool", "10.0.0.2", "10.0.0.1", "10.0.0.9")
	pool = nil
	got, _ := write("", "pool", "10.0.0.2")
	if want := []string{"10.0.0.2 finds s2", "s0 fails", "s1 fails"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
