//go:build linux

package agent

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	// The delay before Envoy is restarted doubles from minBackoff to maxBackoff. An Envoy that ran
	// for stableAfter resets it.
	minBackoff  = time.Second
	maxBackoff  = 30 * time.Second
	stableAfter = time.Minute

	// pollInterval is how often a starting or draining Envoy is checked.
	pollInterval = 200 * time.Millisecond

	// previousLogFile, in the private directory, is the log link of the last Envoy that exited.
	previousLogFile = "previous-envoy.log"
)

// backoff is the delay before the next attempt. The zero value has no delay.
type backoff time.Duration

func (b *backoff) next() time.Duration {
	*b = backoff(min(max(2*time.Duration(*b), minBackoff), maxBackoff))
	return time.Duration(*b)
}

// supervise reconciles the processes with the state: it removes instances that have exited, drains
// those that are retired, and starts an Envoy whenever one is needed.
func (a *Agent) supervise(ctx context.Context) {
	var (
		delay             backoff
		notBefore         time.Time
		watched, draining = map[*Instance]bool{}, map[*Instance]bool{}
		oomKills          = envoy.OOMKills()
	)
	for ok := true; ok; ok = sleep(ctx, minBackoff, a.changed) {
		for _, i := range a.instances() {
			switch role := a.roleOf(i); {
			case i.process.Exited():
				if role == Active {
					if i.Process.Uptime() >= stableAfter {
						delay = 0
					}
					notBefore = time.Now().Add(delay.next())
					a.recordCrash(i, envoy.OOMKills() > oomKills)
				}
				a.remove(i)
				delete(watched, i)
				delete(draining, i)
			case role == Draining && !draining[i]:
				draining[i] = true
				a.tasks.Go(func() { a.report("stop Envoy", a.stopRetired(ctx, i)) })
				fallthrough
			default:
				if !watched[i] {
					watched[i] = true
					a.tasks.Go(func() { a.watch(ctx, i) })
				}
			}
		}
		oomKills = envoy.OOMKills()
		a.launching.Lock()
		if a.needsEnvoy() && !time.Now().Before(notBefore) {
			err := a.startActive(ctx, time.Duration(delay) > minBackoff)
			if a.report("start Envoy", err); err != nil {
				notBefore = time.Now().Add(delay.next())
			}
		}
		a.launching.Unlock()
	}
}

func (a *Agent) instances() []*Instance {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Clone(a.state.Instances)
}

func (a *Agent) roleOf(i *Instance) Role {
	a.mu.Lock()
	defer a.mu.Unlock()
	return i.Role
}

// needsEnvoy reports whether the supervisor must start an active instance.
// During a restart, the candidate takes that place or the restart fails.
func (a *Agent) needsEnvoy() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return !a.state.Restart.InProgress() &&
		!slices.ContainsFunc(a.state.Instances, func(i *Instance) bool { return i.Role == Active || i.Exclusive })
}

// startActive starts an Envoy from the stored spec. Hashing the binary would delay every start, so
// that is done only if Envoy keeps failing.
func (a *Agent) startActive(ctx context.Context, failing bool) error {
	if failing {
		_ = envoy.Repair(a.layout.Binary(a.spec().Binary)) // Starting it reports what is wrong.
	}
	if err := a.ensureBinary(ctx); err != nil {
		return err
	}
	return a.launchActive(ctx, a.newInstance(a.spec(), Active))
}

// watch accompanies a started or adopted instance until it exits.
func (a *Agent) watch(ctx context.Context, i *Instance) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	a.tasks.Go(func() {
		a.coldStart(ctx, i)
		a.syncWanted.fire()
	})
	a.tasks.Go(func() { a.healthLoop(ctx, i) })
	a.tasks.Go(func() { a.report("serve the startup gate", a.serveGate(ctx, i)) })
	a.tasks.Go(func() { a.watchHangs(ctx, i) })
	a.tasks.Go(func() { i.watchWorkers(ctx) })
	select {
	case <-i.process.Done():
		a.changed.fire()
	case <-ctx.Done():
	}
}

// remove forgets an instance that has exited.
func (a *Agent) remove(i *Instance) {
	_ = a.update(func(s *State) { // update reports its error.
		i.exit = new(describeExit(i, false))
		s.Instances = slices.DeleteFunc(s.Instances, func(other *Instance) bool { return other == i })
		for _, other := range s.Instances {
			if len(i.exit.Log) > 0 && !other.process.Exited() {
				other.skipLog() // These lines do not explain its own exit.
			}
		}
	})
	a.removeFiles(i)
	a.syncWanted.fire()
}

// recordCrash records an unexpected exit or a hang. recentOOM says whether the kernel has just killed
// any process for lack of memory.
func (a *Agent) recordCrash(i *Instance, recentOOM bool) {
	a.mu.Lock()
	exit := describeExit(i, recentOOM)
	a.mu.Unlock()
	a.log.Error("Envoy exited unexpectedly", "instance", i.ID, "pid", i.Process.PID, "cause", Cause(exit),
		"log", strings.Join(exit.Log, "\n"))
	_ = a.update(func(s *State) { // update reports its error.
		s.LastExit = &Exit{Exit: exit, At: time.Now()}
		a.lastExitStall = i.stalledSince.Load()
		a.crashes++
		if exit.Hang != "" {
			s.HungAt = s.LastExit.At
		}
	})
}

// describeExit explains the exit of an instance whose files still exist. Agent.mu must be held.
func describeExit(i *Instance, recentOOM bool) agentapi.Exit {
	exit := agentapi.Exit{Instance: i.ID, EnvoyVersion: i.Spec.Version, Log: i.logLocked().CriticalLines()}
	if i.Hang != "" { // It may still be running.
		exit.Hang, exit.Signal = i.Hang, unix.SignalName(syscall.SIGKILL)
		return exit
	}
	code, signal := -1, syscall.Signal(0)
	if i.process != nil {
		code, signal = i.process.ExitStatus()
	}
	switch {
	case code >= 0:
		exit.Code = &code
	case signal != 0:
		exit.Signal = unix.SignalName(signal)
	default: // The process was adopted, so only its log can name the signal.
		exit.Signal = envoy.LoggedSignal(exit.Log)
	}
	exit.OOMKilled = recentOOM && exit.Code == nil && (exit.Signal == "" || signal == syscall.SIGKILL)
	return exit
}

// Cause describes an exit in a few words.
func Cause(exit agentapi.Exit) string {
	switch {
	case exit.Hang != "":
		return wire.DescribeHang(exit.Hang)
	case exit.OOMKilled:
		return "killed for lack of memory"
	case exit.Signal != "":
		return exit.Signal
	case exit.Code != nil:
		return "exit code " + strconv.Itoa(*exit.Code)
	}
	return "unknown cause"
}
