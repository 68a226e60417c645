//go:build full

package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// Another job's write must not disarm a safeguard. In these tests, that job keeps writing, and the
// leader dies before the safeguard has done its work.

func TestCrashIsRolledBackBesideAWriter(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 2, longBake)
	w := f.startWriter(500 * time.Millisecond)
	crashing := f.deliver("expose", sharedSite, "--header", "X-Test: crashing")

	first := f.proxies[0].envoy()
	f.crashWith("crashing")
	testkit.Until(t, "a proxy has restarted", func() bool { return f.proxies[0].envoy() != first })
	f.killLeader()
	f.awaitCrashRollback(crashing)
	w.awaitWrites(1)
	f.awaitRoutes("crashing", 0)
	testkit.Until(t, "the site works", func() bool { return f.visit() == http.StatusOK })
}

func TestWrongPortIsRevertedBesideAWriter(t *testing.T) {
	t.Parallel()
	const reports = 2 * time.Second
	f := startSharedFleet(t, 0, "")
	// A node that dies loses its share of the evidence, in a quiet fleet too. No proxy uses that node.
	for i := range 2 {
		survivors := []string{f.nodes[1].XDS(), f.nodes[2].XDS()}
		f.startEnvoy(bootstrap.Options{Proxy: fmt.Sprint("edge-", i), Fleet: "edge", XDS: survivors, MetricsInterval: reports})
	}
	f.proven("edge")
	f.setStrategy(longBake)
	f.makeLeader(0)
	w := f.startWriter(100 * time.Millisecond)
	f.keepChangingOtherSite(100 * time.Millisecond)
	f.keepVisiting(reports, 100*time.Millisecond)

	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	wrongPort := fmt.Sprint("127.0.0.1:", freePorts(t, 1)[0])
	var out strings.Builder
	job := f.command(ctx, "expose", sharedSite, wrongPort, "--no-tls", "--no-probe", "--wait=healthy")
	job.Stdout, job.Stderr = &out, &out
	if err := job.Start(); err != nil {
		t.Fatal(err)
	}
	testkit.Until(t, "the site is down", func() bool { return f.visit() == http.StatusServiceUnavailable })
	f.nodes[0].Kill()
	err := job.Wait()
	if job.ProcessState.ExitCode() != 4 || !strings.Contains(out.String(), "refused the connection") {
		t.Fatalf("want exit code 4 and the cause, got %v:\n%s", err, &out)
	}
	testkit.Until(t, "the site works again", func() bool { return f.visit() == http.StatusOK })
	w.awaitWrites(1)
	f.wantNoneUndone(w.revisions())
}

func TestLoginSurvivesACrashBesideAWriter(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 2, longBake)
	f.startWriter(500 * time.Millisecond)
	login := f.deliver("expose", sharedSite, "--basic-auth-user", "ann", "--header", "X-Test: with-login")
	f.awaitClosed()
	stopVisiting := f.wantClosed()
	defer stopVisiting()

	crashing := f.deliver("expose", "other.localhost", f.backend, "--no-tls", "--header", "X-Test: crashing")
	f.killLeader()
	stopCrashing := f.crashWith("crashing")
	f.awaitCrashRollback(crashing)
	f.awaitRoutes("crashing", 0)
	stopCrashing()
	f.awaitClosed()
	stopVisiting()
	f.wantNoneUndone([]uint64{login})
	if status := f.problems(); strings.Contains(status, "ProtectionRemoved") {
		t.Errorf("the login has stayed, but the status is:\n%s", status)
	}

	// If the restarts continue, the login may be their cause. Its removal must not be silent.
	f.crashWith("with-login")
	f.awaitCrashRollback(login)
	testkit.Eventually(t, "the status warns of the open site", func() error {
		status := f.problems()
		if !strings.Contains(status, "ProtectionRemoved") || !strings.Contains(status, sharedSite+" / loses its password login") {
			return errors.New(status)
		}
		return nil
	})
	testkit.Until(t, "the site is open", func() bool { return f.visit() == http.StatusOK })
}

