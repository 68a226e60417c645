//go:build full

package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// startOwnPostgres starts a server that the test may stop, and start again with the same options.
func startOwnPostgres(t *testing.T, options launch.PostgresOptions) *launch.Postgres {
	t.Helper()
	postgres, err := launch.StartPostgres(t.Context(), options)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := postgres.Stop(context.Background()); err != nil {
			t.Errorf("stop Postgres: %v", err)
		}
		_ = os.RemoveAll(postgres.Dir) // Postgres may use another directory than the requested one
	})
	return postgres
}

func (c *cluster) archiveStatus() wire.Archive {
	c.t.Helper()
	var status wire.Archive
	if err := get(c.urls[0]+"/api/v1/cluster/archive", &status); err != nil {
		c.t.Fatal(err)
	}
	return status
}

// overflowOutbox writes large endpoints until the outbox has dropped an event that is not archived.
func (c *cluster) overflowOutbox() {
	c.t.Helper()
	const maxBytes = (256 + 64) << 20
	padding := strings.Repeat("x", 4<<20)
	for i := range maxBytes/len(padding) + 1 {
		body := fmt.Sprintf(`{"cluster_name": "large", "endpoints": [{"locality": {"zone": "%d%s"}}]}`, i, padding)
		url := c.urls[0] + "/api/v1/tenants/default/endpoints/large"
		req, err := http.NewRequestWithContext(c.t.Context(), http.MethodPut, url, strings.NewReader(body))
		if err != nil {
			c.t.Fatal(err)
		}
		req.Header.Set("Content-Type", "application/json")
		if status, answer, err := do(req); err != nil || status >= http.StatusMultipleChoices {
			c.t.Fatalf("write %d: status %d, %.500s, %v", i, status, answer, err)
		}
	}
	if a := c.archiveStatus(); a.Outbox.Bytes > maxBytes || a.Outbox.FirstSeq <= a.ArchivedSeq+1 {
		c.t.Fatalf("the outbox is %+v, and event %d is archived", a.Outbox, a.ArchivedSeq)
	}
}

func TestTrafficOutlastsAFullOutbox(t *testing.T) {
	short.Soak(t) // it writes 320 MiB
	options := launch.PostgresOptions{Dir: filepath.Join(t.TempDir(), "postgres"), NoSync: true}
	postgres := startOwnPostgres(t, options)
	c := startCluster(t, 1, postgres.URL)
	ports := freePorts(t, 2)
	port, blue, green := ports[0], startUpstream(t, "blue"), startUpstream(t, "green")
	c.ecpctl(0, fleetYAML(t, port, blue), "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	testkit.Eventually(t, "Envoy serves", func() error { return routed(port, "/", "blue") })
	c.ecpctl(0, fleetYAML(t, ports[1], blue), "apply", "-f", "-", "--fleet", "edge")
	testkit.Eventually(t, "the listener has moved", func() error { return routed(ports[1], "/", "blue") })
	c.awaitArchive()

	if err := postgres.Stop(t.Context()); err != nil {
		t.Fatal(err)
	}
	c.overflowOutbox()
	c.ecpctl(0, fleetYAML(t, ports[1], green), "apply", "-f", "-", "--fleet", "edge") // only the endpoints differ
	testkit.Eventually(t, "Envoy has the new endpoints", func() error { return routed(ports[1], "/", "green") })
	c.ecpctl(0, "", "rollback", "--to", "1", "--fleet", "edge")
	testkit.Eventually(t, "the listener is back", func() error { return routed(port, "/", "green") })

	putTenant := func() (int, string) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPut, c.urls[0]+"/api/v1/tenants/acme", http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		status, body, err := do(req)
		if err != nil {
			t.Fatal(err)
		}
		return status, body
	}
	if status, body := putTenant(); !strings.Contains(body, string(wire.CodeOutboxFull)) {
		t.Fatalf("a new tenant gets %d: %s", status, body)
	}

	full := c.archiveStatus()
	options.Port = postgres.Port
	startOwnPostgres(t, options)
	c.awaitArchive()
	dropped := full.Outbox.FirstSeq - full.ArchivedSeq - 1
	if db := c.archiveStatus().Database; db == nil || db.Gaps != 1 || db.GapEvents != dropped {
		t.Errorf("the database is %+v, want one gap of %d events", db, dropped)
	}
	if status, body := putTenant(); status != http.StatusCreated {
		t.Errorf("after the outage, a new tenant gets %d: %s", status, body)
	}
}
