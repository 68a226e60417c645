//go:build linux

package agent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/config"
	"github.com/org/envoy-control-plane/cmd/ecp-agent/internal/envoy"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

// Spec is everything from the machine that goes into starting an Envoy. It is validated and then
// stored, so that a package upgrade or a bad edit cannot prevent a restart after a crash.
type Spec struct {
	// Binary is the name of a file in the bin directory.
	Binary          string            `json:"binary,omitempty"`
	Version         string            `json:"version,omitempty"`
	Args            []string          `json:"args,omitempty"`
	Labels          map[string]string `json:"labels,omitempty"`
	Region          string            `json:"region,omitempty"`
	Zone            string            `json:"zone,omitempty"`
	SubZone         string            `json:"sub_zone,omitempty"`
	MetricsInterval config.Duration   `json:"metrics_interval,omitempty"`
	// LiveMetricsOnly is set if MetricsInterval is the default.
	LiveMetricsOnly bool   `json:"live_metrics_only,omitempty"`
	HealthAddress   string `json:"health_address,omitempty"`
	// Merge is the content of the --merge file, and MergeSources its clusters that supply
	// configuration.
	Merge        json.RawMessage `json:"merge,omitempty"`
	MergeSources []string        `json:"merge_sources,omitempty"`
}

// Prepare copies the binary at c.Envoy into the data directory, and checks that it accepts the
// configuration. Commands call it themselves, because the agent's sandbox may hide the files.
func Prepare(ctx context.Context, c config.Config, layout config.Layout) (Spec, error) {
	path, err := envoy.Locate(c.Envoy)
	if err != nil {
		return Spec{}, err
	}
	spec, err := Spec{}.with(c)
	if err != nil {
		return Spec{}, err
	}
	if spec, err = spec.install(ctx, path, layout); err != nil {
		return Spec{}, err
	}
	return spec, spec.validate(ctx, layout)
}

// install returns a spec with the settings of s and a copy of the binary at path.
func (s Spec) install(ctx context.Context, path string, layout config.Layout) (_ Spec, err error) {
	if s.Binary, err = envoy.Copy(path, layout.Binary("")); err != nil {
		return Spec{}, err
	}
	if s.Version, err = envoy.Version(ctx, layout.Binary(s.Binary), layout.User); err != nil {
		if errors.Is(err, fs.ErrPermission) && envoy.NoExec(layout.Binary("")) {
			return Spec{}, fmt.Errorf("cannot run the copy of Envoy, because %s is on a file system that is mounted with "+
				"noexec. Remount it with exec, or join with a --data-dir on another file system", layout.Binary(""))
		}
		return Spec{}, fmt.Errorf("cannot run %s, the copy of %s: %w. Check that the file is Envoy's own binary, and that "+
			"Envoy's user can execute files in that directory", layout.Binary(s.Binary), path, err)
	}
	return s, nil
}

// with returns a spec with the binary of s and the settings of c.
func (s Spec) with(c config.Config) (Spec, error) {
	next := Spec{
		Binary: s.Binary, Version: s.Version, Args: c.Args(), Labels: c.LabelMap(),
		Region: c.Region, Zone: c.Zone, SubZone: c.SubZone, HealthAddress: c.HealthAddress,
		MetricsInterval: config.Duration(c.EffectiveMetricsInterval()), LiveMetricsOnly: c.MetricsInterval == nil,
	}
	var err error
	if c.Merge != "" {
		if next.Merge, next.MergeSources, err = readMerge(c.Merge); err != nil {
			return Spec{}, fmt.Errorf("--merge: %w", err)
		}
	}
	return next, nil
}

func (s Spec) equal(other Spec) bool {
	a, errA := json.Marshal(s)
	b, errB := json.Marshal(other)
	return errA == nil && errB == nil && bytes.Equal(a, b)
}

