//go:build full

package e2e

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/released"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// runs restarts a node with another binary and the same data.
func (c *cluster) runs(i int, bin string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	if err := c.nodes[i].Stop(ctx); err != nil {
		c.t.Fatal(err)
	}
	c.options[i].Bin = bin
	c.start()
}

// past is what a cluster was asked before its update.
type past map[string]any

// ask asks the first node what is stored. The history ends before the update.
func (c *cluster) ask(until time.Time) past {
	c.t.Helper()
	of := "/api/v1/tenants/default"
	answers := past{}
	for _, path := range []string{
		"/api/v1/tenants", of + "/fleets/edge", of + "/fleets/edge/resources", of + "/fleets/edge/revisions", of + "/fleets/edge/revisions/2/diff?from=0&content=true",
		of + "/secrets", of + "/endpoints/web", of + "/history?fleet=edge&until=" + until.UTC().Format(time.RFC3339Nano),
	} {
		testkit.Eventually(c.t, path, func() error {
			var answer any
			err := get(c.urls[0]+path, &answer)
			answers[path] = answer
			return err
		})
	}
	return answers
}

// same checks that the cluster still has everything.
func (c *cluster) same(when string, before past, until time.Time) {
	c.t.Helper()
	now := c.ask(until)
	for path, answer := range before {
		if lost := released.Missing(answer, now[path]); len(lost) > 0 {
			c.t.Errorf("%s, GET %s answers differently:\n%s", when, path, strings.Join(lost, "\n"))
		}
	}
}

// TestUpgrade upgrades a cluster from the latest release. Nodes of two versions work together, no
// write fails, no request through an Envoy fails, and everything is still there: revisions, secrets,
// the archive, and a backup of the old version. The release also creates a site with options, and
// its ecpctl manages the new nodes.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	t.Run("unfinalized", func(t *testing.T) { upgrade(t, fsm.FloorLevel-1) })
	t.Run("finalized", func(t *testing.T) { upgrade(t, fsm.SupportedLevel) })
}

