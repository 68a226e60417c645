// Command compat runs the black-box tests of an earlier release against the programs in bin. Those
// tests stand for the scripts of the release's users: today's tests cannot notice a break that was
// committed together with a matching change of a test. Run it with "make compat".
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
	"slices"
	"strings"
	"syscall"
)

// These paths are relative to the root of a checkout.
const (
	releasesFile   = "internal/test/released/releases.txt"
	exceptionsFile = "internal/test/released/interfaces/exceptions.txt"
	openAPIFile    = "api/openapi/openapi.yaml"
	suitesDir      = "internal/test"
)

// peerTest runs ingress-nginx instead of our programs, and needs a launcher of its own.
const peerTest = "TestIngressNginxRecording"

// runner tests one checkout.
type runner struct {
	// root is the absolute path of the checkout whose programs are tested.
	root string
	// release is the entry of releasesFile whose tests run. If it is empty, the latest is used.
	release string
	// tests is a regular expression that selects tests. If it is empty, all tests run.
	tests string
	out   io.Writer
}

func main() {
	r := runner{out: os.Stdout}
	flag.StringVar(&r.root, "root", "", "absolute path of the checkout")
	flag.StringVar(&r.release, "release", "", "the release whose tests run (default: the latest)")
	flag.StringVar(&r.tests, "tests", "", "run only the tests that match this regular expression")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := r.run(ctx, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "compat:", err)
		os.Exit(1)
	}
}

func (r *runner) run(ctx context.Context, suites []string) error {
	if len(suites) == 0 {
		return errors.New("name at least one suite in " + suitesDir)
	}
	releases, err := r.releaseAndLater()
	if err != nil {
		return err
	}
	release := releases[0]
	exceptions, err := os.ReadFile(filepath.Join(r.root, exceptionsFile))
	if err != nil {
		return err
	}
	excused, err := excusedTests(string(exceptions), releases...)
	if err != nil {
		return fmt.Errorf("%s: %w", exceptionsFile, err)
	}
	dir, err := os.MkdirTemp("", "ecp-compat-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	if err := r.checkOut(ctx, release, dir); err != nil {
		return fmt.Errorf("check out release %s, which needs the full git history: %w", release, err)
	}

	return r.runSuites(ctx, dir, release, suites, excused)
}

// runSuites runs one suite after the other, because some check availability and need idle CPUs.
func (r *runner) runSuites(ctx context.Context, dir, release string, suites []string, excused map[string][]string) error {
	for _, suite := range suites {
		if _, err := os.Stat(filepath.Join(dir, suitesDir, suite)); err != nil {
			return fmt.Errorf("release %s has no suite %q in %s", release, suite, suitesDir)
		}
	}
	var failed []string
	anyRan := false
	for _, suite := range suites {
		fmt.Fprintf(r.out, "== %s of release %s\n", suite, release)
		ran, err := r.runSuite(ctx, dir, suite, excused[suite])
		if err != nil {
			failed = append(failed, fmt.Sprintf("%s (%v)", suite, err))
		}
		anyRan = anyRan || ran
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("these suites failed: %s. Restore the released behaviour, or, for a permitted change, "+
			`add "compat: %s SUITE TEST" and the reason to %s`, strings.Join(failed, ", "), release, exceptionsFile)
	}
	if !anyRan {
		return fmt.Errorf("no test of release %s matches %q", release, r.tests)
	}
	return nil
}

// releaseAndLater returns the chosen release and all later ones, whose exceptions apply. Those of
// earlier releases do not, because the chosen release's tests already describe the new behaviour.
func (r *runner) releaseAndLater() ([]string, error) {
	list, err := os.ReadFile(filepath.Join(r.root, releasesFile))
	if err != nil {
		return nil, err
	}
	commits := strings.Fields(string(list))
	if len(commits) == 0 {
		return nil, errors.New(releasesFile + " lists no release")
	}
	if r.release == "" {
		return commits[len(commits)-1:], nil
	}
	first := slices.Index(commits, r.release)
	if first < 0 {
		return nil, fmt.Errorf("%s does not list the release %q", releasesFile, r.release)
	}
	return commits[first:], nil
}

// checkOut fills dir with the release's files, and with today's programs.
func (r *runner) checkOut(ctx context.Context, release, dir string) error {
	steps := [][]string{
		// HEAD stays at today's commit, because the tests of the guides clone and build HEAD.
		{"git", "clone", "--quiet", "--shared", "--no-checkout", r.root, "."},
		{"git", "read-tree", "-u", "--reset", release},
		// The tests validate responses against this document, and the release's would reject new fields.
		{"cp", filepath.Join(r.root, openAPIFile), openAPIFile},
		// Some tests run servers as other users.
		{"chmod", "a+rx", "."},
	}
	for _, shared := range []string{"bin", ".tools", "api/console/node_modules"} {
		steps = append(steps, []string{"ln", "-s", filepath.Join(r.root, shared), shared})
	}
	for _, step := range steps {
		if err := r.command(ctx, dir, step...).Run(); err != nil {
			return fmt.Errorf("%s: %w", strings.Join(step, " "), err)
		}
	}
	return nil
}

func (r *runner) runSuite(ctx context.Context, dir, suite string, excused []string) (ran bool, err error) {
	for _, test := range excused {
		fmt.Fprintln(r.out, "excused:", test)
	}
	cmd := r.command(ctx, dir, "go", "test", "-count=1", "-vet=off", "-tags=full,grpcnotrace", "-parallel=4", "-timeout=2h",
		"-run="+r.tests, "-skip="+skipPattern(append(excused, peerTest)), "./"+suitesDir+"/"+suite)
	// Without this variable, the tests would replace today's programs with the release's.
	cmd.Env = append(cmd.Environ(), "ECP_BUILT=1")
	var output strings.Builder
	cmd.Stdout = io.MultiWriter(r.out, &output)
	cmd.Stderr = cmd.Stdout
	err = cmd.Run()
	return !strings.Contains(output.String(), "[no tests to run]"), err
}

func (r *runner) command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...) //nolint:gosec // the developer names the suites
	cmd.Dir = dir
	cmd.Stdout, cmd.Stderr = r.out, r.out
	return cmd
}
