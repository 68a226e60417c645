//go:build linux

// Package config defines the agent's configuration file and the layout of its data directory.
package config

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/cmd/internal/inputfile"
	"github.com/org/envoy-control-plane/internal/atomicfile"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// Paths of a system-wide installation.
const (
	SystemDir     = "/etc/ecp-agent"
	SystemDataDir = "/var/lib/ecp-agent"
)

// DefaultDrainTime is how long a retiring Envoy may take to finish its connections.
const DefaultDrainTime = 10 * time.Minute

// DefaultMetricsInterval is how often Envoy sends metrics without --metrics-interval.
const DefaultMetricsInterval = 10 * time.Second

// Config is the content of config.yaml. Its keys are the flags of "ecp-agent join".
type Config struct {
	// ID is the proxy ID that was requested. The enrolment has the one that applies.
	ID        string   `json:"id,omitempty"`
	DataDir   string   `json:"data-dir,omitempty"`
	Envoy     string   `json:"envoy,omitempty"`
	EnvoyArgs []string `json:"envoy-arg,omitempty"`
	DrainTime Duration `json:"drain-time"`
	NoCache   bool     `json:"no-cache,omitempty"`
	Labels    []string `json:"label,omitempty"`
	Region    string   `json:"region,omitempty"`
	Zone      string   `json:"zone,omitempty"`
	SubZone   string   `json:"sub-zone,omitempty"`
	Merge     string   `json:"merge,omitempty"`
	// MetricsInterval is nil by default: Envoy then sends metrics every DefaultMetricsInterval, and the
	// nodes do not store them in Postgres. 0 disables metrics.
	MetricsInterval *Duration `json:"metrics-interval,omitempty"`
	// KeepHung is nil on a machine that joined before the agent could replace a hung Envoy.
	KeepHung      *bool  `json:"keep-hung,omitempty"`
	HealthAddress string `json:"health-address,omitempty"`
	// HealthGrace is nil by default, so that earlier releases can read the file.
	HealthGrace *Duration `json:"health-grace,omitempty"`

	// Invalid is set if the file has an error. The settings for Envoy are then unknown.
	Invalid error `json:"-"`
}

// Default returns the configuration without any flags.
func Default() Config { return Config{DrainTime: Duration(DefaultDrainTime)} }

// Equal reports whether two configurations are valid and have the same settings.
func (c Config) Equal(other Config) bool {
	return c.Invalid == nil && reflect.DeepEqual(c, other) //nolint:govet // only nil errors are compared
}

// Path returns the path of config.yaml. dir is the value of --dir, which is empty for a system-wide
// installation.
func Path(dir string) string { return filepath.Join(cmp.Or(dir, SystemDir), "config.yaml") }

// Load reads and validates config.yaml. If the file is invalid, it returns both the error and the
// settings that it could salvage.
func Load(dir string) (Config, error) {
	text, err := os.ReadFile(Path(dir))
	if err != nil {
		return Config{}, err
	}
	c, err := parse(text)
	if err != nil {
		c = salvage(text)
		c.Invalid = fmt.Errorf("%s: %w", Path(dir), err)
	}
	return c, c.Invalid
}

// salvage reads the agent's own settings line by line, so that a typo elsewhere in the file cannot
// keep Envoy from starting after a reboot.
func salvage(text []byte) Config {
	c := Default()
	for line := range bytes.Lines(text) {
		next := c
		next.HealthGrace = nil // Decoding would write through the pointer.
		if yaml.Unmarshal(bytes.TrimSpace(line), &next) == nil && next.DrainTime >= 0 {
			c.DataDir, c.Envoy, c.DrainTime, c.NoCache = next.DataDir, next.Envoy, next.DrainTime, next.NoCache
			c.KeepHung = next.KeepHung
			if next.validateHealth() == nil {
				c.HealthGrace = cmp.Or(next.HealthGrace, c.HealthGrace)
			}
		}
	}
	return c
}

