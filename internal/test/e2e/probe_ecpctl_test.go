//go:build full

package e2e

import (
	"bufio"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/pty"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	deadBackend   = "127.0.0.1:1"
	deadFinding   = "app.localhost /: " + deadBackend + " refused the connection from proxy edge-0"
	probeQuestion = "Apply anyway? [y/N] "
)

// startOnTerminal starts a command as a person would: in the foreground of its controlling terminal.
func startOnTerminal(t testing.TB, cmd *exec.Cmd) *pty.Terminal {
	t.Helper()
	tty := pty.Open(t)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = tty.File, tty.File, tty.File
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	cmd.Env = append(cmd.Environ(), "CI=")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return tty
}

// decline runs a command on a terminal and answers its question with no. It returns the screen.
func decline(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	tty := startOnTerminal(t, cmd)
	tty.Await(probeQuestion)
	tty.Type("n\n")
	if err := cmd.Wait(); cmd.ProcessState.ExitCode() != 1 {
		t.Fatalf("%v, want exit code 1:\n%s", err, tty.Screen())
	}
	return tty.Screen()
}

// startProbedSite returns a site behind one Envoy that sends no metrics, so only a probe can protect it.
func startProbedSite(t *testing.T, nodeArgs ...string) *visitedSite {
	t.Helper()
	s := &visitedSite{startCluster(t, 1, "", nodeArgs...), freePorts(t, 1)[0], launch.Loopback(startUpstream(t, "old"))}
	put(t, s.urls[0]+"/api/v1/tenants/default/fleets/edge", `{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}`)
	s.ecpctl(0, "", "expose", "app.localhost", s.backend, "--no-tls", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(s.port))
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge"})
	s.proven("edge")
	testkit.Until(t, "the site works", func() bool { return s.visit() == http.StatusOK })
	return s
}

// awaitProxy waits until the proxy has accepted the newest revision. It sends no probe before that.
func (s *visitedSite) awaitProxy() {
	s.t.Helper()
	testkit.Eventually(s.t, "the proxy is synced", func() error { return s.synced("edge-0", s.edgeRevision()) })
}

// expectNoFailures sends requests until stop is called, and fails the test if one fails. Call stop
// before the test returns, because the end of the test cancels the request in flight.
func (s *visitedSite) expectNoFailures() (stop func()) {
	stopped := make(chan struct{})
	var visitor sync.WaitGroup
	visitor.Go(func() {
		for {
			if status := s.visit(); status != http.StatusOK {
				s.t.Errorf("a visitor got status %d", status)
			}
			select {
			case <-stopped:
				return
			case <-time.After(50 * time.Millisecond):
			}
		}
	})
	stop = sync.OnceFunc(func() {
		close(stopped)
		visitor.Wait()
	})
	s.t.Cleanup(stop)
	return stop
}

// shell returns a command that runs a script in which ecpctl talks to the cluster.
func (c *cluster) shell(script string) *exec.Cmd {
	cmd := exec.CommandContext(c.t.Context(), "bash", "-c", script)
	cmd.Env = append(os.Environ(), "ECP_SERVER="+c.servers(), "PATH="+bin+string(filepath.ListSeparator)+os.Getenv("PATH"))
	return cmd
}

func (c *cluster) edgeRevision() uint64 {
	c.t.Helper()
	var f wire.Fleet
	if err := get(c.urls[0]+"/api/v1/tenants/default/fleets/edge", &f); err != nil {
		c.t.Fatal(err)
	}
	return f.Revision
}

func wantTexts(t testing.TB, out string, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if !strings.Contains(out, text) {
			t.Errorf("the output lacks %q:\n%s", text, out)
		}
	}
}

// TestEcpctlProbesBackends moves a site to a backend that is down, as a person and as several scripts.
func TestEcpctlProbesBackends(t *testing.T) {
	t.Parallel()
	s := startProbedSite(t)
	stopVisitor := s.expectNoFailures()
	wantTexts(t, s.ecpctl(0, "", "sites", "probe", "app.localhost"), s.backend, "edge-0", "200")

	const mistype = "ecpctl expose app.localhost " + deadBackend + " --no-tls"
	wantTexts(t, decline(t, s.shell(mistype)), deadFinding, s.backend+" responds with 200", "Nothing was written.")

	documents := s.ecpctl(0, "", "get", "documents", "--fleet", "edge", "-o", "json")
	_, port, _ := strings.Cut(s.backend, ":")
	documents = strings.ReplaceAll(documents, port, "1")
	out := s.ecpctl(4, documents, "apply", "-f", "-", "--fleet", "edge", "--atomic", "--wait=1s")
	wantTexts(t, out, deadFinding, "Nothing was written.")

	// A background job has the terminal too, but is a script.
	job := s.shell("set -m; " + mistype + " --wait=1s & wait $!")
	tty := startOnTerminal(t, job)
	err := job.Wait()
	if out := tty.Screen(); job.ProcessState.ExitCode() != 4 || strings.Contains(out, probeQuestion) {
		t.Fatalf("the script has not been refused (%v):\n%s", err, out)
	}
	if revision := s.edgeRevision(); revision != 1 {
		t.Fatalf("the refused changes have led to revision %d", revision)
	}

	s.moveToLateBackend()
	s.awaitProxy()
	stopVisitor()

	s.ecpctl(0, "", append(strings.Fields(mistype)[1:], "--no-probe")...)
	s.awaitProxy()
	s.wantFailingProbe()

	// A forced write gets only the findings of one second, which a busy machine can miss.
	testkit.Eventually(t, "a forced write gets a notice", func() error {
		s.ecpctl(0, "", "rollback", "--fleet", "edge", "--to", "1", "--wait")
		return says("notice: " + deadFinding)(s.ecpctl(0, "", append(strings.Fields(mistype)[1:], "--force")...))
	})
}

