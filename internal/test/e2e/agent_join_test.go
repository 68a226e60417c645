//go:build full

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestJoinNamesNoexecAndOldEnvoys also covers the notice of apply. No older Envoy than the oldest
// supported one is available, so that one claims another version.
func TestJoinNamesNoexecAndOldEnvoys(t *testing.T) {
	t.Parallel()
	m := newShopMachine(t)
	if m == nil {
		return
	}
	token := strings.TrimSpace(m.ecpctl("", "join-tokens", "create", "edge", "--fleet", "edge"))
	noexec := t.TempDir()
	if err := syscall.Mount("tmpfs", noexec, "tmpfs", syscall.MS_NOEXEC, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(noexec, syscall.MNT_DETACH) })
	script := fmt.Sprintf("#!/bin/sh\n[ \"$1\" = --version ] && exec echo 'version: a/1.35.2/b'\nexec '%s' \"$@\"\n", m.oldest)
	old, blocked := filepath.Join(t.TempDir(), "envoy"), filepath.Join(noexec, "envoy")
	for _, path := range []string{old, blocked} {
		if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	m.begin("join", token, "--envoy", old, "--data-dir", filepath.Join(noexec, "data")).
		wait(1, "mounted with noexec", "--data-dir", "The token was not used")
	m.begin("join", token, "--envoy", blocked).wait(1, "mounted with noexec", "The token was not used")
	m.begin("join", token, "--envoy", old).wait(0, "Joined fleet", "Envoy 1.35.2 is not supported", "1.36 or later")
	supported := m.begin("join", token, "--envoy", m.oldest)
	if supported.wait(0, "already joined"); strings.Contains(supported.output.String(), "supported") {
		t.Error("the oldest supported version got a warning")
	}

	apply := func(name string) string {
		cmd := m.command("ecpctl", "apply", "--fleet", "edge", "--strict", "-f", "-")
		cmd.Stdin = strings.NewReader(emptyCluster(name))
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("apply --strict: %v\n%s", err, out)
		}
		return string(out)
	}
	connect := func(id, version string) {
		dir := t.TempDir()
		m.ecpctl("", "bootstrap", id, "--fleet", "edge", "--pki", m.nodeDir, "--out", dir)
		text := strings.Replace(readText(t, filepath.Join(dir, "bootstrap.yaml")), "\nnode:\n", "\nnode:\n"+version, 1)
		e, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bin: m.oldest, Bootstrap: []byte(text), Dir: t.TempDir()})
		if err != nil {
			t.Fatal(err)
		}
		stopEnvoy(t, e, id)
		testkit.Until(t, id+" is listed", func() bool { return strings.Contains(m.ecpctl("", "proxies", "--fleet", "edge"), id) })
	}
	connect("current", "")
	if out := apply("a"); strings.Contains(out, "supported") {
		t.Errorf("the oldest supported version got a notice:\n%s", out)
	}
	connect("legacy", "  user_agent_build_version: {version: {major_number: 1, minor_number: 35, patch: 2}}\n")
	if out := apply("b"); strings.Count(out, "not supported") != 1 || !strings.Contains(out, `"legacy" runs Envoy 1.35.2`) {
		t.Errorf("got no notice about the old proxy:\n%s", out)
	}
}
