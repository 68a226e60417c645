package e2e

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const corpus = "../../../deploy/examples/corpus"

// TestCorpus starts an Envoy with all configurations of the corpus in a static file.
// Another Envoy gets them through ecpctl, a node and xDS. Both must have the same.
func TestCorpus(t *testing.T) {
	t.Parallel()
	static, n := staticResources(t)
	if n < 100 {
		t.Fatalf("the corpus has %d configurations, want at least 100", n)
	}
	byFile, err := launch.StartEnvoy(t.Context(), launch.EnvoyOptions{Bootstrap: []byte(static), Dir: t.TempDir(), LogLevel: "error"})
	if err != nil {
		t.Fatal(err)
	}
	stopEnvoy(t, byFile, "static")
	want, err := resourcesOf(byFile, "static_")
	if err != nil || len(want) != n {
		t.Fatalf("the static file has %d configurations, Envoy has %d: %v", n, len(want), err)
	}

	c := startCluster(t, 1, "")
	c.ecpctl(0, "", "apply", "-R", "-f", corpus, "--fleet", "corpus")
	byXDS := c.startEnvoy(bootstrap.Options{Proxy: "corpus", Fleet: "corpus"})
	testkit.Eventually(t, "Envoy gets the whole corpus by xDS", func() error {
		got, err := resourcesOf(byXDS, "dynamic_")
		if err != nil {
			return err
		}
		var others []string
		for _, name := range slices.Sorted(maps.Keys(want)) {
			if !reflect.DeepEqual(got[name], want[name]) {
				others = append(others, name)
			}
		}
		if len(others) > 0 {
			return fmt.Errorf("%d configurations differ, %q; the first one is\n%v\nwant\n%v", len(others), others, got[others[0]], want[others[0]])
		}
		return nil
	})

	// ecpctl import finds the same in the static file, and in what either Envoy prints.
	for what, from := range map[string]struct {
		text   string
		hidden int // resources with keys, which Envoy does not print
	}{
		"the static file":            {static, 0},
		"the Envoy that has read it": {dumpOf(t, byFile), 2},
		"the Envoy that has got it":  {dumpOf(t, byXDS), 2},
	} {
		out := c.ecpctl(0, from.text, "import", "-f", "-", "--fleet", "corpus", "--dry-run", "--live-metrics=false")
		if !strings.Contains(out, "fleet corpus: no difference") || strings.Count(out, "the dump redacts part of it") != from.hidden {
			t.Errorf("import from %s, %d hidden:\n%s", what, from.hidden, out)
		}
	}
}

// dumpOf returns what an Envoy answers to /config_dump.
func dumpOf(t *testing.T, envoy *launch.Envoy) string {
	t.Helper()
	var text json.RawMessage
	if err := get("http://"+envoy.Admin+"/config_dump?include_eds", &text); err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// staticResources returns a bootstrap with all configurations of the corpus, unchanged,
// and their number.
func staticResources(t *testing.T) (text string, n int) {
	t.Helper()
	const mark = `"@type": type.googleapis.com/envoy.config.`
	all := map[string]string{}
	err := filepath.WalkDir(corpus, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile(path)
		_, message, typed := strings.Cut(string(text), mark)
		kind, fields, _ := strings.Cut(message, "\n")
		if err != nil || !typed {
			return fmt.Errorf("%s does not begin with its @type (%w)", path, err)
		}
		all[kind] += "    -\n      " + strings.ReplaceAll(strings.TrimSpace(fields), "\n", "\n      ") + "\n"
		n++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return "admin: {address: {socket_address: {address: 127.0.0.1, port_value: 0}}}\nstatic_resources:\n" +
		"  clusters:\n" + all["cluster.v3.Cluster"] + "  listeners:\n" + all["listener.v3.Listener"], n
}

// resourcesOf returns the listeners and clusters of an Envoy by kind and name.
func resourcesOf(envoy *launch.Envoy, kind string) (map[string]any, error) {
	var dump struct{ Configs []map[string]any }
	if err := get("http://"+envoy.Admin+"/config_dump", &dump); err != nil {
		return nil, err
	}
	out := map[string]any{}
	for _, config := range dump.Configs {
		for key, list := range config {
			rows, ok := list.([]any)
			if !ok || !strings.HasPrefix(key, kind) {
				continue
			}
			for _, row := range rows {
				row, _ := row.(map[string]any)
				if active, ok := row["active_state"].(map[string]any); ok {
					row = active
				}
				for _, what := range []string{"listener", "cluster"} {
					if resource, ok := row[what].(map[string]any); ok {
						out[fmt.Sprint(what, " ", resource["name"])] = resource
					}
				}
			}
		}
	}
	return out, nil
}
