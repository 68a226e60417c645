package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/change"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// JSON output keeps the path that released versions print, and has the line in a separate field.
func TestJSONOutputHasLines(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	in := "\"@type\": " + envoyfile.TypeCluster + "\nname: web\ntype: EDS\neds_cluster_config:\n  eds_config: {ads: {}}\n  service_name: shop\n"
	got := decode[change.Result](ecpctl(t, s, in, "apply", "-f", "-", "--fleet", "edge", "-o", "json").exits(cli.ExitDone)).Change.Warnings
	if len(got) != 1 || got[0].Path != "stdin (document 1): eds_cluster_config.service_name" || got[0].Line != 6 {
		t.Errorf("warnings: %+v", got)
	}
}

func TestErrorsInImportedResourcesHaveLines(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	const in = "static_resources:\n  clusters:\n  - name: a\n  - name: b\n    connect_timout: 1s\n"
	ecpctl(t, s, in, "import", "-", "--fleet", "edge").exits(cli.ExitFailed).complains(`stdin:5 (cluster "b"): connect_timout: `)
}
