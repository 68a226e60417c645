//go:build linux

package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/overlap"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// gateTimeout is how long a candidate has to load its configuration.
	gateTimeout = 2 * time.Minute
	// downtimeDrain limits draining when no other Envoy accepts connections meanwhile. Without it, one
	// idle connection would prolong the outage to the whole drain time.
	downtimeDrain = 10 * time.Second
	// restartSyncTimeout limits the syncs that a restart waits for.
	restartSyncTimeout = 15 * time.Second
)

var (
	errUnresponsive = errors.New("the new Envoy stopped responding on its admin socket")
	errStalled      = errors.New("a worker thread of the new Envoy is stuck")
	errInterrupted  = errors.New("the restart was interrupted, and the new Envoy is not running")
)

// Phase is the progress of a restart.
type Phase string

// A restart goes through these phases in order, and can fail in each. It skips Stopping if the two
// Envoys overlap.
const (
	// Stopping waits for the previous Envoy to exit.
	Stopping Phase = "stopping"
	// Starting waits for the candidate to load its configuration behind the gate.
	Starting Phase = "starting"
	// Baking watches the candidate while it serves.
	Baking Phase = "baking"
	// Succeeded means that the candidate is active, and that its spec applies after a crash or reboot.
	Succeeded Phase = "succeeded"
	// Failed means that the previous spec still applies.
	Failed Phase = "failed"
)

// RestartRequest asks the agent to replace Envoy.
type RestartRequest struct {
	Spec Spec `json:"spec"`
	// Config is the configuration from which Spec was prepared.
	Config        config.Config   `json:"config"`
	Bake          config.Duration `json:"bake"`
	AllowDowntime bool            `json:"allow_downtime,omitempty"`
	// Order is the ID of the order that asks for the restart, and Revert is set if that undoes an upgrade.
	Order  string `json:"order,omitempty"`
	Revert bool   `json:"revert,omitempty"`
}

// Restart is the record of the current or latest restart. It is saved before each step takes effect,
// so that the next agent can continue. Agent.mu guards it.
type Restart struct {
	RestartRequest

	// ID is the candidate's instance ID.
	ID    string `json:"id"`
	Phase Phase  `json:"phase"`
	// Revision is the fleet's revision at the start. A newer one cancels the restart.
	Revision uint64           `json:"revision"`
	Baseline overlap.Baseline `json:"baseline"`
	// Previous is the spec that is being replaced.
	Previous Spec `json:"previous"`
	// Alone is set if no other Envoy serves while the candidate starts. Obstacles are the reasons
	// for stopping one that did.
	Alone     bool     `json:"alone,omitempty"`
	Obstacles []string `json:"obstacles,omitempty"`
	// BakeUntil is a time since boot.
	BakeUntil time.Duration `json:"bake_until,omitempty"`
	Traffic   Traffic       `json:"traffic,omitzero"`
	Cancelled bool          `json:"cancelled,omitempty"`
	Error     string        `json:"error,omitempty"`
}

// InProgress reports whether the restart has yet to succeed or fail.
func (r *Restart) InProgress() bool { return r.ID != "" && r.Phase != Succeeded && r.Phase != Failed }

// restart returns a copy of the record.
func (a *Agent) restart() *Restart {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.state.Restart
	return &r
}

