//go:build full

package e2e

import (
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// outdatedRecord is from a release that translated logins differently. Its fleet "policies" has a
// site with --auth-url and the public path /webhooks.
const outdatedRecord = "../released/data/20-3aeada0"

// TestUpgradeRevertsBadChange makes a bad change before anybody retranslates.
func TestUpgradeRevertsBadChange(t *testing.T) {
	t.Parallel()
	findEnvoy := func() error {
		_, err := launch.FindEnvoy()
		return err
	}
	// The recorded addresses exist only in the test's own network.
	if !namespace.Enter(t, findEnvoy, "ECP_BUILT=1") {
		return
	}
	serveRecordedBackend(t)
	c, run := openOutdatedRecord(t)
	run(0, "create fleet policies --site-check rollback")
	c.startEnvoy(bootstrap.Options{Proxy: "upgraded", Fleet: "policies", MetricsInterval: time.Second})

	works := func() bool {
		req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1/webhooks", http.NoBody)
		req.RequestURI, req.Host = "", "app.example.com"
		status, _, _ := do(req)
		return status == http.StatusOK
	}
	var visiting sync.WaitGroup
	t.Cleanup(visiting.Wait)
	visiting.Go(func() {
		for tick := time.Tick(100 * time.Millisecond); t.Context().Err() == nil; <-tick {
			works()
		}
	})
	testkit.Until(t, "the site works", works)
	run(0, "rollout status --fleet policies --watch")
	testkit.Until(t, "the site has traffic", func() bool {
		var sites wire.Sites
		err := json.Unmarshal([]byte(run(0, "sites list --fleet policies -o json")), &sites)
		return err == nil && sites.Items[0].Traffic.Requests+sites.Items[1].Traffic.Requests >= 60
	})

	out := run(4, "expose app.example.com 127.0.0.1:1 --fleet policies --no-tls --no-probe --wait=healthy")
	testkit.Until(t, "the site works again", works)
	history := run(0, "revisions --fleet policies")
	if !strings.Contains(out, "revision 4 failed") || !strings.Contains(history, "revert of revision 4") {
		t.Errorf("the change was not reverted:\n%s%s", out, history)
	}
	if out := run(0, "retranslate --fleet policies --dry-run"); !strings.Contains(out, "no difference") {
		t.Errorf("the revert has not kept the new translation:\n%s", out)
	}
}

// serveRecordedBackend starts the site's backend on a host of its own, because Envoy has port 80.
func serveRecordedBackend(t *testing.T) {
	t.Helper()
	bridge, err := namespace.NewBridge("backends", "10.3.0.254/24")
	if err != nil {
		t.Fatal(err)
	}
	host, err := bridge.Add("app", "10.3.0.2/24", net.HardwareAddr{0x02, 0, 0, 0, 0, 2})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(host.Close)
	err = host.Do(func() error {
		_, err := launch.StartUpstream("10.3.0.2:80", launch.UpstreamHandler("app"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// openOutdatedRecord starts a node with the record's data. run runs ecpctl as an administrator.
func openOutdatedRecord(t *testing.T) (c *cluster, run func(code int, line string) string) {
	t.Helper()
	record, err := filepath.Abs(outdatedRecord)
	if err != nil {
		t.Fatal(err)
	}
	c = newCluster(t, 1, "", "--secrets-key-file", filepath.Join(record, "test-secrets.key"))
	c.options[0].Env = []string{"ACME_DIRECTORIES=https://127.0.0.1:1/unused", "SOURCE_NETWORKS=", "JWT_SECRET=of-a-test-and-not-that-of-the-recorded-node"}
	c.startWithData(filepath.Join(record, "data.tar.gz"))
	run = func(code int, line string) string {
		t.Helper()
		return c.ecpctl(code, "", append(strings.Fields(line), "--token-file", filepath.Join(record, "test-token"))...)
	}
	run(0, "cluster read-only off")
	return c, run
}

// startWithData starts a cluster of one node from the archive of an old data directory, and waits
// until it has risen to the floor of the feature levels.
func (c *cluster) startWithData(archive string) {
	c.t.Helper()
	dir := c.options[0].Dir
	if err := os.MkdirAll(dir, 0o750); err != nil {
		c.t.Fatal(err)
	}
	if out, err := exec.CommandContext(c.t.Context(), "tar", "-xzf", archive, "-C", dir).CombinedOutput(); err != nil {
		c.t.Fatalf("unpack %s: %v\n%s", archive, err, out)
	}
	c.start()
	testkit.Until(c.t, "the cluster has reached the floor", func() bool {
		return c.metric(0, "ecp_feature_level") >= fsm.FloorLevel
	})
}
