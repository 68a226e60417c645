package localnode

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	// Marker identifies a configuration that init or join has written.
	Marker = `# Written by "envoy-control-plane init" or "join".`
	// CAFile is the name of the node CA's certificates, which every user may read.
	CAFile = "nodes.crt"

	configFile      = "config.yaml"
	environmentFile = "node.env"
)

// ErrNotInstalled means that a directory has no node that init or join has set up.
var ErrNotInstalled = errors.New("no node is installed")

// SystemDir returns the directory of a system installation, or "" if the platform has none.
func SystemDir() string {
	if runtime.GOOS == "windows" { // any user could create the directory there
		return ""
	}
	return "/etc/envoy-control-plane"
}

// settings are the node's settings that a client needs.
type settings struct {
	nodeID, bind, port         string
	pkiDir, peerCert, httpCert string
	secret, secretFile         string
	issuer, audience           string
}

// readSettings returns the settings as the node sees them: node.env overrides config.yaml.
func readSettings(dir string) (*settings, error) {
	if dir == "" {
		return nil, ErrNotInstalled
	}
	// Other users cannot look for the marker, and the package's own configuration has no CA.
	if _, err := os.Stat(filepath.Join(dir, CAFile)); err != nil {
		return nil, ErrNotInstalled
	}
	path := filepath.Join(dir, configFile)
	raw, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, ErrNotInstalled
	case err != nil:
		return nil, err
	case !bytes.Contains(raw, []byte(Marker)):
		return nil, ErrNotInstalled
	}
	file, err := parseConfig(raw)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	env := ReadEnvironment(filepath.Join(dir, environmentFile))
	hostname, _ := os.Hostname() // init and join always write node-id
	return &settings{
		nodeID:     cmp.Or(env["NODE_ID"], file["node-id"], hostname),
		bind:       cmp.Or(env["BIND_ADDR"], file["bind"], "0.0.0.0"),
		port:       cmp.Or(env["SERVER_PORT"], file["http-port"], "8080"),
		pkiDir:     cmp.Or(env["PKI_DIR"], file["pki-dir"], dir),
		peerCert:   cmp.Or(env["PEER_CERT"], file["peer-cert"]),
		httpCert:   cmp.Or(env["HTTP_CERT"], file["http-cert"]),
		secret:     env["JWT_SECRET"],
		secretFile: cmp.Or(env["JWT_SECRET_FILE"], file["jwt-secret-file"]),
		issuer:     cmp.Or(env["JWT_ISSUER"], file["jwt-issuer"]),
		audience:   cmp.Or(env["JWT_AUDIENCE"], file["jwt-audience"]),
	}, nil
}

// parseConfig returns the text of each scalar setting in a configuration file.
func parseConfig(raw []byte) (map[string]string, error) {
	var document yaml.Node
	if err := yaml.Unmarshal(raw, &document); err != nil {
		return nil, err
	}
	values := map[string]string{}
	addSettings(values, &document, map[*yaml.Node]bool{})
	return values, nil
}

// addSettings adds the settings of a mapping, and of the mappings that it merges. As on the node,
// the last of several values applies. merged stops aliases that contain themselves.
func addSettings(values map[string]string, n *yaml.Node, merged map[*yaml.Node]bool) {
	if merged[n] {
		return
	}
	merged[n] = true
	if n.Kind == yaml.AliasNode {
		addSettings(values, n.Alias, merged)
		return
	}
	if n.Kind != yaml.MappingNode {
		for _, item := range slices.Backward(n.Content) { // the first mapping takes precedence
			addSettings(values, item, merged)
		}
		return
	}
	for pair := range slices.Chunk(n.Content, 2) {
		key, value := pair[0], cmp.Or(pair[1].Alias, pair[1])
		switch {
		case key.ShortTag() == "!!merge":
			addSettings(values, value, merged)
		case value.ShortTag() == "!!null":
			delete(values, key.Value)
		case value.Kind == yaml.SequenceNode:
			values[key.Value] = joinItems(value)
		default:
			values[key.Value] = value.Value
		}
	}
}

// joinItems returns a list as the node reads it, such as a jwt-audience in brackets.
func joinItems(list *yaml.Node) string {
	var items []string
	for _, item := range list.Content {
		items = append(items, item.Value)
	}
	return strings.Join(items, ",")
}

// ReadEnvironment reads the simple assignments in a systemd EnvironmentFile, which may be missing.
func ReadEnvironment(path string) map[string]string {
	raw, _ := os.ReadFile(path)
	env := map[string]string{}
	for line := range strings.Lines(string(raw)) {
		if name, value, ok := strings.Cut(line, "="); ok {
			env[strings.TrimSpace(name)] = strings.Trim(strings.TrimSpace(value), `"'`)
		}
	}
	return env
}
