// Package files_test checks the deployment files against the binary: every flag
// and variable in them must exist, and a node must accept the whole
// configuration.
package files_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/internal/test/local"
)

var (
	flagPattern     = regexp.MustCompile(`--[a-z][-a-z]*`)
	variablePattern = regexp.MustCompile(`"([A-Z][A-Z0-9_]+)"`)
)

// notOurs are variables that serve does not read itself.
var notOurs = []string{
	"GOMEMLIMIT", "PGPASSWORD", "PGSSLMODE", "PGSSLROOTCERT", "AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "ECP_SERVER", "ECP_CA",
}

var buildOnce = sync.OnceValues(func() (path string, err error) {
	bin, err := local.Binaries(context.Background())
	return filepath.Join(bin, "envoy-control-plane"), err
})

func binary(t *testing.T) string {
	t.Helper()
	path, err := buildOnce()
	if err != nil {
		t.Fatalf("build the binary: %v", err)
	}
	return path
}

// knownFlags returns the flags in the help text of serve.
func knownFlags(t *testing.T) []string {
	t.Helper()
	out, err := exec.Command(binary(t), "serve", "--help").CombinedOutput()
	if err != nil {
		t.Fatalf("serve --help: %v\n%s", err, out)
	}
	return flagPattern.FindAllString(string(out), -1)
}

// knownVariables returns the variable names in the source of the command's
// settings.
func knownVariables(t *testing.T) []string {
	t.Helper()
	var names []string
	for _, file := range []string{"config.go", "identity.go"} {
		text, err := os.ReadFile("../cmd/envoy-control-plane/internal/config/" + file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range variablePattern.FindAllStringSubmatch(string(text), -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// checkNode fails the test unless serve knows every flag and variable and accepts
// their values.
func checkNode(t *testing.T, args []string, env map[string]string) {
	t.Helper()
	flags, variables := knownFlags(t), knownVariables(t)
	for _, arg := range args {
		name, _, _ := strings.Cut(arg, "=")
		if strings.HasPrefix(name, "--") && !slices.Contains(flags, name) {
			t.Errorf("serve has no flag %s", name)
		}
	}
	for name := range env {
		if !slices.Contains(variables, name) && !slices.Contains(notOurs, name) {
			t.Errorf("serve reads no variable %s", name)
		}
	}
	if mistakes := mistakes(t, args, env); len(mistakes) > 0 {
		t.Errorf("serve refuses the configuration:\n%s", strings.Join(mistakes, "\n"))
	}
}

// mistakes returns the mistakes that serve finds. The arguments contain an extra
// mistake so that serve never starts; it is not in the result.
func mistakes(t *testing.T, args []string, env map[string]string) []string {
	t.Helper()
	const deliberate = "deliberately-wrong"
	cmd := exec.Command(binary(t), append(slices.Clone(args), "--log-level="+deliberate)...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH")}
	for name, value := range withFiles(t, env) {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	out, err := cmd.CombinedOutput()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 2 {
		t.Fatalf("serve ended with %v, want exit code 2 for its wrong log level:\n%s", err, out)
	}
	var found []string
	for line := range strings.Lines(string(out)) {
		found = append(found, strings.TrimSpace(line))
	}
	named := slices.IndexFunc(found, func(line string) bool { return strings.Contains(line, deliberate) })
	if named < 0 {
		t.Fatalf("serve does not name the wrong log level:\n%s", out)
	}
	return slices.Delete(found, named, named+1)
}

// withFiles replaces the files that settings name by new ones: secrets, and certificates made as the guides say.
func withFiles(t *testing.T, env map[string]string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	file := func(name string) string { return filepath.Join(dir, name) }
	if err := os.WriteFile(file("key"), []byte(base64.StdEncoding.EncodeToString(make([]byte, 32))), 0o600); err != nil {
		t.Fatal(err)
	}
	if env["PEER_CERT"] != "" || env["PKI_DIR"] != "" {
		for _, args := range [][]string{
			{"init", "--dir", dir, "--trust-domain", cmp.Or(env["TRUST_DOMAIN"], "ecp.internal")},
			{"issue", "--dir", dir, "--node", env["NODE_ID"], "--out", file("node")},
		} {
			if out, err := exec.Command(binary(t), append([]string{"ca"}, args...)...).CombinedOutput(); err != nil {
				t.Fatalf("ca %v: %v\n%s", args, err, out)
			}
		}
	}
	env = maps.Clone(env)
	if env["PKI_DIR"] != "" {
		env["PKI_DIR"] = dir
	}
	for variable, name := range map[string]string{
		"JWT_SECRET_FILE": "key", "SECRETS_KEY_FILE": "key", "GOSSIP_KEY_FILE": "key",
		"PEER_CERT": "node.crt", "PEER_KEY": "node.key", "PEER_CA": "nodes.crt", "XDS_CLIENT_CA": "proxies.crt",
		"HTTP_CERT": "node.crt", "HTTP_KEY": "node.key", "PGSSLROOTCERT": "nodes.crt", "OIDC_CA": "nodes.crt",
	} {
		if env[variable] != "" {
			env[variable] = file(name)
		}
	}
	return env
}

// readYAML reads the documents of a file, each into a T. It ignores fields that T
// lacks, and refuses duplicate keys.
func readYAML[T any](t *testing.T, path string) []T {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var out []T
	for part := range strings.SplitSeq("\n"+string(text), "\n---\n") {
		raw, err := yaml.YAMLToJSONStrict([]byte(part))
		if err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		var doc T
		if err := yaml.Unmarshal(raw, &doc); err != nil {
			t.Fatalf("%s: %v", path, err)
		}
		out = append(out, doc)
	}
	return out
}

// with merges maps of variables; later maps win.
func with(all ...map[string]string) map[string]string {
	out := map[string]string{}
	for _, m := range all {
		maps.Copy(out, m)
	}
	return out
}
