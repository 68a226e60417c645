package imports_test

import (
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// component is a set of directories whose packages may import each other.
type component struct {
	name string
	// tier orders the components. Each may import only those in lower tiers.
	tier tier
	dirs []string
}

type tier int

const (
	tierFormats tier = iota
	tierClient
	tierInternal
	tierServers
	tierPrograms
)

// components is in the order of docs/reference/design.md. A package belongs to the first that contains it.
var components = []component{
	{"fsm", tierFormats, []string{"fsm"}},
	{"api/wire", tierFormats, []string{"api/wire"}},
	{"api/openapi", tierFormats, []string{"api/openapi"}},
	{"api/client", tierClient, []string{"api/client"}},
	{"internal", tierInternal, []string{"internal"}},
	{"cluster", tierServers, []string{"cluster"}},
	{"xds", tierServers, []string{"xds"}},
	{"archive", tierServers, []string{"archive", "migrations"}},
	{"api", tierServers, []string{"api"}},
	{"deploy", tierServers, []string{"deploy"}},
	{"cmd", tierPrograms, []string{"cmd"}},
}

// componentOf returns the component of a package, or false if it is in none.
func componentOf(path string) (component, bool) {
	i := slices.IndexFunc(components, func(c component) bool { return matches(c.dirs, path) })
	if i < 0 {
		return component{}, false
	}
	return components[i], true
}

// mayImport reports whether one of this module's packages may import another.
func mayImport(from, to string) bool {
	importer, _ := componentOf(from)
	imported, _ := componentOf(to)
	switch importer.name {
	case imported.name:
		return true
	case "api/client": // users link it, so it has only the formats of requests and tokens
		return to == "api/wire" || to == "internal/apitoken"
	default:
		return imported.tier < importer.tier
	}
}

func TestMayImport(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		from, to string
		want     bool
	}{
		{"fsm", "fsm/rolloutstate", true},
		{"fsm", "api/wire", false},
		{"fsm/spiffe", "internal/pki", false},
		{"api/wire", "api", false},
		{"api/client", "api/wire", true},
		{"api/client", "internal/apitoken", true},
		{"api/client", "internal/wait", false},
		{"api/client", "fsm", false},
		{"internal/kubernetes/controller", "api/client", true},
		{"internal/site", "api/internal/rest", false},
		{"internal/test/local", "cluster", false},
		{"archive", "migrations", true},
		{"api/internal/history", "migrations", false},
		{"xds/session", "cluster/gossip", false},
		{"cluster", "deploy/examples", false},
		{"cluster", "cmd/internal/offline", false},
		{"cmd/ecpbench", "xds", true},
	} {
		if got := mayImport(c.from, c.to); got != c.want {
			t.Errorf("mayImport(%s, %s) = %t, want %t", c.from, c.to, got, c.want)
		}
	}
}

func TestImportsGoOneWay(t *testing.T) {
	t.Parallel()
	for from, imports := range importsOf(t, `{{join .Imports " "}}`) {
		if _, known := componentOf(from); !known {
			t.Errorf("add %s to components and to docs/reference/design.md", from)
			continue
		}
		for _, to := range imports {
			if !mayImport(from, to) {
				t.Errorf("%s must not import %s: declare the interface that it needs, and connect the two in cmd", from, to)
			}
		}
	}
}

// The tests of the lower tiers may start a server, but each server is tested without the others.
func TestServersAreTestedApart(t *testing.T) {
	t.Parallel()
	for from, imports := range importsOf(t, `{{join .TestImports " "}} {{join .XTestImports " "}}`) {
		if c, _ := componentOf(from); c.tier != tierServers {
			continue
		}
		for _, to := range imports {
			if !mayImport(from, to) {
				t.Errorf("the tests of %s must not import %s", from, to)
			}
		}
	}
}

// The client's one import from internal must not bring others with it.
func TestTokenFormatStandsAlone(t *testing.T) {
	t.Parallel()
	for _, to := range importsOf(t, `{{join .Imports " "}}`)["internal/apitoken"] {
		if !mayImport("api/client", to) {
			t.Errorf("internal/apitoken must not import %s, because api/client would link it", to)
		}
	}
}

// importsOf expands a template of go list for each package, and returns the paths in the result that
// belong to this module. All paths are relative to its root.
func importsOf(t *testing.T, template string) map[string][]string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(),
		"go", "list", "-tags", "full", "-f", "{{.ImportPath}} "+template, "../../../...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the imports: %v", err)
	}
	imports := map[string][]string{}
	for line := range strings.Lines(string(out)) {
		var own []string
		for path := range strings.FieldsSeq(line) {
			if relative, ok := strings.CutPrefix(path, module); ok {
				own = append(own, relative)
			}
		}
		imports[own[0]] = own[1:]
	}
	return imports
}
