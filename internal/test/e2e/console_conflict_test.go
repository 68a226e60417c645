//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const shopHost = "shop.example.com"

// editedSite is the console of a fleet with one Envoy, whose site shopHost forwards to backend.
type editedSite struct {
	sitesPage

	backend string
}

func openEditedSite(t *testing.T) *editedSite {
	t.Helper()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	p := &editedSite{
		sitesPage: sitesPage{cluster: c, port: freePorts(t, 1)[0]},
		backend:   launch.Loopback(startUpstream(t, "shop")),
	}
	setBake(t, c, "1s")
	c.ecpctl(0, "", "expose", shopHost, p.backend, "--no-tls", "--http-port", strconv.Itoa(p.port), "--bind", "127.0.0.1")
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	p.browser = openConsole(t, c.nodes[0].URL()+"/#/default/sites/edge/"+shopHost)
	p.responds(http.StatusOK)
	return p
}

// setBake gives the fleet edge a strategy of one step.
func setBake(t *testing.T, c *cluster, bake string) {
	t.Helper()
	settings := fmt.Sprintf(`{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": %q}}}`, bake)
	put(t, c.urls[0]+"/api/v1/tenants/default/fleets/edge", settings)
}

func (p *editedSite) awaitStable() {
	p.t.Helper()
	testkit.Until(p.t, "the fleet has a stable revision to return to", func() bool {
		var fleet struct{ Revision, Stable int }
		return get(p.cluster.urls[0]+"/api/v1/tenants/default/fleets/edge", &fleet) == nil && fleet.Stable == fleet.Revision
	})
}

// responds waits until Envoy gives a visitor of the site a status.
func (p *editedSite) responds(status int) {
	p.t.Helper()
	testkit.Eventually(p.t, fmt.Sprint("the site responds with ", status), func() error {
		req, _ := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+launch.Loopback(p.port), http.NoBody)
		req.Host = shopHost
		req.Close = true // a connection would stay with a listener that is draining
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		if resp.StatusCode != status {
			return fmt.Errorf("got %s", resp.Status)
		}
		return nil
	})
}

// goTo goes to an address in the tenant, as a link does.
func (p *editedSite) goTo(address string) {
	p.t.Helper()
	p.does("open "+address, fmt.Sprintf(`location.hash = %q, ""`, "#/default/"+address))
}

func (b *browser) hasValue(field, pattern string) {
	b.t.Helper()
	b.does(field+" has "+pattern, fmt.Sprintf(`(() => {
		const value = document.querySelector(%q)?.value;
		return value !== undefined && new RegExp(%q).test(value) ? "" : "got " + value;
	})()`, field, pattern))
}

// TestConsoleEditing checks that forms overwrite no colleague's change, and lose no input. Its steps share a cluster.
func TestConsoleEditing(t *testing.T) {
	t.Parallel()
	p := openEditedSite(t)
	p.mergeWithColleague()
	p.recreateDeletedSite()
	p.editResourceWithColleague()
	p.keepDialogOpen()
	p.keepUnsavedEdits()
	p.loseResponse()
	p.loseAllResponses()
	p.leaveSlowApply()
	p.forceOpening()
	p.startMaintenanceWithColleague()
	p.editEndpoints()
	p.correctRejectedSite()
}

func (p *editedSite) mergeWithColleague() {
	p.press("Edit site")
	p.unfold("Traffic")
	p.paste("[name=idle_timeout]", "2h")
	p.sees("changed object")
	p.cluster.ecpctl(0, "", "expose", shopHost, "--idle-timeout", "1h", "--allow", "127.0.0.0/8")
	p.pressByKey("Apply")
	p.shows("[aria-label=Conflict]", `changed this site .* Their change .*127.0.0.0/8.*"1h".* Your change .*"2h"`)
	p.focusMatches(".apply *")
	p.accessible()
	p.fitsPhone()
	p.picture("console-conflict")
	p.press("Continue with mine")
	p.hasValue("[name=allow]", "^127.0.0.0/8$")
	p.lacks("Nothing was saved")

	p.t.Log("A change to another site is no conflict.")
	p.sees("changed object")
	p.cluster.ecpctl(0, "", "expose", "blog.example.com", p.backend, "--no-tls")
	p.press("Apply")
	p.shows(".settings", "Idle timeout 2h")
	p.sees("127.0.0.0/8")
}

