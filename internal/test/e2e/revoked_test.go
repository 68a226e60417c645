//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestRevocationsHoldOnOutdatedNodes changes access while one node cannot hear of it. When that node
// returns, it must neither serve a revoked certificate or token, nor reject a new token.
func TestRevocationsHoldOnOutdatedNodes(t *testing.T) {
	t.Parallel()
	key := secretsKey(t)
	// However busy the machine is, a restarted node must not give up on the quorum and trust its own disk.
	c := newCluster(t, 3, "", "--jwt-secret-file", key, "--secrets-key-file", secretsKey(t), "--stale-after", "1h")
	cas := c.certify()
	c.start()
	signAdmin := func(subject string) string {
		return strings.TrimSpace(c.ecpctl(0, "", "token", "create", "--secret-file", key, "--subject", subject, "--role", "admin"))
	}
	root := signAdmin("root")
	// without runs ecpctl as an admin on all nodes but one.
	without := func(node int, stdin string, args ...string) string {
		t.Helper()
		others := *c
		others.urls = slices.Delete(slices.Clone(c.urls), node, node+1)
		return strings.TrimSpace(others.ecpctl(0, stdin, append([]string{"--token", root, "--timeout", "2m"}, args...)...))
	}

	// The Envoy knows only one node, which is suspended while its certificate and secret are replaced.
	const suspended = 0
	port, dir := freePorts(t, 1)[0], filepath.Join(t.TempDir(), "edge-0")
	putSecret := func(name string) {
		cert, private := certificate(t, name)
		without(suspended, "", "secrets", "put", "edge-tls", "--cert", cert, "--key", private)
	}
	certifyProxy := func() {
		without(suspended, "", "bootstrap", "edge-0", "--fleet", "edge", "--pki", cas, "--out", dir, "--xds", c.nodes[suspended].XDS())
	}
	putSecret("leaked")
	without(suspended, fmt.Sprintf(tlsListener, port), "apply", "-f", "-", "--fleet", "edge")
	certifyProxy()
	envoy := c.startFrom(dir)
	testkit.Eventually(t, "the Envoy has the secret", func() error { return shows(port, "leaked") })
	testkit.Until(t, "the cluster knows the Envoy's certificate", func() bool {
		return strings.Contains(without(suspended, "", "--strong", "proxies", "list"), "edge-0")
	})
	whileSuspended(t, c.nodes[suspended], func() {
		without(suspended, "", "certificates", "revoke", "--proxy", "edge-0", "-m", "stolen")
		putSecret("replacement")
	})
	awaitRevokedNotice(t, envoy, 0)

	// In a rolling restart, each node misses a revocation and a new token.
	for i, node := range c.options {
		url, leaked := c.nodes[i].URL(), signAdmin("leaked-"+node.ID)
		testkit.Until(t, "the node accepts the token", func() bool { return statusWith(leaked, http.MethodPut, url) == http.StatusOK })
		c.stopNode(i)
		without(i, "", "token", "revoke", leaked)
		issued := without(i, "", "token", "create", "--subject", "ci-"+node.ID, "--role", "admin")
		finishes := []func(){
			pollStatus(t, "a revoked token writes", leaked, http.MethodPut, url, http.StatusUnauthorized),
			pollStatus(t, "a revoked token reads", leaked, http.MethodGet, url, http.StatusUnauthorized),
			pollStatus(t, "a new token writes", issued, http.MethodPut, url, http.StatusOK),
		}
		notices := revokedNotices(t, envoy)
		c.start()
		for _, finish := range finishes {
			finish()
		}
		if i == suspended {
			awaitRevokedNotice(t, envoy, notices)
		}
	}

	if err := shows(port, "leaked"); err != nil {
		t.Errorf("the Envoy has received a secret after its revocation: %v", err)
	}
	certifyProxy()
	testkit.Eventually(t, "a new certificate gets the new secret", func() error { return shows(port, "replacement") })
}

// whileSuspended runs a function while a node's process is stopped.
func whileSuspended(t *testing.T, node *launch.Node, run func()) {
	t.Helper()
	if err := node.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := node.Signal(syscall.SIGCONT); err != nil {
			t.Error(err)
		}
	}()
	run()
}

// revokedNotices returns how often an Envoy has logged that its certificate is revoked.
func revokedNotices(t *testing.T, envoy *launch.Envoy) int {
	t.Helper()
	log, err := os.ReadFile(envoy.LogFile())
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(log), "has been revoked")
}

// awaitRevokedNotice waits until revokedNotices exceeds an earlier count.
func awaitRevokedNotice(t *testing.T, envoy *launch.Envoy, earlier int) {
	t.Helper()
	testkit.Until(t, "the node rejects the Envoy", func() bool { return revokedNotices(t, envoy) > earlier })
}

// pollStatus repeats a request until finish is called, which first waits for the wanted status. The
// only other acceptable outcomes are those that ask the client to try again.
func pollStatus(t *testing.T, what, token, method, node string, want int) (finish func()) {
	tryAgain := []int{0, http.StatusTooManyRequests, http.StatusServiceUnavailable, http.StatusGatewayTimeout}
	var isSeen atomic.Bool
	stop := startVisits(t, func(*http.Client) error {
		switch status := statusWith(token, method, node); {
		case status == want:
			isSeen.Store(true)
		case !slices.Contains(tryAgain, status):
			return fmt.Errorf("status %d", status)
		}
		return nil
	})
	return func() {
		t.Helper()
		testkit.Until(t, fmt.Sprintf("%s and gets %d", what, want), isSeen.Load)
		if _, failed := stop(); len(failed) > 0 {
			t.Errorf("%s on %s: %d responses were not %d, the first at %s", what, node, len(failed), want, failed[0])
		}
	}
}

// statusWith reads or writes the default tenant with a token. It returns 0 if the node does not respond.
func statusWith(token, method, node string) int {
	req, err := http.NewRequest(method, node+"/api/v1/tenants/default", strings.NewReader("{}"))
	if err != nil {
		return 0
	}
	req.Header.Set("Authorization", "Bearer "+token)
	req.Header.Set("Content-Type", "application/json")
	status, _, _ := do(req)
	return status
}