func parse(raw []byte) (Config, error) {
	c := Default()
	text, err := inputfile.Decode(raw)
	if err != nil {
		return c, err
	}
	if err := envoyfile.CheckUTF8(text); err != nil {
		return c, err
	}
	if err := yaml.UnmarshalStrict(text, &c); err != nil {
		for errors.Unwrap(err) != nil { // The outer errors describe a conversion to JSON.
			err = errors.Unwrap(err)
		}
		return c, fmt.Errorf(`%s; the file is YAML, indented with spaces, and its keys are the flags of "ecp-agent join"`,
			strings.TrimPrefix(err.Error(), "json: "))
	}
	return c, c.Validate()
}

// Save writes config.yaml.
func (c Config) Save(dir string) error {
	text, err := yaml.Marshal(c)
	if err != nil {
		return err
	}
	const header = `# Keys are the flags of "ecp-agent join". To apply changes to Envoy, run "ecp-agent restart".` + "\n"
	if err := os.MkdirAll(filepath.Dir(Path(dir)), 0o750); err != nil {
		return err
	}
	return atomicfile.Write(Path(dir), append([]byte(header), text...), 0o600)
}

// managedArgs are the Envoy options that the agent sets, or that would break supervision.
var managedArgs = []string{
	"-c", "--config-path", "--config-yaml", "--mode", "--disable-hot-restart", "--restart-epoch",
	"--drain-strategy", "--service-node", "--service-cluster",
}

// Validate returns the first invalid setting.
func (c Config) Validate() error {
	for _, arg := range c.Args() {
		if name, _, _ := strings.Cut(arg, " "); slices.Contains(managedArgs, name) {
			return fmt.Errorf("--envoy-arg: %s cannot be used, because the agent manages that setting", name)
		}
	}
	for _, label := range c.Labels {
		if name, _, ok := strings.Cut(label, "="); !ok || name == "" {
			return fmt.Errorf("--label must have the form NAME=VALUE, got %q", label)
		}
	}
	if c.DrainTime < 0 {
		return errors.New("--drain-time must not be negative")
	}
	if d := c.EffectiveMetricsInterval(); d != 0 && (d < time.Second || d > 5*time.Minute) {
		return errors.New("--metrics-interval must be between 1s and 5m, or 0 to disable metrics")
	}
	return c.validateHealth()
}

// ReplacesHung reports whether the agent replaces an Envoy that hangs.
func (c Config) ReplacesHung() bool { return c.KeepHung != nil && !*c.KeepHung }

// EffectiveMetricsInterval returns how often Envoy sends metrics, or 0 if it sends none.
func (c Config) EffectiveMetricsInterval() time.Duration {
	if c.MetricsInterval == nil {
		return DefaultMetricsInterval
	}
	return time.Duration(*c.MetricsInterval)
}

// Args returns the extra arguments for Envoy. It splits --name=value, which Envoy does not accept.
func (c Config) Args() []string {
	var args []string
	for _, arg := range c.EnvoyArgs {
		if name, value, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(name, "-") && !strings.Contains(name, " ") {
			args = append(args, name, value)
		} else {
			args = append(args, arg)
		}
	}
	return args
}

// LabelMap returns the labels by name, or nil if there are none.
func (c Config) LabelMap() map[string]string {
	if len(c.Labels) == 0 {
		return nil
	}
	labels := map[string]string{}
	for _, label := range c.Labels {
		name, value, _ := strings.Cut(label, "=")
		labels[name] = value
	}
	return labels
}

// Duration is a time.Duration that is written as text, such as "10m".
type Duration time.Duration

// MarshalJSON implements json.Marshaler.
func (d Duration) MarshalJSON() ([]byte, error) { return json.Marshal(time.Duration(d).String()) }

// UnmarshalJSON implements json.Unmarshaler.
func (d *Duration) UnmarshalJSON(text []byte) error {
	parsed, err := time.ParseDuration(strings.Trim(string(text), `"`))
	if err != nil {
		return fmt.Errorf("%s is not a duration such as 30s or 10m", text)
	}
	*d = Duration(parsed)
	return nil
}
