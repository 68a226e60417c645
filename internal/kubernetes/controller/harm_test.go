package controller

import (
	"fmt"
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/workqueue"

	"github.com/org/envoy-control-plane/api/wire"
)

// harmedFleet returns a fleet with some new routes, and nothing else to roll out.
func harmedFleet(t *testing.T, routes int) *fleet {
	all := newCache(t, testGateway)
	gateway := all.list(kindGateway)[0]
	for i := range routes {
		put(t, all, fmt.Sprintf("HTTPRoute/infra/route-%04d spec: {parentRefs: [{name: edge}]}", i))
	}
	waits := workqueue.NewTypedRateLimitingQueue(workqueue.DefaultTypedItemBasedRateLimiter[string]())
	t.Cleanup(waits.ShutDown)
	f := &fleet{base: documents{gateway.id: gateway}, leader: &leader{
		Controller: &Controller{Config: Config{Log: slog.New(slog.DiscardHandler)}},
		recorder:   &record.FakeRecorder{}, fleetQueue: &queue{TypedRateLimitingInterface: waits},
	}}
	f.plan = &plan{selection: selectDocuments(newView(all), gateway, f.base, acceptNone)}
	return f
}

// failWith handles the rollback of a revision with some changes, and returns the holds as a new leader reads them.
func failWith(f *fleet, changes []string, cause string, size int) (held []heldChange) {
	failed := documents{}
	for _, id := range changes {
		failed[id] = f.plan.postponed[id]
	}
	f.holds = holds{}
	f.holdSuspects(&harm{progress: progress{Rollout: wire.Rollout{To: 2, Cause: cause}}, failed: failed, size: size}, nil)
	for _, h := range f.holds.byFingerprint {
		held = append(held, parseHold(h.label()))
	}
	return held
}

func TestRetryConditions(t *testing.T) {
	for _, c := range []struct {
		cause           string
		size, connected int
		want            bool
	}{
		{wire.CauseLost, 3, 3, true},
		{wire.CauseRestarted, 2, 4, true},
		{wire.CauseLost, 3, 2, false},
		{wire.CauseRestarted, 1, 1, false},
		{wire.CauseCrashed, 3, 3, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := harmedFleet(t, 1)
			h := failWith(f, f.plan.changes(), c.cause, c.size)[0]
			time.Sleep(5*time.Minute - time.Second)
			if f.isDue(h, c.connected) {
				t.Errorf("%+v: the retry is early", c)
			}
			time.Sleep(time.Second)
			if got := f.isDue(h, c.connected); got != c.want {
				t.Errorf("%+v: got %t", c, got)
			}
		})
	}
}

func TestSearchLimitsHarmfulFailures(t *testing.T) {
	for name, c := range map[string]struct {
		isBad                  func(id string) bool
		wantFailures, wantHeld int
	}{
		"one bad change":  {func(id string) bool { return id == "HTTPRoute/infra/route-1234" }, 5, 1},
		"all of them bad": {func(string) bool { return true }, maxHarmful, maxBatch},
	} {
		f, failures, held := harmedFleet(t, maxBatch), 0, 0
		for changes := f.nextChanges(); len(changes) > 0; changes = f.nextChanges() {
			f.started(trial{changes: changes}, progress{})
			if !slices.ContainsFunc(changes, c.isBad) {
				for _, id := range changes {
					delete(f.plan.postponed, id)
				}
				continue
			}
			failures++
			released := map[string]release{}
			for _, h := range failWith(f, changes, wire.CauseCrashed, 3) {
				if released[h.id] = h.release; h.release.Proxies == 0 {
					delete(f.plan.postponed, h.id)
					held++
				}
			}
			f.bisection = bisection{} // the labels must be enough
			f.resumeSearch(released)
		}
		if failures != c.wantFailures || held != c.wantHeld {
			t.Errorf("%s: %d failures and %d holds, want %d and %d", name, failures, held, c.wantFailures, c.wantHeld)
		}
	}
}

// FuzzHoldLabel checks that the labels of older controllers keep their meaning, and that no error
// message can schedule a retry.
func FuzzHoldLabel(f *testing.F) {
	f.Add(`{"proxies":1} is not a valid regex`)
	f.Fuzz(func(t *testing.T, reason string) {
		parseHold(reason)
		message := progress{Rollout: wire.Rollout{Reason: reason}}.cause()
		want := heldChange{id: "HTTPRoute/a/b", hold: hold{reasonRolloutFailed, message}, saved: true}
		if got := parseHold(want.id + " " + message); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
