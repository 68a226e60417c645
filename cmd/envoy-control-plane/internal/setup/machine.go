package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/localnode"
	"github.com/org/envoy-control-plane/internal/atomicfile"
)

// The files that all nodes of a cluster share. The names are those of a manual installation.
const (
	nodeCAFile     = "nodes.crt"
	nodeKeyFile    = "nodes.key"
	proxyCAFile    = "proxies.crt"
	proxyKeyFile   = "proxies.key"
	jwtSecretFile  = "jwt-secret"
	gossipKeyFile  = "gossip-key"
	secretsKeyFile = "secrets-key"
)

var keyFiles = []string{nodeCAFile, nodeKeyFile, proxyCAFile, proxyKeyFile, jwtSecretFile, gossipKeyFile, secretsKeyFile}

// machine is the installation of a node that init or join sets up, and invite reads.
//
// Writing config.yaml commits a setup. If a command fails before that, close removes the files that
// it created. If it fails later, repeating the command completes the setup.
type machine struct {
	// From the command line.
	dir       string // configuration and keys
	noStart   bool
	withProxy bool
	flags     *pflag.FlagSet // the settings of serve that the command accepts
	out       io.Writer

	// root is the root of the file system, systemctl runs that program, and lookPath finds others.
	// Tests replace them.
	root      string
	systemctl func(ctx context.Context, args ...string) (string, error)
	lookPath  func(name string) (string, error)

	// For init --proxy.
	runNode NodeRunner
	proxy   *localProxy

	restoring bool // config.yaml may be a copy from another machine

	system  bool // there is no --dir
	file    *machineConfig
	env     map[string]string // from node.env
	lock    *os.File
	changes []string // not printed yet
	created []string // not committed yet
	restart bool     // the node must restart to see a change
	stopped bool     // the command has stopped the service
}

// newMachine defines --dir and, if the command takes some of serve's settings, those and --no-start.
func newMachine(cmd *cobra.Command, names ...string) *machine {
	m := &machine{root: "/", systemctl: systemctl, lookPath: exec.LookPath, flags: pflag.NewFlagSet("", pflag.ContinueOnError)}
	cmd.Flags().StringVar(&m.dir, "dir", "", "directory for the node's configuration, keys and data; needs neither "+
		"root nor systemd (default: /etc/envoy-control-plane and /var/lib/envoy-control-plane)")
	if len(names) == 0 {
		return m
	}
	cmd.Flags().BoolVar(&m.noStart, "no-start", false, "do not start the node, for service managers other than systemd")
	all := pflag.NewFlagSet("", pflag.ContinueOnError)
	(&config.Config{}).Register(all)
	for _, name := range append(names, "node-id", "advertise", "bind", "region", "zone", "prefer-leader",
		"http-port", "metrics-port", "xds-port", "raft-port", "gossip-port") {
		f := all.Lookup(name)
		f.Usage = f.Usage[:strings.LastIndex(f.Usage, " [")] // the environment has no effect here
		m.flags.AddFlag(f)
	}
	m.flags.Lookup("advertise").Usage = "DNS name or IP address at which other machines reach this node"
	cmd.Flags().AddFlagSet(m.flags)
	return m
}

// prepare checks the machine and the flags, and updates the configuration in memory. The caller must
// call close, even after an error.
func (m *machine) prepare(ctx context.Context) error {
	if err := m.locate(); err != nil {
		return err
	}
	var err error
	if m.file, err = readMachineConfig(m.path(configFileName)); err != nil {
		return err
	}
	if m.restoring {
		m.relocate()
	}
	if err := m.configure(); err != nil {
		return err
	}
	if err := m.checkService(ctx); err != nil {
		return err
	}
	if m.withProxy {
		if err := m.checkProxy(ctx); err != nil {
			return err
		}
	}
	return m.acquire()
}

// locate determines the directory.
func (m *machine) locate() (err error) {
	if m.system = m.dir == ""; m.system {
		if m.root == "/" && os.Geteuid() != 0 {
			return errors.New("this command needs root: run it with sudo, or use --dir")
		}
		m.dir = filepath.Join(m.root, "etc", serviceName)
		m.env = localnode.ReadEnvironment(m.path("node.env"))
	} else if m.dir, err = filepath.Abs(m.dir); err != nil {
		return fmt.Errorf("--dir: %w", err)
	}
	return nil
}

