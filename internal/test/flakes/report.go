package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// failedTest matches top-level tests only, because the lines of subtests are indented.
var failedTest = regexp.MustCompile(`(?m)^--- FAIL: (\S+)`)

// wholeProcess replaces the test's name if a run fails without naming one.
const wholeProcess = "(crash or timeout)"

type testID struct{ suite, name string }

// report counts runs and failures, and saves the output of failed runs in dir.
type report struct {
	dir string

	mu       sync.Mutex
	out      io.Writer
	runs     map[string]int      // by suite
	failures map[testID][]string // the files with the output
}

func newReport(dir string, out io.Writer) *report {
	return &report{dir: dir, out: out, runs: map[string]int{}, failures: map[testID][]string{}}
}

func (r *report) progress(round, rounds int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "starting run %d of %d\n", round, rounds)
}

// add records a finished run, which has passed if failure is nil.
func (r *report) add(suite string, output []byte, failure error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if failure == nil && bytes.Contains(output, []byte("testing: warning: no tests to run")) {
		return nil
	}
	r.runs[suite]++
	if failure == nil {
		return nil
	}
	var names []string
	for _, match := range failedTest.FindAllSubmatch(output, -1) {
		names = append(names, string(match[1]))
	}
	if len(names) == 0 {
		names = []string{wholeProcess}
	}
	file := filepath.Join(r.dir, fmt.Sprintf("%s-%d.log", strings.ReplaceAll(suite, "/", "-"), r.runs[suite]))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		id := testID{suite, name}
		r.failures[id] = append(r.failures[id], file)
		fmt.Fprintf(r.out, "FAIL %s %s: %s\n", suite, name, file)
	}
	if err := os.MkdirAll(r.dir, 0o750); err != nil {
		return err
	}
	return os.WriteFile(file, fmt.Appendln(output, failure), 0o600)
}

// summarize lists the failing tests, the most frequent first, and returns an error if there are any.
func (r *report) summarize() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.runs) == 0 {
		return errors.New("no test has run; check PACKAGES and TESTS, and set LONG=1 for long tests")
	}
	if len(r.failures) == 0 {
		fmt.Fprintf(r.out, "no failures (packages: %d, runs of each: %d)\n",
			len(r.runs), slices.Min(slices.Collect(maps.Values(r.runs))))
		return nil
	}
	for _, id := range slices.SortedFunc(maps.Keys(r.failures), func(a, b testID) int {
		return cmp.Or(len(r.failures[b])-len(r.failures[a]), cmp.Compare(a.suite, b.suite), cmp.Compare(a.name, b.name))
	}) {
		files, runs := r.failures[id], r.runs[id.suite]
		fmt.Fprintf(r.out, "\n%s %s failed %d of %d runs (%.3g %%):\n  %s\n",
			id.suite, id.name, len(files), runs, 100*float64(len(files))/float64(runs), strings.Join(files, "\n  "))
	}
	return errors.New("some tests failed")
}
