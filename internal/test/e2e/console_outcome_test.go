//go:build full

package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
)

const outcomeCard = "[aria-label='Outcome of your change']"

// TestConsoleOutcomes follows writes that fail after they are stored, and overrides findings in a busy fleet.
func TestConsoleOutcomes(t *testing.T) {
	t.Parallel()
	p := openEditedSite(t)
	p.addSiteAsPreviewed()
	p.restoreMaintenancePage()
	p.correctRejectedEndpoints()
	p.uploadRejectedCertificate()
	p.applyAnywayAmongWriters()
}

// addSiteAsPreviewed changes the fleet between the preview of a new site and its Apply. The new site
// gets the port of shopHost, as long as that is the only one.
func (p *editedSite) addSiteAsPreviewed() {
	const host = "late.example.com"
	p.goTo("new-site")
	p.paste("[name=host]", host)
	p.paste("[name=targets]", p.backend)
	p.selectIn("tls.mode", "none")
	p.sees("changed object")
	p.port = freePorts(p.t, 1)[0]
	p.cluster.ecpctl(0, "", "expose", shopHost, "--http-port", strconv.Itoa(p.port))
	p.press("Apply")
	p.sees("the preview was out of date", "changed object")

	p.t.Log("A colleague adds the same site.")
	p.cluster.ecpctl(0, "", "expose", host, launch.Loopback(startUpstream(p.t, "theirs")), "--no-tls")
	p.press("Apply")
	p.sees("the preview was out of date", "already has this site")
	p.press("Apply")
	p.sees("Edit site")
}

func (p *editedSite) restoreMaintenancePage() {
	p.goTo("sites/edge/" + shopHost)
	p.shows("h1", shopHost)
	p.awaitStable()
	setBake(p.t, p.cluster, "1h")
	p.press("Start maintenance")
	p.paste("[name=maintenance]", "Back at noon")
	p.press("Start")
	p.responds(http.StatusServiceUnavailable)
	p.cluster.ecpctl(0, "", "rollout", "abort", "--fleet", "edge")
	setBake(p.t, p.cluster, "1s")
	p.shows(outcomeCard, "was rolled back")
	p.press("Edit my input")
	p.hasValue("dialog[open] [name=maintenance]", "^Back at noon$")
	p.press("Cancel")

	p.t.Log("The input also returns from another page.")
	p.goTo("services")
	p.lacks("Start maintenance")
	p.press("Edit my input")
	p.hasValue("dialog[open] [name=maintenance]", "^Back at noon$")
	p.sees("changed object")
	p.picture("console-maintenance-restored")
	p.press("Cancel")
	p.press("Dismiss")
	p.responds(http.StatusOK)
}

// forceEndpoints saves endpoints although the node expects Envoy to reject them.
func (p *editedSite) forceEndpoints(text string) {
	p.t.Helper()
	p.paste("textarea", text)
	p.tick("force")
	p.press("Apply")
	p.sees("Previous versions")
}

func (p *editedSite) correctRejectedEndpoints() {
	const rejected = "Envoy rejected your change to endpoints web.*edge-1.*malformed IP address: localhost.*still stored"
	named := func(port int) string {
		return "# by name\n" + strings.Replace(fmt.Sprintf(webEndpoints, port), "127.0.0.1", "localhost", 1)
	}
	p.cluster.ecpctl(0, "", "endpoints", "put", "web", p.backend)
	p.cluster.ecpctl(0, "", "expose", shopHost, "web", "--wait")
	p.goTo("services/web/edit")
	p.hasValue("textarea", "port_value")
	p.forceEndpoints(named(1))
	p.shows(outcomeCard, rejected)
	p.accessible()
	p.fitsPhone()
	p.picture("console-rejected-endpoints")

	p.t.Log("A correction that fails for the same reason is reported again.")
	p.press("Edit my input")
	p.hasValue("textarea", `^# by name\n`)
	p.forceEndpoints(named(2))
	p.shows(outcomeCard, rejected)
	p.press("Edit my input")
	p.hasValue("textarea", `port_value: 2\b`)
	p.paste("textarea", fmt.Sprintf(webEndpoints, startUpstream(p.t, "other")))
	p.press("Apply")
	p.sees("Previous versions")
	p.lacks("Envoy rejected")

	p.t.Log("A rollback is followed too.")
	p.press("roll back to 2")
	p.press("Roll back to version 2")
	p.shows(outcomeCard, rejected)
	p.cluster.ecpctl(0, "", "endpoints", "put", "web", p.backend)
	p.lacks("Envoy rejected")
}

