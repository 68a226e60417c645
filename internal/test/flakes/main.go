// Command flakes finds tests that fail by chance. It compiles the tests of the given packages once,
// repeats them beside a CPU load, and lists each failing test with its rate and saved output.
// Run it with "make flakes".
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

type options struct {
	packages   []string
	runs, load int
	tests      string
	output     string
	long       bool
}

// tier holds the settings that differ between the quick and the long tests.
type tier struct {
	buildFlags, testFlags []string
	// parallelPackages is the number of test binaries that run together.
	parallelPackages int
}

// tier returns the settings of "make test" or "make test-long". Long suites run one at a time,
// because some of them need the whole machine.
func (o options) tier() tier {
	if o.long {
		return tier{
			buildFlags:       []string{"-tags=full,grpcnotrace"},
			testFlags:        []string{"-test.parallel=4", "-test.timeout=60m"},
			parallelPackages: 1,
		}
	}
	return tier{testFlags: []string{"-test.parallel=8", "-test.timeout=20m"}, parallelPackages: 3}
}

// suite is the compiled tests of one package.
type suite struct{ name, dir, binary string }

func main() {
	var o options
	flag.IntVar(&o.runs, "runs", 10, "number of times to run each package")
	flag.IntVar(&o.load, "load", runtime.NumCPU(), "number of busy threads beside the tests")
	flag.StringVar(&o.tests, "tests", "", "run only the tests that match this regular expression")
	flag.StringVar(&o.output, "output", "dist/flakes", "directory for the output of failed runs")
	flag.BoolVar(&o.long, "long", false, "include the long tests, which have the build tag full")
	flag.Parse()
	o.packages = flag.Args()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o, os.Stdout)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "flakes:", err)
		os.Exit(1)
	}
}

// run reports the finished runs even if ctx ends first.
func run(ctx context.Context, o options, out io.Writer) error {
	if o.runs < 1 {
		return errors.New("the number of runs must be at least 1")
	}
	binaries, err := os.MkdirTemp("", "flakes")
	if err != nil {
		return err
	}
	defer os.RemoveAll(binaries)
	suites, err := compile(ctx, o.tier(), o.packages, binaries)
	if err != nil {
		return err
	}

	results := newReport(filepath.Join(o.output, time.Now().Format("20060102-150405")), out)
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(o.tier().parallelPackages)
	for range o.load {
		go func() {
			for running.Err() == nil { // keeps a CPU busy
			}
		}()
	}
	for round := 1; round <= o.runs && running.Err() == nil; round++ {
		results.progress(round, o.runs)
		for _, s := range suites {
			group.Go(func() error {
				output, failure := s.run(running, o.tier(), o.tests)
				if running.Err() != nil {
					return context.Cause(running)
				}
				return results.add(s.name, output, failure)
			})
		}
	}
	err = group.Wait()
	return errors.Join(err, results.summarize())
}

// compile builds a binary in dir for each of the packages that has tests.
func compile(ctx context.Context, t tier, packages []string, dir string) ([]suite, error) {
	const format = "{{if or .TestGoFiles .XTestGoFiles}}{{.Module.Path}}\t{{.ImportPath}}\t{{.Dir}}{{end}}"
	list, err := t.goCommand(ctx, "list", append([]string{"-f", format}, packages...)...)
	if err != nil {
		return nil, fmt.Errorf("list the packages: %w", err)
	}
	var suites []suite
	for line := range strings.Lines(string(list)) {
		fields := strings.SplitN(strings.TrimSpace(line), "\t", 3)
		module, path := fields[0], fields[1]
		s := suite{
			name: strings.TrimPrefix(path, module+"/"), dir: fields[2],
			binary: filepath.Join(dir, strconv.Itoa(len(suites)), filepath.Base(path)+".test"),
		}
		if _, err := t.goCommand(ctx, "test", "-c", "-vet=off", "-ldflags=-s -w", "-o", s.binary, path); err != nil {
			return nil, fmt.Errorf("compile the tests of %s: %w", s.name, err)
		}
		suites = append(suites, s)
	}
	return suites, nil
}

func (t tier) goCommand(ctx context.Context, verb string, args ...string) ([]byte, error) {
	args = slices.Concat([]string{verb}, t.buildFlags, args)
	cmd := exec.CommandContext(ctx, "go", args...) //nolint:gosec // the developer names the packages
	cmd.Stderr = os.Stderr
	return cmd.Output()
}

// run starts a new process, so that a panic or a timeout ends only one run.
func (s suite) run(ctx context.Context, t tier, tests string) ([]byte, error) {
	args := append([]string{"-test.paniconexit0", "-test.run=" + tests}, t.testFlags...)
	cmd := exec.CommandContext(ctx, s.binary, args...) //nolint:gosec // compile has built the binary
	cmd.Dir = s.dir
	cmd.WaitDelay = time.Minute // a process that a test has leaked can keep the output open
	return cmd.CombinedOutput()
}
