package setup

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"github.com/org/envoy-control-plane/cluster"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
)

const (
	configFileName = "config.yaml"
	// configMarker identifies a configuration that init and join may change.
	configMarker = localnode.Marker
	configHeader = configMarker + ` Keep this line.
# You can add any flag of "envoy-control-plane serve" without the leading dashes; then restart the
# node. Keep bootstrap-expect at 0, so that a node that loses its data never creates a new cluster.
`
)

// packagedConfigs are the SHA-256 hashes of each released deploy/packages/config.yaml.
var packagedConfigs = []string{
	"de68569d955a4337ee1e13d4ae920a932c0f482be09e98c86e71791d2c211dbd",
	"7ec03e1cca118fe294f804fd1727b93094a4585e89081cc890ce97df1e4eef70",
}

var errForeignConfig = errors.New("was not written by init or join")

// machineConfig is config.yaml. Changing a setting preserves the other settings and the comments.
type machineConfig struct {
	// existing means that init or join wrote the file before.
	existing bool
	raw      []byte
	document yaml.Node
	changed  bool
}

// readMachineConfig reads a file that init or join wrote. The untouched file of the package counts
// as none; any other is an error.
func readMachineConfig(path string) (*machineConfig, error) {
	raw, err := os.ReadFile(path)
	f := &machineConfig{existing: bytes.Contains(raw, []byte(configMarker)), raw: raw}
	switch {
	case errors.Is(err, fs.ErrNotExist), slices.Contains(packagedConfigs, fmt.Sprintf("%x", sha256.Sum256(raw))):
		f.document = yaml.Node{Kind: yaml.DocumentNode, HeadComment: configHeader, Content: []*yaml.Node{{Kind: yaml.MappingNode}}}
		return f, nil
	case err != nil:
		return nil, err
	case !f.existing:
		return nil, fmt.Errorf("%s %w, so nothing was changed; move it away to start afresh, or keep it and enable "+
			"enrolment with --pki-dir (see \"Enable enrolment\" in docs/security/mtls.md)", path, errForeignConfig)
	}
	if _, wrong := config.ParseFile(raw, config.ServeFlags(&config.Config{})); len(wrong) > 0 {
		return nil, config.UsageError{Err: fmt.Errorf("%s: %w", path, errors.Join(wrong...))}
	}
	if err := yaml.Unmarshal(raw, &f.document); err != nil || config.IsEmpty(&f.document) {
		return nil, config.UsageError{Err: fmt.Errorf("%s has no settings; delete it to start afresh", path)}
	}
	return f, nil
}

// find returns the position of the value that is in effect for a setting, or -1.
func (f *machineConfig) find(name string) int {
	pairs := f.document.Content[0].Content
	for i := len(pairs) - 2; i >= 0; i -= 2 {
		if pairs[i].Value == name {
			return i + 1
		}
	}
	return -1
}

func (f *machineConfig) get(name string) (value string) {
	if i := f.find(name); i >= 0 {
		value, _ = config.WrittenText(f.document.Content[0].Content[i], true)
	}
	return value
}

// set changes a setting. An empty value removes it.
func (f *machineConfig) set(name, value string) {
	if f.get(name) == value {
		return
	}
	f.changed = true
	root, node := f.document.Content[0], &yaml.Node{Kind: yaml.ScalarNode, Value: value}
	if config.IsNull(node) {
		node.Style = yaml.DoubleQuotedStyle
	}
	switch i := f.find(name); {
	case i < 0:
		root.Content = append(root.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: name}, node)
	case value == "":
		root.Content = slices.Delete(root.Content, i-1, i+1)
	default:
		node.LineComment, root.Content[i] = root.Content[i].LineComment, node
	}
}

// comment returns the comment at the end of a setting's line.
func (f *machineConfig) comment(name string) string {
	if i := f.find(name); i >= 0 {
		return f.document.Content[0].Content[i].LineComment
	}
	return ""
}

// setComment replaces the comment of a setting that the file has.
func (f *machineConfig) setComment(name, comment string) {
	if i := f.find(name); i >= 0 && f.comment(name) != comment {
		f.document.Content[0].Content[i].LineComment = comment
		f.changed = true
	}
}

func (f *machineConfig) encode() ([]byte, error) {
	if !f.changed {
		return f.raw, nil
	}
	raw, err := yaml.Marshal(&f.document)
	if !bytes.Contains(raw, []byte(configMarker)) { // it was attached to a setting that is gone
		raw = append([]byte(configHeader+"\n"), raw...)
	}
	return raw, err
}

