//go:build linux

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// maxFinishedOrders is how many IDs are remembered. A node that lags can repeat an earlier order.
	maxFinishedOrders = 16
	// maxDraining keeps cancelled restarts from piling up more Envoys than a sync can announce.
	maxDraining = agentapi.MaxStandby / 2
)

// Step is the progress of an order.
type Step string

// An order goes through these steps in order, and can end after each. Only OrderPending is
// abandoned when the cluster withdraws the order.
const (
	// OrderPending has changed nothing yet. A restart that a new revision cancels returns to it.
	OrderPending Step = "pending"
	// OrderRestarting waits for the restart that State.Restart describes.
	OrderRestarting Step = "restarting"
	// OrderWatching judges an upgraded Envoy for one more bake time, now that it has all the traffic.
	OrderWatching Step = "watching"
	// OrderReverting returns to the kept copy, because the upgraded Envoy failed while it was watched.
	OrderReverting Step = "reverting"
	OrderSucceeded Step = "succeeded"
	OrderFailed    Step = "failed"
)

// Order is the record of the current or latest order from the cluster. Each step is saved in the
// same write as the change that it describes. Agent.mu guards it.
type Order struct {
	agentapi.Order

	Step Step `json:"step"`
	// Detail is what the order waits for, or its result. Only the first line goes to the cluster; the
	// others can quote Envoy's log.
	Detail string `json:"detail,omitempty"`
	// Interrupted is set once a restart was lost with the agent or the machine. A second loss fails
	// the order, because the new Envoy may be the cause.
	Interrupted bool `json:"interrupted,omitempty"`
	// Baseline has the responses of the replaced Envoy, and KnownExit is the last instance that
	// crashed before the switch.
	Baseline  envoy.Responses `json:"baseline,omitzero"`
	KnownExit string          `json:"known_exit,omitempty"`
	// Failure is the reason for OrderReverting.
	Failure string `json:"failure,omitempty"`
}

// Kept describes the copy of Envoy that the latest upgrade replaced. Reverting does not change it,
// unlike State.PreviousBinary, so a repeated revert cannot upgrade again.
type Kept struct {
	Upgrade string `json:"upgrade"`
	Binary  string `json:"binary"`
	Version string `json:"version"`
	// Replacement is the binary that the upgrade switched to.
	Replacement string `json:"replacement"`
}

// temporaryError is a reason to try a restart again later.
type temporaryError struct{ error }

func waitFor(format string, args ...any) error {
	return temporaryError{fmt.Errorf("waiting for "+format, args...)}
}

func (o Order) result() *agentapi.OrderResult {
	if o.ID == "" {
		return nil
	}
	detail, _, _ := strings.Cut(o.Detail, "\n")
	r := &agentapi.OrderResult{ID: o.ID, State: agentapi.OrderRunning, Detail: envoy.Printable(detail, agentapi.MaxOrderDetail)}
	switch {
	case o.Step == OrderSucceeded:
		r.State = agentapi.OrderSucceeded
	case o.Step == OrderFailed:
		r.State = agentapi.OrderFailed
	case o.Step == OrderPending && o.Detail != "":
		r.State = agentapi.OrderWaiting
	}
	return r
}

// acceptOrder adopts the order in a sync response, which is nil if there is none. It reports whether
// the state has changed.
func (s *State) acceptOrder(sent *agentapi.Order) bool {
	isNew := sent != nil && sent.ID != "" && !slices.Contains(s.FinishedOrders, sent.ID)
	switch step := s.Order.Step; {
	case step == OrderRestarting, step == OrderWatching, step == OrderReverting, isNew && sent.ID == s.Order.ID:
		return false
	case isNew:
		s.Order = Order{Order: *sent, Step: OrderPending}
	case step == OrderPending:
		s.Order = Order{}
	default:
		return false
	}
	return true
}

// finishOrder records the result of the order.
func (s *State) finishOrder(step Step, detail string) {
	s.Order.Step, s.Order.Detail = step, detail
	s.FinishedOrders = append(s.FinishedOrders[max(0, len(s.FinishedOrders)+1-maxFinishedOrders):], s.Order.ID)
}

// endAttempt records the result of an order's attempt to replace Envoy. After a temporaryError, the
// attempt is repeated.
func (s *State) endAttempt(note string, failure error) {
	o := &s.Order
	_, again := errors.AsType[temporaryError](failure)
	if errors.Is(failure, errInterrupted) && !o.Interrupted {
		o.Interrupted, again = true, true
	}
	switch reverting := o.Step == OrderReverting; {
	case reverting && again:
		o.Detail = fmt.Sprintf("%s; reverting to %s: %s", o.Failure, s.Kept.Version, failure)
	case reverting && failure != nil:
		s.finishOrder(OrderFailed, fmt.Sprintf("%s; the machine could not revert to %s: %s", o.Failure, s.Kept.Version, failure))
	case reverting:
		s.finishOrder(OrderFailed, fmt.Sprintf("%s; the machine reverted to %s", o.Failure, s.Kept.Version))
	case again:
		o.Step, o.Detail = OrderPending, failure.Error()
	case failure != nil:
		s.finishOrder(OrderFailed, failure.Error())
	default:
		s.finishOrder(OrderSucceeded, note)
	}
}

