//go:build full

package nginx_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// run runs one of the project's programs, which must succeed.
func run(t *testing.T, program string, args ...string) {
	t.Helper()
	path := filepath.Join(filepath.Dir(nodeBinary), program)
	if out, err := exec.CommandContext(t.Context(), path, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}

// startCertifiedCluster starts nodes whose xDS port requires mTLS, and returns the directory of their CAs.
func startCertifiedCluster(t *testing.T) (cluster *local.Cluster, authorities string) {
	t.Helper()
	authorities = t.TempDir()
	run(t, "envoy-control-plane", "ca", "init", "--dir", authorities)
	certify := func(_ int, o *launch.NodeOptions) {
		prefix := filepath.Join(authorities, o.ID)
		run(t, "envoy-control-plane", "ca", "issue", "--dir", authorities, "--node", o.ID, "--host", "127.0.0.1", "--out", prefix)
		o.Env = append(o.Env, "JWT_SECRET="+jwtSecret, "XDS_TLS=only", "XDS_CERT="+prefix+".crt", "XDS_KEY="+prefix+".key",
			"XDS_CLIENT_CA="+filepath.Join(authorities, "proxies.crt"))
	}
	return local.TestCluster(t, local.ClusterOptions{Bin: nodeBinary, Nodes: 3, Dir: t.TempDir(), Each: certify}), authorities
}

// nginx passes on both close_notify and its absence, so a node can tell a stop from a crash.
func TestEvidenceOfACrashPassesThrough(t *testing.T) {
	cluster, authorities := startCertifiedCluster(t)
	f := startFront(t, cluster, nil)
	c := f.client()
	putFleet(t, c, "edge")
	change(t, c, "1s")

	dir := filepath.Join(t.TempDir(), "p")
	run(t, "ecpctl", "bootstrap", "p", "--fleet", "edge", "--xds", f.xds, "--pki", authorities, "--out", dir)
	text, err := os.ReadFile(filepath.Join(dir, "bootstrap.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var proxy wire.Proxy
	start := func(restarts int) *launch.Envoy {
		envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: text, Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = envoy.Stop(context.Background()) })
		testkit.Eventually(t, "the proxy is synced", func() error {
			_, _, body := send(t, c, http.MethodGet, api+"/tenants/default/proxies/p", "")
			proxy = wire.Proxy{}
			err := json.Unmarshal([]byte(body), &proxy)
			if err != nil || proxy.Sync != wire.SyncSynced || len(proxy.Restarts) != restarts {
				return fmt.Errorf("want %d restarts: %s", restarts, body)
			}
			return nil
		})
		return envoy
	}

	envoy := start(0)
	testkit.Until(t, "the revision is stable", func() bool { // earlier restarts are not recorded
		_, _, body := send(t, c, http.MethodGet, api+"/tenants/default/fleets/edge/rollout", "")
		var r wire.Rollout
		return json.Unmarshal([]byte(body), &r) == nil && r.State == wire.RolloutHealthy
	})
	envoy.Kill()
	if err := start(1).Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	start(2)
	if stop, kill := proxy.Restarts[0], proxy.Restarts[1]; stop.Crashed || !kill.Crashed {
		t.Errorf("want only the older restart to be a crash: %+v", proxy.Restarts)
	}
}
