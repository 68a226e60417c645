//go:build linux

package agent

import (
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Files in an instance's directory.
const (
	bootstrapFile = "bootstrap.json"
	edsFile       = "nodes.json"
	logFile       = "envoy.log"
	runDir        = "run"
	adminSocket   = "admin.sock" // in runDir
)

// Role is the purpose of an instance.
type Role string

// An instance starts as active or candidate. A candidate can become active, and both can become
// draining, which is final.
const (
	// Active is the instance that represents the proxy. There is at most one.
	Active Role = "active"
	// Candidate is an instance that is meant to replace the active one.
	Candidate Role = "candidate"
	// Draining is an instance that finishes its connections and is then terminated.
	Draining Role = "draining"
)

// Instance is one Envoy process. Agent.mu guards Role, DrainUntil, Exclusive, Stopping, Health,
// FromCache, LogStart, Hang, endpoints and exit; the other fields do not change once the process
// has started.
type Instance struct {
	ID       string            `json:"id"`
	Role     Role              `json:"role"`
	Spec     Spec              `json:"spec"`
	Identity agentapi.Identity `json:"identity"`
	Process  envoy.Identity    `json:"process"`
	// DrainUntil is when a draining instance is terminated, as a time since boot.
	DrainUntil time.Duration `json:"drain_until,omitempty"`
	// Exclusive is set if a draining instance must exit before another one starts.
	Exclusive bool `json:"exclusive,omitempty"`
	// Stopping is set if a draining instance has no successor. It then ends as soon as it is idle.
	Stopping bool   `json:"stopping,omitempty"`
	Health   health `json:"health,omitzero"`
	// FromCache is set if the instance has received configuration from the cache.
	FromCache bool `json:"from_cache,omitempty"`
	// LogStart is the offset in the shared log before which lines are about other instances.
	LogStart int64 `json:"log_start,omitempty"`
	// Hang is the kind of hang for which the instance is being replaced.
	Hang string `json:"hang,omitempty"`

	dir     string
	process *envoy.Process
	// endpoints, if set, replace the nodes in the EDS file.
	endpoints []object
	// exit describes the exit of an instance whose files have been removed.
	exit       *agentapi.Exit
	rejections envoy.Rejections
	// unresponsive is set while the admin interface is silent or a worker hangs.
	unresponsive atomic.Bool
	// stalled is set while a worker is stuck, even if not for long enough to replace the active Envoy.
	stalled atomic.Bool
	// stalledSince is when a worker or the main thread got stuck, and nil if none is. workersSeen is
	// the last time at which all workers had made progress.
	stalledSince, workersSeen atomic.Pointer[time.Time]
}

var instanceID = regexp.MustCompile(`^[0-9a-f]{16}$`)

func newInstanceID() string {
	id := make([]byte, 8)
	_, _ = rand.Read(id) // It never fails.
	return hex.EncodeToString(id)
}

func (i *Instance) path(name string) string { return filepath.Join(i.dir, name) }

func (i *Instance) admin() envoy.Admin { return envoy.Admin(filepath.Join(i.dir, runDir, adminSocket)) }

func (i *Instance) createDirs(layout config.Layout) error {
	return cmp.Or(layout.MkdirShared(i.dir), layout.MkdirWritable(i.path(runDir)))
}

// active returns the active instance, or nil.
func (s *State) active() *Instance {
	if n := slices.IndexFunc(s.Instances, func(i *Instance) bool { return i.Role == Active }); n >= 0 {
		return s.Instances[n]
	}
	return nil
}

// active returns the active instance, or nil.
func (a *Agent) active() *Instance {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.active()
}

// newInstance returns an instance that has not started yet.
func (a *Agent) newInstance(spec Spec, role Role) *Instance {
	a.mu.Lock()
	defer a.mu.Unlock()
	id := newInstanceID()
	return &Instance{ID: id, Role: role, Spec: spec, Identity: a.enrolment.Identity, dir: a.layout.Instance(id)}
}

// launch writes an instance's files, starts Envoy and adds the instance to the state. prepare, if
// not nil, runs once the instance's directory exists, and may change the bootstrap.
func (a *Agent) launch(i *Instance, prepare func(bootstrap object) error) (err error) {
	defer func() {
		if err != nil {
			err = errors.Join(err, os.RemoveAll(i.dir))
		}
	}()
	// Envoy exits if a watched file is missing. With an empty one, it can start from the cache, and
	// connects to the nodes once the next sync has replaced the file.
	for _, path := range []string{a.layout.TLS(certificateFile), a.layout.TLS(authorityFile)} {
		if err := a.layout.TouchShared(path); err != nil {
			return err
		}
	}
	b, err := a.instanceBootstrap(i)
	if err != nil {
		return err
	}
	if err := cmp.Or(i.createDirs(a.layout), a.setEndpoints(i), a.prepareHealth(i, b)); err != nil {
		return err
	}
	if prepare != nil {
		if err := prepare(b); err != nil {
			return err
		}
	}
	if err := writeShared(a.layout, i.path(bootstrapFile), b); err != nil {
		return err
	}
	log, err := a.layout.OpenLog(i.path(logFile))
	if err != nil {
		return err
	}
	defer log.Close()
	i.skipLog()
	if i.process, err = envoy.Start(i.Spec.command(a.layout, i.path(bootstrapFile), i.path(runDir)), log); err != nil {
		return err
	}
	i.Process = i.process.Identity
	a.log.Info("started Envoy", "instance", i.ID, "role", i.Role, "pid", i.Process.PID, "version", i.Spec.Version)
	// If the agent dies before this is saved, adopt finds the process by its command line.
	_ = a.update(func(s *State) { s.Instances = append(s.Instances, i) })
	a.syncWanted.fire()
	return nil
}

// removeFiles deletes the directory of an instance that has exited, but keeps its log.
func (a *Agent) removeFiles(i *Instance) {
	a.restoreLog(i)
	_ = os.Rename(i.path(logFile), a.layout.Private(previousLogFile)) // It may never have started.
	// RemoveAll does not follow the links that Envoy may have left.
	a.report("delete the files of an Envoy that exited", os.RemoveAll(i.dir))
}
