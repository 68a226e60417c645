// Command repeat runs a test binary of the full tier, without the tests that have passed in the quick
// tier and would only do the same again. The Makefile passes it to go test -exec if AFTER_TEST is set.
//
//	repeat -module PATH -root DIRECTORY -results FILE[,FILE...] BINARY [ARGUMENT...]
//
// The working directory is that of the package. The results are the output of go test -json.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

type options struct {
	module, root string
	results      []string
}

func main() {
	var o options
	flag.StringVar(&o.module, "module", "", "path of the module")
	flag.StringVar(&o.root, "root", "", "directory of the module")
	results := flag.String("results", "", "comma-separated files with the results of the quick tier")
	flag.Parse()
	o.results = strings.Split(*results, ",")
	if err := run(o, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "repeat:", err)
		os.Exit(1)
	}
}

// run replaces this process with the test binary, so that signals from go test reach the tests.
func run(o options, command []string) error {
	if len(command) == 0 {
		return errors.New("the test binary is missing")
	}
	dir, err := os.Getwd()
	if err != nil {
		return err
	}
	redundant, err := redundantTests(o, dir)
	if err != nil {
		return err
	}
	return syscall.Exec(command[0], withSkipped(command, redundant), os.Environ()) //nolint:gosec // go test names the binary
}

// redundantTests returns the tests of the package in dir that have passed and do not depend on their tier.
func redundantTests(o options, dir string) ([]string, error) {
	pkg, err := importPath(o, dir)
	if err != nil {
		return nil, err
	}
	passed, err := passedTests(o.results, pkg)
	if err != nil {
		return nil, fmt.Errorf("read the results of the quick tier: %w", err)
	}
	tiered, err := findTiered(dir)
	if err != nil {
		return nil, fmt.Errorf("read the source of %s: %w", pkg, err)
	}
	return slices.DeleteFunc(passed, tiered.has), nil
}

func importPath(o options, dir string) (string, error) {
	root, err := filepath.EvalSymlinks(o.root)
	if err != nil {
		return "", err
	}
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	relative, err := filepath.Rel(root, dir)
	if err != nil {
		return "", err
	}
	return path.Join(o.module, filepath.ToSlash(relative)), nil
}

// withSkipped adds tests to the -test.skip flag of a command. A second flag would replace the first.
func withSkipped(command, tests []string) []string {
	if len(tests) == 0 {
		return command
	}
	const skipFlag = "-test.skip="
	skip := skipFlag + "^(" + strings.Join(tests, "|") + ")$"
	var rest []string
	for _, arg := range command[1:] {
		pattern, isSkip := strings.CutPrefix(arg, skipFlag)
		if !isSkip {
			rest = append(rest, arg)
		} else if pattern != "" {
			skip += "|" + pattern
		}
	}
	return slices.Concat([]string{command[0], skip}, rest)
}
