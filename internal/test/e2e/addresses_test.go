//go:build full

package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/org/envoy-control-plane/internal/test/namespace"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// debianHosts creates machines from 10.0.0.10 on. Each one resolves its own name to 127.0.1.1. As
// under Vagrant, its first address is one that all of them have, and that leads to no other machine.
func debianHosts(t *testing.T, names ...string) (hosts []*guideHost) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	bridge, err := namespace.NewBridge("debian", "10.0.0.5/24")
	check(err)
	tools := t.TempDir()
	check(os.Symlink(pinnedEnvoyScript(t), filepath.Join(tools, "envoy")))
	for _, program := range []string{"envoy-control-plane", "ecpctl", "ecp-agent"} {
		check(os.WriteFile(filepath.Join(tools, program), fmt.Appendf(nil,
			"#!/bin/sh\nexec unshare -m sh -c 'mount --bind \"$HOSTS\" /etc/hosts && exec \"$@\"' - '%s' \"$@\"\n",
			filepath.Join(bin, program)), 0o700))
	}
	var dns string
	for i, name := range names {
		dns += fmt.Sprintf("10.0.0.%d %s.example.com\n", 10+i, name)
	}
	for i, name := range names {
		h := &guideHost{t: t, name: name, ip: fmt.Sprint("10.0.0.", 10+i), dir: t.TempDir()}
		h.Host, err = bridge.Add(name, h.ip+"/24", net.HardwareAddr{2, 0, 0, 0, 0, byte(1 + i)})
		check(err)
		t.Cleanup(h.Close)
		check(h.Do(func() error {
			lo := &netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1, Name: "lo"}}
			return netlink.AddrAdd(lo, &netlink.Addr{IPNet: netlink.NewIPNet(net.IPv4(10, 0, 2, 15))})
		}))
		file := filepath.Join(tools, name+".hosts")
		check(os.WriteFile(file, []byte("127.0.0.1 localhost\n"+strings.Replace(dns, h.ip+" ", "127.0.1.1 ", 1)), 0o644))
		h.env = append(os.Environ(), "PATH="+tools+":"+os.Getenv("PATH"), "HOSTS="+file)
		hosts = append(hosts, h)
	}
	return hosts
}

func (h *guideHost) must(text string) string {
	h.t.Helper()
	out, err := h.run(text)
	if err != nil {
		h.t.Fatal(err)
	}
	return out
}

// await repeats a command until it succeeds and prints a text.
func (h *guideHost) await(command, want string) {
	h.t.Helper()
	testkit.Eventually(h.t, command+" prints "+want, func() error {
		out, err := h.run(command)
		if err == nil && !strings.Contains(out, want) {
			err = errors.New(out)
		}
		return err
	})
}

func TestNodesWhoseNamesResolveToLoopback(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t) {
		return
	}
	hosts := debianHosts(t, "cp-0", "cp-1", "cp-2")
	for i, h := range hosts {
		bind := []string{"0.0.0.0", "0.0.0.0", h.ip}[i]
		h.exports = "export ECP_SERVER=http://" + h.ip + ":8080"
		h.service("envoy-control-plane serve --insecure --source-networks 10.0.0.0/24 --bootstrap-expect 3 --bind "+bind+
			" --advertise "+h.name+".example.com --join cp-0.example.com,cp-1.example.com,cp-2.example.com", "true")
	}
	admin := hosts[0]
	testkit.Eventually(t, "three healthy voters", func() error {
		out, err := admin.run("ecpctl cluster -o json")
		return errors.Join(err, healthyVoters(out, 3))
	})
	admin.await("ecpctl status | grep '^note *UnsafeSetting *cp-2'", "8080 (REST API, --insecure), 7000 (Raft, --peer-tls off), 18000 (xDS")
	for _, h := range hosts {
		admin.await(fmt.Sprintf(`echo '{"name": "%s", "http": {"url": "http://%s:9090"}, "services": {"%[1]s": {}}}' | `+
			"ecpctl sources apply -f - 2>&1; ecpctl sources %[1]s 2>&1 || true", h.name, h.ip), h.ip+":9090 are not allowed")
	}
}

// TestRestoreOnANewAddress follows "All nodes are lost" in the guide.
func TestRestoreOnANewAddress(t *testing.T) {
	t.Parallel()
	if !onDefaultPorts(t) {
		return
	}
	hosts := debianHosts(t, "old", "cp-0", "edge-1")
	old, restored, edge := hosts[0], hosts[1], hosts[2]
	const serve, ready = "envoy-control-plane serve --config config.yaml", "ecpctl get fleets"
	old.exports = old.must("sudo envoy-control-plane init --advertise old.example.com --bind " + old.ip + " 2>said")
	backups := t.TempDir()
	old.must("echo 'backup-to: " + backups + "' >> config.yaml")
	old.service("sh -c 'echo $$ > pid; exec "+serve+"'", ready)
	edge.must("sudo ecp-agent join " + old.must("ecpctl join-tokens create edge --fleet edge"))
	t.Cleanup(func() { _, _ = edge.run("sudo ecp-agent stop --drain-time 0") })
	edge.service("ecp-agent run --dir .", old.exports+"; ecpctl proxies edge-1 | grep -w connected")
	const envoy = `sudo ecp-agent status -o json | grep '"pid"'`
	before := edge.must(envoy)

	old.must("echo 'voter: false' >> config.yaml") // as in a copy from a non-voter
	saved := regexp.MustCompile(`Back up these files.*\n(.*)`).FindStringSubmatch(old.must("cat said"))[1]
	old.must(fmt.Sprintf("ecpctl backup monday.snapshot; cp monday.snapshot %s %s; kill -9 $(cat pid)", saved, restored.dir))
	old.await("rm -rf config.yaml data; sudo envoy-control-plane init --advertise 127.0.0.1 --restore monday.snapshot 2>&1",
		"no saved config.yaml")
	_, section, _ := strings.Cut(readText(t, backupGuide), "\n## Restore into a new cluster\n")
	section, _, _ = strings.Cut(section, "\n## ")
	var printed string
	for _, m := range onHost.FindAllStringSubmatch(section, -1) {
		command, h := strings.Replace(m[1], "TOKEN", printed, 1), map[string]*guideHost{"cp-0": restored, "edge-1": edge}[m[2]]
		switch {
		case strings.Contains(command, "--restore"):
			printed = h.must(command + " --bind " + h.ip)
		case strings.HasPrefix(command, "export "):
			h.exports = printed
			h.service(serve, ready)
		default:
			printed = h.must(command)
		}
	}
	restored.await("ecpctl cluster", backups)
	restored.await("ecpctl agents list", "online")
	restored.await("ecpctl proxies edge-1 | grep -w connected", "")
	if after := edge.must(envoy); after != before || !strings.Contains(printed, "already joined") {
		t.Errorf("Envoy changed from %s to %s, or the machine lost its identity: %s", before, after, printed)
	}
}