// beginRestart checks that Envoy can be replaced, and records the restart for restartLoop. If it
// returns an error, nothing has changed. The caller holds a.beginning.
func (a *Agent) beginRestart(ctx context.Context, request RestartRequest) (err error) {
	r := &Restart{RestartRequest: request, ID: newInstanceID(), Phase: Starting}
	// The nodes must know the candidate before it connects, or they would count it as a crash.
	a.announce(r.ID)
	defer func() {
		if err != nil {
			a.announce("")
		}
	}()
	syncCtx, cancel := context.WithTimeout(ctx, restartSyncTimeout)
	defer cancel()
	fleet, err := a.syncNow(syncCtx)
	if fleet == nil {
		return temporaryError{fmt.Errorf("a new Envoy needs its configuration from the control plane: %w", err)}
	}
	r.Revision = fleet.Revision

	a.launching.Lock()
	defer a.launching.Unlock()
	serving, hung := a.inspectActive(ctx, r)
	if r.Order != "" && hung { // It may also be starting or crashing. A revert starts beside it.
		serving, r.Obstacles = false, nil
	}
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case !a.hasBinary(r.Spec):
		return temporaryError{errors.New("the copy of the new Envoy was deleted; try again")}
	case r.Order != "" && a.orderOutdated(r, fleet, serving):
		return waitFor("the next sync")
	case serving && !hung && fleet.Revision != fleet.StableRevision:
		// A second Envoy could hide from the rollout that the revision crashes the first.
		return fmt.Errorf("revision %d of the fleet is not stable yet; try again when its rollout has finished", fleet.Revision)
	case len(r.Obstacles) > 0 && r.Order != "":
		return obstacleError(strings.Join(r.Obstacles, "; "))
	case len(r.Obstacles) > 0 && !r.AllowDowntime:
		return fmt.Errorf("the new Envoy cannot run beside the current one:\n- %s\n"+
			"To stop the current Envoy first, add --allow-downtime", strings.Join(r.Obstacles, "\n- "))
	}
	// An order stops nothing first: an Envoy that is about to serve, or still draining, is better than none.
	if r.Alone = len(r.Obstacles) > 0 || !serving && (r.Order == "" || r.Revision == 0); r.Alone {
		r.Phase = Stopping
	}
	err = a.update(func(s *State) {
		r.Previous = s.Spec
		s.Restart = *r
		if r.Order != "" && s.Order.Step == OrderPending {
			s.Order.Step = OrderRestarting
		}
	})
	if err != nil {
		_ = a.update(func(s *State) { s.Restart = Restart{} }) // update reports its error.
		return fmt.Errorf("save the state: %w", err)
	}
	a.log.Info("restarting Envoy", "version", r.Spec.Version, "overlap", !r.Alone)
	a.restartWanted.fire()
	return nil
}

func (a *Agent) announce(id string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announced = id
}

// inspectActive reports whether an Envoy may be serving and whether it is unresponsive, and adds its
// baseline and obstacles to r.
func (a *Agent) inspectActive(ctx context.Context, r *Restart) (serving, unresponsive bool) {
	i := a.active()
	if i == nil || i.process.Exited() {
		return false, false
	}
	state, err := "", errUnresponsive
	if !i.unresponsive.Load() {
		state, err = i.admin().State(ctx)
	}
	if err != nil {
		r.Obstacles = []string{"it does not respond"}
		return true, true
	}
	if strings.HasSuffix(state, "initializing") {
		return false, false
	}
	r.Baseline, r.Obstacles, err = overlap.Inspect(ctx, i.admin())
	if err != nil && r.Order != "" {
		return true, true
	}
	if err != nil {
		r.Obstacles = append(r.Obstacles, "its listeners are unknown: "+err.Error())
	}
	if !i.admin().Connected(ctx) {
		r.Baseline.Listeners = nil // The fleet may no longer have them.
	}
	r.Obstacles = append(r.Obstacles, overlap.HostObstacles(os.DirFS("/"), i.Process.PID)...)
	return true, false
}

// restartLoop carries out restarts, starting with one that an earlier agent left unfinished.
func (a *Agent) restartLoop(ctx context.Context, stop context.CancelCauseFunc, resume bool) {
	for resumed := resume; ctx.Err() == nil; resumed = false {
		if r := a.restart(); r.InProgress() {
			err := a.runRestart(ctx, r, resumed)
			if err != nil && r.Order != "" {
				a.syncBriefly(ctx) // A revision that is not known yet may be the cause.
			}
			if ctx.Err() != nil {
				return
			}
			a.finishRestart(r, err)
			// The agent's own settings, such as no-cache, may have changed too.
			if err == nil && r.Order == "" && !r.Config.Equal(a.config) {
				stop(ErrReload)
			}
		}
		sleep(ctx, time.Hour, a.restartWanted)
	}
}

func (a *Agent) runRestart(ctx context.Context, r *Restart, resumed bool) (err error) {
	candidate := a.instanceWithID(r.ID)
	switch {
	case !resumed:
		if candidate, err = a.startCandidate(ctx, r); err != nil {
			return err
		}
	case candidate == nil || a.roleOf(candidate) == Draining:
		return errInterrupted
	}
	if r.Phase != Baking {
		if err := a.awaitReady(ctx, r, candidate); err != nil {
			return err
		}
	}
	return a.bake(ctx, r, candidate)
}

func (a *Agent) instanceWithID(id string) *Instance {
	instances := a.instances()
	if n := slices.IndexFunc(instances, func(i *Instance) bool { return i.ID == id }); n >= 0 {
		return instances[n]
	}
	return nil
}