// acquire creates the directory, and keeps other commands out of it until close.
func (m *machine) acquire() (err error) {
	if !exists(m.dir) {
		// Every user needs to read nodes.crt, whatever the umask is.
		if err := errors.Join(os.MkdirAll(m.dir, 0o755), os.Chmod(m.dir, 0o755)); err != nil { //nolint:gosec // see above
			return err
		}
	}
	if m.lock, err = os.Open(m.dir); err != nil {
		return err
	}
	if err := syscall.Flock(int(m.lock.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		return fmt.Errorf("another init, join or key rotation is working in %s", m.dir)
	}
	return nil
}

// close undoes an uncommitted setup.
func (m *machine) close(ctx context.Context) {
	for _, path := range m.created {
		if err := os.RemoveAll(path); err != nil {
			m.sayf("Warning: %v", err)
		}
	}
	if m.stopped {
		if _, err := m.systemctl(context.WithoutCancel(ctx), "start", serviceName); err != nil {
			m.sayf("Warning: %v", err)
		}
	}
	if m.lock != nil {
		_ = syscall.Flock(int(m.lock.Fd()), syscall.LOCK_UN) // a starting child process may share the file
		m.lock.Close()
	}
}

// commit writes the configuration, and prints the changes so far.
func (m *machine) commit() error {
	content, err := m.file.encode()
	if err != nil {
		return err
	}
	if err := m.installDropIn(); err != nil {
		return err
	}
	if err := m.write(m.path(configFileName), content, 0o600); err != nil {
		return err
	}
	for _, change := range m.changes {
		m.sayf("%s", change)
	}
	if len(m.changes) == 0 {
		m.sayf("This machine is already set up; no files were changed.")
	}
	m.changes, m.created = nil, nil
	return nil
}

// write creates or replaces a file, unless it already has the content.
func (m *machine) write(path string, content []byte, mode fs.FileMode) error {
	old, err := os.ReadFile(path)
	if err == nil && bytes.Equal(old, content) {
		return nil
	}
	if err := atomicfile.Write(path, content, mode); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	if errors.Is(err, fs.ErrNotExist) {
		m.noteCreated(path)
	} else {
		m.changes, m.restart = append(m.changes, "Updated "+path), true
	}
	return nil
}

func (m *machine) noteCreated(path string) {
	m.changes, m.created, m.restart = append(m.changes, "Created "+path), append(m.created, path), true
}

// keyMode returns the permissions of one of the keyFiles.
func keyMode(name string) fs.FileMode {
	if filepath.Ext(name) == ".crt" {
		return 0o644
	}
	return 0o600
}

// protectKeys corrects the permissions of the keyFiles, which copying often loses. It leaves read
// access for the group, which may be intentional.
func (m *machine) protectKeys() error {
	for _, name := range keyFiles {
		info, err := os.Stat(m.path(name))
		if err == nil && info.Mode()&0o027 != keyMode(name)&0o027 {
			if err = os.Chmod(m.path(name), keyMode(name)); err == nil {
				m.sayf("Changed the mode of %s to %04o", m.path(name), keyMode(name))
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// presentKeys returns the keyFiles that exist, and those that do not.
func (m *machine) presentKeys() (present, missing []string) {
	for _, name := range keyFiles {
		if exists(m.path(name)) {
			present = append(present, name)
		} else {
			missing = append(missing, name)
		}
	}
	return present, missing
}

// dataDir returns where the node's data is, or will be.
func (m *machine) dataDir() string {
	public := filepath.Join(m.root, "var/lib", serviceName)
	dir := m.setting("data-dir")
	switch {
	case dir == "" && !m.system:
		return m.path("data")
	case dir != "" && dir != public:
		return dir
	}
	// At the service's first start, systemd moves the directory and leaves a link, which dangles
	// once the data is deleted.
	private := filepath.Join(m.root, "var/lib/private", serviceName)
	if _, err := os.Readlink(public); err == nil && !exists(public) || exists(private) {
		return private
	}
	return public
}

func (m *machine) path(name string) string { return filepath.Join(m.dir, name) }

func (m *machine) sayf(format string, args ...any) { fmt.Fprintf(m.out, format+"\n", args...) }

// command returns the command line for another command on this machine.
func (m *machine) command(args string) string {
	if m.system {
		return "sudo envoy-control-plane " + args
	}
	return "envoy-control-plane " + args + " --dir " + wire.ShellWord(m.dir)
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// settingByFlag returns the setting with a flag name, or the zero value.
func settingByFlag(name string) config.Setting {
	if i := slices.IndexFunc(config.Settings, func(s config.Setting) bool { return s.Flag == name }); i >= 0 {
		return config.Settings[i]
	}
	return config.Setting{}
}
