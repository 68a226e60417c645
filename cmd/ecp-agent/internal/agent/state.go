//go:build linux

package agent

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const (
	stateFile = "state.json"
	saveState = "save the state"
)

// State is the content of state.json. An upgraded agent reads its predecessor's file, so fields
// can be added, but never renamed or removed.
type State struct {
	// Spec is how Envoy starts after a crash or reboot.
	Spec      Spec        `json:"spec"`
	Instances []*Instance `json:"instances,omitempty"`
	// Resolved has the last known IP addresses of each node address, for starting without DNS.
	Resolved    map[string][]string `json:"resolved,omitempty"`
	Certificate Certificate         `json:"certificate"`
	LastExit    *Exit               `json:"last_exit,omitempty"`
	// HungAt is when an Envoy was last replaced because it hung.
	HungAt  time.Time `json:"hung_at,omitzero"`
	Restart Restart   `json:"restart,omitzero"`
	// Drain is the cluster's drain flag, as of its last change.
	Drain agentapi.Drain `json:"drain,omitzero"`
	// PreviousBinary is the copy of Envoy that the last upgrade replaced. It is kept for reverting.
	PreviousBinary string `json:"previous_binary,omitempty"`
	Order          Order  `json:"order,omitzero"`
	// FinishedOrders are the IDs of the latest orders that have a result, oldest first.
	FinishedOrders []string `json:"finished_orders,omitempty"`
	Kept           Kept     `json:"kept,omitzero"`
}

// Exit is an unexpected exit of Envoy.
type Exit struct {
	agentapi.Exit

	At time.Time `json:"at"`
}

// Files returns the paths at which an upgraded agent expects the files of its predecessor and of a
// running Envoy.
func Files(layout config.Layout) []string {
	i := Instance{dir: layout.Instance("ID")}
	return []string{
		layout.Private(config.KeyFile), layout.Private(enrolmentFile), layout.Private(stateFile), layout.Private(controlSocket),
		layout.Private(config.AgentLock), layout.Private(config.CommandLock), layout.Binary("NAME"),
		layout.TLS(certificateFile), layout.TLS(authorityFile),
		i.path(bootstrapFile), i.path(edsFile), i.path(logFile), string(i.admin()),
		layout.Private(cacheFile), i.path(cacheSocket), i.path(gateSocket), layout.Log(), i.path(healthFile),
	}
}

func loadState(layout config.Layout) (State, error) {
	var s State
	if err := readJSON(layout.Private(stateFile), &s); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
		return State{}, err
	}
	s.Instances = slices.DeleteFunc(s.Instances, func(i *Instance) bool { return i == nil || !instanceID.MatchString(i.ID) })
	return s, nil
}

// update changes the state, saves it and wakes the supervisor. The change applies even if it cannot
// be saved; the agent then retries periodically. change runs with a.mu held.
func (a *Agent) update(change func(*State)) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.state)
	a.changed.fire()
	err := writeJSON(a.layout, stateFile, a.state)
	a.reportLocked(saveState, err)
	return err
}

func readJSON(path string, v any) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, v); err != nil {
		return fmt.Errorf("%s is corrupt: %w", path, err)
	}
	return nil
}

// writeJSON replaces a private file, unless it has this content already.
func writeJSON(layout config.Layout, name string, v any) error {
	text, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	text = append(text, '\n')
	if current, err := os.ReadFile(layout.Private(name)); err == nil && slices.Equal(current, text) {
		return nil
	}
	return layout.WritePrivate(name, text)
}
