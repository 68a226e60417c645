//go:build linux

package agent

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Status is the output of "ecp-agent status -o json".
type Status struct {
	Tenant string `json:"tenant"`
	Fleet  string `json:"fleet"`
	ID     string `json:"id"`
	// AgentPID is 0 if the agent is not running.
	AgentPID int      `json:"agent_pid,omitempty"`
	Nodes    []string `json:"nodes"`
	// CAKeyHashes identify the cluster: they are the SHA-256 hashes of its node CAs' public keys.
	CAKeyHashes [][]byte `json:"ca_key_hashes,omitempty"`
	// Sync is nil if this agent process has not reached a node yet.
	Sync      *SyncStatus      `json:"sync,omitempty"`
	Instances []InstanceStatus `json:"instances"`
	// RestartNeeded is set if the active Envoy was started with other settings than the current ones.
	RestartNeeded bool `json:"restart_needed,omitempty"`
	// Order is the current or latest order from the cluster.
	Order *OrderStatus `json:"order,omitempty"`
	// Drained is set from "ecpctl agents drain" until "ecpctl agents undrain".
	Drained bool `json:"drained,omitempty"`
	// PreviousLog is the file with the output of the last Envoy that exited.
	PreviousLog string `json:"previous_log,omitempty"`
	// Rejections describe the configuration that the active Envoy rejects. They are also among the
	// problems in Facts.
	Rejections []string       `json:"rejections,omitempty"`
	Facts      agentapi.Facts `json:"facts"`
}

// SyncStatus describes the last successful sync.
type SyncStatus struct {
	AgeSeconds     int64  `json:"age_seconds"`
	Revision       uint64 `json:"revision"`
	StableRevision uint64 `json:"stable_revision"`
}

// OrderStatus describes an [Order].
type OrderStatus struct {
	ID      string `json:"id"`
	Revert  bool   `json:"revert,omitempty"`
	Version string `json:"version"`
	Step    Step   `json:"step"`
	Detail  string `json:"detail,omitempty"`
}

// InstanceStatus describes a running Envoy.
type InstanceStatus struct {
	ID      string `json:"id"`
	Role    Role   `json:"role"`
	PID     int    `json:"pid"`
	Version string `json:"version"`
	// Connected is set if Envoy has an xDS stream to a node.
	Connected   bool   `json:"connected"`
	AdminSocket string `json:"admin_socket"`
	Log         string `json:"log"`
}

// Active returns the active instance, or nil.
func (s Status) Active() *InstanceStatus {
	if n := slices.IndexFunc(s.Instances, func(i InstanceStatus) bool { return i.Role == Active }); n >= 0 {
		return &s.Instances[n]
	}
	return nil
}

// ReadStatus asks the running agent for its status. If there is none, it inspects the machine itself,
// without changing anything.
func ReadStatus(ctx context.Context, c config.Config, layout config.Layout) (s Status, err error) {
	body, err := Call(ctx, layout, PathStatus, nil)
	if err == nil {
		defer body.Close()
		err = json.NewDecoder(body).Decode(&s)
		s.RestartNeeded = New(c, layout, slog.New(slog.DiscardHandler)).restartNeeded(s)
		return s, err
	}
	if !errors.Is(err, ErrNotRunning) {
		return s, err
	}
	a := New(c, layout, slog.New(slog.DiscardHandler))
	if err := a.loadIdentity(); err != nil {
		return s, err
	}
	a.report(syncWithNodes, a.noClient)
	a.state.Instances = slices.DeleteFunc(a.state.Instances, func(i *Instance) bool {
		i.dir = layout.Instance(i.ID)
		return !i.Process.Running()
	})
	s = a.status(ctx)
	s.AgentPID, s.Facts.AgentVersion, s.RestartNeeded = 0, "", a.restartNeeded(s)
	return s, nil
}

// restartNeeded compares the active instance with the configuration. The command does this, because
// the running agent has not seen later edits of config.yaml.
func (a *Agent) restartNeeded(s Status) bool {
	i := a.active()
	if i == nil || a.config.Invalid != nil {
		return false
	}
	wanted, err := i.Spec.with(a.config)
	return err == nil && !wanted.equal(i.Spec) ||
		i.Identity.Tenant != s.Tenant || i.Identity.Fleet != s.Fleet || i.Identity.ID != s.ID
}

func (a *Agent) status(ctx context.Context) Status {
	s := Status{AgentPID: os.Getpid(), Instances: []InstanceStatus{}}
	s.Facts, s.Rejections = a.facts(ctx)
	a.mu.Lock()
	s.Tenant, s.Fleet, s.ID = a.enrolment.Identity.Tenant, a.enrolment.Identity.Fleet, a.enrolment.Identity.ID
	s.Nodes, s.Drained = a.enrolment.nodes(), a.state.Drain.Drained
	s.CAKeyHashes = a.enrolment.caKeyHashes()
	if o := a.state.Order; o.ID != "" {
		s.Order = &OrderStatus{ID: o.ID, Revert: o.Revert, Version: o.Version, Step: o.Step, Detail: o.Detail}
	}
	if a.lastSync != nil {
		s.Sync = &SyncStatus{
			AgeSeconds: seconds(time.Since(a.syncedAt)), Revision: a.lastSync.Revision, StableRevision: a.lastSync.StableRevision,
		}
	}
	a.mu.Unlock()
	if _, err := os.Stat(a.layout.Private(previousLogFile)); err == nil {
		s.PreviousLog = a.logPath(a.layout.Private(previousLogFile))
	}
	ctx, cancel := context.WithTimeout(ctx, factsTimeout)
	defer cancel()
	for _, i := range a.instances() {
		a.mu.Lock()
		role, toNodes := i.Role, len(i.endpoints) == 0
		a.mu.Unlock()
		s.Instances = append(s.Instances, InstanceStatus{
			ID: i.ID, Role: role, PID: i.Process.PID, Version: i.Spec.Version,
			Connected:   toNodes && !i.unresponsive.Load() && i.admin().Connected(ctx),
			AdminSocket: string(i.admin()), Log: a.logPath(i.path(logFile)),
		})
	}
	return s
}
