//go:build full

package e2e

import (
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestStatus finds problems of sites behind a real Envoy, and runs the cron line of each guide.
func TestStatus(t *testing.T) {
	t.Parallel()
	s := startProbedSite(t, "--secrets-key-file", secretsKey(t))
	heartbeats := make(chan string, 1)
	service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		heartbeats <- r.RequestURI + string(body)
	}))
	defer service.Close()
	shell := func(line string) string {
		// The test cannot choose how full its machine's disk is.
		cmd := exec.CommandContext(t.Context(), "sh", "-c", `ecpctl() { command ecpctl "$@" --ignore DiskSpaceLow; }; `+line)
		cmd.Env = []string{"PATH=" + bin + ":" + os.Getenv("PATH"), "ECP_SERVER=" + s.servers()}
		out, _ := cmd.CombinedOutput()
		return string(out)
	}
	shows := func(line, want string) {
		t.Helper()
		testkit.Eventually(t, line, func() error { return says(want)(shell(line)) })
	}
	cronReports := func(code string) {
		t.Helper()
		for _, guide := range []string{vmGuide, "../../../docs/deploy/one-machine.md"} {
			text, err := os.ReadFile(guide)
			line := regexp.MustCompile(`(?m)^\*/5 \* \* \* \* root ([^%\n]+)https://\S+(/ID/\S+)$`).FindStringSubmatch(string(text))
			if line == nil {
				t.Fatalf("%s has no cron line (%v)", guide, err)
			}
			if out := shell(line[1] + service.URL + line[2]); out != "" {
				t.Fatalf("cron would send this by mail: %s", out)
			}
			if got := <-heartbeats; got != "/ID/"+code {
				t.Errorf("%s: the service received %q, want exit code %s", guide, got, code)
			}
		}
	}
	shows("ecpctl status", "no problems")
	cronReports("0")

	// The only sign of this outage is a probe, because the site has no visitors.
	s.ecpctl(0, "", "issuers", "put", "home", "--local", "home.arpa")
	s.ecpctl(0, "", "expose", "nas.home.arpa", deadBackend, "--issuer", "home", "--no-probe", "--bind", "127.0.0.1",
		"--http-port", strconv.Itoa(s.port), "--https-port", strconv.Itoa(freePorts(t, 1)[0]))
	s.awaitProxy()
	shows("ecpctl status", "no problems")
	shows("ecpctl status --probe", deadBackend+" refused")
	shows("ecpctl status --probe", "next: ecpctl sites probe ")

	testkit.Until(t, "the certificate is issued", func() bool {
		var x struct{ Status struct{ State string } }
		err := get(s.urls[0]+"/api/v1/tenants/default/certificates/nas.home.arpa", &x)
		return err == nil && x.Status.State == "valid"
	})
	s.ecpctl(0, "", "certificates", "delete", "nas.home.arpa")
	shows("ecpctl status", "no longer renewed")
	cronReports("3")
	listed := shell("ecpctl status")
	next := regexp.MustCompile(`next: ecpctl (certificates .*)`).FindStringSubmatch(listed)
	if next == nil {
		t.Fatalf("no command resumes the renewals:\n%s", listed)
	}
	s.ecpctl(0, "", strings.Fields(next[1])...)
	shows("ecpctl status", "no problems")

	// An expired certificate hides the failure of its site.
	s.ecpctl(0, "", "certificates", "delete", "nas.home.arpa")
	cert, key := certificate(t, "nas", func(x *x509.Certificate) {
		x.DNSNames = []string{"nas.home.arpa"}
		x.NotAfter = time.Now().Add(-30 * time.Minute)
	})
	s.ecpctl(0, "", "secrets", "put", "nas.home.arpa", "--cert", cert, "--key", key, "--force")
	shows("ecpctl status", "this breaks nas.home.arpa")
	shows("ecpctl status", "1 problem;")

	s.ecpctl(0, `{"name": "inventory", "http": {"url": "http://`+deadBackend+`"}, "services": {"web": {}}}`, "sources", "apply", "-f", "-")
	shows("ecpctl status", "SourceFailing")
}