// endOrderedRestart records the result of a restart that the order began. revision is the fleet's
// newest one.
func (s *State) endOrderedRestart(r *Restart, failure error, revision uint64) {
	if failure != nil && revision > r.Revision {
		// A rejection or an error rate can be the revision's fault, so only the next attempt can tell.
		failure = waitFor("revision %d, which cancelled the restart, to become stable", revision)
	}
	if failure == nil && !r.Revert {
		s.Kept = Kept{Upgrade: s.Order.Upgrade, Binary: r.Previous.Binary, Version: r.Previous.Version, Replacement: r.Spec.Binary}
	}
	if failure != nil || r.Revert || r.Alone {
		s.endAttempt(r.Traffic.Note(), failure)
		return
	}
	o := &s.Order
	o.Step, o.Detail = OrderWatching, fmt.Sprintf("switched; watching the new Envoy for %s", o.Bake)
	o.Baseline, o.KnownExit = r.Traffic.Old, s.lastExitInstance()
	if o.Baseline.Total < minResponses { // An older baseline is better than none.
		o.Baseline.Total += r.Traffic.Before.Total
		o.Baseline.Errors += r.Traffic.Before.Errors
	}
}

// updateOrder is like update, and reports the order's progress if it has changed.
func (a *Agent) updateOrder(change func(*State)) {
	_ = a.update(func(s *State) { // update reports its error.
		before := s.Order
		change(s)
		a.noteOrderLocked(before)
	})
}

func (a *Agent) noteOrderLocked(before Order) {
	if o := a.state.Order; o != before {
		a.log.Info("order from the cluster", "id", cmp.Or(o.ID, before.ID), "version", cmp.Or(o.Version, before.Version),
			"step", cmp.Or(o.Step, "withdrawn"), "detail", o.Detail)
		a.syncWanted.fire()
	}
}

// orderLoop carries out orders. It continues after each sync and each restart.
func (a *Agent) orderLoop(ctx context.Context) {
	for ok := true; ok; ok = sleep(ctx, minSyncGap, nil) && sleep(ctx, time.Hour, a.ordered) {
		a.mu.Lock()
		fleet, before := a.lastSync, a.state.Order
		changed := fleet != nil && a.state.acceptOrder(fleet.Order)
		a.noteOrderLocked(before)
		o := a.state.Order
		a.mu.Unlock()
		if changed {
			a.missingSince = time.Time{}
			_ = a.update(func(*State) {}) // update reports its error.
		}
		switch {
		case o.Step == OrderWatching:
			a.watchUpgrade(ctx, o)
			a.ordered.fire()
		case fleet != nil && (o.Step == OrderPending || o.Step == OrderReverting):
			a.attemptOrder(ctx, fleet)
		}
	}
}

// attemptOrder begins the restart that the order needs, or records why it does not.
func (a *Agent) attemptOrder(ctx context.Context, fleet *agentapi.SyncResponse) {
	a.beginning.Lock()
	defer a.beginning.Unlock()
	a.mu.Lock()
	o, restart, kept, current := a.state.Order, a.state.Restart, a.state.Kept, a.state.Spec
	a.mu.Unlock()
	if restart.InProgress() && restart.Order == o.ID || o.Step != OrderPending && o.Step != OrderReverting {
		return
	}
	request := RestartRequest{Config: a.config, Bake: config.Duration(max(0, o.Bake)), Order: o.ID, Revert: o.Revert}
	if o.Step == OrderReverting { // The previous Envoy is known to work, and the current one is failing.
		request.Revert, request.Bake, o.Version = true, 0, kept.Version
	}
	if current.Version == o.Version {
		a.updateOrder(func(s *State) { s.endAttempt("it already ran this version", nil) })
		return
	}
	err := a.checkOrder(ctx, fleet, request.Revert)
	switch {
	case err != nil:
	case request.Revert:
		request.Spec, err = a.revertedSpec(ctx, current, kept, o.Order)
	default:
		request.Spec, err = a.upgradedSpec(ctx, current, o.Version)
	}
	if err == nil {
		if o.Step == OrderPending { // The cluster must not take the machine for idle any longer.
			a.updateOrder(func(s *State) { s.Order.Detail = "" })
		}
		if err = a.beginRestart(ctx, request); err == nil {
			return
		}
	}
	if ctx.Err() != nil {
		return
	}
	if _, again := errors.AsType[temporaryError](err); !again { // No restart is in progress.
		a.pruneBinaries()
	}
	a.updateOrder(func(s *State) { s.endAttempt("", err) })
}

