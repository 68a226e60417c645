//go:build full

package e2e

import (
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/internal/releases"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestFleetsOfSecretsOnOlderNodes: nodes of released versions make a secret one for all fleets unless a request names
// some. ecpctl knows that.
func TestFleetsOfSecretsOnOlderNodes(t *testing.T) {
	t.Parallel()
	c := local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(pinnedBin(t, releases.Baseline), "envoy-control-plane"), Nodes: 1, Dir: t.TempDir(),
		Each: func(_ int, o *launch.NodeOptions) { o.Args = append(o.Args, "--secrets-key-file", secretsKey(t)) },
	})
	for _, step := range []struct{ args, fleets []string }{
		{nil, nil},
		{[]string{"--fleets", "edge"}, []string{"edge"}},
		{nil, []string{"edge"}},
		{[]string{"--fleets", "*"}, nil},
	} {
		cert, key := certificate(t, "shop")
		args := append([]string{"--server", c.URLs()[0], "secrets", "put", "shop", "--cert", cert, "--key", key}, step.args...)
		if out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		var now struct{ Fleets []string }
		if err := get(c.URLs()[0]+"/api/v1/tenants/default/secrets/shop", &now); err != nil || !slices.Equal(now.Fleets, step.fleets) {
			t.Errorf("after %v it is for %v, want %v (%v)", step.args, now.Fleets, step.fleets, err)
		}
	}
}
