package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/org/envoy-control-plane/internal/launch/checkout"
)

// LatestRelease returns the commit of the latest release, which is the last line of releases.txt.
// It is the only release whose programs the tests run.
func LatestRelease() (string, error) {
	root, ok := checkout.Root()
	if !ok {
		return "", errors.New("the list of releases exists in a checkout only")
	}
	path := filepath.Join(root, "internal", "test", "released", "releases.txt")
	list, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	commits := strings.Fields(string(list))
	if len(commits) == 0 {
		return "", fmt.Errorf("%s lists no release", path)
	}
	return commits[len(commits)-1], nil
}

// ReleasedBinaries returns a directory with the programs of the [LatestRelease].
func ReleasedBinaries(ctx context.Context) (string, error) {
	commit, err := LatestRelease()
	if err != nil {
		return "", err
	}
	return Released(ctx, commit)
}

// Released returns a directory with the binaries of an earlier commit, such as envoy-control-plane
// and ecpctl. It builds them once from the Git history and keeps them in the user's cache
// directory.
func Released(ctx context.Context, commit string) (string, error) {
	root, ok := checkout.Root()
	if !ok {
		return "", errors.New("earlier versions are built in a checkout only")
	}
	full, err := output(ctx, "git", "-C", root, "rev-parse", "--verify", "--quiet", commit+"^{commit}")
	if err != nil {
		return "", fmt.Errorf("build commit %s: the git history does not have it: %w", commit, err)
	}
	all := filepath.Join(root, ".tools", "released")
	if cache, err := os.UserCacheDir(); err == nil {
		all = filepath.Join(cache, "envoy-control-plane", "released")
	}
	home := filepath.Join(all, full)
	if _, err := os.Stat(home); err == nil {
		return home, nil
	}
	if err := os.MkdirAll(all, 0o755); err != nil {
		return "", err
	}
	// One process builds, the others wait, also those of other checkouts that share
	// the tools.
	lock, err := lockPath(all)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if _, err := os.Stat(home); err == nil {
		return home, nil
	}
	if err := buildReleased(ctx, root, full, home); err != nil {
		return "", fmt.Errorf("build commit %s: %w", commit, err)
	}
	return home, nil
}

// buildReleased creates home only when all commands are there.
func buildReleased(ctx context.Context, root, commit, home string) error {
	source, err := os.MkdirTemp(filepath.Dir(home), ".build-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(source)
	const module = "github.com/org/envoy-control-plane"
	archive, bin := filepath.Join(source, "source.tar"), filepath.Join(source, "bin")
	// The linker ignores a name that the commit does not have.
	var names string
	for _, pkg := range []string{"main", module + "/cmd/build", module + "/internal/build"} {
		names += fmt.Sprintf(" -X %[1]s.version=%[2]s -X %[1]s.commit=%[3]s", pkg, commit[:7], commit)
	}
	var commands []string
	for _, program := range shippedPrograms(ctx, root, commit) {
		commands = append(commands, "./cmd/"+program)
	}
	for _, c := range [][]string{
		{"git", "-C", root, "archive", "--output", archive, commit},
		{"tar", "-xf", archive, "-C", source},
		append([]string{
			"env", "CGO_ENABLED=0", "go", "build", "-C", source, "-buildvcs=false", "-trimpath", "-tags", "grpcnotrace",
			"-gcflags=all=-dwarf=false", "-ldflags", "-s -w" + names, "-o", bin + "/",
		}, commands...),
	} {
		if _, err := output(ctx, c[0], c[1:]...); err != nil {
			return err
		}
	}
	return os.Rename(bin, home)
}

// shippedPrograms returns the names of the programs that a commit has for this system.
func shippedPrograms(ctx context.Context, root, commit string) []string {
	programs := []string{"envoy-control-plane", "ecpctl"}
	_, err := output(ctx, "git", "-C", root, "cat-file", "-e", commit+":cmd/ecp-agent")
	if err == nil && runtime.GOOS == "linux" {
		programs = append(programs, "ecp-agent")
	}
	return programs
}

// output runs a program and returns what it prints, without the last line break.
func output(ctx context.Context, name string, args ...string) (string, error) {
	var said strings.Builder
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args, " "), err, strings.TrimSpace(said.String()))
	}
	return strings.TrimSpace(string(out)), nil
}