// setting returns a setting's value as the node will see it, or "" for the default.
func (m *machine) setting(name string) string {
	return cmp.Or(m.env[settingByFlag(name).Env], m.file.get(name))
}

// configure puts the command's flags into the configuration, and completes a new one. It checks
// everything that does not depend on the keys.
func (m *machine) configure() error {
	values := map[string]string{}
	m.flags.VisitAll(func(f *pflag.Flag) {
		if f.Changed {
			values[f.Name] = config.FlagText(f)
		}
	})
	stored := cluster.StoredNodeID(m.dataDir())
	values["node-id"] = cmp.Or(values["node-id"], m.setting("node-id"), stored, config.Hostname())
	if stored != "" && stored != values["node-id"] {
		return fmt.Errorf("%s has the data of node %q, which cannot become %q; to discard that data, stop the node "+
			"and move the directory away", m.dataDir(), stored, values["node-id"])
	}
	if cmp.Or(values["advertise"], m.setting("advertise")) == "" {
		return config.UsageError{Err: errors.New("--advertise is required: the DNS name or IP address at which other " +
			"machines reach this node, or localhost if there are none")}
	}
	if host, _, err := config.SplitHost(values["advertise"], 1); values["advertise"] != "" && (err != nil || host != values["advertise"]) {
		return config.UsageError{Err: fmt.Errorf("--advertise: %q must be a DNS name or IP address that other machines can connect to, "+
			"without a port, a scheme or brackets", values["advertise"])}
	}
	if err := config.CheckValues(values); err != nil {
		return config.UsageError{Err: err}
	}
	if err := m.chooseBind(values); err != nil {
		return err
	}
	if !m.file.existing {
		maps.Copy(values, map[string]string{
			"data-dir": m.defaultDataDir(), "bootstrap-expect": "0", "peer-tls": config.TLSOnly, "xds-tls": config.TLSOnly,
			"pki-dir": m.dir, "jwt-secret-file": m.path(jwtSecretFile), "gossip-key-file": m.path(gossipKeyFile),
			"secrets-key-file": m.path(secretsKeyFile),
		})
		// These would make the node bootstrap again, or ignore its keys.
		for _, name := range []string{"join", "initial-members", "restore", "peer-cert", "peer-ca"} {
			values[name] = ""
		}
	}
	for _, s := range config.Settings { // in a fixed order
		value, ok := values[s.Flag]
		if ok && m.env[s.Env] != "" && m.env[s.Env] != value {
			return fmt.Errorf("%s sets %s, which would override the new configuration; remove that line", m.path("node.env"), s.Env)
		}
		if ok {
			m.file.set(s.Flag, value)
		}
	}
	return nil
}

func (m *machine) defaultDataDir() string {
	if m.system {
		return filepath.Join(m.root, "var/lib", serviceName)
	}
	return m.path("data")
}

// relocate updates the paths in a configuration that was copied, with the keys, from another directory.
func (m *machine) relocate() {
	old := m.file.get("pki-dir")
	if old == m.dir || m.file.get("secrets-key-file") != filepath.Join(old, secretsKeyFile) || !filepath.IsAbs(old) {
		return
	}
	if dir := m.file.get("data-dir"); dir == filepath.Join(old, "data") || dir == filepath.Join("/var/lib", serviceName) {
		m.file.set("data-dir", m.defaultDataDir())
	}
	for _, name := range slices.Concat(fileSettings, []string{"pki-dir", "jwt-secret-file", "gossip-key-file", "secrets-key-file"}) {
		if rest, ok := strings.CutPrefix(m.file.get(name)+"/", old+"/"); ok {
			m.file.set(name, m.path(rest))
		}
	}
}

// load returns the settings that the node will run with, including the keys.
func (m *machine) load() (*config.Config, error) {
	raw, err := m.file.encode()
	if err != nil {
		return nil, err
	}
	c := &config.Config{}
	flags := config.ServeFlags(c)
	file, wrong := config.ParseFile(raw, flags)
	if len(wrong) == 0 {
		wrong = append(wrong, c.LoadWith(file, flags, func(name string) string { return m.env[name] }))
	}
	if err := errors.Join(wrong...); err != nil {
		return nil, config.UsageError{Err: err}
	}
	c.DataDir = m.dataDir()
	return c, nil
}