// upgrade upgrades a cluster whose feature level is maxLevel, or the release's if that is lower.
func upgrade(t *testing.T, maxLevel uint32) {
	dir := releasedBin(t)
	key := filepath.Join(t.TempDir(), "secrets.key")
	if err := os.WriteFile(key, []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	database := local.TestDatabase(t)
	c := newCluster(t, 3, database, "--secrets-key-file", key)
	old, now := filepath.Join(dir, "envoy-control-plane"), c.options[0].Bin
	c.shortenCheckPeriod()
	c.startReleased(old, maxLevel)
	agree := c.watchStates()

	site := c.exposeSite(filepath.Join(dir, "ecpctl"))
	stopVisits := startVisits(t, site.visit)
	defer func() {
		if visits, failed := stopVisits(); len(failed) > 0 || visits == 0 {
			t.Errorf("%d of %d visits to the site failed: %s", len(failed), visits, failed[:min(len(failed), 5)])
		}
	}()
	backup, port := filepath.Join(t.TempDir(), "before.snapshot"), freePorts(t, 1)[0]
	c.fill(filepath.Join(dir, "ecpctl"), fleetYAML(t, port, startUpstream(t, "up")), backup)
	c.startEnvoy(bootstrap.Options{Proxy: "p", Fleet: "traffic"})
	testkit.Eventually(t, "requests go through", func() error { return routed(port, "/", "up") })
	stopLoad := startLoad(t, port)
	until := time.Now()
	before := c.ask(until)
	level := max(c.featureLevel(0), fsm.FloorLevel)

	written := c.write(func() {
		for i := range c.nodes {
			c.runs(i, now)
			c.awaitFeatureLevel(i, level) // the first node makes a leader of the release raise it
		}
		c.same("after the update", before, until)
		c.watchStates()() // under load
		c.runs(0, old)    // the old version still works
		c.runs(0, now)
		c.awaitFeatureLevel(0, level)
		c.finalize()
	})
	c.ecpctl(0, "", "bindings", "put", "ann", "--subject", "ann", "--role", "viewer")
	c.same("after finalize", before, until)
	if level < fsm.SupportedLevel {
		c.refuses(old)
	}
	for i := range written {
		var row struct{ Service string }
		// A strong read can fail during an election, but it must never miss a write.
		testkit.Eventually(t, fmt.Sprintf("acknowledged write %d of %d is stored", i, written), func() error {
			err := get(fmt.Sprintf("%s/api/v1/tenants/default/endpoints/service-%d?consistency=strong", c.urls[0], i), &row)
			if err != nil && strings.HasPrefix(err.Error(), "404 ") {
				t.Fatalf("acknowledged write %d of %d is lost: %v", i, written, err)
			}
			return err
		})
	}
	t.Logf("%d writes", written)
	site.manage()
	testkit.Eventually(t, "the archive has every event once", func() error { return local.ArchivedOnce(t.Context(), c.urls[0], database) })

	c.ecpctl(0, "", "restore", backup, "--yes")
	c.same("after the restore", before, until)
	agree()
	if requests, failed := stopLoad(); len(failed) > 0 || requests == 0 {
		t.Errorf("%d of %d requests failed: %s", len(failed), requests, failed[:min(len(failed), 5)])
	}
}

// releasedEcpctl runs the CLI at a path, which must succeed, and returns its output.
func (c *cluster) releasedEcpctl(path, stdin string, args ...string) string {
	c.t.Helper()
	cmd := exec.CommandContext(c.t.Context(), path, append([]string{"--server", c.servers()}, args...)...)
	cmd.Stdin = strings.NewReader(stdin)
	out, err := cmd.CombinedOutput()
	if err != nil {
		c.t.Fatalf("ecpctl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// fill stores fleets, revisions and secrets with the old ecpctl, and makes a backup. The fleet "traffic" is for a proxy.
func (c *cluster) fill(ecpctl, fleet, backup string) {
	c.t.Helper()
	run := func(stdin string, args ...string) {
		c.t.Helper()
		c.releasedEcpctl(ecpctl, stdin, args...)
	}
	cert, private := certificate(c.t, "example.com")
	run("", "create", "tenant", "acme", "--label", "plan=gold")
	run("", "create", "fleet", "edge", "--label", "team=web")
	run("", "secrets", "put", "edge-tls", "--cert", cert, "--key", private)
	run(fleet, "apply", "-f", "-", "--fleet", "edge", "-m", "first")
	for _, timeout := range []string{"1s", "2s", "3s"} {
		run(strings.Replace(fleet, "timeout: 15s", "timeout: "+timeout, 1), "apply", "-f", "-", "--fleet", "edge", "-m", timeout)
	}
	run("", "rollback", "--fleet", "edge", "--to", "2")
	run(fleet, "apply", "-f", "-", "--fleet", "traffic")
	run("", "backup", backup, "--verify")
}

// write changes endpoints without a pause while do runs. It returns how many writes there were.
func (c *cluster) write(do func()) int {
	c.t.Helper()
	writer, err := client.New(client.Options{Servers: c.urls, RetryFor: time.Minute})
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(c.t.Context())
	defer stop()
	written := make(chan int, 1)
	go func() {
		n := 0
		for ; ctx.Err() == nil; n++ {
			name := fmt.Sprintf("service-%d", n)
			_, err := writer.PutEndpoints(context.WithoutCancel(ctx), name, json.RawMessage(`{"cluster_name":"`+name+`"}`))
			if err != nil {
				c.t.Errorf("write %d: %v", n, err)
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		written <- n
	}()
	do()
	stop()
	return <-written
}

// finalize raises the feature level once the leader has heard from all nodes.
func (c *cluster) finalize() {
	c.t.Helper()
	operator, err := client.New(client.Options{Servers: c.urls})
	if err != nil {
		c.t.Fatal(err)
	}
	defer operator.Close()
	testkit.Eventually(c.t, "the upgrade is finalised", func() error {
		_, err := operator.Finalize(c.t.Context())
		return err
	})
}

// refuses checks that the old binary does not start once the upgrade is finalised.
func (c *cluster) refuses(old string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), testkit.Patience)
	defer cancel()
	if err := c.nodes[0].Stop(ctx); err != nil {
		c.t.Fatal(err)
	}
	o := c.options[0]
	o.Bin = old
	node, err := launch.StartNode(o)
	if err != nil {
		c.t.Fatal(err)
	}
	select {
	case <-node.Done():
	case <-ctx.Done():
		_ = node.Stop(context.WithoutCancel(ctx))
		c.t.Fatal("the old binary did not exit after the upgrade was finalised")
	}
	if log, err := os.ReadFile(node.LogFile()); err != nil || !strings.Contains(string(log), "needs a newer binary") {
		c.t.Errorf("the old binary does not say that it is too old (%v): %s", err, tail(log, 2000))
	}
	c.start()
}