// command returns the command line for a bootstrap file.
func (s Spec) command(layout config.Layout, bootstrap, dir string) envoy.Command {
	// With hot restart enabled, Envoy exits when its parent does.
	args := []string{"--config-path", bootstrap, "--disable-hot-restart", "--drain-strategy", "immediate"}
	return envoy.Command{Binary: layout.Binary(s.Binary), Args: append(args, s.Args...), Dir: dir, User: layout.User}
}

// validate has Envoy check the arguments and the bootstrap, without connecting or listening.
func (s Spec) validate(ctx context.Context, layout config.Layout) error {
	b, err := s.bootstrap(agentapi.Identity{ID: "validate", Fleet: "validate"}, nil)
	if err != nil {
		return err
	}
	i := &Instance{dir: layout.Instance("." + newInstanceID())}
	defer os.RemoveAll(i.dir)
	if err := cmp.Or(i.createDirs(layout), writeShared(layout, i.path(bootstrapFile), b)); err != nil {
		return err
	}
	s.Args = append(slices.Clone(s.Args), "--mode", "validate")
	out, err := s.command(layout, i.path(bootstrapFile), i.path(runDir)).Output(ctx)
	if err == nil {
		return nil
	}
	reason := cmp.Or(strings.Join(envoy.Critical(out), " "), envoy.Printable(out[max(0, len(out)-500):], 500), err.Error())
	return fmt.Errorf("validation with Envoy %s failed; check --envoy-arg and --merge: %s", s.Version, reason)
}

func (a *Agent) hasBinary(s Spec) bool {
	info, err := os.Stat(a.layout.Binary(s.Binary))
	return err == nil && info.Mode().IsRegular()
}

func (a *Agent) spec() Spec {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.state.Spec
}

const applyConfig = "apply the changed settings, so Envoy uses the previous ones"

// applySettings updates the stored spec from the configuration, if Envoy accepts it. Crashes and
// reboots never do this: nobody would be watching, and a restart may have rejected these settings.
func (a *Agent) applySettings(ctx context.Context) error {
	current := a.spec()
	next, err := current.with(a.config)
	if err != nil || a.config.Invalid != nil || next.equal(current) {
		return err
	}
	if err = next.validate(ctx, a.layout); err == nil {
		_ = a.update(func(s *State) { s.Spec = next }) // update reports its error.
	}
	return err
}

// ensureBinary replaces the copy of Envoy if it is lost, from the installed binary or another copy.
func (a *Agent) ensureBinary(ctx context.Context) error {
	current := a.spec()
	if a.hasBinary(current) {
		return nil
	}
	sources := append([]string{a.config.Envoy}, a.binaries()...)
	if current.Binary == "" && len(sources) == 2 {
		slices.Reverse(sources) // The state was lost, and the only copy is the one that was in use.
	}
	var failures error
	for _, path := range sources {
		next, err := current.install(ctx, path, a.layout)
		if err == nil {
			a.log.Warn("restored the record or the copy of Envoy's binary", "from", path, "version", next.Version)
			_ = a.update(func(s *State) { s.Spec = next }) // update reports its error.
			return nil
		}
		failures = errors.Join(failures, err)
	}
	return fmt.Errorf(`the copy of Envoy is lost; install Envoy and run "ecp-agent restart": %w`, failures)
}

// binaries returns the paths of the copies of Envoy.
func (a *Agent) binaries() (paths []string) {
	entries, _ := os.ReadDir(a.layout.Binary("")) // An unreadable directory has no usable copy.
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "envoy-") {
			paths = append(paths, a.layout.Binary(e.Name()))
		}
	}
	return paths
}

// pruneBinaries deletes the copies of Envoy that the state does not need.
func (a *Agent) pruneBinaries() {
	a.mu.Lock()
	keep := []string{a.state.Spec.Binary, a.state.PreviousBinary, a.state.Kept.Binary}
	for _, i := range a.state.Instances {
		keep = append(keep, i.Spec.Binary)
	}
	a.mu.Unlock()
	var err error
	for _, path := range a.binaries() {
		if !slices.Contains(keep, filepath.Base(path)) {
			err = errors.Join(err, os.Remove(path))
		}
	}
	a.report("delete unused copies of Envoy", err)
}
