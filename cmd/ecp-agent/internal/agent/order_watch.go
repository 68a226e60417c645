//go:build linux

package agent

import (
	"context"
	"errors"
	"time"
)

var errReplaced = errors.New("a restart on the machine replaced the new Envoy while it was being watched")

// watchUpgrade judges the upgraded Envoy for one more bake time, and records the result. Kept-alive
// connections stayed on the previous Envoy during the bake, so the new one has not seen their requests.
func (a *Agent) watchUpgrade(ctx context.Context, o Order) {
	traffic := Traffic{Old: o.Baseline}
	if r := a.restart(); r.Order == o.ID {
		traffic.Listeners = r.Traffic.Listeners
		traffic.Listeners.atSwitch = traffic.Listeners.New
	}
	err := a.awaitVerdict(ctx, o, &traffic)
	if ctx.Err() != nil {
		return // The next agent watches for the whole time again.
	}
	a.updateOrder(func(s *State) {
		if err == nil || errors.Is(err, errReplaced) {
			s.endAttempt(traffic.Note(), err)
			return
		}
		s.Order.Step, s.Order.Failure = OrderReverting, "after the switch, "+err.Error()
		s.Order.Detail = s.Order.Failure + "; reverting to " + s.Kept.Version
	})
}

func (a *Agent) awaitVerdict(ctx context.Context, o Order, traffic *Traffic) error {
	for end := time.Now().Add(o.Bake); ; {
		over, counted := !time.Now().Before(end), false
		if i := a.initialized(ctx); i != nil {
			counted = traffic.countNew(ctx, i)
		}
		if err := a.checkUpgraded(o); err != nil {
			return err
		}
		switch err := traffic.judge(over); {
		case err != nil || over && counted:
			return err
		case time.Since(end) >= gateTimeout:
			return errUnresponsive
		case !sleep(ctx, min(trafficInterval, max(time.Until(end), pollInterval)), nil):
			return ctx.Err()
		}
	}
}

// checkUpgraded fails if the upgraded Envoy has crashed, is stuck or was replaced.
func (a *Agent) checkUpgraded(o Order) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch s := &a.state; {
	case s.Spec.Binary != s.Kept.Replacement:
		return errReplaced
	case s.lastExitInstance() != o.KnownExit:
		return errors.New("the new Envoy exited: " + Cause(s.LastExit.Exit))
	case s.active() != nil && s.active().stalled.Load():
		return errStalled
	}
	return nil
}

func (s *State) lastExitInstance() string {
	if s.LastExit == nil {
		return ""
	}
	return s.LastExit.Instance
}
