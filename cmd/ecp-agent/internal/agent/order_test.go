//go:build linux

package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

func expectResult(t *testing.T, s *State, state agentapi.OrderState, detail string) {
	t.Helper()
	if got := s.Order.result(); got == nil || got.State != state || !strings.HasSuffix(got.Detail, detail) {
		t.Fatalf("got %+v, want %s and %q", got, state, detail)
	}
}

func TestOrdersRunOnce(t *testing.T) {
	s, first, second := &State{}, &agentapi.Order{ID: "1"}, &agentapi.Order{ID: "2"}
	s.acceptOrder(first)
	if s.acceptOrder(nil); s.Order.result() != nil {
		t.Fatal("a withdrawn order is still pending")
	}
	s.acceptOrder(first)
	for _, s.Order.Step = range []Step{OrderRestarting, OrderWatching, OrderReverting} {
		if s.acceptOrder(nil) || s.acceptOrder(second) {
			t.Fatalf("an order was abandoned at the step %s", s.Order.Step)
		}
	}
	s.finishOrder(OrderSucceeded, "")
	if s.acceptOrder(first) || s.acceptOrder(nil) || !s.acceptOrder(second) {
		t.Fatal("only a new order may replace a result")
	}
	s.finishOrder(OrderSucceeded, "")
	if s.acceptOrder(first) {
		t.Fatal("a lagging node repeated an earlier order")
	}
	for n := range 3 * maxFinishedOrders {
		s.acceptOrder(&agentapi.Order{ID: fmt.Sprint("later", n)})
		s.finishOrder(OrderFailed, "")
	}
	if len(s.FinishedOrders) != maxFinishedOrders {
		t.Errorf("%d orders are remembered", len(s.FinishedOrders))
	}
}

func TestOrderedRestarts(t *testing.T) {
	upgrade := &Restart{Revision: 7, Previous: Spec{Binary: "a", Version: "1.39.0"}, RestartRequest: RestartRequest{Spec: Spec{Binary: "b"}}}
	revert := &Restart{Revision: 7, Previous: upgrade.Spec, RestartRequest: RestartRequest{Spec: upgrade.Previous, Revert: true}}
	begin := func() *State {
		return &State{Order: Order{Order: agentapi.Order{ID: "1", Upgrade: "u"}, Step: OrderRestarting}}
	}

	s := begin()
	s.endOrderedRestart(upgrade, errors.New("the new Envoy exited: SIGSEGV\na line of its log"), 7)
	expectResult(t, s, agentapi.OrderFailed, "SIGSEGV")

	s = begin()
	s.endOrderedRestart(upgrade, errors.New("rejected"), 8)
	expectResult(t, s, agentapi.OrderWaiting, "revision 8, which cancelled the restart, to become stable")
	s.endOrderedRestart(upgrade, errInterrupted, 7)
	expectResult(t, s, agentapi.OrderWaiting, "")
	s.endOrderedRestart(upgrade, errInterrupted, 7)
	expectResult(t, s, agentapi.OrderFailed, errInterrupted.Error())

	s = begin()
	s.endOrderedRestart(upgrade, nil, 7)
	expectResult(t, s, agentapi.OrderRunning, "")
	kept := Kept{Upgrade: "u", Binary: "a", Version: "1.39.0", Replacement: "b"}
	s.Order.Step, s.Order.Failure = OrderReverting, "errors"
	s.endOrderedRestart(revert, errors.New("cancelled"), 8)
	expectResult(t, s, agentapi.OrderRunning, "to become stable")
	s.endOrderedRestart(revert, nil, 7)
	expectResult(t, s, agentapi.OrderFailed, "errors; the machine reverted to 1.39.0")
	if s.Kept != kept {
		t.Errorf("got %+v, want %+v", s.Kept, kept)
	}
}

func TestOrdersSelectNothing(t *testing.T) {
	a := &Agent{config: config.Config{Envoy: filepath.Join(t.TempDir(), "envoy")}}
	a.layout = a.config.Layout(t.TempDir(), nil)
	if err := a.layout.Create(); err != nil {
		t.Fatal(err)
	}
	write := func(path, version string) {
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho version: 0/"+version+"/\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	upgrade := func(from Spec, version string) Spec {
		write(a.config.Envoy, version)
		next, err := a.upgradedSpec(t.Context(), from, version)
		if err != nil {
			t.Fatal(err)
		}
		return next
	}
	refused := func(text string) func(Spec, error) {
		return func(_ Spec, err error) {
			t.Helper()
			if err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("got %v, want %q", err, text)
			}
		}
	}
	old := upgrade(Spec{Zone: "east", Args: []string{"--concurrency=1"}}, "1.39.0")
	current := upgrade(old, "1.40.0")
	refused("the installed Envoy has version 1.40.0")(a.upgradedSpec(t.Context(), current, "1.41.0"))

	kept := Kept{Upgrade: "u", Binary: old.Binary, Version: old.Version, Replacement: current.Binary}
	order := agentapi.Order{Upgrade: "u", Version: old.Version}
	if got, err := a.revertedSpec(t.Context(), current, kept, order); err != nil || !got.equal(old) || got.Zone != "east" {
		t.Errorf("got %+v and %v, want %+v", got, err, old)
	}
	refused("has no copy")(a.revertedSpec(t.Context(), current, kept, agentapi.Order{Upgrade: "other", Version: old.Version}))
	refused("since the upgrade")(a.revertedSpec(t.Context(), upgrade(current, "1.41.0"), kept, order))
	write(a.layout.Binary(old.Binary), "1.39.0/changed")
	refused("lost or corrupt")(a.revertedSpec(t.Context(), current, kept, order))
}

func TestTrafficComparison(t *testing.T) {
	for _, c := range []struct {
		oldErrors, oldTotal, newErrors, newTotal uint64
		early, final                             bool // whether the new Envoy fails
	}{
		{0, 100, 9, 9, false, false},
		{0, 9, 100, 100, false, false},
		{0, 10, 10, 10, false, true},
		{0, 100, 99, 99, true, true},
		{0, 99, 50, 100, false, false},
		{6, 10, 10, 10, false, false},
		{0, 100, 100, 100, true, true},
		{0, 100, 1, 100, false, false},
		{0, 100, 2, 100, false, true},
		{50, 1000, 22, 200, false, false},
		{50, 1000, 23, 200, false, true},
		{100, 100, 100, 100, false, false},
	} {
		traffic := Traffic{Old: envoy.Responses{Total: c.oldTotal, Errors: c.oldErrors}, New: envoy.Responses{Total: c.newTotal, Errors: c.newErrors}}
		if (traffic.judge(false) != nil) != c.early || (traffic.judge(true) != nil) != c.final {
			t.Errorf("%+v: got %v early and %v finally", c, traffic.judge(false), traffic.judge(true))
		}
		if few := min(c.oldTotal, c.newTotal) < 100; few != (traffic.Note() != "") {
			t.Errorf("%+v: got the note %q", c, traffic.Note())
		}
	}
}
