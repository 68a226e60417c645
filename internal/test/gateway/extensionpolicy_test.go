//go:build full

package gateway

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// ExtensionPolicies applies a route together with an EnvoyExtensionPolicy, which nodes cannot store.
func (policies) ExtensionPolicies() []scenario {
	return []scenario{{name: "apply", documents: httpGateway, then: func(t *testing.T, f *fleet) {
		apply := func(name, annotations string, spec object) (string, error) {
			spec["targetRef"] = object{"group": "gateway.networking.k8s.io", "kind": "HTTPRoute", "name": name}
			objects := append(
				documentsIn("--- HTTPRoute "+name+"\nmetadata: {annotations: {"+annotations+"}}\nhostnames: ["+name+".test]\nrules: [{to: a}]"),
				object{"apiVersion": "gateway.envoyproxy.io/v1alpha1", "kind": "EnvoyExtensionPolicy", "metadata": object{"name": "waf"}, "spec": spec},
			)
			file := filepath.Join(t.TempDir(), "objects.json")
			if err := os.WriteFile(file, must(json.Marshal(object{"kind": "List", "items": objects})), 0o600); err != nil {
				t.Fatal(err)
			}
			out, err := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"),
				"apply", "-f", file, "--server", cluster.URLs()[0], "--fleet", f.name, "--strategy", "now").CombinedOutput()
			return string(out), err
		}
		if out, err := apply("needed", "ecp.internal/ignore: other", object{"wasm": []object{{}}}); err == nil || !strings.Contains(out, "may control access") {
			t.Errorf("a route was applied without its extension: %s", out)
		}
		if out, err := apply("ignored", "ecp.internal/ignore: waf", object{"wasm": []object{{}}}); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		if out, err := apply("optional", "", object{"wasm": []object{{"failOpen": true}}}); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		f.eventually(t, call{url: "http://optional.test/", want: "a"})
		f.check(t, call{url: "http://ignored.test/", want: "a"}, call{url: "http://needed.test/", want: "404"})
	}}}
}
