package local

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/internal/launch/checkout"
)

// Binaries returns the directory with the checkout's binaries. It runs `make build` first, unless
// ECP_BUILT is set: the Makefile's test targets have already built them.
func Binaries(ctx context.Context) (string, error) {
	root, ok := checkout.Root()
	if !ok {
		return "", errors.New("the commands are built in a checkout only")
	}
	bin := filepath.Join(root, "bin")
	if os.Getenv("ECP_BUILT") != "" {
		return bin, nil
	}
	// Go tests packages in parallel: one builds, the others wait. The lock is not on
	// go.mod, because the go command locks that itself.
	lock, err := lockPath(filepath.Join(root, "Makefile"))
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return bin, makeTargets(ctx, root, nil, "build")
}

// lockPath locks a file or folder that exists. It waits for other processes and goroutines that have locked it; Close unlocks it.
func lockPath(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return f, nil
}

// Make runs make targets that build missing tools, and returns the tools' paths. Each target must
// print at least one path.
func Make(ctx context.Context, targets ...string) ([]string, error) {
	root, ok := checkout.Root()
	if !ok {
		return nil, errors.New("tools are built in a checkout only")
	}
	var out strings.Builder
	if err := makeTargets(ctx, root, &out, targets...); err != nil {
		return nil, err
	}
	paths := strings.Fields(out.String())
	if len(paths) < len(targets) {
		return nil, fmt.Errorf("make %s printed %q", strings.Join(targets, " "), &out)
	}
	return paths, nil
}

func makeTargets(ctx context.Context, root string, out *strings.Builder, targets ...string) error {
	cmd := exec.CommandContext(ctx, "make", slices.Concat([]string{"--no-print-directory", "-s", "-C", root}, targets)...)
	cmd.Stderr = os.Stderr
	if out != nil {
		cmd.Stdout = out
	}
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("make %s: %w", strings.Join(targets, " "), err)
	}
	return nil
}