// startCandidate starts the candidate behind the gate, if necessary after stopping all other Envoys.
func (a *Agent) startCandidate(ctx context.Context, r *Restart) (*Instance, error) {
	if r.Alone {
		cancelled := func() bool { return a.restart().Cancelled }
		if a.awaitWithdrawal(ctx, cancelled); ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if cancelled() {
			_ = a.update(func(s *State) { s.Restart.Alone = false }) // The previous Envoy keeps serving.
			return nil, errors.New("the restart was cancelled")
		}
		_ = a.update(func(s *State) { // update reports its error.
			for _, i := range s.Instances {
				i.retireExclusive(r)
			}
		})
		for len(a.instances()) > 0 {
			if !sleep(ctx, pollInterval/4, nil) {
				return nil, ctx.Err()
			}
		}
		_ = a.update(func(s *State) { s.Restart.Phase = Starting }) // update reports its error.
	}
	i := a.newInstance(r.Spec, Candidate)
	i.ID, i.dir = r.ID, a.layout.Instance(r.ID)
	if err := a.launch(i, addGate); err != nil {
		return nil, fmt.Errorf("start the new Envoy: %w", err)
	}
	return i, nil
}

// retireExclusive retires an instance that must exit before another one starts.
func (i *Instance) retireExclusive(r *Restart) {
	i.retire(min(time.Duration(r.Config.DrainTime), downtimeDrain))
	i.Exclusive, i.Stopping = true, true
}

// awaitReady waits until the candidate has its whole configuration, and then opens the gate.
func (a *Agent) awaitReady(ctx context.Context, r *Restart, candidate *Instance) error {
	for start := time.Now(); ; {
		pending, err := overlap.Pending(ctx, candidate.admin(), r.Baseline)
		if r.Revision == 0 && r.Alone && err == nil {
			pending = nil // The fleet has no configuration to wait for.
		}
		if err == nil && len(pending) == 0 {
			a.syncBriefly(ctx)
		}
		responds, failure := a.checkCandidate(ctx, r, candidate)
		switch {
		case failure != nil:
			return failure
		case errors.Is(err, overlap.ErrHiddenStats):
			return err
		case !r.Alone && !r.Revert && a.active() == nil:
			return errors.New("the previous Envoy exited before the new one was ready")
		case responds && err == nil && len(pending) == 0:
			_ = a.update(func(s *State) { s.Restart.Phase = Baking }) // update reports its error.
			return nil
		case time.Since(start) >= gateTimeout:
			err = cmp.Or(err, fmt.Errorf("it was waiting for %s", summarize(pending)))
			return fmt.Errorf("the new Envoy was not ready after %s: %w", gateTimeout, err)
		case !sleep(ctx, pollInterval, nil):
			return ctx.Err()
		}
	}
}

// bake watches the candidate from the moment that it serves until the bake time is over.
func (a *Agent) bake(ctx context.Context, r *Restart, candidate *Instance) error {
	var compared time.Time
	for start := time.Now(); ; {
		a.promoteIfAlone(candidate)
		// A fleet without a revision keeps Envoy initializing.
		if r.BakeUntil == 0 && (candidate.admin().Live(ctx) || r.Revision == 0 && r.Alone) {
			r.BakeUntil = envoy.SinceBoot() + time.Duration(r.Bake)
			a.startTraffic(ctx, r, candidate)
			_ = a.update(func(s *State) { s.Restart.BakeUntil, s.Restart.Traffic = r.BakeUntil, r.Traffic }) // update reports its error.
		}
		over := r.BakeUntil != 0 && envoy.SinceBoot() >= r.BakeUntil
		if over {
			a.syncBriefly(ctx)
		}
		responds, failure := a.checkCandidate(ctx, r, candidate)
		if responds && r.BakeUntil != 0 && (over || time.Since(compared) >= trafficInterval) {
			failure, compared = a.compareTraffic(ctx, r, candidate, over), time.Now()
		}
		switch {
		case failure != nil && a.roleOf(candidate) == Active && !candidate.process.Exited() && r.BakeUntil != 0:
			// There is no other Envoy to revert to, and stopping this one would cause an outage.
			a.log.Warn("ending the bake early", "reason", failure)
			return nil
		case failure != nil:
			return failure
		case !responds:
			return errUnresponsive
		case over:
			return nil
		case r.BakeUntil == 0 && time.Since(start) >= gateTimeout:
			return fmt.Errorf("the new Envoy did not start its listeners within %s", gateTimeout)
		case !sleep(ctx, pollInterval, nil):
			return ctx.Err()
		}
	}
}

