//go:build full

// Package clients_test generates clients from the OpenAPI document that a node serves, and runs the
// example programs in deploy/clients with them.
package clients_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestGeneratedClients needs the generators of `make generators`.
func TestGeneratedClients(t *testing.T) {
	bin, err := local.Binaries(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	tools, err := local.Make(t.Context(), "generators")
	if err != nil || len(tools) != 4 {
		t.Fatalf("make generators printed %q: %v", tools, err)
	}
	oapiCodegen, python, modules, node := tools[0], tools[1], tools[2], tools[3]
	url := local.TestCluster(t, local.ClusterOptions{Bin: filepath.Join(bin, "envoy-control-plane"), Nodes: 1, Dir: t.TempDir()}).URLs()[0]
	document := url + "/api/v1/openapi.json"

	t.Run("go", func(t *testing.T) {
		t.Parallel()
		// As make builds the commands: so the standard library is compiled already.
		p := program{t: t, dir: copied(t, "go"), env: []string{"CGO_ENABLED=0", "GOFLAGS=-trimpath -gcflags=all=-dwarf=false"}}
		if err := os.Mkdir(filepath.Join(p.dir, "controlplane"), 0o755); err != nil {
			t.Fatal(err)
		}
		p.run(oapiCodegen, "-generate", "types,client", "-package", "controlplane", "-o", "controlplane/client.go", document)
		p.run("go", "vet", "./...")
		p.prints("from-go fleet_put map[zone:eu]\n", "go", "run", ".", url)
	})
	t.Run("python", func(t *testing.T) {
		t.Parallel()
		p := program{t: t, dir: copied(t, "python"), env: []string{
			"PYTHONPATH=" + python, "PATH=" + filepath.Join(python, "bin") + ":" + os.Getenv("PATH"),
		}}
		said := p.run("python3", "-m", "openapi_python_client", "generate", "--url", document, "--meta", "none", "--output-path", "controlplane")
		for paragraph := range strings.SplitSeq(strings.TrimSpace(said), "\n\n") {
			if !expected.MatchString(strings.TrimSpace(paragraph)) {
				t.Errorf("the client may lack something: %s", paragraph)
			}
		}
		p.run("python3", "-c", importAll)
		p.prints("from-python fleet_put {'zone': 'eu'}\n", "python3", "main.py", url)
	})
	t.Run("typescript", func(t *testing.T) {
		t.Parallel()
		p := program{t: t, dir: copied(t, "typescript")}
		if err := os.Symlink(modules, filepath.Join(p.dir, "node_modules")); err != nil {
			t.Fatal(err)
		}
		p.run(node, "node_modules/openapi-typescript/bin/cli.js", document, "-o", "controlplane.ts")
		p.run(node, "node_modules/typescript/bin/tsc")
		p.prints("from-typescript fleet_put { zone: 'eu' }\n", node, "main.js", url)
	})
}

const importAll = `
import controlplane, importlib, pkgutil
for module in pkgutil.walk_packages(controlplane.__path__, "controlplane."):
    importlib.import_module(module.name)
`

// expected is what openapi-python-client prints while its clients have all that they can have: they send JSON where the API
// takes YAML too, and do not read the files of the console.
var expected = regexp.MustCompile(`^(Generating|Warning\(s\)|If you believe|WARNING parsing|\{|Unsupported content type application/yaml$|.*Unsupported content_type \*/\*)`)

// copied returns a folder with the files of a program, without the folders of a client that somebody has made beside them.
func copied(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	source := filepath.Join("../../../deploy/clients", name)
	files, err := os.ReadDir(source)
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		if file.IsDir() {
			continue
		}
		text, err := os.ReadFile(filepath.Join(source, file.Name()))
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, file.Name()), text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// program is a program that uses a generated client.
type program struct {
	t   *testing.T
	dir string
	env []string
}

// run returns what a command in the program's folder prints. If the command fails, the test does.
func (p program) run(name string, args ...string) string {
	p.t.Helper()
	cmd := exec.CommandContext(p.t.Context(), name, args...)
	cmd.Dir, cmd.Env = p.dir, append(os.Environ(), p.env...)
	out, err := cmd.CombinedOutput()
	if err != nil {
		p.t.Fatalf("%s: %v\n%s", strings.Join(cmd.Args, " "), err, out)
	}
	return string(out)
}

func (p program) prints(want, name string, args ...string) {
	p.t.Helper()
	if got := p.run(name, args...); got != want {
		p.t.Errorf("%s %s prints %q, want %q", name, strings.Join(args, " "), got, want)
	}
}
