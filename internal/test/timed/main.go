// Command timed runs go test and appends the duration of each test to a file, from which .ci/run lists
// the slowest. It prints what go test prints without -v, and fails if go test fails. At the end, it
// repeats the last messages of each failed test, which are hard to find among the logs of servers.
//
//	go run internal/test/timed/main.go FILE GO [ARGUMENT...]
//
// It is one file that imports only the standard library, so that it also runs in other modules.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 3 {
		fmt.Fprintln(os.Stderr, "usage: timed FILE GO [ARGUMENT...]")
		os.Exit(2)
	}
	if err := run(os.Args[1], os.Args[2], os.Args[3:]); err != nil {
		fmt.Fprintln(os.Stderr, "go test:", err)
		os.Exit(1)
	}
}

func run(file, goCommand string, args []string) error {
	durations, err := os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer durations.Close()
	cmd := exec.Command(goCommand, append([]string{"test", "-json"}, args...)...) //nolint:gosec // the caller names it
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	err = report(events, os.Stdout, durations)
	return errors.Join(err, cmd.Wait())
}

// event is a line of go test -json. Test is empty if the event concerns the whole package.
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64
}

// report prints each package's result when it ends, and writes a line "SECONDS PACKAGE TEST" to
// durations for each top-level test.
func report(events io.Reader, out, durations io.Writer) error {
	suites := map[string]*suite{}
	var failures strings.Builder
	lines := bufio.NewReader(events)
	for {
		line, err := lines.ReadBytes('\n')
		var e event
		switch {
		case json.Unmarshal(line, &e) != nil:
			fmt.Fprintf(out, "%s", line)
		case e.Package == "": // the compiler's output
			fmt.Fprint(out, e.Output)
		default:
			if suites[e.Package] == nil {
				suites[e.Package] = &suite{running: map[string]*test{}}
			}
			suites[e.Package].handle(e, out, durations)
			if e.Action == "fail" && e.Test != "" {
				suites[e.Package].summarize(e, &failures)
			}
		}
		if errors.Is(err, io.EOF) {
			fmt.Fprint(out, failures.String())
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// suite is the run of one package's tests.
type suite struct {
	running map[string]*test
	// output is printed if the package fails. The logs of tests that pass are removed from it.
	output []event
}

// test is a running test or subtest.
type test struct {
	// subtests is the total duration of its finished subtests, in seconds.
	subtests float64
	// printed is set if the process wrote more than test logs while the test ran. A report of the race
	// detector, for example, can appear under a test that has nothing to do with it.
	printed bool
}

// progress matches the lines that only -v prints.
var progress = regexp.MustCompile(`^\s*(=== [A-Z]+|--- (PASS|SKIP):) `)

func (s *suite) handle(e event, out, durations io.Writer) {
	switch e.Action {
	case "run":
		s.running[e.Test] = &test{}
	case "output":
		if progress.MatchString(e.Output) {
			return
		}
		s.output = append(s.output, e)
		if t := s.running[e.Test]; t != nil && !strings.HasPrefix(e.Output, "    ") {
			t.printed = true
		}
	case "pass", "skip", "fail":
		if e.Test == "" {
			s.print(e.Action == "fail", out)
		} else {
			s.finishTest(e, durations)
		}
	}
}

// print writes all output of a failed package, and only the summary line of another.
func (s *suite) print(failed bool, out io.Writer) {
	if !failed && len(s.output) > 0 {
		s.output = s.output[len(s.output)-1:]
	}
	for _, e := range s.output {
		fmt.Fprint(out, e.Output)
	}
	s.output = nil
}

// message matches the first line of a test's message, also if it is relayed from a child process.
var message = regexp.MustCompile(`^\s+\w+\.go:\d+: `)

// maxMessages leaves room for the cause of a failure before the logs that the test's cleanup prints.
const maxMessages = 8

// summarize writes the name of a failed test and the beginnings of its last messages.
func (s *suite) summarize(failure event, out io.Writer) {
	var messages []string
	for _, e := range s.output {
		if e.Test == failure.Test && message.MatchString(e.Output) {
			messages = append(messages, strings.TrimSpace(e.Output))
		}
	}
	fmt.Fprintf(out, "\n%s failed in %s\n", failure.Test, failure.Package)
	for _, text := range messages[max(0, len(messages)-maxMessages):] {
		fmt.Fprintf(out, "    %.300s\n", text)
	}
}

func (s *suite) finishTest(e event, durations io.Writer) {
	t := s.running[e.Test]
	if t == nil {
		return
	}
	delete(s.running, e.Test)
	if e.Action != "fail" && !t.printed {
		s.output = slices.DeleteFunc(s.output, func(line event) bool { return line.Test == e.Test })
	}
	// The elapsed time of a test includes its sequential subtests, but not its parallel ones.
	seconds := max(e.Elapsed, t.subtests)
	if parent := s.parent(e.Test); parent != nil {
		parent.subtests += seconds
		return
	}
	fmt.Fprintf(durations, "%.0f %s %s\n", seconds, e.Package, e.Test)
}

// parent returns the test that started a subtest, whose own name can contain slashes. It returns nil
// for a top-level test.
func (s *suite) parent(name string) *test {
	for strings.Contains(name, "/") {
		name = name[:strings.LastIndex(name, "/")]
		if t := s.running[name]; t != nil {
			return t
		}
	}
	return nil
}
