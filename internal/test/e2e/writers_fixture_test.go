//go:build full

package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	// sharedSite is the site of a sharedFleet.
	sharedSite = "app.localhost"
	// longBake is a strategy whose bake time and timeout outlast a test, even on a busy machine.
	longBake = `{"steps": [{"proxies": 1, "per": "build"}, {"percent": 100}], "bake": "1h", "timeout": "10m"}`
)

// sharedFleet is a fleet with one site, which several jobs change. Its cluster has three nodes.
type sharedFleet struct {
	*visitedSite
	api     *client.Client
	proxies []*supervised
}

// startSharedFleet starts the cluster and supervised Envoys. If there are any, it waits until the site is
// stable. An empty strategy stands for the default.
func startSharedFleet(t *testing.T, proxies int, strategy string) *sharedFleet {
	t.Helper()
	c := newSharedCluster(t)
	c.start()
	f := newSharedFleet(t, c)
	if proxies > 0 {
		f.addProxies(proxies)
	}
	if strategy != "" {
		f.setStrategy(strategy)
	}
	return f
}

// newSharedCluster returns the cluster for a sharedFleet, which is not started yet.
func newSharedCluster(t *testing.T) *cluster {
	t.Helper()
	return newCluster(t, 3, "", "--xds-balance", "off", "--secrets-key-file", secretsKey(t))
}

// newSharedFleet creates the fleet and its site in a running cluster.
func newSharedFleet(t *testing.T, c *cluster) *sharedFleet {
	t.Helper()
	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(backend.Close)
	f := &sharedFleet{visitedSite: &visitedSite{cluster: c, port: freePorts(t, 1)[0], backend: backend.Listener.Addr().String()}}
	var err error
	if f.api, err = client.New(client.Options{Servers: c.urls, Strong: true, RetryFor: testkit.Patience}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.api.Close)
	f.run("create", "fleet", "edge")
	f.run("expose", sharedSite, f.backend, "--no-tls", "--bind", "127.0.0.1", "--http-port", strconv.Itoa(f.port))
	return f
}

// addProxies starts the fleet's supervised Envoys, and waits until their revision is stable.
func (f *sharedFleet) addProxies(proxies int) {
	f.t.Helper()
	supervisor := &outage{cluster: f.cluster}
	for n := range proxies {
		f.proxies = append(f.proxies, supervisor.supervise(fmt.Sprint("edge-", n), ""))
	}
	f.awaitRoutes(sharedSite, proxies)
	f.proven("edge")
}

// command returns an ecpctl command that outlasts an election on a busy machine.
func (f *sharedFleet) command(ctx context.Context, args ...string) *exec.Cmd {
	global := []string{"--server", f.servers(), "--timeout", testkit.Patience.String()}
	return exec.CommandContext(ctx, filepath.Join(bin, "ecpctl"), append(global, args...)...)
}

