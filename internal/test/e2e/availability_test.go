//go:build full

package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// downtime returns the time for which the default tenant's proxies were disconnected, in total.
func (c *cluster) downtime() (time.Duration, error) {
	var report wire.Report[wire.ReportedAvailability]
	err := get(c.urls[0]+"/api/v1/tenants/default/reports/availability", &report)
	var total time.Duration
	for _, month := range report.Items {
		total += time.Duration(month.Disconnected * float64(month.To.Sub(month.From)))
	}
	return total, err
}

// awaitSignsOfLife waits until every node has stored the time again.
func (c *cluster) awaitSignsOfLife() {
	c.t.Helper()
	since := time.Now()
	for _, o := range c.options {
		testkit.Until(c.t, o.ID+" has stored a sign of life", func() bool {
			info, err := os.Stat(filepath.Join(o.Dir, "data", "last-alive"))
			return err == nil && info.Size() > 0 && info.ModTime().After(since)
		})
	}
}

func TestAvailabilityAcrossOutageAndRedeployment(t *testing.T) {
	t.Parallel()
	const outage = 10 * time.Second
	c := startCluster(t, 3, local.TestDatabase(t))
	c.ecpctl(0, fleetYAML(t, freePorts(t, 1)[0], startUpstream(t, "up")), "apply", "-f", "-", "--fleet", "edge")
	old := c.startEnvoy(bootstrap.Options{Proxy: "old", Fleet: "edge"})
	c.proven("edge")
	firstSeen := time.Now()
	c.awaitSignsOfLife()

	for _, node := range c.nodes {
		node.Kill()
	}
	time.Sleep(outage)
	c.start()
	testkit.Eventually(t, "the outage is reported", func() error {
		down, err := c.downtime()
		if err != nil {
			return err
		}
		var proxy wire.Proxy
		if err := get(c.urls[0]+"/api/v1/tenants/default/proxies/old", &proxy); err != nil {
			return err
		}
		// Once the proxy is back, only the outage itself can add to the downtime.
		if len(proxy.Streams) == 0 || down < outage {
			return fmt.Errorf("the proxy has %d streams, and was down for %s", len(proxy.Streams), down)
		}
		return nil
	})

	c.awaitSignsOfLife()

	// Proxies that start within 30 seconds do not replace each other.
	time.Sleep(time.Until(firstSeen.Add(30 * time.Second)))
	c.startEnvoy(bootstrap.Options{Proxy: "new", Fleet: "edge"})
	old.Kill()
	testkit.Eventually(t, "the replaced proxy is retired", func() error {
		if out := c.ecpctl(0, "", "history", "--kind", "proxies_retired", "-o", "json"); !strings.Contains(out, `"old"`) {
			return errors.New(out)
		}
		return nil
	})
}
