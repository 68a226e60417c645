//go:build full

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// upgradedSite is a site with options, which a released version has created. It has a fleet and an
// Envoy of its own.
type upgradedSite struct {
	c *cluster
	// ecpctl is the path of the release's CLI.
	ecpctl string
	port   int
	// stranger connects from an address that the site does not admit.
	stranger *http.Client
}

// exposeSite creates the site with a released ecpctl, and waits until its Envoy serves it.
func (c *cluster) exposeSite(ecpctl string) *upgradedSite {
	c.t.Helper()
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	s := &upgradedSite{
		c: c, ecpctl: ecpctl, port: freePorts(c.t, 1)[0],
		stranger: &http.Client{Timeout: testkit.Patience, Transport: &http.Transport{DialContext: dialer.DialContext}},
	}
	c.t.Cleanup(s.stranger.CloseIdleConnections)
	users := filepath.Join(c.t.TempDir(), "users")
	if err := os.WriteFile(users, []byte("ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"), 0o600); err != nil {
		c.t.Fatal(err)
	}
	s.run("create fleet sites")
	s.run(fmt.Sprintf("expose shop.test 127.0.0.1:%d --fleet sites --no-tls --bind 127.0.0.1 --http-port %d "+
		"--basic-auth %s --public /hooks --allow 127.0.0.1/32 --path /api=127.0.0.1:%d "+
		"--rate-limit 100000/s --max-body 1MB --compress --sticky",
		startUpstream(c.t, "shop-pages"), s.port, users, startUpstream(c.t, "shop-api")))
	c.startEnvoy(bootstrap.Options{Proxy: "site-proxy", Fleet: "sites"})
	testkit.Eventually(c.t, "the site is served", func() error { return s.visit(&http.Client{Timeout: testkit.Patience}) })
	return s
}

// run runs the release's ecpctl, which must succeed, and returns its output.
func (s *upgradedSite) run(line string) string {
	s.c.t.Helper()
	return s.c.releasedEcpctl(s.ecpctl, "", strings.Fields(line)...)
}

// visit checks that the site admits, refuses and routes requests as its options say.
func (s *upgradedSite) visit(client *http.Client) error {
	return errors.Join(
		s.expect(client, "/", "password", http.StatusOK, "shop-pages"),
		s.expect(client, "/api/items", "password", http.StatusOK, "shop-api"),
		s.expect(client, "/hooks/paid", "", http.StatusOK, "shop-pages"),
		s.expect(client, "/", "", http.StatusUnauthorized, ""),
		s.expect(client, "/api/items", "wrong", http.StatusUnauthorized, ""),
		s.expect(s.stranger, "/", "password", http.StatusForbidden, ""),
	)
}

func (s *upgradedSite) expect(client *http.Client, path, password string, status int, text string) error {
	req, err := http.NewRequest(http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d%s", s.port, path), http.NoBody)
	if err != nil {
		return err
	}
	req.Host = "shop.test"
	if password != "" {
		req.SetBasicAuth("ann", password)
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != status || !strings.Contains(string(body), text)) {
		err = fmt.Errorf("%s with the password %q: got %d %s, want %d %s", path, password, resp.StatusCode, body, status, text)
	}
	return err
}

// manage uses the release's ecpctl on upgraded nodes, as the scripts of its users do. Its changes
// make the new translator regenerate the site, which must keep all options that they do not name.
func (s *upgradedSite) manage() {
	t := s.c.t
	t.Helper()
	for _, step := range []struct{ line, want string }{
		{"cluster", "node-2"},
		{"fleets list", "sites"},
		{"proxies list --fleet sites", "site-proxy"},
		{"sites list --fleet sites", "shop.test"},
		{"get documents --fleet sites", "SecurityPolicy"},
		{fmt.Sprintf("explain http://shop.test:%d/api/items --fleet sites", s.port), "shop.test"},
		{"expose shop.test --fleet sites --max-body 2MB --dry-run", "shop.test"},
		{"expose shop.test --fleet sites --max-body 2MB -m larger-uploads --wait", "revision"},
		{"revisions --fleet sites", "larger-uploads"},
		{"expose blog.test 127.0.0.1:1 --fleet sites --no-tls --wait", "blog.test"},
		{"expose blog.test --fleet sites --delete --wait", "revision"},
		{"apply -f ../../../deploy/examples/gateway --fleet documents", "revision 1"},
		{"diff -f ../../../deploy/examples/gateway --fleet documents --exit-code", ""},
		{"backup " + filepath.Join(t.TempDir(), "after.snapshot") + " --verify", "after.snapshot"},
	} {
		// A read may go to a node that has not yet applied the previous step.
		if out := s.run("--strong " + step.line); !strings.Contains(out, step.want) {
			t.Errorf("the released ecpctl %s does not print %q:\n%s", step.line, step.want, out)
		}
	}
	if err := s.visit(&http.Client{Timeout: testkit.Patience}); err != nil {
		t.Errorf("after the changes: %v", err)
	}
}
