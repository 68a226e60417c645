package session

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/xds/content"
)

// burstWorld returns a delta session that has many extensions, and has just asked for "a" as well.
func burstWorld(t *testing.T) (w *world, many []string) {
	t.Helper()
	w = newWorld(t, content.Delta)
	w.do("revision extension a=1 b=1 c=1")
	for i := range 80 {
		many = append(many, fmt.Sprint("x", i))
	}
	w.request(&Request{TypeURL: fsm.TypeExtension, Subscribe: slices.Clone(many)})
	w.do("gets extension")
	w.do("accepts extension")
	w.expect("asks extension a", "gets extension a")
	return w, many
}

// expect runs some lines of a script.
func (w *world) expect(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		if got := w.do(line); got != line {
			w.t.Fatalf("want %q, got %q", line, got)
		}
	}
}

func TestBurstChangesTheSubscriptionOnce(t *testing.T) {
	t.Parallel()
	w, many := burstWorld(t)
	w.expect("accepts extension")
	seen := map[*content.Subscription]bool{}
	for _, name := range many {
		w.request(&Request{TypeURL: fsm.TypeExtension, Unsubscribe: []string{name}})
		w.expect("gets nothing")
		seen[w.Subscription(fsm.TypeExtension)] = true
	}
	if len(seen) != 1 {
		t.Errorf("%d requests led to %d subscriptions", len(many), len(seen))
	}
	w.now = w.Next(w.view, w.now).Wake // no other request follows
	w.expect("gets nothing")
	if got := w.Subscription(fsm.TypeExtension).Names; !slices.Equal(got, []string{"a"}) {
		t.Errorf("the subscription has %v", got)
	}
}

func TestBurstKeepsTheOrderOfRequests(t *testing.T) {
	t.Parallel()
	w, _ := burstWorld(t)
	w.expect("asks extension b", "asks extension c", "accepts extension", "gets extension b c", "accepts extension")

	// Envoy has dropped "b" in between, and needs it again.
	for _, name := range []string{"a", "b", "c"} {
		w.request(&Request{TypeURL: fsm.TypeExtension, Unsubscribe: []string{name}})
	}
	w.expect("asks extension b", "gets extension b")
	if sub := w.Subscription(fsm.TypeExtension); sub.Has("a") || sub.Has("c") {
		t.Errorf("the subscription has %v", sub.Names)
	}
}

func TestBurstKeepsTheLimits(t *testing.T) {
	t.Parallel()
	for name, lower := range map[string]func(w *world){
		"names": func(w *world) { w.config.MaxNames = len(w.Subscription(fsm.TypeExtension).Names) + 2 },
		"bytes": func(w *world) {
			w.config.MaxNameBytes = w.nameBytes + content.SubscriptionTo([]string{"b", "c"}).Size()
		},
	} {
		w, _ := burstWorld(t)
		lower(w)
		w.expect("asks extension b", "asks extension b", "asks extension c")
		_, err := w.Handle(&Request{Delta: true, TypeURL: fsm.TypeExtension, Subscribe: []string{"d"}}, w.now)
		if status.Code(err) != codes.ResourceExhausted {
			t.Errorf("a request beyond the limit of %s: %v", name, err)
		}
	}
}
