package sitecheck_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/journal"
)

func TestTypoAfterTheOldBackendHasStopped(t *testing.T) {
	t.Parallel()
	for _, canProbe := range []bool{true, false} {
		scenario(t, fmt.Sprint("probe ", canProbe), func(w *world) {
			w.canProbe.Store(canProbe)
			w.setBackend("old", journal.Unreachable, time.Hour)
			w.run(time.Second)
			revision := w.apply(shop("closed"), wiki("closed"))
			w.want(revision, fsmpb.SiteCheck_BROKEN, 0, "not rolled back, because the previous backend")
			if r, _ := w.State().Rollout(tenant, fleet, revision); r.Sites.LastGood != 0 {
				w.t.Errorf("the result suggests a rollback: %v", r.Sites)
			}
		})
		scenario(t, fmt.Sprint("the successor starts after the last visitor, probe ", canProbe), func(w *world) {
			w.canProbe.Store(canProbe)
			w.setBackend("old", journal.Unreachable, time.Hour)
			w.setBackend("new", journal.Unreachable, 30*time.Second)
			w.run(time.Second)
			revision := w.apply(shop("new"), wiki("new"))
			w.run(25 * time.Second)
			w.visitors = nil
			w.want(revision, fsmpb.SiteCheck_SUSPECT, 0, "the previous backend")
		})
	}
}