// promoteIfAlone makes a serving candidate active if no other Envoy is, so that it counts in
// rollouts. If it crashes during the bake, the supervisor still starts the previous spec.
func (a *Agent) promoteIfAlone(candidate *Instance) {
	if a.active() == nil && !candidate.process.Exited() {
		_ = a.update(func(*State) { candidate.Role, a.announced = Active, "" }) // update reports its error.
		a.syncWanted.fire()
	}
}

// syncBriefly gets the fleet's current revision before a decision. If no node responds, the last
// known one counts.
func (a *Agent) syncBriefly(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, restartSyncTimeout)
	defer cancel()
	_, _ = a.syncNow(ctx) // syncNow reports its error.
}

// checkCandidate returns the reason to abandon the restart, if there is one.
func (a *Agent) checkCandidate(ctx context.Context, r *Restart, candidate *Instance) (responds bool, failure error) {
	a.syncWanted.fire() // The sync loop limits the rate.
	rejected, err := overlap.Rejected(ctx, candidate.admin())
	if err != nil { // A process closes its sockets shortly before its exit is noticed.
		sleep(ctx, pollInterval/4, nil)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case candidate.process.Exited():
		exit := describeExit(candidate, false)
		if candidate.exit != nil { // Its log has been moved.
			exit = *candidate.exit
		}
		return false, errors.New(strings.Join(append([]string{"the new Envoy exited: " + Cause(exit)}, exit.Log...), "\n"))
	case a.lastSync != nil && a.lastSync.Revision > r.Revision:
		return false, fmt.Errorf("the restart was cancelled because revision %d was applied to the fleet; "+
			"try again when its rollout has finished", a.lastSync.Revision)
	case len(rejected) > 0:
		reason := cmp.Or(candidate.logLocked().LastRejection(), "see its log")
		return false, fmt.Errorf("the new Envoy rejected its configuration (%s): %s", summarize(rejected), reason)
	case candidate.stalled.Load():
		return false, errStalled
	case a.state.Restart.Cancelled:
		return false, errors.New("the restart was cancelled")
	}
	return err == nil, nil
}

// summarize joins the first few of the names that Envoy reported.
func summarize(names []string) string {
	const shown = 5
	text := envoy.Printable(strings.Join(names[:min(len(names), shown)], ", "), shown*maxNameBytes)
	if len(names) > shown {
		text += fmt.Sprintf(" and %d more", len(names)-shown)
	}
	return text
}

// finishRestart records the result and retires the loser, in one write.
func (a *Agent) finishRestart(r *Restart, failure error) {
	a.beginning.Lock() // Pruning must not delete the copy that an order is preparing.
	defer a.beginning.Unlock()
	a.updateOrder(func(s *State) {
		for _, i := range s.Instances {
			switch candidate := i.ID == r.ID; {
			case candidate && failure == nil:
				i.Role = Active
			case candidate && i.process.Exited(): // The supervisor records the crash if it was active.
			case candidate && (s.Restart.Phase != Baking || errors.Is(failure, errUnresponsive)):
				i.retire(0) // It has no connections that it could finish.
				i.Exclusive = r.Alone
			case candidate && r.Alone:
				i.retireExclusive(r)
			case candidate, failure == nil:
				i.retire(time.Duration(r.Config.DrainTime))
			}
		}
		if s.Restart.Phase, a.announced = Succeeded, ""; failure != nil {
			s.Restart.Phase, s.Restart.Error = Failed, failure.Error()
		} else if s.Spec = r.Spec; r.Spec.Binary != r.Previous.Binary {
			s.PreviousBinary = r.Previous.Binary
		}
		if failure == nil && r.Revert { // An upgrade may follow before checkInstalled has run.
			a.installed = cmp.Or(a.installed, r.Previous.Version)
		}
		s.Restart.Traffic = r.Traffic
		if r.Order != "" {
			s.endOrderedRestart(r, failure, cmp.Or(a.lastSync, &agentapi.SyncResponse{}).Revision)
		}
	})
	if failure != nil {
		a.log.Error("the restart failed", "error", failure)
	} else {
		if r.Order == "" { // An order keeps the settings.
			a.report(applyConfig, nil)
		}
		a.log.Info("the restart succeeded", "instance", r.ID, "version", r.Spec.Version)
	}
	a.syncWanted.fire()
	a.pruneBinaries()
	a.restarted.fire()
	a.ordered.fire()
}
