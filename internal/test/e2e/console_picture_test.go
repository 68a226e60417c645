//go:build full

package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestConsoleOverviewDuringRollout shows a rollout that is baking in the second of three zones. This is
// the README's picture, so make pictures connects 10,000 proxies. Other runs connect 100.
func TestConsoleOverviewDuringRollout(t *testing.T) {
	scale := 1
	total := "100"
	if os.Getenv("ECP_PICTURES") == "" {
		t.Parallel()
	} else {
		scale = 100 // it runs alone, so that its load does not show in the other pictures
		total = "10,000"
	}
	c := startCluster(t, 3, "")
	setStrategy := func(fleet, strategy string) {
		put(t, c.urls[0]+"/api/v1/tenants/default/fleets/"+fleet, `{"settings": {"strategy": `+strategy+`}}`)
	}
	s := &simulator{cluster: c}
	for _, f := range []struct {
		name    string
		perZone []int
	}{
		{"edge", []int{20, 20, 20}},
		{"internal", []int{9, 8, 8}},
		{"payments", []int{5, 5, 5}},
	} {
		setStrategy(f.name, `{"steps": [{"percent": 100}], "bake": "1s"}`)
		c.ecpctl(0, fmt.Sprintf(namedCluster, "web"), "apply", "-f", "-", "--fleet", f.name)
		for i, zone := range []string{"eu-1a", "eu-1b", "eu-1c"} {
			// Small batches keep the nodes' handshake queues short.
			for range f.perZone[i] {
				s.connect(t, proxyBatch{fleet: f.name, zone: zone, build: "1.39.3", count: scale})
			}
		}
		testkit.Until(t, f.name+" is stable", func() bool {
			return strings.Contains(c.ecpctl(0, "", "fleets", "get", f.name), "Healthy")
		})
	}

	setStrategy("edge", `{"steps": [{"selector": "zone=eu-1a"}, {"selector": "zone=eu-1b", "bake": "1h"}, {"percent": 100}]}`)
	c.ecpctl(0, fmt.Sprintf(namedCluster, "new"), "apply", "-f", "-", "--fleet", "edge")
	b := openConsole(t, c.nodes[0].URL())
	b.fills("edge", 67)
	b.shows(".groups tbody", "^edge revision 2 .*Progressing")
	b.shows(".totals", fmt.Sprintf("^Total %s Synced %[1]s ", total))
	b.shows(".checkup", fmt.Sprintf("3 nodes, %s proxies", total))
	b.picture("console-overview")
}
