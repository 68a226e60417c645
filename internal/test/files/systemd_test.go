package files_test

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const unitFile = "systemd/envoy-control-plane.service"

// environment reads a file of NAME=value lines.
func environment(t *testing.T, path string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	found := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			found[name] = value
		}
	}
	return found
}

// TestSystemdNodesFitTheBinary: a node accepts the example configuration, both
// for the first three nodes and for those that join later.
func TestSystemdNodesFitTheBinary(t *testing.T) {
	unit := map[string]string{}
	text, err := os.ReadFile(unitFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`([A-Z_]+)=(%[A-Za-z]/\S+)`).FindAllStringSubmatch(string(text), -1) {
		unit[m[1]] = m[2]
		credential, private := strings.CutPrefix(m[2], "%t/credentials/%n/")
		if private && !strings.Contains(string(text), "\nLoadCredential="+credential+":") {
			t.Errorf("the unit does not load %s for %s", credential, m[1])
		}
	}
	args := []string{"serve", "--config", "systemd/node.yaml"}
	first := with(environment(t, "systemd/node.env"), unit)
	checkNode(t, args, first)
	checkNode(t, args, with(first, map[string]string{"NODE_ID": "cp-3", "BOOTSTRAP_EXPECT": "0", "VOTER": "false"}))
}

// TestUnitsRunOnSystemd247 checks the specifiers, because systemd rejects a line with one that it
// does not know, and the installed version knows more than the oldest supported one.
func TestUnitsRunOnSystemd247(t *testing.T) {
	for _, path := range []string{unitFile, "packages/envoy-control-plane.service", "packages/identity.conf", "packages/enrolment.conf"} {
		for _, specifier := range regexp.MustCompile(`%.`).FindAllString(section(t, path, "[Service]"), -1) {
			if !slices.Contains([]string{"%n", "%S", "%t"}, specifier) {
				t.Errorf("%s uses %s, which is not known to work with systemd 247", path, specifier)
			}
		}
	}
}

// TestGuideLetsEnvoysFailOver checks that the bootstrap in the guide lists every node.
func TestGuideLetsEnvoysFailOver(t *testing.T) {
	const want = "--xds cp-0.example.com:18000,cp-1.example.com:18000,cp-2.example.com:18000"
	if !strings.Contains(section(t, "../docs/deploy/virtual-machines.md", "## Run the cluster"), want) {
		t.Errorf("the guide lacks %s", want)
	}
}
