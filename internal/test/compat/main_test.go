//go:build full

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// releasedSuite expects two of the files in bin to have their released content.
const releasedSuite = `package e2e

import (
	"os"
	"testing"
)

func expect(t *testing.T, path, want string) {
	if got, _ := os.ReadFile("../../../" + path); string(got) != want || os.Getenv("ECP_BUILT") == "" {
		t.Errorf("%s is %s", path, got)
	}
}

func TestPrograms(t *testing.T) {
	expect(t, "api/openapi/openapi.yaml", "today")
	for _, name := range []string{"ecp", "ecpctl"} {
		t.Run(name, func(t *testing.T) { expect(t, "bin/"+name, "compatible") })
	}
}
`

func TestOnlyAnExceptionExcusesABreak(t *testing.T) {
	var out strings.Builder
	r := runner{root: t.TempDir(), out: &out}
	write := func(name, text string) {
		t.Helper()
		path := filepath.Join(r.root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(tag string) {
		t.Helper()
		script := `export GIT_CONFIG_GLOBAL=/dev/null; git init -q; git add .
			git -c user.name=test -c user.email=test@example.com commit -qm "$0"; git tag "$0"`
		if err := r.command(t.Context(), r.root, "sh", "-ec", script, tag).Run(); err != nil {
			t.Fatalf("%v\n%s", err, &out)
		}
	}
	write("go.mod", "module example.com/product\n\ngo 1.24\n")
	write("api/console/package.json", "{}")
	write(openAPIFile, "released")
	write(suitesDir+"/e2e/e2e_test.go", releasedSuite)
	commit("older")
	write(openAPIFile, "released again")
	commit("latest")
	write(openAPIFile, "today")
	write(suitesDir+"/e2e/e2e_test.go", "package e2e\n")
	write(releasesFile, "older\nlatest\n")
	commit("today")

	const entry = " e2e TestPrograms/ecp\n    A permitted change.\n"
	for _, c := range []struct {
		name, release, broken, exceptions string
		passes                            bool
	}{
		{name: "no break", passes: true},
		{name: "a break", broken: "ecp"},
		{name: "an excused break", broken: "ecp", exceptions: "compat: latest" + entry, passes: true},
		{name: "an entry for an earlier release", broken: "ecp", exceptions: "compat: older" + entry},
		{name: "an entry for another test", broken: "ecpctl", exceptions: "compat: latest" + entry},
		{name: "a break of an older release", release: "older", broken: "ecp"},
		{name: "its own entry", release: "older", broken: "ecp", exceptions: "compat: older" + entry, passes: true},
		{name: "a later entry", release: "older", broken: "ecp", exceptions: "compat: latest" + entry, passes: true},
	} {
		r.release = c.release
		write("bin/ecp", "compatible")
		write("bin/ecpctl", "compatible")
		if c.broken != "" {
			write("bin/"+c.broken, "broken")
		}
		write(exceptionsFile, c.exceptions)
		out.Reset()
		err := r.run(t.Context(), []string{"e2e"})
		reported := strings.Contains(out.String(), c.broken+" is broken")
		if (err == nil) != c.passes || reported == c.passes {
			t.Errorf("%s: got %v\n%s", c.name, err, &out)
		}
	}

	r.tests = "Mistyped"
	for suite, want := range map[string]string{"e2e": "no test of release", "e3e": "has no suite"} {
		if err := r.run(t.Context(), []string{suite}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}

	r.release = "today"
	if err := r.run(t.Context(), []string{"e2e"}); err == nil || !strings.Contains(err.Error(), "does not list") {
		t.Errorf("a commit that is no release: got %v", err)
	}
}
