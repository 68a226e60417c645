//go:build full

package resource_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
	"github.com/org/envoy-control-plane/internal/envoy/resource"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/short"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestWhatEnvoyTakes changes the corpus at random and asks the real Envoy about each
// change: what it takes is taken here too. Null in a list is not, nor is a listener
// without a name, which xDS needs.
func TestWhatEnvoyTakes(t *testing.T) {
	short.Soak(t)
	envoy, err := launch.FindEnvoy()
	if err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("../../../deploy/examples/corpus/*/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no corpus: %v", err)
	}
	seed := testkit.Seed(t)
	random, taken := rand.New(rand.NewPCG(seed, 0)), 0
	changes := 500 * int(testkit.Scale(t)) // each one starts an Envoy
	for range changes {
		item := read(t, files[random.IntN(len(files))])
		typeURL := item["@type"]
		changed, ok := mutated(random, item).(map[string]any)
		if !ok {
			continue
		}
		changed["@type"] = typeURL
		if !envoyTakes(t, envoy, changed) {
			continue
		}
		taken++
		r, problems := resource.New().Decode(t.Context(), "", text(t, changed))
		if r == nil && !strings.HasSuffix(problems[0].Detail, "got null") && !strings.HasPrefix(problems[0].Detail, "null is") && problems[0].Path != "name" {
			t.Errorf("seed %d: Envoy takes %s: %+v", seed, text(t, changed), problems)
		}
	}
	if taken < changes/10 {
		t.Errorf("Envoy took only %d", taken)
	}
}

// read returns the resource of a file.
func read(t *testing.T, file string) (item map[string]any) {
	t.Helper()
	stream, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for raw, err := range envoyfile.Documents(t.Context(), stream, 1<<20) {
		if err != nil || json.Unmarshal(raw, &item) != nil {
			t.Fatalf("%s: %v", file, err)
		}
	}
	return item
}

// envoyTakes reports whether Envoy takes a resource as part of a static file.
func envoyTakes(t *testing.T, envoy string, item map[string]any) bool {
	t.Helper()
	kind := "clusters"
	if strings.HasSuffix(fmt.Sprint(item["@type"]), "Listener") {
		kind = "listeners"
	}
	fields := map[string]any{}
	for key, value := range item {
		if key != "@type" {
			fields[key] = value
		}
	}
	static := map[string][]any{"clusters": {object{"name": "service-upstream"}}}
	if fields["name"] == "service-upstream" {
		static = map[string][]any{}
	}
	static[kind] = append(static[kind], fields)
	file := filepath.Join(t.TempDir(), "bootstrap.json")
	if err := os.WriteFile(file, text(t, object{"static_resources": static}), 0o600); err != nil {
		t.Fatal(err)
	}
	return exec.CommandContext(t.Context(), envoy, "--mode", "validate", "-l", "critical", "-c", file).Run() == nil
}
