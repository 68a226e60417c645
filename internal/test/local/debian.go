package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// FindDebian returns the path of a program. If it is missing, it installs the
// Debian package, which needs root and prints to standard error. It does not
// start the services of the package. A package named lib* is a module of the
// program, and is installed even if the program exists.
func FindDebian(ctx context.Context, program, pkg string) (string, error) {
	if path, ok := lookProgram(program); ok && !moduleMissing(ctx, pkg) {
		return path, nil
	}
	// apt-get itself does not wait for another one that updates its lists.
	lock, err := lockPath(os.TempDir())
	if err != nil {
		return "", err
	}
	defer lock.Close()
	if path, ok := lookProgram(program); ok && !moduleMissing(ctx, pkg) {
		return path, nil
	}
	for _, args := range [][]string{{"update"}, {"install", "--yes", "--no-install-recommends", pkg}} {
		cmd := exec.CommandContext(ctx, "apt-get", append([]string{"-o", "DPkg::Lock::Timeout=120"}, args...)...)
		// Services are not started in single-user mode.
		cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive", "RUNLEVEL=1")
		cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
		if err := cmd.Run(); err != nil {
			return "", fmt.Errorf("%s is missing and cannot be installed (apt-get %s: %w): install the package %s",
				program, args[0], err, pkg)
		}
	}
	if path, ok := lookProgram(program); ok {
		return path, nil
	}
	return "", fmt.Errorf("the package %s has no program %s", pkg, program)
}

// moduleMissing reports whether pkg is a module that dpkg has not installed. Without dpkg, the program
// is assumed to include it.
func moduleMissing(ctx context.Context, pkg string) bool {
	if !strings.HasPrefix(pkg, "lib") {
		return false
	}
	status, err := exec.CommandContext(ctx, "dpkg-query", "--show", "--showformat=${db:Status-Status}", pkg).Output()
	return !errors.Is(err, exec.ErrNotFound) && string(status) != "installed"
}

// lookProgram also looks where Debian puts servers: in folders that only root has
// on the PATH, and in the folder of Postgres.
func lookProgram(name string) (string, bool) {
	if path, err := exec.LookPath(name); err == nil {
		return path, true
	}
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/" + name) // the pattern is well formed
	for _, path := range append(found, filepath.Join("/usr/sbin", name)) {
		if info, err := os.Stat(path); err == nil && info.Mode()&0o111 != 0 {
			return path, true
		}
	}
	return "", false
}
