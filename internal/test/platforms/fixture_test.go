//go:build full && linux

package platforms

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// root is the top of the checkout.
const root = "../../.."

// bin is the directory of this machine's binaries.
var bin string

func TestMain(m *testing.M) {
	os.Exit(local.RunTests(m, func(ctx context.Context, _ string) (err error) {
		bin, err = local.Binaries(ctx)
		return err
	}))
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// program is a command, with the first of its arguments.
type program struct {
	command []string
	dir     string
	env     []string
}

// try returns the program's standard output. An error includes all output.
func (p program) try(t *testing.T, args ...string) (string, error) {
	line := slices.Concat(p.command, args)
	cmd := exec.CommandContext(t.Context(), line[0], line[1:]...)
	cmd.Dir = p.dir
	cmd.Env = append(cmd.Environ(), p.env...)
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", strings.Join(line, " "), err, out, &stderr)
	}
	return string(out), err
}

// run is like try for a command that must succeed.
func (p program) run(t *testing.T, args ...string) string {
	t.Helper()
	out, err := p.try(t, args...)
	check(t, err)
	return out
}

// goFor returns the go command for a platform such as "linux/arm64". It has the Makefile's flags, if
// make has started the test.
func goFor(platform string) program {
	goos, goarch, _ := strings.Cut(platform, "/")
	return program{command: []string{"go"}, dir: root, env: []string{"GOOS=" + goos, "GOARCH=" + goarch, "CGO_ENABLED=0"}}
}

// build compiles programs for a platform, and returns their directory.
func build(t *testing.T, platform string, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	args := []string{"build", "-ldflags=-s -w", "-o", dir}
	for _, name := range names {
		args = append(args, "./cmd/"+name)
	}
	goFor(platform).run(t, args...)
	return dir
}

func debian(t *testing.T, name, pkg string) string {
	t.Helper()
	path, err := local.FindDebian(t.Context(), name, pkg)
	check(t, err)
	return path
}

// startCluster starts nodes that can store secrets. adjust may change the options of each.
func startCluster(t *testing.T, nodes int, adjust func(int, *launch.NodeOptions)) *local.Cluster {
	t.Helper()
	key := filepath.Join(t.TempDir(), "secrets.key")
	writeFile(t, key, base64.StdEncoding.EncodeToString([]byte("thirty-two bytes for the secrets")))
	return local.TestCluster(t, local.ClusterOptions{
		Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: nodes, Dir: t.TempDir(),
		Each: func(i int, o *launch.NodeOptions) {
			o.Env = []string{"SECRETS_KEY_FILE=" + key}
			if adjust != nil {
				adjust(i, o)
			}
		},
	})
}

// ecpctlFor returns this machine's ecpctl, in a new directory.
func ecpctlFor(t *testing.T, servers ...string) program {
	return program{
		command: []string{filepath.Join(bin, "ecpctl"), "--timeout", testkit.Patience.String()},
		dir:     t.TempDir(),
		env:     []string{"ECP_SERVER=" + strings.Join(servers, ",")},
	}
}

// startEnvoy starts a proxy of the fleet edge, and waits until the cluster lists it.
func startEnvoy(t *testing.T, node *launch.Node) {
	t.Helper()
	config, err := bootstrap.Envoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", XDS: []string{node.XDS()}})
	check(t, err)
	envoy, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Dir: t.TempDir(), Bootstrap: config})
	check(t, err)
	t.Cleanup(envoy.Kill)
	ecpctl := ecpctlFor(t, node.URL())
	testkit.Eventually(t, "the proxy has connected", func() error {
		_, err := ecpctl.try(t, "proxies", "get", "edge-1")
		return err
	})
}

func freePort(t *testing.T) int {
	t.Helper()
	ports, err := launch.FreePorts(1)
	check(t, err)
	return ports[0]
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(content), 0o600))
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	raw, err := os.ReadFile(path)
	check(t, err)
	return string(raw)
}

func contains(t *testing.T, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q is missing from:\n%s", want, text)
	}
}
