//go:build full

package e2e

import (
	"bufio"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// devCluster is a running `envoy-control-plane dev`.
type devCluster struct {
	dir    string
	offset int // added to its port numbers
	said   strings.Builder
	// stop ends it as Ctrl-C would. Further calls do nothing.
	stop func()
}

var devs atomic.Int32

// devOffset returns the offset of another cluster. Its ports are below those that launch.FreePorts chooses from, and differ from those of
// the eight clusters before and after it, and mostly from those of other processes.
func devOffset() int { return 1000 + int(devs.Add(1))%9*200 + os.Getpid()%20*10 }

// onDefaultPorts moves a test into its own network namespace, where dev and the printed commands can
// use their default ports. If it returns false, the test has already run there and must return.
// tools are the make targets of the servers that the test needs.
func onDefaultPorts(t *testing.T, tools ...string) bool {
	t.Helper()
	return namespace.Enter(t, func() error {
		_, err := launch.FindEnvoy()
		all := []error{err, launch.FetchPostgres(t.Context())}
		for program, pkg := range map[string]string{"curl": "curl", "openssl": "openssl", "etcd": "etcd-server"} {
			_, err := local.FindDebian(t.Context(), program, pkg)
			all = append(all, err)
		}
		for _, tool := range tools {
			_, err := local.Make(t.Context(), tool)
			all = append(all, err)
		}
		return errors.Join(all...)
	}, "ECP_BUILT=1")
}

// startDev starts `dev` and returns when everything runs. At the end of the test it stops
// it as Ctrl-C would.
func startDev(t *testing.T, args ...string) *devCluster {
	t.Helper()
	return runDev(t, exec.Command(filepath.Join(bin, "envoy-control-plane")), args...)
}

// runDev is like startDev, for a program in a folder and an environment of its own.
func runDev(t *testing.T, cmd *exec.Cmd, args ...string) *devCluster {
	t.Helper()
	return runDevAt(t, devOffset(), cmd, args...)
}

func runDevAt(t *testing.T, offset int, cmd *exec.Cmd, args ...string) *devCluster {
	t.Helper()
	return runDevIn(t, t.TempDir(), offset, cmd, args...)
}

// runDevIn is like runDevAt, with a data directory that may be that of an earlier run.
func runDevIn(t *testing.T, dir string, offset int, cmd *exec.Cmd, args ...string) *devCluster {
	t.Helper()
	d := &devCluster{dir: dir, offset: offset}
	cmd.Args = slices.Concat(cmd.Args, []string{"dev", "--dir", d.dir, "--port-offset", strconv.Itoa(d.offset)}, args)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(io.TeeReader(out, &d.said))
	d.stop = sync.OnceFunc(func() {
		if err := cmd.Process.Signal(syscall.SIGINT); err != nil {
			t.Error(err)
		}
		for lines.Scan() {
			if strings.Contains(lines.Text(), "while stopping") {
				t.Error(lines.Text())
			}
		}
		if err := cmd.Wait(); err != nil {
			t.Errorf("dev ended with %v:\n%s", err, d.said.String())
		}
		removeDevPostgres(t, d.said.String())
	})
	t.Cleanup(d.stop)
	for lines.Scan() && !strings.HasPrefix(lines.Text(), "Ctrl-C stops") {
	}
	return d
}

var devPostgresDir = regexp.MustCompile(`(?m)^ +Postgres +(/.*/ecp-postgres-[0-9a-f]+)$`)

// removeDevPostgres removes the Postgres directory that a stopped dev has named in its output. If root runs
// dev, Postgres runs as another user, and keeps its data outside the test's temporary directory.
func removeDevPostgres(t testing.TB, output string) {
	t.Helper()
	match := devPostgresDir.FindStringSubmatch(output)
	if match == nil {
		return
	}
	if err := os.RemoveAll(match[1]); err != nil {
		t.Error(err)
	}
}

// TestDev starts everything with one command, tries the commands that it prints, and stops
// it with Ctrl-C.
func TestDev(t *testing.T) {
	d := startDev(t, "--envoys", "2")
	for _, want := range []string{"leader", "curl -i http://127.0.0.1:" + strconv.Itoa(10000+d.offset), "archive    postgres://", "kill -9 ", "canary.yaml"} {
		if !strings.Contains(d.said.String(), want) {
			t.Errorf("dev does not print %q:\n%s", want, d.said.String())
		}
	}
	testkit.Eventually(t, "the printed curl", func() error { return routed(10000+d.offset, "/", `"upstream": "demo-`) })

	for command, want := range map[string][]string{
		"sites": {"shop.localhost", "degraded"},
		"logs":  {"/checkout", "/admin", "/search"},
	} {
		testkit.Eventually(t, "the sample site in ecpctl "+command, func() error {
			server := "http://127.0.0.1:" + strconv.Itoa(8080+d.offset)
			out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), "--server", server, command).CombinedOutput()
			return guideStep{command: command, output: want}.check(string(out), errors.Join(err, says("ecpctl "+command)(d.said.String())))
		})
	}

	for what, want := range map[string][]string{
		"--port-offset " + strconv.Itoa(d.offset): {"is listening on port " + strconv.Itoa(10080+d.offset), strconv.Itoa(8080 + d.offset)},
		// The folder belongs to a cluster of three. A single node would wait for ever.
		"--nodes 1 --port-offset " + strconv.Itoa(d.offset+5): {"--reset"},
	} {
		args := append([]string{"dev", "--dir", d.dir}, strings.Fields(what)...)
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "envoy-control-plane"), args...).CombinedOutput()
		for _, text := range want {
			if err == nil || !strings.Contains(string(out), text) {
				t.Errorf("a second dev with %s: error %v, the output does not contain %q:\n%s", what, err, text, out)
			}
		}
	}
}

