//go:build linux

// Package agent enrols a machine, keeps Envoy's certificate and node addresses current, supervises
// Envoy, and reports facts to the nodes.
//
// Envoy talks to the nodes directly and does not depend on the agent once it runs. The agent stops
// an Envoy only on a local command, for an [Order], or if it hangs. Every failure, such as a full
// disk or an unreachable cluster, is reported as a problem and retried.
//
// Only the holder of [config.AgentLock] may create an [Agent]. Run starts goroutines for the
// supervisor, the sync loop, the control socket and each Envoy; Agent.mu guards their shared state.
package agent

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/cache"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// ErrReload is returned by Run when a command needs the agent's lock. The caller releases the lock,
// reads the configuration again and creates a new Agent, which adopts Envoy.
var ErrReload = errors.New("the agent was asked to reload")

var errExit = errors.New("the agent was asked to exit")

const readConfig = "read the settings, so Envoy uses the previous ones; fix the file and restart the agent"

// Agent manages the Envoys of one machine.
type Agent struct {
	config  config.Config
	layout  config.Layout
	log     *slog.Logger
	started time.Time
	// hangLimits are shorter in tests.
	hangLimits hangLimits
	// client is nil if the enrolment or the key is unusable, and noClient then says why.
	client   *agentapi.Client
	noClient error

	// tasks are the goroutines that Run waits for.
	tasks sync.WaitGroup
	// changed wakes the supervisor, syncWanted the sync loop, and nodesChanged the resolver.
	changed, syncWanted, nodesChanged trigger
	// syncing serializes syncs, so that the nodes receive the reports in order.
	syncing sync.Mutex
	// synced wakes the cache loop, and restartWanted the restart loop.
	synced, restartWanted trigger
	// launching keeps a restart from beginning while the supervisor starts an Envoy.
	launching sync.Mutex
	// ordered wakes the order loop, and restarted the maintenance.
	ordered, restarted trigger
	// beginning is held by whoever begins a restart: a command or an order.
	beginning sync.Mutex
	// missingSince is when the order began to wait for a serving Envoy. Only the order loop uses it.
	missingSince time.Time

	mu        sync.Mutex
	enrolment Enrolment
	state     State
	cache     *cache.Cache // see snapshots
	// stopping is set if a command is about to stop all Envoys.
	stopping bool
	// announced is the ID of an instance that is reported as standby before it starts.
	announced string
	crashes   int
	// lastExitStall is the stalledSince of the instance in State.LastExit.
	lastExitStall *time.Time
	// installed is the version of the configured binary, if that differs from the one in use.
	installed string
	obstacles listenerObstacles
	lastSync  *agentapi.SyncResponse
	syncedAt  time.Time
	// problems has the current failures, by the operation that failed.
	problems map[string]string
}

// New returns an agent with the stored state.
func New(c config.Config, layout config.Layout, log *slog.Logger) *Agent {
	a := &Agent{
		config: c, layout: layout, log: log, started: time.Now(), hangLimits: defaultHangLimits(),
		changed: make(trigger, 1), syncWanted: make(trigger, 1), nodesChanged: make(trigger, 1),
		synced: make(trigger, 1), restartWanted: make(trigger, 1), problems: map[string]string{},
		ordered: make(trigger, 1), restarted: make(trigger, 1),
	}
	var err error
	if a.state, err = loadState(layout); err != nil {
		// Everything in it can be rebuilt, and failing would leave Envoy unsupervised.
		log.Warn("cannot read the state; rebuilding it", "error", err)
	}
	return a
}

// Run adopts or starts Envoy and supervises it until ctx ends or a command stops the agent. Envoy
// keeps running when Run returns.
func (a *Agent) Run(ctx context.Context) error {
	if err := a.loadIdentity(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer a.tasks.Wait()
	defer cancel(nil)
	a.report(readConfig, a.config.Invalid)
	// The state has no instances after "ecp-agent stop", or if it was lost.
	if len(a.state.Instances) == 0 && a.ensureBinary(ctx) == nil { // The supervisor retries.
		a.report(applyConfig, a.applySettings(ctx))
	}
	if err := a.adopt(ctx); err != nil {
		return err
	}
	resume := a.restart().InProgress() // A command can begin a restart once the socket is served.
	if err := a.serveControl(ctx, cancel); err != nil {
		return err
	}
	a.tasks.Go(func() { a.supervise(ctx) })
	a.tasks.Go(func() { a.syncLoop(ctx) })
	a.tasks.Go(func() { a.resolveLoop(ctx) })
	a.tasks.Go(func() { a.maintain(ctx) })
	a.tasks.Go(func() { a.cacheLoop(ctx) })
	a.tasks.Go(func() { a.syncOnChanges(ctx) })
	a.tasks.Go(func() { a.restartLoop(ctx, cancel, resume) })
	a.tasks.Go(func() { a.orderLoop(ctx) })
	<-ctx.Done()
	if errors.Is(context.Cause(ctx), ErrReload) {
		return ErrReload
	}
	return nil
}

// report records the result of an operation, such as "save the state". A failure is logged once,
// and shown in the status and the facts until the operation succeeds.
func (a *Agent) report(operation string, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.reportLocked(operation, err)
}

func (a *Agent) reportLocked(operation string, err error) {
	_, failing := a.problems[operation]
	switch {
	case errors.Is(err, context.Canceled): // The agent is exiting.
	case err != nil:
		a.problems[operation] = "cannot " + operation + ": " + err.Error()
		if !failing {
			a.log.Warn("operation failed; retrying", "operation", operation, "error", err)
		}
	case failing:
		delete(a.problems, operation)
		a.log.Info("operation succeeded again", "operation", operation)
	}
}

func (a *Agent) problemsLocked() []string { return slices.Sorted(maps.Values(a.problems)) }

// trigger wakes a loop. Calls to fire that happen while the loop is busy count as one.
type trigger chan struct{}

func (t trigger) fire() {
	select {
	case t <- struct{}{}:
	default:
	}
}

// sleep waits for d, or less if wake fires. It returns false if ctx has ended. wake may be nil.
func sleep(ctx context.Context, d time.Duration, wake trigger) bool {
	select {
	case <-ctx.Done():
	case <-wake:
	case <-time.After(d):
	}
	return ctx.Err() == nil
}
