package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestFlakes(t *testing.T) {
	for _, c := range []struct {
		tests, printed, saved string
		long, passes          bool
	}{
		{tests: "Passes", printed: "no failures (packages: 1, runs of each: 4)", passes: true},
		{tests: "Passes|FailsOnce", printed: "sample TestFailsOnce failed 1 of 4 runs (25 %)", saved: "the first run fails"},
		{tests: "Exits", printed: "sample (crash or timeout) failed 4 of 4 runs (100 %)", saved: "exit status 3"},
		{tests: "Mistyped", printed: "no test has run"},
		{tests: "Tagged", printed: "set LONG=1"},
		{tests: "Tagged", long: true, printed: "sample TestTagged failed 4 of 4 runs", saved: "the long test has run"},
	} {
		t.Run(c.tests, func(t *testing.T) {
			t.Setenv("FLAKES_MARKER", filepath.Join(t.TempDir(), "marker"))
			o := options{packages: []string{"./testdata/sample"}, runs: 4, load: 1, tests: c.tests, output: t.TempDir()}
			o.long = c.long
			var out strings.Builder
			err := run(t.Context(), o, &out)
			if printed := fmt.Sprint(&out, err); (err == nil) != c.passes || !strings.Contains(printed, c.printed) {
				t.Fatalf("want %q, got:\n%s", c.printed, printed)
			}
			if c.saved == "" {
				return
			}
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			saved, err := os.ReadFile(strings.TrimSpace(lines[len(lines)-1]))
			if !strings.Contains(string(saved), c.saved) {
				t.Errorf("the saved output lacks %q: %s %v", c.saved, saved, err)
			}
		})
	}
}
