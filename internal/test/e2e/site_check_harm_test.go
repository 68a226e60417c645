//go:build full

package e2e

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

func TestSiteCheckDoesNoHarm(t *testing.T) {
	t.Parallel()
	const reports = 2 * time.Second
	old := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(old.Close)
	s := &visitedSite{startCluster(t, 1, ""), freePorts(t, 1)[0], old.Listener.Addr().String()}
	expose := func(host string, args ...string) {
		s.ecpctl(0, "", slices.Concat([]string{"expose", host}, args, []string{"--no-tls", "--no-probe", "--wait=false"})...)
	}
	create := []string{s.backend, "--bind", "127.0.0.1", "--http-port", strconv.Itoa(s.port)}
	s.ecpctl(0, "", "create", "fleet", "edge")
	expose("app.localhost", create...)
	s.startEnvoy(bootstrap.Options{Proxy: "edge-0", Fleet: "edge", MetricsInterval: reports})
	s.proven("edge")
	s.keepVisiting(reports, 100*time.Millisecond)

	// One person's typo is undone, and the changes of another stay.
	expose("app.localhost", "127.0.0.1:1")
	expose("new.localhost", create...)
	expose("app.localhost", "--compress")
	s.awaitRollout("the typo is undone", func(r wire.Rollout) bool { return r.To == 2 && r.Cause == wire.CauseTraffic })
	testkit.Until(t, "the site works again", func() bool { return s.visit() == http.StatusOK })
	s.ecpctl(0, "", "sites", "new.localhost")
	if out := s.ecpctl(0, "", "sites", "app.localhost", "-o", "json"); !strings.Contains(out, `"compress"`) {
		t.Errorf("the site has lost its compression:\n%s", out)
	}
	out := s.ecpctl(0, "", "expose", "app.localhost", "127.0.0.1:1", "--no-tls", "--dry-run")
	if !strings.Contains(out, "revision 2 made the same change") {
		t.Errorf("repeating the typo gets no notice:\n%s", out)
	}
	s.awaitRollout("the revert is complete", func(r wire.Rollout) bool { return r.To == 5 && !r.Spread.IsZero() })

	// The old backend stops with the move, and its successor is ready only after the check has probed it.
	var stop sync.Once
	var ready atomic.Bool
	successor := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		stop.Do(old.Close)
		if !ready.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		if r.Method == http.MethodHead {
			ready.Store(true)
		}
	}))
	t.Cleanup(successor.Close)
	expose("app.localhost", successor.Listener.Addr().String())
	moved := s.awaitRollout("the move is judged", func(r wire.Rollout) bool {
		return r.To == 6 && r.SiteCheck.Result != wire.SiteCheckPending
	})
	if moved.SiteCheck.IsBroken() || !strings.Contains(moved.SiteCheck.Detail, "the previous backend fails too") {
		t.Fatalf("the check of the move is %+v", moved.SiteCheck)
	}
	testkit.Until(t, "the successor serves the site", func() bool { return s.visit() == http.StatusOK })
}

// awaitRollout returns the fleet's first rollout that meets a condition.
func (s *visitedSite) awaitRollout(what string, meets func(wire.Rollout) bool) (found wire.Rollout) {
	s.t.Helper()
	testkit.Eventually(s.t, what, func() error {
		var all wire.List[wire.Rollout]
		if err := get(s.urls[0]+"/api/v1/tenants/default/fleets/edge/rollouts", &all); err != nil {
			return err
		}
		i := slices.IndexFunc(all.Items, meets)
		if i < 0 {
			return fmt.Errorf("the rollouts are %+v", all.Items)
		}
		found = all.Items[i]
		return nil
	})
	s.t.Logf("revision %d, reverted by %d: %+v", found.To, found.RevertedBy, found.SiteCheck)
	return found
}
