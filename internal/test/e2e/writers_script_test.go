//go:build full

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// scriptRun is one run of the REST guide's deploy.sh.
type scriptRun struct {
	change string
	// meanwhile, if set, runs after the script's write, and before its first request for the status.
	meanwhile func()
	code      int
	output    string
}

// runDeployScript runs the script as the guide prints it, and checks its exit code and its output.
func (f *edgeFleet) runDeployScript(run scriptRun) {
	t := f.t
	t.Helper()
	node, err := url.Parse(f.urls[0])
	if err != nil {
		t.Fatal(err)
	}
	asked, proceed := make(chan struct{}), make(chan struct{})
	reportRequest := sync.OnceFunc(func() { close(asked) })
	release := sync.OnceFunc(func() { close(proceed) })
	proxy := httputil.NewSingleHostReverseProxy(node)
	gate := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/status") {
			reportRequest()
			<-proceed
		}
		proxy.ServeHTTP(w, r)
	}))
	defer gate.Close()
	defer release()

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "bash", saveScript(t, "deploy.sh"), "edge")
	cmd.Env = append(os.Environ(), "FLEETS="+gate.URL+"/api/v1/tenants/default/fleets")
	cmd.Stdin = strings.NewReader(run.change)
	var out []byte
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		out, err = cmd.CombinedOutput()
	}()
	if run.meanwhile != nil {
		select {
		case <-asked:
			run.meanwhile()
		case <-exited:
			t.Fatalf("the script has not asked for the status: %v\n%s", err, out)
		}
	}
	release()
	<-exited
	if cmd.ProcessState.ExitCode() != run.code || !strings.Contains(string(out), run.output) {
		t.Errorf("want exit code %d and %q, got %v:\n%s", run.code, run.output, err, out)
	}
}

// saveScript saves a script of the REST guide, and returns its path.
func saveScript(t testing.TB, name string) string {
	t.Helper()
	guide, err := os.ReadFile(restGuide)
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), name)
	for _, script := range savedScript.FindAllSubmatch(guide, -1) {
		if string(script[1]) != name {
			continue
		}
		if err := os.WriteFile(path, script[2], 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	t.Fatalf("the guide has no script %s", name)
	return ""
}

// addCluster is another job's write. It returns the revision once that is delivered.
func (f *edgeFleet) addCluster(name, fields string) uint64 {
	f.t.Helper()
	var set wire.ChangeSet
	if err := json.Unmarshal(fmt.Appendf(nil, jobCluster, name, fields), &set); err != nil {
		f.t.Fatal(err)
	}
	changed, err := f.api.Change(f.t.Context(), "edge", set, client.ChangeOptions{})
	if err != nil {
		f.t.Fatal(err)
	}
	f.awaitSpread("edge")
	return changed.Revision
}

func TestDeployScriptOfRESTGuide(t *testing.T) {
	t.Parallel()
	if _, err := local.FindDebian(t.Context(), "jq", "jq"); err != nil {
		t.Fatal(err)
	}
	fleet := startEdgeFleet(t, 1, "")
	fleet.converged(1)
	adding := func(name string) string { return fmt.Sprintf(jobCluster, name, "") }
	const delivered = " is delivered"
	run := func(name string, test func(f *edgeFleet)) {
		t.Run(name, func(t *testing.T) { test(&edgeFleet{cluster: fleet.in(t), api: fleet.api}) })
	}

	run("a good change", func(f *edgeFleet) {
		f.runDeployScript(scriptRun{change: adding("good"), output: delivered})
	})
	run("a refused change", func(f *edgeFleet) {
		f.runDeployScript(scriptRun{change: fmt.Sprintf(jobCluster, "typo", `, "tipe": 1`), code: 1, output: "unknown_field"})
	})
	run("a rejected change", func(f *edgeFleet) {
		f.runDeployScript(scriptRun{change: fmt.Sprintf(jobCluster, "bad", missingCAFile), code: 1, output: "/nonexistent/ca.pem"})
	})
	run("a later edit of the same resource", func(f *edgeFleet) {
		edit := func() { f.addCluster("edited", `, "connect_timeout": "7s"`) }
		f.runDeployScript(scriptRun{change: adding("edited"), meanwhile: edit, output: delivered})
	})
	run("a repeated change", func(f *edgeFleet) {
		expecting := fmt.Sprintf(`{"expect_revision": %d, `, f.addCluster("repeated", ""))
		change := strings.Replace(adding("repeated"), "{", expecting, 1)
		f.runDeployScript(scriptRun{change: change, meanwhile: func() { f.addCluster("later", "") }, output: delivered})
	})
	run("a repeated change that is reverted", func(f *edgeFleet) {
		first := f.addCluster("reverted", "")
		f.addCluster("neighbour", "") // the repeated write returns this revision
		revert := func() { f.ecpctl(0, "", "revert", fmt.Sprint(first), "--fleet", "edge", "--wait=false") }
		f.runDeployScript(scriptRun{change: adding("reverted"), meanwhile: revert, code: 1, output: `"name":"reverted"`})
	})
	run("a restore that reuses the revision", func(f *edgeFleet) {
		backup := filepath.Join(f.t.TempDir(), "backup")
		before := f.addCluster("saved", "")
		f.ecpctl(0, "", "backup", backup)
		restore := func() {
			f.ecpctl(0, "", "restore", backup, "--yes")
			if f.state("Paused") == nil { // the backup's newest revision was not stable yet
				f.ecpctl(0, "", "rollout", "resume", "--fleet", "edge")
			}
			if reused := f.addCluster("successor", ""); reused != before+1 {
				f.t.Fatalf("revision %d follows the restore of revision %d", reused, before)
			}
		}
		f.runDeployScript(scriptRun{change: adding("lost"), meanwhile: restore, code: 1, output: string(wire.CodeEpochChanged)})
	})
}
