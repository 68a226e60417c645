//go:build full

package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const (
	vmGuide     = "../../../docs/deploy/virtual-machines.md"
	backupGuide = "../../../docs/operate/backup.md"
)

// onHost matches a command of the guide, with the comment that says where to run it.
var onHost = regexp.MustCompile(`(?m)^(\S.*?) +# on (\S+)$`)

// guideHost is a machine with its own network namespace, hostname and directory.
type guideHost struct {
	*namespace.Host

	t             *testing.T
	name, ip, dir string
	env           []string
	// exports has the export line, once the reader has run it.
	exports string
}

// command returns a shell on the host, in which sudo means --dir. internal/test/packages runs the
// commands as root under systemd.
func (h *guideHost) command(text string) *exec.Cmd {
	cmd := exec.Command("bash", "-euc", fmt.Sprintf("hostname %s; sudo() { \"$@\" --dir .; }\n%s\n%s", h.name, h.exports, text))
	cmd.Dir, cmd.Env = h.dir, h.env
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWUTS}
	return cmd
}

func (h *guideHost) run(text string) (string, error) {
	var stdout, stderr strings.Builder
	cmd := h.command(text)
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	if err := h.Do(cmd.Run); err != nil {
		return "", fmt.Errorf("%s$ %s: %w\n%s%s", h.name, text, err, &stdout, &stderr)
	}
	return strings.TrimSpace(stdout.String()), nil
}

// service does the work of systemd: it starts a program, and waits until a check succeeds.
func (h *guideHost) service(text, check string) {
	h.t.Helper()
	log, err := os.Create(filepath.Join(h.t.TempDir(), "log"))
	if err != nil {
		h.t.Fatal(err)
	}
	cmd := h.command("exec " + text)
	cmd.Stdout, cmd.Stderr = log, log
	if err := h.Do(cmd.Start); err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() {
		_, _, _ = cmd.Process.Kill(), cmd.Wait(), log.Close()
		if h.t.Failed() {
			text, _ := os.ReadFile(log.Name())
			h.t.Logf("log of %s:\n%s", h.name, tail(text, 3000))
		}
	})
	testkit.Eventually(h.t, "the service on "+h.name+" is ready", func() error {
		_, err := h.run(check)
		return err
	})
}

// forwardTo passes the connections of a listener to an address in the test's own namespace.
func forwardTo(t *testing.T, ln net.Listener, address string) {
	t.Cleanup(func() { ln.Close() })
	go func() {
		for in, err := ln.Accept(); err == nil; in, err = ln.Accept() {
			go func() {
				defer in.Close()
				if out, err := net.Dial("tcp", address); err == nil {
					go func() { _, _ = io.Copy(out, in); out.Close() }()
					_, _ = io.Copy(in, out)
				}
			}()
		}
	}()
}

// guideNetwork creates the guide's machines, its application, and an ACME CA.
func guideNetwork(t *testing.T) (map[string]*guideHost, *local.Pebble) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bridge, err := namespace.NewBridge("guide", "10.0.0.5/24")
	check(err)
	upstream, err := launch.StartUpstream("10.0.0.5:8080", launch.UpstreamHandler("shop"))
	check(err)
	t.Cleanup(func() { _ = upstream.Stop(t.Context()) })
	pebble, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: 80})
	check(err)
	t.Cleanup(pebble.Kill)
	envoy, err := launch.FindEnvoy()
	tools := t.TempDir()
	check(errors.Join(err, os.Symlink(envoy, filepath.Join(tools, "envoy"))))
	env := append(os.Environ(), "PATH="+tools+":"+bin+":"+os.Getenv("PATH"), "ACME_DIRECTORIES="+pebble.Directory)

	hosts, names := map[string]*guideHost{}, "127.0.0.1 localhost\n"
	for i, name := range []string{"cp-0", "cp-1", "cp-2", "edge-1", "edge-2"} {
		h := &guideHost{t: t, name: name, ip: fmt.Sprint("10.0.0.", 10+i), dir: t.TempDir(), env: env}
		h.Host, err = bridge.Add(name, h.ip+"/24", net.HardwareAddr{2, 0, 0, 0, 0, byte(1 + i)})
		check(err)
		t.Cleanup(h.Close)
		hosts[name], names = h, names+h.ip+" "+name+".example.com\n"
		// Pebble listens on loopback, and also validates there.
		ca := strings.Split(pebble.Directory, "/")[2]
		var ln net.Listener
		check(h.Do(func() (err error) { ln, err = net.Listen("tcp", ca); return err }))
		forwardTo(t, ln, ca)
	}
	ln, err := net.Listen("tcp", "127.0.0.1:80")
	check(err)
	forwardTo(t, ln, hosts["edge-1"].ip+":80")
	file := filepath.Join(tools, "hosts")
	check(os.WriteFile(file, []byte(names), 0o644))
	check(syscall.Mount(file, "/etc/hosts", "", syscall.MS_BIND, "")) // in the test's own mount namespace
	return hosts, pebble
}

// TestVMGuide runs the guide from empty machines to an HTTPS site on two proxies.
func TestVMGuide(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t, "pebble") {
		return
	}
	text, err := os.ReadFile(vmGuide)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Set up a cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var commands []string
	for i, part := range fence.Split(section, -1) {
		if i%2 == 1 {
			commands = append(commands, strings.Split(strings.TrimSpace(part), "\n")...)
		}
	}
	if len(commands) > 10 {
		t.Errorf("the guide has %d commands, want at most 10", len(commands))
	}
	hosts, pebble := guideNetwork(t)
	var printed string // the export line or token that the reader has copied
	for _, line := range commands {
		m := onHost.FindStringSubmatch(line)
		if m == nil {
			t.Fatalf("the guide does not say where to run %q", line)
		}
		command, h := m[1], hosts[m[2]]
		if strings.HasPrefix(command, "export ") {
			// The CA takes the place of Let's Encrypt.
			h.exports, command = printed, "ecpctl issuers put pebble --accept-terms --directory-ca "+pebble.CA
		}
		out, err := h.run(strings.Replace(command, "TOKEN", printed, 1))
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(command, "TOKEN") {
			printed = out
		}
		switch {
		case strings.Contains(command, "--advertise"):
			h.service("envoy-control-plane serve --config config.yaml", "envoy-control-plane health --tls --path /ready")
		case strings.Contains(command, "ecp-agent join"):
			t.Cleanup(func() { _, _ = h.run("sudo ecp-agent stop --drain-time 0") })
			h.service("ecp-agent run --dir .", hosts["cp-0"].exports+"; ecpctl proxies "+h.name+" | grep -w connected")
		}
	}
	admin := hosts["cp-0"]
	testkit.Eventually(t, "three healthy voters", func() error {
		out, err := admin.run("ecpctl cluster -o json")
		return errors.Join(err, healthyVoters(out, 3))
	})
	root := filepath.Join(t.TempDir(), "root.pem")
	if out, err := exec.Command("curl", "-fsS", "--cacert", pebble.CA, "-o", root, pebble.Management+"/roots/0").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, proxy := range []string{"edge-1", "edge-2"} {
		testkit.Eventually(t, "the site on "+proxy, func() error {
			out, err := admin.run("curl -fsS --cacert " + root + " --resolve shop.example.com:443:" + hosts[proxy].ip + " https://shop.example.com")
			return errors.Join(err, says("shop")(out))
		})
	}
}
