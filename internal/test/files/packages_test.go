package files_test

import (
	"encoding/json"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// section returns a unit's lines from one on, without comments.
func section(t *testing.T, path, from string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(text), "\n"+from)
	if !found {
		t.Fatalf("%s has no line %s", path, from)
	}
	return regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(rest, "")
}

// TestPackageUnit: the unit of the package is the one that people install by hand, which is divided there: certificates
// and secrets are in a drop-in. So both find the same data, and the same certificates.
func TestPackageUnit(t *testing.T) {
	const byPackage = "packages/envoy-control-plane.service"
	if a, b := section(t, byPackage, "Environment=DATA_DIR="), section(t, unitFile, "Environment=DATA_DIR="); a != b {
		t.Errorf("the two units differ after DATA_DIR:\n%s\n%s", a, b)
	}
	identity, _, _ := strings.Cut(section(t, unitFile, "LoadCredential=jwt-secret:"), "Environment=DATA_DIR=")
	if got := section(t, "packages/identity.conf", "LoadCredential=jwt-secret:"); got != identity {
		t.Errorf("identity.conf has\n%s\nthe unit has\n%s", got, identity)
	}
}

// TestPackageConfiguration: a node starts with the settings of a new installation, and with those of the guide.
func TestPackageConfiguration(t *testing.T) {
	checkNode(t, []string{"serve", "--config", "packages/config.yaml"}, map[string]string{"DATA_DIR": "%S/envoy-control-plane"})
}

// TestPackageContents: each file of the packages that the build does not make is there, and is not readable by others if
// it may come to hold secrets.
func TestPackageContents(t *testing.T) {
	text, err := os.ReadFile("../.goreleaser.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var release struct {
		NFPMs []struct {
			Scripts  map[string]string
			Contents []struct {
				Src, Dst string
				FileInfo struct{ Mode int } `json:"file_info"`
			}
		}
	}
	if err := yaml.Unmarshal(text, &release); err != nil {
		t.Fatal(err)
	}
	if len(release.NFPMs) != 2 {
		t.Fatalf("%d packages are described; want the node's and the agent's", len(release.NFPMs))
	}
	node, agent := release.NFPMs[0], release.NFPMs[1]
	sources := slices.Concat(slices.Collect(maps.Values(node.Scripts)), slices.Collect(maps.Values(agent.Scripts)))
	private := false
	for _, c := range slices.Concat(node.Contents, agent.Contents) {
		if c.Src != "" && !strings.HasPrefix(c.Src, "bin/") {
			sources = append(sources, c.Src)
		}
		private = private || c.Dst == "/etc/envoy-control-plane/config.yaml" && c.FileInfo.Mode == 0o600
	}
	for _, source := range sources {
		if found, err := filepath.Glob(filepath.Join("..", source)); err != nil || len(found) == 0 {
			t.Errorf("%s is missing", source)
		}
	}
	if !private {
		t.Error("others can read config.yaml")
	}
}

// TestArchiveHasTheGuides checks that the node's release archive contains every guide and runbook.
func TestArchiveHasTheGuides(t *testing.T) {
	var release struct{ Archives []struct{ Files []any } }
	text, err := os.ReadFile("../.goreleaser.yaml")
	if err := errors.Join(err, yaml.Unmarshal(text, &release)); err != nil {
		t.Fatal(err)
	}
	var included []string
	for _, file := range release.Archives[0].Files {
		if entry, ok := file.(map[string]any); ok {
			file = entry["src"]
		}
		pattern := file.(string)
		found, err := filepath.Glob(filepath.Join("..", pattern))
		if err != nil || len(found) == 0 {
			t.Errorf("%s matches nothing", pattern)
		}
		included = append(included, found...)
	}
	for _, want := range []string{"../docs", "../deploy/runbooks", "../deploy/systemd", "../deploy/examples"} {
		if !slices.Contains(included, want) {
			t.Errorf("the archive lacks the directory %s", want)
		}
	}
}

func TestEveryArtifactHasTheNotices(t *testing.T) {
	var release struct{ Archives, NFPMs []json.RawMessage }
	text, err := os.ReadFile("../.goreleaser.yaml")
	if err := errors.Join(err, yaml.Unmarshal(text, &release)); err != nil {
		t.Fatal(err)
	}
	image, err := os.ReadFile("../Dockerfile")
	if err != nil {
		t.Fatal(err)
	}
	for _, artifact := range append(slices.Concat(release.Archives, release.NFPMs), image) {
		if !strings.Contains(string(artifact), "deploy/packages/THIRD_PARTY_NOTICES") {
			t.Errorf("this artifact lacks the third-party notices:\n%s", artifact)
		}
	}
}