// awaitClosed waits until all proxies have the site's login.
func (f *sharedFleet) awaitClosed() {
	f.t.Helper()
	f.awaitRoutes("with-login", len(f.proxies))
	testkit.Until(f.t, "the site asks for a login", func() bool { return f.visit() == http.StatusUnauthorized })
}

// wantClosed fails the test if an anonymous request succeeds before stop is called.
func (f *sharedFleet) wantClosed() (stop func()) {
	return f.repeat(20*time.Millisecond, func(context.Context) {
		if f.visit() == http.StatusOK {
			f.t.Error("the site is open")
		}
	})
}

func TestKeptPauseHoldsBesideAWriter(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 3, "")
	f.setStrategy(`{"steps": [{"proxies": 1, "bake": "1h"}, {"percent": 100}], "timeout": "10m"}`)
	paused := f.write("expose", sharedSite, "--header", "X-Test: paused")
	canary := f.awaitRoutes("paused", 1)
	f.run("rollout", "pause", "--keep", "--fleet", "edge")

	// With this strategy, and time for a rollout between two writes, only the pause holds the change back.
	f.setStrategy(longBake)
	w := f.startWriter(time.Second)
	f.killLeader()
	w.awaitWrites(4)
	if holders := f.awaitRoutes("paused", 1); !slices.Equal(holders, canary) {
		t.Errorf("the change has moved from %v to %v", canary, holders)
	}
	if status := f.status(paused); status.Outcome != wire.OutcomePending {
		t.Errorf("the paused change is %s", status.Outcome)
	}
	if r, err := f.api.GetRollout(t.Context(), "edge"); err != nil || r.State != wire.RolloutPaused || r.KeptSince != paused {
		t.Errorf("the newest rollout has not kept the pause: %+v, %v", r, err)
	}

	f.run("rollout", "resume", "--fleet", "edge")
	f.awaitRoutes("paused", 3)
}

func TestPauseRefusesUnrelatedWrites(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 3, "")
	f.setStrategy(`{"steps": [{"proxies": 1, "bake": "1h"}, {"percent": 100}], "timeout": "10m"}`)
	paused := f.write("expose", sharedSite, "--header", "X-Test: paused")
	canary := f.awaitRoutes("paused", 1)
	f.setStrategy(longBake)
	refused := func(flags ...string) {
		t.Helper()
		out := f.ecpctl(1, "", append([]string{"expose", sharedSite, "--fleet", "edge", "--force"}, flags...)...)
		if !strings.Contains(out, fmt.Sprintf("revision %d by", paused)) || !strings.Contains(out, "rollout abort") {
			t.Errorf("the refusal lacks the revision or a way out:\n%s", out)
		}
	}

	refused("--compress")
	f.run("rollout", "pause", "--fleet", "edge")
	refused("--compress", "--strategy", "now")
	f.run("rollout", "pause", "--keep", "--fleet", "edge")
	refused("--allow", "127.0.0.0/8")
	if holders := f.awaitRoutes("paused", 1); !slices.Equal(holders, canary) {
		t.Errorf("the change has moved from %v to %v", canary, holders)
	}

	f.run("revert", fmt.Sprint(paused), "--fleet", "edge")
	f.write("expose", sharedSite, "--allow", "127.0.0.0/8")
	f.awaitRoutes("paused", 0)
}

// Together, the proxies restart as often as one does in a crash loop.
func TestRollingRestartUndoesNothingBesideAWriter(t *testing.T) {
	t.Parallel()
	f := startSharedFleet(t, 3, longBake)
	w := f.startWriter(200 * time.Millisecond)
	good := f.deliver("expose", sharedSite, "--header", "X-Test: harmless")
	for _, p := range f.proxies {
		old := p.envoy()
		if err := old.Stop(t.Context()); err != nil {
			t.Fatal(err)
		}
		testkit.Until(t, p.id+" has restarted", func() bool { return p.envoy() != old })
		f.awaitRoutes("harmless", len(f.proxies))
	}
	w.awaitWrites(1)

	// A rollout that has lost a canary needs a gap between the writes.
	w.stop()
	f.deliver("expose", sharedSite, "--header", "X-Test: later")
	f.wantNoneUndone(append(w.revisions(), good))
}
