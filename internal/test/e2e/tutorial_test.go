//go:build full

package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/deploy/local"
	"github.com/org/envoy-control-plane/deploy/testkit"
)

const (
	readme       = "../../../README.md"
	tutorial     = "../../../docs/start/tutorial.md"
	installGuide = "../../../docs/start/install.md"
	restGuide    = "../../../docs/start/rest-api.md"
)

// curlWrite matches the curl commands that write, which must succeed at the first attempt.
var curlWrite = regexp.MustCompile(`^curl (.* )?-[dTX] `)

// terminal is a newcomer's shell. It starts in an empty directory, and clones the last commit.
type terminal struct {
	t   *testing.T
	dir string
	env []string
	// state has the cd and export commands so far.
	state string
}

func newTerminal(t *testing.T) *terminal {
	env, _ := publishHEAD(t)
	return &terminal{t: t, dir: t.TempDir(), env: slices.Concat(os.Environ(), env)}
}

func (s *terminal) command(text string) *exec.Cmd {
	// On a real terminal, curl does not mix a progress meter into the response.
	const quietCurl = `curl() { command curl --no-progress-meter "$@"; }` + "\n"
	cmd := exec.CommandContext(s.t.Context(), "bash", "-ec", quietCurl+s.state+text)
	cmd.Dir, cmd.Env = s.dir, s.env
	return cmd
}

// try runs a step, and checks its exit code and the output that the guide shows.
func (s *terminal) try(step guideStep, code int) error {
	if strings.HasPrefix(step.command, "cd ") || strings.HasPrefix(step.command, "export ") {
		s.state += step.command + "\n"
		return nil
	}
	cmd := s.command(step.command)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		return step.check(string(out), errors.Join(fmt.Errorf("want exit code %d", code), err))
	}
	return step.check(string(out)+abridgedRows(string(out), step.output), nil)
}

// abridgedRows returns those of a guide's lines whose cells all occur, in order, in one line of out.
// A guide may thus leave out some columns of a table. It may also replace any part of a line with "...".
func abridgedRows(out string, lines []string) string {
	var rows strings.Builder
	for _, line := range lines {
		cells := regexp.MustCompile(` {2,}`).ReplaceAllString(regexp.QuoteMeta(line), ` (.* )?`)
		cells = strings.ReplaceAll(cells, regexp.QuoteMeta("..."), ".*")
		if regexp.MustCompile(`(^|\s)` + cells).MatchString(out) {
			rows.WriteString(line + "\n")
		}
	}
	return rows.String()
}

// makeRun starts `make run` and returns its output once the cluster is ready. The downloads of this
// checkout stand in for the network.
func (s *terminal) makeRun(text string) string {
	s.t.Helper()
	tools, err := filepath.Abs("../../../.tools")
	if err != nil {
		s.t.Fatal(err)
	}
	cmd := s.command("ln -s '" + tools + "' .tools\nexec " + text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // Ctrl-C
	cmd.Stderr = os.Stderr
	out, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	var said strings.Builder
	s.t.Cleanup(func() {
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait() // make reports the interrupt as a failure
		removeDevPostgres(s.t, said.String())
	})
	for lines := bufio.NewScanner(io.TeeReader(out, &said)); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), "Ctrl-C stops everything") {
			return said.String()
		}
	}
	s.t.Fatalf("%s has exited:\n%s", text, &said)
	return ""
}