// TestDevRestart checks that a restart keeps the user's changes to the sample, even those that break it,
// and that a snapshot brings them back after a reset.
func TestDevRestart(t *testing.T) {
	start := func(dir string, offset int, args ...string) *devCluster {
		t.Helper()
		cmd := exec.Command(filepath.Join(bin, "envoy-control-plane"))
		d := runDevIn(t, dir, offset, cmd, append(args, "--nodes", "1", "--postgres", "none")...)
		if !strings.Contains(d.said.String(), "Ctrl-C stops") {
			t.Fatalf("dev has not started:\n%s", d.said.String())
		}
		return d
	}
	ecpctl := func(d *devCluster, input string, args ...string) string {
		t.Helper()
		server := "http://127.0.0.1:" + strconv.Itoa(8080+d.offset)
		cmd := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"), append(args, "--server", server)...)
		cmd.Stdin = strings.NewReader(input)
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("ecpctl %v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	serves := func(d *devCluster, path, want string) {
		t.Helper()
		testkit.Eventually(t, want+" at "+path, func() error { return routed(10000+d.offset, path, want) })
	}
	subcommand := func(d *devCluster, want string, args ...string) {
		t.Helper()
		args = slices.Concat([]string{"dev"}, args, []string{"--dir", d.dir})
		out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "envoy-control-plane"), args...).CombinedOutput()
		if !strings.Contains(string(out), want) {
			t.Fatalf("%v ended with %v, and did not print %q:\n%s", args, err, want, out)
		}
	}
	// Without a route for /, nothing that dev could wait for responds with 200.
	const onlyHello = `{"@type": "type.googleapis.com/envoy.config.route.v3.RouteConfiguration", "name": "edge",
		"virtual_hosts": [{"name": "all", "domains": ["*"], "routes": [
		{"match": {"path": "/hello"}, "direct_response": {"status": 200, "body": {"inline_string": "Hello"}}}]}]}`

	d := start(t.TempDir(), devOffset())
	ecpctl(d, onlyHello, "apply", "-f", "-", "--fleet", "edge", "--force", "--strategy", "now", "--wait")
	ecpctl(d, "", "endpoints", "put", "web", "127.0.0.1:1", "--no-probe")
	serves(d, "/hello", "Hello")
	d.stop()

	d = start(d.dir, d.offset)
	serves(d, "/hello", "Hello")
	if endpoints := ecpctl(d, "", "endpoints", "get", "web"); strings.Contains(endpoints, strconv.Itoa(10080+d.offset)) {
		t.Errorf("the restart has restored the sample endpoints:\n%s", endpoints)
	}
	d.stop()

	// The stored sample has the old ports, so it is applied again.
	d = start(d.dir, devOffset())
	serves(d, "/", `"upstream": "demo-`)
	ecpctl(d, onlyHello, "apply", "-f", "-", "--fleet", "edge", "--force", "--strategy", "now", "--wait")
	snapshot := filepath.Join(t.TempDir(), "backup.snapshot")
	ecpctl(d, "", "backup", snapshot)
	subcommand(d, "node-1 has joined", "add-node")
	d.stop()

	// A reset forgets the added node, and replaces the cluster's ID and keys.
	d = start(d.dir, d.offset, "--reset")
	serves(d, "/", `"upstream": "demo-`)
	subcommand(d, "a cluster of one node has no follower", "follower")
	subcommand(d, "--force", "restore", snapshot)
	serves(d, "/hello", "Hello")
	d.stop()
	subcommand(d, "no development cluster is running", "kill-leader")
}
