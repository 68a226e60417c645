package session

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// run runs some lines of a script.
func (w *world) run(lines ...string) {
	w.t.Helper()
	for _, want := range lines {
		if got := w.do(want); got != want {
			w.t.Fatalf("want %q, got %q", want, got)
		}
	}
}

func TestClusterRemovalWaitsForExtensions(t *testing.T) {
	const change = `
		revision cluster a=1 b=1, extension x=1 y=1
		asks cluster *
		gets cluster a b
		accepts cluster
		asks extension x y
		gets extension x y
		accepts extension
		revision cluster b=1, extension x=2 y=2
		gets extension x y
		gets nothing
	`
	for name, rest := range map[string]string{
		"ACK":     "accepts extension\n gets cluster -a | cluster b",
		"timeout": "wait 5s\n gets cluster -a | cluster b",
		"NACK":    "rejects extension\n gets extension x\n gets nothing",
	} {
		for _, p := range []content.Protocol{content.StateOfTheWorld, content.Delta} {
			t.Run(name+"/"+p.String(), func(t *testing.T) { play(t, p, change+rest) })
		}
	}
}

// provenWorld is a world whose current revision has passed its checks.
type provenWorld struct{ *world }

func (w provenWorld) Baseline(uint64) *Baseline { return &Baseline{Revision: w.view.Source} }

func TestOnlyProvenRevisionEvictsRemovedListener(t *testing.T) {
	w := newWorld(t, content.Delta)
	reject := func() {
		_, nonce := w.InFlight(fsm.TypeListener)
		detail := "Error adding/updating listener(s) m: error adding listener: 'm' has duplicate address\n"
		w.request(&Request{TypeURL: fsm.TypeListener, Nonce: nonce, Rejected: true, RejectText: detail})
	}
	w.run("revision listener m=1")
	w.request(&Request{TypeURL: fsm.TypeListener, Initial: []content.Claim{{Name: "l", Version: "old"}}})
	w.run("gets listener m")
	reject()
	w.run("gets nothing")

	w.host = provenWorld{w}
	w.run("wait 2s", "gets listener m")
	reject()
	w.run("gets listener m -l")
}

func inventedNames(round, count int) []string {
	names := make([]string, count)
	for i := range names {
		names[i] = fmt.Sprint(round, "-", i)
	}
	return names
}

func TestIsolationForgetsUnsubscribedNames(t *testing.T) {
	const count = 8
	for _, url := range []string{fsm.TypeRoute, fsm.TypeEndpoints} {
		w := newWorld(t, content.Delta)
		w.run("revision cluster a=1")
		for round := range 20 {
			w.request(&Request{TypeURL: url, Subscribe: inventedNames(round, count), Unsubscribe: inventedNames(round-1, count)})
			w.Next(w.view, w.now)
			w.run("rejects " + fsm.ShortType(url))
		}
		iso := w.isolationOf(w.find(url))
		if len(iso.groups) > count || len(slices.Concat(iso.groups...))+len(iso.suspects) > count {
			t.Errorf("%s: got %d groups and %d suspects", url, len(iso.groups), len(iso.suspects))
		}
	}
}

// With quadratic work, this test runs until it times out.
func TestRejectionOfManyAbsentNames(t *testing.T) {
	const count = 100_000
	w := newWorld(t, content.Delta)
	w.config.MaxNames, w.config.MaxNameBytes = count, 100*count
	w.run("revision cluster a=1")
	for range 2 {
		w.request(&Request{TypeURL: fsm.TypeRoute, Subscribe: inventedNames(0, count)})
		if w.Next(w.view, w.now).Frame == nil {
			t.Fatal("the subscription got no response")
		}
		w.run("rejects route")
		if got := len(w.isolationOf(w.find(fsm.TypeRoute)).faults); got != count {
			t.Fatalf("got %d faults", got)
		}
	}
}

func TestRestoreForgetsDeliveredRevision(t *testing.T) {
	w := newWorld(t, content.Delta)
	w.run("revision route r=1", "asks route r", "gets route r", "rejects route", "gets nothing")
	w.ForgetRevisions()
	w.run("gets nothing") // still with the view from before the restore
	if got := w.deliveredRevision(w.find(fsm.TypeRoute)); got != 0 {
		t.Errorf("got revision %d", got)
	}
}