// TestPrintedCommandsOfTutorial follows the README and then the tutorial in a clean clone, on a
// machine that already runs a Postgres.
func TestPrintedCommandsOfTutorial(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t) {
		return
	}
	postgres, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:5432")
	if err != nil {
		t.Fatal(err)
	}
	defer postgres.Close()

	first, second := guideSteps(t, readme), guideSteps(t, tutorial)
	const setup = 3 // clone, cd and make run, which a reader of the README does not repeat
	for i := range setup {
		if want := comment.ReplaceAllString(first[i].command, ""); second[i].command != want {
			t.Fatalf("the tutorial has %q, but the README has %q", second[i].command, want)
		}
	}
	s, kill := newTerminal(t), ""
	for _, step := range slices.Concat(first, second[setup:]) {
		switch text := step.command; {
		case strings.HasPrefix(text, "make run"):
			kill = regexp.MustCompile(`kill -9 \d+`).FindString(s.makeRun(text))
		case text == "kill -9 PID":
			err = s.try(guideStep{command: kill}, 0)
		case text == "ecpctl cluster":
			healthy := guideStep{command: text + " | grep -c ' healthy '", output: []string{"3"}}
			testkit.Eventually(t, "three healthy nodes", func() error { return s.try(healthy, 0) })
		case text == "ecpctl sites":
			// The health needs two metrics intervals, so only TestDev waits for it.
			err = s.try(guideStep{command: text, output: []string{"HEALTH", "DETAIL", "shop.localhost"}}, 0)
		case strings.Contains(text, ":10088"):
			// A proxy sends no probe until it has accepted the previous change.
			host := strings.Fields(text)[2]
			probe := guideStep{command: "bin/ecpctl sites probe " + host}
			testkit.Eventually(t, probe.command, func() error { return s.try(probe, 0) })
			out := decline(t, s.command(text))
			err = step.check(out+abridgedRows(out, step.output), nil)
		case strings.Contains(text, "--wait"), strings.HasPrefix(text, "git "), curlWrite.MatchString(text):
			err = s.try(step, 0)
		default: // a read, which a person would not type within milliseconds
			testkit.Eventually(t, text, func() error { return s.try(step, 0) })
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	// The README's snapshot is a valid backup.
	if out, err := s.command("ecpctl restore backup.snapshot --dry-run").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

// readsEvents reports whether a command of the REST guide reads events. Those commands have
// placeholders or never exit, so TestPrintedCommands runs them.
func readsEvents(command string) bool {
	return strings.Contains(command, "events")
}

// savedScript matches the name and the text of a script that a guide tells its reader to save.
var savedScript = regexp.MustCompile("(?s)`(\\w+\\.sh)`:\n\n```bash\n(.*?)```")

// TestPrintedCommandsOfRESTGuide follows the REST guide on a new cluster like that of `make run`.
func TestPrintedCommandsOfRESTGuide(t *testing.T) {
	t.Parallel()
	if _, err := local.FindDebian(t.Context(), "jq", "jq"); err != nil {
		t.Fatal(err)
	}
	if !onDefaultPorts(t) {
		return
	}
	runDevAt(t, 0, exec.Command(filepath.Join(bin, "envoy-control-plane")))
	s := &terminal{t: t, dir: t.TempDir(), env: os.Environ()}
	for _, script := range savedScript.FindAllStringSubmatch(readText(t, restGuide), -1) {
		if err := os.WriteFile(filepath.Join(s.dir, script[1]), []byte(script[2]), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, step := range guideSteps(t, restGuide) {
		switch {
		case readsEvents(step.command):
		case curlWrite.MatchString(step.command), strings.Contains(step.command, " bash "):
			if err := s.try(step, 0); err != nil {
				t.Fatal(err)
			}
		default:
			testkit.Eventually(t, step.command, func() error { return s.try(step, 0) })
		}
	}
}

// TestPrintedCommandsOfInstallGuide installs the programs and Envoy into an empty GOPATH.
func TestPrintedCommandsOfInstallGuide(t *testing.T) {
	t.Parallel()
	s, gopath := newTerminal(t), t.TempDir()
	// The flags are those of the other tests, so that most packages are in the build cache.
	s.env = append(s.env, "GOPATH="+gopath, "GOBIN=", "GOMODCACHE="+goEnv(t, "GOMODCACHE"),
		"GOFLAGS=-trimpath -tags=grpcnotrace -gcflags=all=-dwarf=false -ldflags=-s", "CGO_ENABLED=0")
	for _, step := range guideSteps(t, installGuide) {
		// This test must not change the machine. internal/test/packages installs Envoy in /usr/bin.
		step.command = strings.NewReplacer("sudo ", "", "/usr/bin/", gopath+"/bin/").Replace(step.command)
		if err := s.try(step, 0); err != nil {
			t.Fatal(err)
		}
	}
	for _, program := range []string{"envoy-control-plane", "ecpctl", "envoy"} {
		if _, err := exec.LookPath(filepath.Join(gopath, "bin", program)); err != nil {
			t.Error(err)
		}
	}
}
