//go:build full

package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// rawFilterDocument is an ECDS resource that lets all requests pass.
const rawFilterDocument = `---
"@type": type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig
name: script
typed_config:
  "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
  default_source_code: {inline_string: "function envoy_on_request() end"}
`

// rawListenerDocument returns a listener that responds with 200, optionally after rawFilterDocument.
func rawListenerDocument(port int, filtered bool) string {
	filter := ""
	if filtered {
		filter = `{name: script, config_discovery: {config_source: {ads: {}},
              type_urls: [type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua]}},`
	}
	return fmt.Sprintf(`"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: raw
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
  - filters:
      - name: http
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          stat_prefix: raw
          route_config:
            virtual_hosts: [{name: all, domains: ["*"], routes: [{match: {prefix: /}, direct_response: {status: 200}}]}]
          http_filters: [%s
            {name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
`, port, filter)
}

// drainingTest is a delta Envoy whose filter chains drain for longer than the test takes.
type drainingTest struct {
	*cluster

	t    *testing.T
	port int
}

func startDrainingTest(t *testing.T, c *cluster, port int, documents string) *drainingTest {
	d := &drainingTest{cluster: c.in(t), t: t, port: port}
	d.ecpctl(0, documents, "apply", "-f", "-", "--fleet", d.fleet())
	ends := oldestAndNewest(t)
	d.drainSeconds = 600
	d.launch(t, ends[len(ends)-1].path, bootstrap.Options{Proxy: d.fleet(), Fleet: d.fleet()}, nil)
	return d
}

func (d *drainingTest) fleet() string { return fmt.Sprint("port-", d.port) }

// replace waits until the proxy has accepted all steps of the change, including removals.
func (d *drainingTest) replace(documents string) {
	d.t.Helper()
	d.ecpctl(0, documents, "apply", "-f", "-", "--fleet", d.fleet(), "--prune", "--force", "--strategy", "now", "--wait=2m")
}

// connect returns a connection on which a host has responded with a status.
func (d *drainingTest) connect(host string, want int) (conn net.Conn) {
	d.t.Helper()
	testkit.Eventually(d.t, host+" responds", func() (err error) {
		if conn, err = net.Dial("tcp", launch.Loopback(d.port)); err != nil {
			return err
		}
		if err = expectStatus(conn, host, want); err != nil {
			_ = conn.Close()
		}
		return err
	})
	d.t.Cleanup(func() { _ = conn.Close() })
	return conn
}

func expectStatus(conn net.Conn, host string, want int) error {
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	fmt.Fprintf(conn, "GET / HTTP/1.1\r\nHost: %s\r\n\r\n", host)
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return fmt.Errorf("%s: %w", host, err)
	}
	defer resp.Body.Close()
	if _, err := io.ReadAll(resp.Body); err != nil || resp.StatusCode != want {
		return fmt.Errorf("%s: %s, want %d: %w", host, resp.Status, want, err)
	}
	return nil
}

// TestRemovedFiltersAndDrainingConnections pins the limit that docs/proxies/resources.md describes, and
// that it does not affect documents: their filters run only for the routes that enable them.
func TestRemovedFiltersAndDrainingConnections(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	ports := freePorts(t, 2)

	t.Run("raw listener", func(t *testing.T) {
		t.Parallel()
		d := startDrainingTest(t, c, ports[0], rawListenerDocument(ports[0], true)+rawFilterDocument)
		first, second := d.connect("raw.test", http.StatusOK), d.connect("raw.test", http.StatusOK)
		d.replace(rawListenerDocument(ports[0], false) + rawFilterDocument)
		if err := expectStatus(first, "raw.test", http.StatusOK); err != nil {
			t.Errorf("while the filter exists: %v", err)
		}
		d.replace(rawListenerDocument(ports[0], false))
		if err := expectStatus(second, "raw.test", http.StatusInternalServerError); err != nil {
			t.Errorf("after its deletion: %v", err)
		}
	})

	t.Run("documents", func(t *testing.T) {
		t.Parallel()
		c := c.in(t)
		user, _ := credentials.NewUser("ann", "password")
		for _, secret := range [][3]string{{"users", ".htpasswd", "ann:" + user.Hash}, {"keys", "app", "key"}, {"sso", "client-secret", "secret"}} {
			path := filepath.Join(t.TempDir(), "value")
			if err := os.WriteFile(path, []byte(secret[2]), 0o600); err != nil {
				t.Fatal(err)
			}
			c.ecpctl(0, "", "secrets", "put", secret[0], "--from-file", secret[1]+"="+path)
		}
		c.ecpctl(0, "", "endpoints", "put", "web", launch.Loopback(startUpstream(t, "web")))
		protected := protectedSites(ports[1])
		var open []string
		for document := range strings.SplitSeq(protected, "---\n") {
			if !strings.Contains(document, "kind: SecurityPolicy") {
				open = append(open, document)
			}
		}
		const reference = "rules: [{filters: [{type: ExtensionRef, extensionRef: {group: ecp.internal, kind: Filter, name: script}}], "
		d := startDrainingTest(t, c, ports[1], strings.ReplaceAll(protected, "rules: [{", reference)+rawFilterDocument)
		conns := map[string]net.Conn{
			"wiki.test": d.connect("wiki.test", http.StatusUnauthorized),
			"api.test":  d.connect("api.test", http.StatusUnauthorized),
			"sso.test":  d.connect("sso.test", http.StatusFound),
		}
		d.replace(strings.Join(open, "---\n"))
		for host, conn := range conns {
			if err := expectStatus(conn, host, http.StatusOK); err != nil {
				t.Error(err)
			}
		}
	})
}
