package e2e

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestEveryPlaceTellsOfARejection: first Envoy accepts a cluster but rejects its endpoints,
// because their address is a host name. Then it rejects a listener. `apply --wait`, the list
// of proxies and the reports must show that.
func TestEveryPlaceTellsOfARejection(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, local.TestDatabase(t))
	ports := freePorts(t, 2)
	good := fleetYAML(t, ports[0], startUpstream(t, "demo"))
	c.ecpctl(0, good, "apply", "-f", "-", "--fleet", "edge")
	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "edge"})
	c.ecpctl(0, good, "apply", "-f", "-", "--fleet", "edge", "--wait=2m")
	c.proven("edge")

	named := strings.Replace(good, "127.0.0.1", "example.org", 1)
	apply := func(code int, files, want string, flags ...string) {
		t.Helper()
		args := append([]string{"apply", "-f", "-", "--fleet", "edge", "--prune", "--wait=2m"}, flags...)
		if out := c.ecpctl(code, files, args...); !strings.Contains(out, want) {
			t.Errorf("apply does not print %q:\n%s", want, out)
		}
	}
	listed := func(rejected bool) {
		t.Helper()
		if out := c.ecpctl(0, "", "proxies"); strings.Contains(out, "rejected") != rejected {
			t.Errorf("the list of proxies is wrong:\n%s", out)
		}
	}
	apply(1, named, "unusable_endpoints")
	listed(false)
	apply(4, named, "malformed IP address", "--force")
	listed(true)
	apply(0, good, "all synced")
	listed(false)
	apply(4, good+httpListener("bad", ports[1], adsSource, "cors.v3.Cors"), "terminal filter")
	testkit.Eventually(t, "the rejection is in the report", func() error {
		var report struct {
			Items []struct{ Revision, Expected, Synced, Rejected int }
		}
		out := c.ecpctl(0, "", "reports", "convergence", "-o", "json")
		if err := json.Unmarshal([]byte(out), &report); err != nil {
			return err
		}
		// The newest revision is the one that takes the fleet back.
		if len(report.Items) < 2 || report.Items[0].Synced != 1 || report.Items[1].Expected != 1 || report.Items[1].Rejected != 1 || report.Items[1].Synced != 0 {
			return errors.New(out)
		}
		return nil
	})
	apply(0, good, "all synced")
	listed(false)
}
