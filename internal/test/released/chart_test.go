package released_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/released"
)

// TestReleasedValues: the values of an installed chart fit the next version, and mean the same there.
func TestReleasedValues(t *testing.T) {
	const chart = "../../../deploy/helm/envoy-control/"
	facts, err := released.Values(read(t, chart+"values.yaml"), read(t, chart+"values.schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	released.Check(t, "interfaces/values.txt", facts)
}

// TestReleasedManifests: `kubectl apply` updates what the manifests have made.
func TestReleasedManifests(t *testing.T) {
	files, err := filepath.Glob("../../../deploy/k8s/*.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var all strings.Builder
	for _, file := range files {
		all.WriteString("\n---\n" + string(read(t, file)))
	}
	facts, err := released.Objects(all.String())
	if err != nil {
		t.Fatal(err)
	}
	released.Check(t, "interfaces/manifests.txt", facts)
}

func read(t *testing.T, file string) []byte {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return text
}
