package sitelist

import (
	"fmt"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/revision/explain"
)

func TestSearchByBackend(t *testing.T) {
	t.Parallel()
	codec := resource.New()
	assignment := func(address string) string {
		return fmt.Sprintf(`"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
			{"socket_address": {"address": %q, "port_value": 80}}}}]}]`, address)
	}
	var clusters []*fsmpb.Resource
	for name, fields := range map[string]string{
		"Blog": `"load_assignment": {"cluster_name": "Blog", ` + assignment("10.0.0.5") + `}`,
		"shop": `"load_assignment": {"cluster_name": "shop", ` + assignment("10.0.1.5") + `}`,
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
		endpoints, _, _ = codec.DecodeEndpoints(t.Context(), "pool", []byte("{"+assignment(address)+"}"))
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