// TestDeadBackendIsRefusedByDefault uses neither a flag nor a parameter, in a fleet that rolls nothing back.
func TestDeadBackendIsRefusedByDefault(t *testing.T) {
	t.Parallel()
	s := startProbedSite(t)
	s.ecpctl(0, "", "create", "fleet", "edge", "--site-check", "off")
	stopVisitor := s.expectNoFailures()
	defer stopVisitor()
	patch := func(host, target string) (status int, body string) {
		site := `{"tls": {"mode": "none"}, "targets": ["` + target + `"]}`
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPatch,
			s.urls[0]+"/api/v1/tenants/default/fleets/edge/sites/"+host, strings.NewReader(site))
		req.RequestURI = ""
		req.Header.Set("Content-Type", wire.MediaJSON)
		status, body, err := do(req)
		if err != nil {
			t.Fatal(err)
		}
		return status, body
	}

	status, body := patch("app.localhost", deadBackend)
	wantTexts(t, body, string(wire.CodeBackendUnreachable), deadFinding)
	if revision := s.edgeRevision(); status != http.StatusConflict || revision != 1 {
		t.Fatalf("the status is %d, and the revision %d", status, revision)
	}

	for _, harmless := range []struct{ host, target string }{
		{"new.localhost", deadBackend},
		{"new.localhost", "127.0.0.1:2"}, // the site is down
		{"app.localhost", launch.Loopback(startUpstream(t, "new"))},
	} {
		if status, body := patch(harmless.host, harmless.target); status != http.StatusOK {
			t.Errorf("%+v: status %d: %s", harmless, status, body)
		}
		s.awaitProxy()
	}
}

// moveToLateBackend starts the site's new backend only after a script has found it down.
func (s *visitedSite) moveToLateBackend() {
	t := s.t
	t.Helper()
	late := launch.Loopback(freePorts(t, 1)[0])
	cmd := s.shell("ecpctl expose app.localhost " + late + " --no-tls 2>&1")
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	lines := bufio.NewScanner(io.TeeReader(pipe, &out))
	for lines.Scan() {
		if !strings.HasPrefix(lines.Text(), "waiting up to") {
			continue
		}
		upstream, err := launch.StartUpstream(late, launch.UpstreamHandler("late"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = upstream.Stop(t.Context()) }) // the context has ended, so it does not wait
	}
	if err := cmd.Wait(); err != nil {
		t.Fatalf("%v:\n%s", err, &out)
	}
	wantTexts(t, out.String(), late+" refused the connection", "waiting up to", "revision 2")
}

func (s *visitedSite) wantFailingProbe() {
	s.t.Helper()
	cmd := s.shell("ecpctl sites probe app.localhost -o json")
	out, _ := cmd.Output() // the exit code is checked below
	var probe wire.SiteProbe
	err := json.Unmarshal(out, &probe)
	failed := len(probe.Results) == 1 && probe.Results[0].Failed && probe.Results[0].Backend == deadBackend
	if code := cmd.ProcessState.ExitCode(); code != 1 || err != nil || !failed {
		s.t.Errorf("sites probe exits with %d (%v):\n%s", code, err, out)
	}
}

// TestConsoleProbesBackends mistypes a port in the site's form.
func TestConsoleProbesBackends(t *testing.T) {
	t.Parallel()
	s := startProbedSite(t)
	b := openConsole(t, s.nodes[0].URL()+"/#/default/sites")
	b.press("app.localhost")
	b.press("Edit site")
	b.paste("[name=targets]", deadBackend)
	b.press("Apply")
	b.sees("Nothing was saved", deadFinding)
	b.accessible()
	if revision := s.edgeRevision(); revision != 1 {
		t.Fatalf("the refused change has led to revision %d", revision)
	}
	b.paste("[name=targets]", "127.0.0.1:2")
	b.lacks("Apply anyway")
	b.press("Apply")
	b.press("Apply anyway")
	b.sees("Edit site", "127.0.0.1:2")
	s.awaitProxy()

	// Nothing that works is lost now, so the finding is only a notice.
	b.press("Edit site")
	b.paste("[name=targets]", deadBackend)
	b.press("Apply")
	b.sees("The change was applied, with findings", deadBackend+" refused the connection")
	b.accessible()
	b.press("Dismiss")
	b.lacks("with findings")
}
