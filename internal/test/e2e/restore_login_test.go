//go:build full

package e2e

import (
	"encoding/json"
	"net"
	"net/http"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRestoreKeepsABakingLogin restores a backup whose login is not stable yet, into the running cluster
// and into a new one.
func TestRestoreKeepsABakingLogin(t *testing.T) {
	t.Parallel()
	const host, withLogin = "shop.example.com", 2
	key := secretsKey(t)
	port := strconv.Itoa(freePorts(t, 1)[0])
	wait := "--wait=" + testkit.Patience.String()
	proxy := bootstrap.Options{Proxy: "edge-0", Fleet: "edge"}
	wantLogin := func(c *cluster) {
		t.Helper()
		testkit.Eventually(t, "the proxy asks for a login", func() error {
			if err := c.synced(proxy.Proxy, withLogin); err != nil {
				return err
			}
			conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", "127.0.0.1:"+port)
			if err != nil {
				return err
			}
			defer conn.Close()
			return expectStatus(conn, host, http.StatusUnauthorized)
		})
	}

	c := startCluster(t, 1, "", "--secrets-key-file", key)
	backend := startSiteBackend(t).Listener.Addr().String()
	c.ecpctl(0, "", "expose", host, backend, "--no-tls", "--bind", "127.0.0.1", "--http-port", port)
	envoy := c.startEnvoy(proxy)
	c.proven("edge")
	api, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		t.Fatal(err)
	}
	slow := &wire.Strategy{Steps: []wire.StrategyStep{{Percent: 100}}, Timeout: "1h", Bake: "24h"}
	if _, err := api.PutFleet(t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: slow}}); err != nil {
		t.Fatal(err)
	}
	c.ecpctl(0, "", "expose", host, "--basic-auth-user", "ann", wait)
	c.awaitSpread("edge")
	file := filepath.Join(t.TempDir(), "backup")
	var backup client.Backup
	if err := json.Unmarshal([]byte(c.ecpctl(0, "", "backup", file, "-o", "json")), &backup); err != nil {
		t.Fatal(err)
	}

	// A later revision shows when the restore has reached the proxy.
	c.ecpctl(0, "", "expose", host, "--header", "X-Later: 1", wait)
	c.ecpctl(0, "", "restore", file, "--yes")
	wantLogin(c)
	c.ecpctl(0, "", "rollout", "resume", "--fleet", "edge")
	c.awaitSpread("edge")
	wantLogin(c)

	if err := envoy.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	successor := startCluster(t, 1, "", "--secrets-key-file", key, "--restore", file, "--from-cluster", backup.Cluster)
	successor.startEnvoy(proxy)
	wantLogin(successor)
}
