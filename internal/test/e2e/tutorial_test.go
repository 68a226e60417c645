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
	"sync"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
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

// start runs a command until its output has a text. stop ends the command as Ctrl-C would, and returns
// all of its output. The end of the test does so too.
func (s *terminal) start(text, ready string) (stop func() string) {
	s.t.Helper()
	cmd := s.command(text)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT) } // Ctrl-C
	cmd.Stderr = os.Stderr
	pipe, err := cmd.StdoutPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		s.t.Fatal(err)
	}
	var said strings.Builder
	out := io.TeeReader(pipe, &said)
	stop = sync.OnceValue(func() string {
		if s.t.Context().Err() == nil { // otherwise, the context has sent the signal
			_ = cmd.Cancel() // the command may already have ended
		}
		_, _ = io.Copy(io.Discard, out)
		_ = cmd.Wait() // make reports the interrupt as a failure
		return said.String()
	})
	s.t.Cleanup(func() { removeDevPostgres(s.t, stop()) })
	for lines := bufio.NewScanner(out); lines.Scan(); {
		if strings.Contains(lines.Text(), ready) {
			return stop
		}
	}
	s.t.Fatalf("%s has exited:\n%s", text, &said)
	return nil
}

// makeRun starts `make run`, and returns once the cluster is ready. The downloads of this checkout
// stand in for the network.
func (s *terminal) makeRun(text string) (stop func() string) {
	s.t.Helper()
	tools, err := filepath.Abs("../../../.tools")
	if err != nil {
		s.t.Fatal(err)
	}
	return s.start("ln -sfn '"+tools+"' .tools\nexec "+text, "Ctrl-C stops everything")
}

// must runs a command once. It must succeed, and print all the texts.
func (s *terminal) must(command string, texts ...string) {
	s.t.Helper()
	if err := s.try(guideStep{command: command, output: texts}, 0); err != nil {
		s.t.Fatal(err)
	}
}

// eventually repeats a command until it succeeds, and prints all the texts.
func (s *terminal) eventually(command string, texts ...string) {
	s.t.Helper()
	testkit.Eventually(s.t, command, func() error { return s.try(guideStep{command: command, output: texts}, 0) })
}

// follow runs the steps of the README or the tutorial that come after `make run`.
func (s *terminal) follow(steps []guideStep) {
	s.t.Helper()
	for _, step := range steps {
		var err error
		switch text := step.command; {
		case text == "ecpctl cluster":
			s.eventually(text+" | grep -c ' healthy '", "4") // the README has added a node
		case text == "ecpctl sites":
			// The health needs two metrics intervals, so only TestDev waits for it.
			s.must(text, "HEALTH", "DETAIL", "shop.localhost")
		case strings.Contains(text, ":10088"):
			// A proxy sends no probe until it has accepted the previous change.
			s.eventually("bin/ecpctl sites probe " + strings.Fields(text)[2])
			out := decline(s.t, s.command(text))
			err = step.check(out+abridgedRows(out, step.output), nil)
		case strings.Contains(text, "busy-port.yaml"):
			// A rollback would also revert a previous change that had not yet reached all proxies.
			s.eventually("bin/ecpctl rollout status -o json", `"spread"`)
			const rejected = 4
			err = s.try(step, rejected)
		case strings.Contains(text, "--wait"), strings.Contains(text, "kill-leader"), curlWrite.MatchString(text):
			err = s.try(step, 0)
		default: // a read, which a person would not type within milliseconds
			s.eventually(text, step.output...)
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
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
	s := newTerminal(t)
	s.must(first[0].command)
	s.must(first[1].command)
	stop := s.makeRun(first[2].command)
	s.follow(first[setup:])
	s.tryClusterTable()

	// A restart keeps the README's first change.
	stop()
	s.makeRun(first[2].command)
	s.eventually("curl localhost:10000/hello", "Hello from Envoy")

	s.follow(second[setup:])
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
