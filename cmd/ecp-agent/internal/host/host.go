//go:build linux

// Package host makes the changes outside the data directory that a system-wide installation needs:
// Envoy's user, a kernel setting and the systemd unit. Every change is idempotent.
package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// EnvoyUser is the account that runs Envoy.
const EnvoyUser = "ecp-envoy"

const (
	sysctlFile = "/etc/sysctl.d/60-ecp-agent.conf"
	sysctlPath = "/proc/sys/net/ipv4/tcp_migrate_req"
	// The dash makes kernels before 5.14 ignore the setting.
	sysctlText = `# Written by "ecp-agent join". When an Envoy is replaced, the connections in its accept queue move
# to the new Envoy instead of being reset.
-net.ipv4.tcp_migrate_req = 1
`
)

// Host is the local machine.
type Host struct {
	// Root is prepended to every path. Only tests set it.
	Root string
	// Report is told about every change, and about optional changes that failed.
	Report func(format string, args ...any)
}

// User returns the credentials of EnvoyUser.
func User() (*syscall.Credential, error) {
	u, err := user.Lookup(EnvoyUser)
	if err != nil {
		return nil, fmt.Errorf(`%w; "ecp-agent join" creates it`, err)
	}
	groups, _ := u.GroupIds() // Supplementary groups are optional.
	var ids []uint32
	for _, text := range append([]string{u.Uid, u.Gid}, groups...) {
		id, err := strconv.ParseUint(text, 10, 32)
		if err != nil || id == 0 {
			return nil, fmt.Errorf("the user %s must not have root's user or group ID", EnvoyUser)
		}
		ids = append(ids, uint32(id))
	}
	return &syscall.Credential{Uid: ids[0], Gid: ids[1], Groups: ids[2:]}, nil
}

// CreateUser creates EnvoyUser if it does not exist.
func (h Host) CreateUser(ctx context.Context) error {
	if _, err := user.Lookup(EnvoyUser); err == nil {
		return nil
	}
	err := command(ctx, "useradd", "--system", "--user-group", "--no-create-home", "--home-dir", "/nonexistent",
		"--shell", "/usr/sbin/nologin", EnvoyUser)
	if err != nil {
		return fmt.Errorf("create the system user %s: %w. Create the user and its group yourself, and try again", EnvoyUser, err)
	}
	h.Report("Created the user %s, which runs Envoy.", EnvoyUser)
	return nil
}

// EnableMigration sets net.ipv4.tcp_migrate_req, now and for later boots. Only "ecp-agent restart"
// needs it, so a failure is reported but is not an error.
func (h Host) EnableMigration() {
	err := h.write(sysctlFile, []byte(sysctlText), 0o644)
	current, readErr := os.ReadFile(h.Root + sysctlPath)
	switch {
	case readErr != nil:
		err = errors.New("it requires Linux 5.14")
	case strings.TrimSpace(string(current)) != "1":
		setErr := os.WriteFile(h.Root+sysctlPath, []byte("1\n"), 0o600)
		if err = errors.Join(err, setErr); setErr == nil {
			h.Report("Set net.ipv4.tcp_migrate_req=1.")
		}
	}
	if err != nil {
		h.Report(`Could not set net.ipv4.tcp_migrate_req=1: %v. Without it, "ecp-agent restart" needs --allow-downtime.`, err)
	}
}

// RemoveFiles deletes the files that EnableMigration and InstallUnit wrote.
func (h Host) RemoveFiles() error {
	err := errors.Join(h.remove(sysctlFile), h.remove(dropInFile))
	_ = os.Remove(h.Root + filepath.Dir(dropInFile)) // It may have the operator's drop-ins.
	if h.wroteUnit() {
		err = errors.Join(err, h.remove(localUnit))
	}
	return err
}

// write replaces a file, unless it has this content already.
func (h Host) write(path string, content []byte, mode fs.FileMode) error {
	if current, err := os.ReadFile(h.Root + path); err == nil && string(current) == string(content) {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(h.Root+path), 0o755); err != nil { //nolint:gosec // a system directory
		return err
	}
	if err := atomicfile.Write(h.Root+path, content, mode); err != nil {
		return err
	}
	h.Report("Wrote %s.", path)
	return nil
}

func (h Host) remove(path string) error {
	err := os.Remove(h.Root + path)
	if err == nil {
		h.Report("Deleted %s.", path)
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (h Host) exists(path string) bool {
	_, err := os.Stat(h.Root + path)
	return err == nil
}

func command(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput() //nolint:gosec // callers pass constants
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