// uploadRejectedCertificate needs a secret that no Gateway uses, because the node would refuse the certificate.
func (p *editedSite) uploadRejectedCertificate() {
	const listener = `{"@type": type.googleapis.com/envoy.config.listener.v3.Listener, name: raw-tls,
  address: {socket_address: {address: 127.0.0.1, port_value: %d}},
  filter_chains: [{
    filters: [{name: echo, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.network.echo.v3.Echo}}],
    transport_socket: {name: tls, typed_config: {
      "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext,
      common_tls_context: {tls_certificate_sds_secret_configs: [
        {name: raw-tls, sds_config: {ads: {}, resource_api_version: V3}}]}}}}]}`
	cert, key := certificate(p.t, shopHost)
	p.cluster.ecpctl(0, "", "secrets", "put", "raw-tls", "--cert", cert, "--key", key)
	p.cluster.ecpctl(0, fmt.Sprintf(listener, freePorts(p.t, 1)[0]), "apply", "-f", "-", "--fleet", "edge", "--wait")

	badCert, badKey := certificate(p.t, shopHost, func(c *x509.Certificate) { c.KeyUsage = x509.KeyUsageKeyEncipherment })
	p.goTo("secrets/raw-tls")
	p.press("Replace certificate")
	p.attach("Certificate chain", badCert)
	p.attach("Private key", badKey)
	p.press("Upload")
	p.shows(outcomeCard, "Envoy rejected your change to secret raw-tls.*edge-1.*Failed to load certificate chain")
	p.lacks("Edit my input")
	p.picture("console-rejected-certificate")
	p.press("Dismiss")
	p.cluster.ecpctl(0, "", "secrets", "put", "raw-tls", "--cert", cert, "--key", key)
}

// applyAnywayAmongWriters changes another site just before each of the console's writes arrives.
func (p *editedSite) applyAnywayAmongWriters() {
	failing := httptest.NewServer(http.NotFoundHandler())
	defer failing.Close()
	p.cluster.ecpctl(0, "", "expose", "blog.example.com", p.backend, "--no-tls", "--wait")
	p.intercept("overtake every write", `async (url, init) => {
		if (isWrite(url, init)) {
			window.overtaken = (window.overtaken ?? 0) + 1;
			window.endOvertaking = restore;
			const body = JSON.stringify({idle_timeout: overtaken + "m"});
			const other = await real("/api/v1/tenants/default/fleets/edge/sites/blog.example.com",
				{method: "PATCH", headers: {"Content-Type": "application/json"}, body});
			if (!other.ok) return other;
		}
		return real(url, init);
	}`)
	p.goTo("sites/edge/" + shopHost + "/edit")
	p.selectIn("backend", "targets")
	p.paste("[name=targets]", failing.Listener.Addr().String())
	p.press("Apply")
	p.shows(".apply .trouble", "Nothing was saved.*404")

	p.t.Log("A finding that has appeared since the refusal needs another confirmation.")
	failing.Close()
	p.press("Apply anyway")
	p.shows(".apply .trouble", "Nothing was saved.*refused the connection")
	p.responds(http.StatusOK)
	p.picture("console-new-finding")
	p.press("Apply anyway")
	p.sees("Edit site")
	p.responds(http.StatusServiceUnavailable)

	p.t.Log("A new site is refused if it forwards to the proxy itself.")
	p.goTo("new-site")
	p.paste("[name=host]", "loop.example.com")
	p.paste("[name=targets]", launch.Loopback(p.port))
	p.selectIn("tls.mode", "none")
	p.press("Apply")
	p.press("Apply anyway")
	p.sees("Edit site")
	p.does("end the overtaking", `endOvertaking() ?? ""`)
}
