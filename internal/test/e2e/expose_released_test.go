//go:build full

package e2e

import (
	"crypto/x509"
	"errors"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/internal/releases"
)

// TestExposeMatchesRelease runs the same commands with the released ecpctl and node, and with the
// current ecpctl on a released and on a current node. Output, exit codes and documents must agree.
func TestExposeMatchesRelease(t *testing.T) {
	t.Parallel()
	released := pinnedBin(t, releases.BeforeSites)
	ca := httptest.NewTLSServer(http.NotFoundHandler()) // no order needs to succeed
	t.Cleanup(ca.Close)
	var runs []func(string) (string, int)
	for _, from := range [][2]string{{released, released}, {bin, released}, {bin, bin}} {
		c := newCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", ca.URL)
		c.options[0].Bin = filepath.Join(from[1], "envoy-control-plane")
		c.start()
		runs = append(runs, func(args string) (string, int) {
			cmd := exec.CommandContext(t.Context(), filepath.Join(from[0], "ecpctl"), strings.Fields("--server "+c.servers()+" "+args)...)
			out, _ := cmd.Output()
			return string(out), cmd.ProcessState.ExitCode()
		})
	}
	// Newer nodes generate more resources and preview the affected sites, and newer Gateways have
	// another label. Newer sites set the proxy headers. The release's hunk headers are wrong.
	ignored := regexp.MustCompile(`(?m)^.*(generated resources|ecp.internal/pass-through|lastTransitionTime|@@ -).*\n` +
		`|^.*annotations:\n.*expose.ecp.internal/proxy-headers: set\n` +
		`|^\nSITE +RULE .*\n(a\.test .*\n)+`)
	for _, args := range []string{
		"a.test 10.0.0.5:80 --print --secret infra/all --https-port 8443 --bind ::",
		"a.test 10.0.0.5:80",
		"a.test web --secret missing",
		"a.test 10.0.0.5:80 --accept-terms --dry-run",
		"a.test 10.0.0.5:80 --accept-terms",
		"a.test team/web --https-port 8443 --http-port 8080 --bind 127.0.0.1",
		"b.test web --no-tls",
		"b.test web --no-tls --bind ::",
		"b.test web --secret a.test --gateway other --http-port 81",
		"a.test web --no-tls",
		"b.test --delete",
		"a.test --delete",
		"a.test --delete",
	} {
		var want string
		var wantCode int
		for i, run := range runs {
			out, code := run("expose " + args)
			documents, _ := run("get documents --fleet edge -o yaml")
			got := ignored.ReplaceAllString(out+documents, "")
			if i == 0 {
				want, wantCode = got, code
			} else if got != want || code != wantCode {
				t.Fatalf("expose %s, run %d: exit code %d and\n%s\nthe release has %d and\n%s", args, i, code, got, wantCode, want)
			}
		}
	}
	runs[1]("expose a.test web --no-tls")
	if documents, _ := runs[1]("get documents --fleet edge -o yaml"); strings.Contains(documents, "proxy-headers") {
		t.Errorf("a released node has stored a setting that it ignores:\n%s", documents)
	}
	if out, code := runs[1]("expose a.test --http-port 81"); code != 0 || !strings.Contains(out, "http://a.test:81/ -> service web") {
		t.Errorf("without targets, a released node gives exit code %d and\n%s", code, out)
	}
}

// TestReleasedExposeKeepsPolicies runs the released ecpctl on sites with policies. It may fail, but
// each site must keep its policies, and these must still apply.
func TestReleasedExposeKeepsPolicies(t *testing.T) {
	t.Parallel()
	released := filepath.Join(pinnedBin(t, releases.BeforeSites), "ecpctl")
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t))
	cert, key := certificate(t, "all", func(x *x509.Certificate) { x.DNSNames = []string{"*.example.com"} })
	c.ecpctl(0, "", "secrets", "put", "all", "--cert", cert, "--key", key)
	for _, site := range []string{"a.example.com --no-tls", "b.example.com --secret all"} {
		c.ecpctl(0, "", strings.Fields("expose "+site+" 127.0.0.1:1 --allow 10.0.0.0/8 --forward-auth http://127.0.0.1:2 --rate-limit 5/s")...)
	}
	c.ecpctl(0, "", strings.Fields("expose c.example.com 127.0.0.1:1 --no-tls --basic-auth-user ann --public /hooks")...)
	for _, step := range []struct {
		args, scheme string // of a.example.com afterwards
		code         int
	}{
		{"expose a.example.com 127.0.0.1:3 --no-tls", "http", 0},
		{"expose b.example.com 127.0.0.1:3 --secret all", "http", 0},
		{"expose c.example.com 127.0.0.1:3 --no-tls", "http", 1}, // the exemption would lose its rule
		{"apply -f ../../../deploy/examples/gateway --fleet edge --prune", "http", 0},
		{"expose a.example.com 127.0.0.1:3 --secret all", "https", 0},
		{"expose b.example.com 127.0.0.1:3 --no-tls", "https", 1},
		{"expose a.example.com --delete", "https", 1},
	} {
		cmd := exec.CommandContext(t.Context(), released, strings.Fields("--server "+c.servers()+" "+step.args)...)
		if out, _ := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != step.code {
			t.Fatalf("%s: %v\n%s", step.args, cmd.ProcessState, out)
		}
		documents := c.ecpctl(0, "", "get", "documents", "--fleet", "edge")
		for host, scheme := range map[string]string{"a.example.com": step.scheme, "b.example.com": "https"} {
			out := c.ecpctl(0, "", "explain", scheme+"://"+host+"/", "--fleet", "edge", "-o", "json")
			err := errors.Join(says("SecurityPolicy/default/"+host+`"`)(out), says("BackendTrafficPolicy/default/"+host)(out), says(host+"-auth")(documents))
			if err != nil {
				t.Fatalf("after %s: %v\n%s%s", step.args, err, out, documents)
			}
		}
	}
}
