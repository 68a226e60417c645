// Package imports_test checks the layout of the module: the direction of its imports, the packages
// that others can import, and what the shipped binaries may link.
package imports_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/org/envoy-control-plane/"

// A binary may import the standard library and the packages in allow, except those in deny. A rule
// covers a package and everything below it; "./" stands for this module.
var binaries = map[string]struct{ allow, deny []string }{
	"envoy-control-plane": {
		allow: []string{
			"./api", "./archive", "./cluster", "./fsm", "./internal", "./migrations", "./xds",
			"./cmd/envoy-control-plane", "./cmd/internal", "./deploy/examples",
			"github.com", "golang.org", "google.golang.org", "k8s.io", "sigs.k8s.io", "gopkg.in",
			"cel.dev", "go.etcd.io", "go.opentelemetry.io", "go.yaml.in",
		},
		deny: []string{
			// Test fixtures and test libraries.
			"./api/apitest", "./cluster/sources/registrytest", "./internal/test", "./internal/tools", "net/http/httptest",
			"github.com/anishathalye/porcupine", "github.com/chromedp", "github.com/getkin", "github.com/vishvananda",
			"github.com/stretchr", "golang.org/x/tools",
			// The generated clients link every API group of Kubernetes, which adds 10 MB.
			"k8s.io/client-go/kubernetes",
			// It serves the command line, which can hold passwords; see api/internal/admin/profile.go.
			"net/http/pprof",
		},
	},
	// The agent runs on every proxy machine, so it links neither gRPC nor Envoy's generated types.
	"ecp-agent": {
		allow: []string{
			"./internal/envoy/envoyfile", "./api/wire", "./internal/atomicfile", "./internal/build", "./cmd/ecp-agent", "./cmd/internal/manifest",
			"./cmd/internal/printable", "./internal/envoy/bootstrap", "./deploy/packages/agent", "./internal/agent/agentapi", "./internal/envoy/sdsfile",
			"./internal/envoy/sdshash", "./internal/envoy/systemca", "./internal/hostmem",
			"./internal/envoy/credentials",
			"./internal/gateway/kinds", "./internal/gateway/policyapi", "./internal/envoy/xdscluster", "./internal/wait",
			"./internal/probe/probename", "./cmd/internal/loopback", "./cmd/internal/inputfile",
			"github.com/spf13", "go.yaml.in/yaml", "sigs.k8s.io/yaml", "golang.org/x/sys", "golang.org/x/text",
			"google.golang.org/protobuf/encoding/protowire", "google.golang.org/protobuf/internal",
		},
		deny: []string{"testing", "net/http/httptest"},
	},
	// The CLI reaches the cluster through the REST API only, and stays small.
	"ecpctl": {
		allow: []string{
			"./api/client", "./internal/envoy/envoyfile", "./api/wire", "./internal/build", "./cmd/ecpctl", "./internal/pki",
			"./internal/atomicfile", "./cmd/internal/manifest", "./cmd/internal/printable", "./internal/envoy/bootstrap", "./fsm/spiffe",
			"./internal/envoy/credentials",
			"./internal/gateway/kinds", "./internal/envoy/sdsfile", "./internal/site", "./internal/envoy/xdscluster",
			"./internal/envoy/names", "./internal/gateway/oidcdiscovery", "./internal/ssrf", "./cmd/internal/inputfile",
			"./internal/gateway/policyapi", "./cmd/internal/loopback", "./cmd/internal/localnode", "./cmd/internal/advice",
			"./internal/envoy/proxyless", "./internal/revision/baking", "./internal/apitoken", "./internal/wait",
			"github.com/golang-jwt/jwt", "github.com/spf13", "go.yaml.in/yaml", "sigs.k8s.io/yaml",
			"github.com/gofrs/flock", "github.com/sergi/go-diff",
			"golang.org/x/net/idna", "golang.org/x/sys", "golang.org/x/term", "golang.org/x/text",
		},
		deny: []string{"testing", "net/http/httptest"},
	},
}

func TestShippedBinaries(t *testing.T) {
	for name, rules := range binaries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			out, err := exec.CommandContext(t.Context(),
				"go", "list", "-deps", "-f", "{{.ImportPath}} {{.Standard}}", module+"cmd/"+name).Output()
			if err != nil || len(out) == 0 {
				t.Fatalf("list the dependencies: %v", err)
			}
			for line := range strings.Lines(string(out)) {
				path, standard, _ := strings.Cut(strings.TrimSpace(line), " ")
				path = strings.Replace(path, module, "./", 1)
				if matches(rules.deny, path) || standard != "true" && !matches(rules.allow, path) {
					t.Errorf("%s must not import %s", name, path)
				}
			}
		})
	}
}

// Kubernetes' generated clients take minutes to compile, which a first make test must not have to do.
func TestQuickTestsOmitGeneratedClients(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(),
		"go", "list", "-tags=", "-test", "-f", `{{.ImportPath}} {{join .Deps " "}}`, "../../../...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the dependencies: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		skippedByMake := matches([]string{module + "internal/test/internal/emulator"}, paths[0])
		if !skippedByMake && slices.Contains(paths, "k8s.io/client-go/kubernetes") {
			t.Errorf("%s depends on k8s.io/client-go/kubernetes: use it only in files with the build tag full", paths[0])
		}
	}
}

// ecpctlImports lists what each package under cmd/ecpctl/internal may import from there, apart from
// the shared environment in cli. In particular, cli imports no command group.
var ecpctlImports = map[string][]string{
	"cli":     {"contexts"},
	"admin":   {"change"},
	"auth":    {"browser", "contexts"},
	"console": {"browser"},
	"fleet":   {"change", "proxy"},
	"secret":  {"change"},
	"service": {"change"},
	"site":    {"change", "secret", "sitefile"},
}

func TestEcpctlCommandGroups(t *testing.T) {
	t.Parallel()
	const prefix = module + "cmd/ecpctl/internal/"
	out, err := exec.CommandContext(t.Context(),
		"go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, prefix+"...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the imports: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		paths := strings.Fields(line)
		from := strings.TrimPrefix(paths[0], prefix)
		for _, path := range paths[1:] {
			if to, ok := strings.CutPrefix(path, prefix); ok && to != "cli" && !slices.Contains(ecpctlImports[from], to) {
				t.Errorf("%s must not import %s", from, to)
			}
		}
	}
}

func matches(rules []string, path string) bool {
	return slices.ContainsFunc(rules, func(rule string) bool { return strings.HasPrefix(path+"/", rule+"/") })
}