// run runs an ecpctl command that must succeed, and returns its output.
func (f *sharedFleet) run(args ...string) string {
	f.t.Helper()
	out, err := f.command(f.t.Context(), args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("ecpctl %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (f *sharedFleet) setStrategy(text string) {
	f.t.Helper()
	var strategy wire.Strategy
	if err := json.Unmarshal([]byte(text), &strategy); err != nil {
		f.t.Fatal(err)
	}
	if _, err := f.api.PutFleet(f.t.Context(), "edge", wire.FleetPut{Settings: &wire.FleetSettings{Strategy: &strategy}}); err != nil {
		f.t.Fatal(err)
	}
}

// makeLeader transfers the leadership to a node.
func (f *sharedFleet) makeLeader(node int) {
	f.t.Helper()
	testkit.Eventually(f.t, "the transfer of the leadership", func() error {
		_, err := f.api.TransferLeader(f.t.Context(), f.nodes[node].ID)
		return err
	})
}

// killLeader kills the leader, which stays down.
func (f *sharedFleet) killLeader() {
	f.t.Helper()
	f.nodes[f.leader()].Kill()
}

// printedRevision matches the revision that ecpctl prints for a write.
var printedRevision = regexp.MustCompile(`revision (\d+)`)

// write runs an ecpctl command that changes the fleet, and returns its revision before the rollout ends.
func (f *sharedFleet) write(args ...string) uint64 {
	f.t.Helper()
	return f.parseRevision(f.run(append(args, "--no-probe", "--wait=false")...))
}

// parseRevision returns the revision in the output of a write.
func (f *sharedFleet) parseRevision(out string) uint64 {
	f.t.Helper()
	match := printedRevision.FindStringSubmatch(out)
	if match == nil {
		f.t.Fatalf("ecpctl has printed no revision:\n%s", out)
	}
	revision, err := strconv.ParseUint(match[1], 10, 64)
	if err != nil {
		f.t.Fatal(err)
	}
	return revision
}

// deliver is like write, but waits until the change has reached all proxies.
func (f *sharedFleet) deliver(args ...string) uint64 {
	f.t.Helper()
	return f.parseRevision(f.run(append(args, "--no-probe", "--wait="+testkit.Patience.String())...))
}

func (f *sharedFleet) status(revision uint64) *wire.FleetStatus {
	f.t.Helper()
	status, err := f.api.FleetStatus(f.t.Context(), "edge", client.StatusQuery{Revision: revision})
	if err != nil {
		f.t.Fatal(err)
	}
	return status
}

// problems returns the output of "ecpctl status".
func (f *sharedFleet) problems() string {
	f.t.Helper()
	cmd := f.command(f.t.Context(), "status", "-o", "json")
	out, err := cmd.CombinedOutput()
	const hasProblems = 3
	if err != nil && cmd.ProcessState.ExitCode() != hasProblems {
		f.t.Fatalf("ecpctl status: %v\n%s", err, out)
	}
	return string(out)
}

// wantNoneUndone checks the outcomes of revisions.
func (f *sharedFleet) wantNoneUndone(revisions []uint64) {
	f.t.Helper()
	for _, revision := range revisions {
		if status := f.status(revision); status.Outcome == wire.OutcomeUndone {
			f.t.Fatalf("revision %d was undone: %+v", revision, status.Undone)
		}
	}
}

// awaitCrashRollback waits until restarts have undone a revision.
func (f *sharedFleet) awaitCrashRollback(revision uint64) {
	f.t.Helper()
	var status *wire.FleetStatus
	testkit.Until(f.t, fmt.Sprintf("revision %d is undone", revision), func() bool {
		status = f.status(revision)
		return status.Outcome == wire.OutcomeUndone
	})
	if !slices.Contains([]string{wire.CauseRestarted, wire.CauseCrashed}, status.Undone.Cause) {
		f.t.Errorf("revision %d was undone for another cause: %+v", revision, status.Undone)
	}
	f.t.Logf("revision %d has undone revision %d: %s", status.Undone.Revision, revision, status.Undone.Reason)
}

// awaitRoutes waits until all Envoys have routes, and so many have routes with a text. It returns their IDs.
func (f *sharedFleet) awaitRoutes(text string, proxies int) (holders []string) {
	f.t.Helper()
	testkit.Eventually(f.t, fmt.Sprintf("%d proxies have %s", proxies, text), func() error {
		holders = nil
		for _, p := range f.proxies {
			routes := p.admin("/config_dump?resource=dynamic_route_configs")
			if !strings.Contains(routes, sharedSite) {
				return fmt.Errorf("%s has no routes", p.id)
			}
			if strings.Contains(routes, text) {
				holders = append(holders, p.id)
			}
		}
		if len(holders) != proxies {
			return fmt.Errorf("these have it: %v", holders)
		}
		return nil
	})
	return holders
}

// crashWith kills each Envoy whenever it has had routes with a text for a moment, until stop is called.
func (f *sharedFleet) crashWith(text string) (stop func()) {
	return f.crashSomeWith(text, f.proxies)
}

// crashSomeWith is like crashWith, but spares the other proxies.
func (f *sharedFleet) crashSomeWith(text string, victims []*supervised) (stop func()) {
	var crashes []func(context.Context)
	for _, p := range victims {
		crashes = append(crashes, func(ctx context.Context) { crashAfter(ctx, p, text, 2*time.Second) })
	}
	return f.background(crashes...)
}

// repeat calls a function at an interval, until stop is called or the test ends.
func (f *sharedFleet) repeat(interval time.Duration, do func(context.Context)) (stop func()) {
	return f.background(func(ctx context.Context) {
		for tick := time.Tick(interval); ctx.Err() == nil; <-tick {
			do(ctx)
		}
	})
}

// background runs functions until stop is called or the test ends. stop waits for them.
func (f *sharedFleet) background(tasks ...func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return stop
}

// unrelatedWriter is a job that keeps changing a cluster which no route uses.
type unrelatedWriter struct {
	t       testing.TB
	stop    func()
	mu      sync.Mutex
	written []uint64
}

// startWriter starts a writer, and waits for its first writes. The end of the test stops it.
func (f *sharedFleet) startWriter(interval time.Duration) *unrelatedWriter {
	f.t.Helper()
	const cluster = `{"@type": "type.googleapis.com/envoy.config.cluster.v3.Cluster", "name": "unrelated", "connect_timeout": "%ds"}`
	w := &unrelatedWriter{t: f.t}
	seconds := 0
	w.stop = f.repeat(interval, func(ctx context.Context) {
		seconds++
		set := wire.ChangeSet{Upsert: []json.RawMessage{fmt.Appendf(nil, cluster, seconds)}}
		changed, err := f.api.Change(ctx, "edge", set, client.ChangeOptions{})
		if err != nil {
			if ctx.Err() == nil {
				f.t.Errorf("an unrelated write: %v", err)
			}
			return
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		w.written = append(w.written, changed.Revision)
	})
	w.awaitWrites(2)
	return w
}

// keepChangingOtherSite starts a job that writes documents. Each write outdates the revert of another site,
// because the sites share their generated resources.
func (f *sharedFleet) keepChangingOtherSite(interval time.Duration) {
	f.t.Helper()
	f.write("expose", "other.localhost", f.backend, "--no-tls")
	n := 0
	f.repeat(interval, func(ctx context.Context) {
		n++
		change := f.command(ctx, "expose", "other.localhost", "--header", fmt.Sprint("X-Write: ", n), "--no-probe", "--wait=false")
		if out, err := change.CombinedOutput(); err != nil && ctx.Err() == nil {
			f.t.Errorf("an unrelated change of a site: %v\n%s", err, out)
		}
	})
}

// revisions returns those that the writer has created so far.
func (w *unrelatedWriter) revisions() []uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.written)
}

// awaitWrites waits for further writes.
func (w *unrelatedWriter) awaitWrites(n int) {
	w.t.Helper()
	want := len(w.revisions()) + n
	testkit.Until(w.t, fmt.Sprint(n, " further writes"), func() bool { return len(w.revisions()) >= want })
}
