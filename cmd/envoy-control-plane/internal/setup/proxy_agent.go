package setup

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/envoy-control-plane/internal/config"
	"github.com/org/envoy-control-plane/cmd/internal/loopback"
	"github.com/org/envoy-control-plane/internal/agent/agentapi"
)

const agentProgram = "ecp-agent"

// localAgent is the agent of this machine. It is a separate package that may have another version,
// so init uses only its released commands, and never reads its files.
type localAgent struct {
	path string // of the program
	dir  string // its --dir; empty for the system-wide installation
	// configured is set if the agent has a config.yaml, which may name its Envoy and its proxy ID.
	configured bool
}

// agentStatus is the part of "ecp-agent status -o json" that init needs.
type agentStatus struct {
	Tenant      string          `json:"tenant"`
	Fleet       string          `json:"fleet"`
	ID          string          `json:"id"`
	AgentPID    int             `json:"agent_pid"`
	Nodes       []string        `json:"nodes"`
	CAKeyHashes [][]byte        `json:"ca_key_hashes"`
	Instances   []envoyInstance `json:"instances"`
	Facts       agentapi.Facts  `json:"facts"`
}

type envoyInstance struct {
	Role      string `json:"role"`
	Connected bool   `json:"connected"`
}

func (s agentStatus) joined() bool { return s.ID != "" }

func (s agentStatus) running() bool { return s.AgentPID != 0 }

func (s agentStatus) connected() bool {
	return s.running() && slices.Contains(s.Instances, envoyInstance{Role: "active", Connected: true})
}

// complete reports whether the agent's join has finished, which ends with Envoy's certificate.
func (s agentStatus) complete() bool { return s.joined() && !s.Facts.CertificateExpiry.IsZero() }

// stranded reports whether the agent knows only loopback addresses, and the node listens on none of
// them. Such an agent can never learn the node's new address.
func (s agentStatus) stranded(c *config.Config) bool {
	listensOn := func(address string) bool {
		host, port, _ := net.SplitHostPort(address)
		bound := net.ParseIP(c.Bind).IsUnspecified() || loopback.IP(host) == c.Bind
		return bound && port == strconv.Itoa(c.XDSPort)
	}
	return loopback.Only(s.Nodes) && !slices.ContainsFunc(s.Nodes, listensOn)
}

// findProgram prefers the directory of this program to PATH, because a release archive has both.
func (m *machine) findProgram(name string) (string, error) {
	if self, err := os.Executable(); err == nil {
		if path, err := m.lookPath(filepath.Join(filepath.Dir(self), name)); err == nil {
			return path, nil
		}
	}
	return m.lookPath(name)
}

// findAgent checks that the agent and Envoy are installed, and reports all that is missing.
func (m *machine) findAgent() (*localAgent, error) {
	a := &localAgent{}
	configDir := filepath.Join(m.root, "etc", agentProgram)
	if !m.system {
		a.dir = m.path("agent")
		configDir = a.dir
	}
	a.configured = exists(filepath.Join(configDir, "config.yaml"))
	var missing []error
	var err error
	if a.path, err = m.findProgram(agentProgram); err != nil {
		missing = append(missing, errors.New("--proxy needs ecp-agent, which is neither beside this program nor in PATH; "+
			"install the ecp-agent package"))
	}
	if _, err := m.lookPath("envoy"); err != nil && !a.configured {
		missing = append(missing, errors.New("--proxy needs Envoy, but no envoy binary was found in PATH; install it, "+
			"for example as /usr/bin/envoy: https://www.envoyproxy.io/docs/envoy/latest/start/install"))
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("%w\nnothing was changed", errors.Join(missing...))
	}
	return a, nil
}

// run runs a command of the agent, and returns its standard output and standard error.
func (a *localAgent) run(ctx context.Context, stdin string, args ...string) (stdout, stderr []byte, err error) {
	if a.dir != "" {
		args = append(args, "--dir", a.dir)
	}
	var out, errOut bytes.Buffer
	cmd := exec.CommandContext(ctx, a.path, args...) //nolint:gosec // the installed agent
	cmd.Stdin = strings.NewReader(stdin)
	cmd.Stdout = &out
	cmd.Stderr = &errOut
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	err = cmd.Run()
	return out.Bytes(), errOut.Bytes(), err
}

// status returns the zero value if the agent has not joined, or if its files are unusable. Its join
// command then repairs them or names the problem.
func (a *localAgent) status(ctx context.Context) agentStatus {
	var s agentStatus
	// The command also fails if the agent is only stopped, but then it still prints the status.
	out, _, _ := a.run(ctx, "", "status", "-o", "json")
	if err := json.Unmarshal(out, &s); err != nil {
		return agentStatus{}
	}
	return s
}

// command returns the command line with which the user runs a command of the agent.
func (a *localAgent) command(name string) string {
	line := programWord(agentProgram, a.path) + " " + name
	if a.dir == "" {
		return "sudo " + line
	}
	return line + " --dir " + wire.ShellWord(a.dir)
}

// programWord returns a program's name if the shell finds the program by it, and otherwise its path.
func programWord(name, path string) string {
	inPath, _ := exec.LookPath(name) // Stat fails for an empty path
	found, err := os.Stat(inPath)
	wanted, wantedErr := os.Stat(path)
	if wantedErr != nil || err == nil && os.SameFile(found, wanted) {
		return name
	}
	return wire.ShellWord(path)
}
