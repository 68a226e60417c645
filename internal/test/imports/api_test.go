package imports_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// apiSubject is a package in api/internal that has a Service, with the subjects that it may import.
type apiSubject struct {
	name    string
	imports []string
}

// apiSubjects is in the order of api/README.md. Each subject may list only those after it.
var apiSubjects = []apiSubject{
	{"admin", []string{"diagnose", "history"}},
	{"diagnose", []string{"sitehealth", "fleets", "certificates", "proxies", "agents", "livetraffic", "history"}},
	{"sitehealth", []string{"fleets", "certificates", "secrets", "proxies", "livetraffic"}},
	{"sites", []string{"changes", "certificates", "secrets", "pipeline"}},
	{"changes", []string{"fleets", "endpoints", "certificates", "secrets", "pipeline"}},
	{"fleets", []string{"pipeline", "proxies", "livetraffic"}},
	{"endpoints", []string{"secrets", "pipeline", "livetraffic"}},
	{"certificates", []string{"secrets", "agents", "pipeline"}},
	{"secrets", []string{"pipeline"}},
	{"pipeline", []string{"livetraffic"}},
	{"proxies", []string{"agents"}},
	{"agents", nil},
	{"livetraffic", nil},
	{"history", nil},
	{"access", nil},
}

// subjectIndex returns the position of a package in apiSubjects, or -1 if it is no subject.
func subjectIndex(name string) int {
	return slices.IndexFunc(apiSubjects, func(s apiSubject) bool { return s.name == name })
}

func TestAPISubjectsAreOrdered(t *testing.T) {
	t.Parallel()
	services, err := filepath.Glob("../../../api/internal/*/service.go")
	if err != nil || len(services) != len(apiSubjects) {
		t.Errorf("apiSubjects and api/README.md must list exactly the packages of %v (error: %v)", services, err)
	}
	for i, subject := range apiSubjects {
		for _, to := range subject.imports {
			if subjectIndex(to) <= i {
				t.Errorf("%s may list only the subjects after it, not %s", subject.name, to)
			}
		}
	}
}

// A package that is no subject, such as rest, may import none.
func TestAPISubjectImports(t *testing.T) {
	t.Parallel()
	const prefix = module + "api/internal/"
	out, err := exec.CommandContext(t.Context(),
		"go", "list", "-f", `{{.ImportPath}} {{join .Imports " "}}`, prefix+"...").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("list the imports: %v", err)
	}
	for line := range strings.Lines(string(out)) {
		names := strings.Fields(strings.ReplaceAll(line, prefix, ""))
		from := names[0]
		var allowed []string
		if i := subjectIndex(from); i >= 0 {
			allowed = apiSubjects[i].imports
		}
		for _, to := range names[1:] {
			if subjectIndex(to) >= 0 && !slices.Contains(allowed, to) {
				t.Errorf("%s must not import the subject %s", from, to)
			}
		}
	}
}