func (p *editedSite) recreateDeletedSite() {
	p.cluster.ecpctl(0, "", "expose", shopHost, "--basic-auth-user", "ann")
	p.responds(http.StatusUnauthorized)
	p.press("Edit site")
	p.hasValue("[name=basic_auth_user]", "^ann$")
	p.cluster.ecpctl(0, "", "expose", shopHost, "--delete")
	p.responds(http.StatusNotFound)
	p.paste("[name=targets]", launch.Loopback(startUpstream(p.t, "other")))
	p.sees("Somebody else deleted this site")
	p.picture("console-conflict-deleted")
	p.press("Continue with mine")
	p.press("Apply")
	p.shows("[aria-label='New passwords']", "ann")
	p.focusIsOn("^New passwords$")
	p.press("Done")
	p.sees("127.0.0.0/8")
	p.responds(http.StatusUnauthorized)
}

func (p *editedSite) editResourceWithColleague() {
	cluster := func(name, timeout string) string {
		return fmt.Sprintf("\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: %s\nconnect_timeout: %q\n", name, timeout)
	}
	apply := func(name, timeout string) {
		p.cluster.ecpctl(0, cluster(name, timeout), "apply", "-f", "-", "--fleet", "edge")
	}
	apply("raw", "1s")
	p.goTo("fleets/edge/change?edit=cluster/raw")
	p.hasValue("textarea", "1s")
	apply("raw", "2s")
	p.paste("textarea", cluster("raw", "3s"))
	p.shows("[aria-label=Conflict]", `Their change .*\+ connect_timeout: "2s" Your change .*\+ connect_timeout: "3s"`)
	p.picture("console-conflict-editor")
	p.press("Use their version")
	p.hasValue("textarea", "2s")
	p.sees("No differences")

	p.t.Log("A change to another resource is no conflict.")
	p.paste("textarea", cluster("raw", "4s"))
	p.sees("updated cluster raw")
	apply("other", "1s")
	p.press("Apply")
	p.sees("Edit configuration")
	p.goTo("fleets/edge/change?edit=cluster/raw")
	p.hasValue("textarea", "4s")
}

// startMaintenanceWithColleague needs a site with a login, and leaves it as it was.
func (p *editedSite) startMaintenanceWithColleague() {
	p.goTo("sites/edge/" + shopHost)
	p.press("Start maintenance")
	p.paste("[name=maintenance]", "My page")
	p.sees("changed object")
	theirs := filepath.Join(p.t.TempDir(), "page.html")
	if err := os.WriteFile(theirs, []byte("Their page"), 0o600); err != nil {
		p.t.Fatal(err)
	}
	p.cluster.ecpctl(0, "", "expose", shopHost, "--maintenance", theirs, "--wait")
	p.sees("This site is in maintenance") // behind the dialog
	p.press("Start")
	p.shows("dialog [aria-label=Conflict]", "Their change .*Their page.* Your change .*My page")
	p.picture("console-conflict-maintenance")
	p.press("Continue with mine")
	p.press("Start")
	p.lacks("Start the maintenance")

	p.t.Log("The login comes before the maintenance page, as the text says.")
	p.sees("503, once they have passed any login or allow list")
	p.responds(http.StatusUnauthorized)
	p.cluster.ecpctl(0, "", "expose", shopHost, "--without", "basic-auth")
	p.responds(http.StatusServiceUnavailable)
	p.cluster.ecpctl(0, "", "expose", shopHost, "--without", "maintenance", "--basic-auth-user", "ann")
}
