//go:build full && linux

package platforms

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const mixedSites = `bind: 127.0.0.1
sites:
  shop.test: {no-tls: true, http-port: %[1]d, targets: ['127.0.0.1:1', '127.0.0.1:2'], rate-limit: %[2]d/s, compress: true}
  wiki.test: {no-tls: true, http-port: %[1]d, targets: '127.0.0.1:1', basic-auth-user: ann, allow: 10.0.0.0/8}
  www.test: {no-tls: true, http-port: %[1]d, redirect: 'https://shop.test/%[2]d'}
`

// TestMixedCluster runs an arm64 node under QEMU beside two x86-64 nodes. Each leads in turn.
func TestMixedCluster(t *testing.T) {
	short.Soak(t)
	if runtime.GOARCH != "amd64" {
		t.Fatal("this test needs an x86-64 machine")
	}
	qemu := debian(t, "qemu-aarch64-static", "qemu-user-static")
	emulated := filepath.Join(build(t, "linux/arm64", "envoy-control-plane"), "envoy-control-plane")
	contains(t, program{command: []string{qemu, emulated}}.run(t, "version"), "linux/arm64")
	const arm = 2
	c := startCluster(t, 3, func(i int, o *launch.NodeOptions) {
		if i == arm {
			o.Bin = emulated
			o.Under = []string{qemu}
		}
	})
	all := ecpctlFor(t, c.URLs()...)
	all.run(t, "create", "fleet", "edge")
	startEnvoy(t, c.Nodes[arm])

	sites := filepath.Join(t.TempDir(), "sites.yaml")
	port := freePort(t)
	for i, leader := range c.Nodes {
		testkit.Eventually(t, leader.ID+" leads", func() error {
			_, err := all.try(t, "cluster", "transfer", leader.ID)
			return err
		})
		ecpctl := ecpctlFor(t, leader.URL())
		writeFile(t, sites, fmt.Sprintf(mixedSites, port, 10+i))
		ecpctl.run(t, "sites", "apply", "--fleet", "edge", "-f", sites, "-o", "json", "--wait="+testkit.Patience.String())
		ecpctl.run(t, "endpoints", "put", "web", fmt.Sprintf("127.0.0.1:%d", 1+i))
		ecpctl.run(t, "create", "tenant", leader.ID)
		ecpctl.run(t, "apply", "--tenant", leader.ID, "--fleet", "raw", "-f", quickstart(t))

		// Both architectures must translate a site into the same resources.
		for _, n := range c.Nodes {
			ecpctlFor(t, n.URL()).run(t, "sites", "diff", "--fleet", "edge", "-f", sites, "--strong", "--exit-code")
		}
		compareSnapshots(t, c)
	}

	// The arm64 node must also restore the state from its disk.
	check(t, c.Nodes[arm].Stop(t.Context()))
	check(t, c.Start(t.Context()))
	compareSnapshots(t, c)
}

func quickstart(t *testing.T) string {
	t.Helper()
	dir, err := filepath.Abs(filepath.Join(root, "deploy/examples/quickstart"))
	check(t, err)
	return dir
}

// compareSnapshots takes backups until those of all nodes have the same index, and compares their bytes.
func compareSnapshots(t *testing.T, c *local.Cluster) {
	t.Helper()
	var snapshots []string
	testkit.Eventually(t, "all nodes have applied the same entries", func() error {
		snapshots = nil
		var first client.Backup
		for i, n := range c.Nodes {
			ecpctl := ecpctlFor(t, n.URL())
			out, err := ecpctl.try(t, "backup", "state", "--min-index", fmt.Sprint(first.Index), "-o", "json")
			if err != nil {
				return err
			}
			var backup client.Backup
			check(t, json.Unmarshal([]byte(out), &backup))
			if i == 0 {
				first = backup
			}
			if backup.Index != first.Index {
				return fmt.Errorf("%s is at index %d instead of %d", n.ID, backup.Index, first.Index)
			}
			snapshots = append(snapshots, readFile(t, filepath.Join(ecpctl.dir, "state")))
		}
		return nil
	})
	if !strings.Contains(snapshots[0], "shop.test") {
		t.Fatal("the snapshot lacks the sites")
	}
	for i, snapshot := range snapshots {
		if snapshot != snapshots[0] {
			t.Fatalf("the snapshots of %s and %s differ", c.Nodes[0].ID, c.Nodes[i].ID)
		}
	}
}