// checkOrder returns the reason why a restart cannot begin now. beginRestart decides, but these
// checks are cheap enough to repeat while the order waits.
func (a *Agent) checkOrder(ctx context.Context, fleet *agentapi.SyncResponse, revert bool) error {
	draining := len(slices.DeleteFunc(a.instances(), func(i *Instance) bool { return a.roleOf(i) != Draining }))
	active, obstacle := a.initialized(ctx), ""
	if active != nil {
		obstacle = a.cannotOverlap(ctx, active)
	}
	// An upgrade needs a serving Envoy to compare with and to fall back on. A revert must also
	// replace one that keeps crashing.
	missing := active == nil && !revert && fleet.Revision > 0
	if !missing {
		a.missingSince = time.Time{}
	} else if a.missingSince.IsZero() {
		a.missingSince = time.Now()
	}
	switch {
	case a.restart().InProgress():
		return waitFor("a restart that was started on the machine")
	case missing && time.Since(a.missingSince) < gateTimeout:
		return waitFor("Envoy to serve")
	case missing:
		return errors.New(`no Envoy is serving; see "ecp-agent status" on the machine`)
	case active != nil && fleet.Revision != fleet.StableRevision:
		return waitFor("revision %d to become stable", fleet.Revision)
	case draining >= maxDraining, draining > 0 && obstacle != "": // They hold memory.
		return waitFor("earlier Envoys to finish draining")
	case obstacle != "":
		return obstacleError(obstacle)
	}
	return nil
}

func obstacleError(obstacle string) error {
	return errors.New("a second Envoy cannot run beside the current one: " + obstacle)
}

// orderOutdated reports whether the order was withdrawn, or checkOrder's result has changed, while
// the binary was being prepared. fleet is the response to the sync that announced the restart.
func (a *Agent) orderOutdated(r *Restart, fleet *agentapi.SyncResponse, serving bool) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Order.Step == OrderPending && (fleet.Order == nil || fleet.Order.ID != r.Order) ||
		serving && fleet.Revision != fleet.StableRevision || !serving && !r.Revert && fleet.Revision > 0
}

// initialized returns the active instance if it responds and has loaded its configuration.
func (a *Agent) initialized(ctx context.Context) *Instance {
	i := a.active()
	if i == nil || i.unresponsive.Load() {
		return nil
	}
	if state, err := i.admin().State(ctx); err != nil || strings.HasSuffix(state, "initializing") {
		return nil
	}
	return i
}

// upgradedSpec returns the current settings with the installed binary, which must have the version.
// It does not read the settings again: the agent's sandbox may hide them, and nobody has tried them.
func (a *Agent) upgradedSpec(ctx context.Context, current Spec, version string) (Spec, error) {
	next, err := current.install(ctx, a.config.Envoy, a.layout)
	switch {
	case err != nil:
		return Spec{}, fmt.Errorf("cannot use the installed Envoy: %w", err)
	case next.Version != version:
		return Spec{}, fmt.Errorf("the installed Envoy has version %s; install %s on the machine", next.Version, version)
	}
	if err := next.validate(ctx, a.layout); err != nil {
		return Spec{}, fmt.Errorf("the machine's --envoy-arg or --merge settings do not work with Envoy %s; "+
			"\"ecp-agent status\" there shows why\n%w", version, err)
	}
	return next, nil
}

// revertedSpec returns the current settings with the very binary that an upgrade replaced.
func (a *Agent) revertedSpec(ctx context.Context, current Spec, kept Kept, o agentapi.Order) (Spec, error) {
	remedy := fmt.Sprintf(`install Envoy %s on the machine, and run "ecp-agent restart" there`, o.Version)
	switch {
	case kept.Upgrade != o.Upgrade || kept.Version != o.Version:
		return Spec{}, errors.New("the machine has no copy of the Envoy that this upgrade replaced; " + remedy)
	case current.Binary != kept.Replacement:
		return Spec{}, fmt.Errorf("a restart on the machine has switched to another Envoy (%s) since the upgrade; %s", current.Version, remedy)
	}
	next, err := current.install(ctx, a.layout.Binary(kept.Binary), a.layout)
	if err != nil || next.Binary != kept.Binary {
		return Spec{}, errors.Join(errors.New("the copy of the previous Envoy is lost or corrupt; "+remedy), err)
	}
	return next, nil
}
