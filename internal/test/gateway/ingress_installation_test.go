//go:build full

package gateway

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/org/envoy-control-plane/api/wire"
)

// The allow list of the installation that has the class must reach the proxies.
func TestConversionFindsItsInstallation(t *testing.T) {
	f := startEdgeProxy(t, "ingress-installations", "")
	installation := func(name, class string, data object) []object {
		labels := object{"app.kubernetes.io/name": name, "app.kubernetes.io/instance": class, "helm.sh/chart": "ingress-nginx-4.11.3"}
		return []object{
			{"apiVersion": "v1", "kind": "ConfigMap", "metadata": object{"name": class + "-controller", "labels": labels}, "data": data},
			{"apiVersion": "networking.k8s.io/v1", "kind": "IngressClass", "metadata": object{"name": class, "labels": labels}},
		}
	}
	app := ingress("app", "", "x.test Prefix / a")
	app["spec"].(object)["ingressClassName"] = "internal"
	gateway, _ := parse(ingressGateway, f.ip)
	items := append(gateway, app)
	items = append(items, installation("ingress-nginx", "nginx", object{})...)
	items = append(items, installation("office", "internal", object{"whitelist-source-range": "127.0.0.9"})...)
	input := filepath.Join(t.TempDir(), "input.json")
	if err := os.WriteFile(input, must(json.Marshal(object{"kind": "List", "items": items})), 0o600); err != nil {
		t.Fatal(err)
	}
	printed := output(t, filepath.Join(bin, "envoy-control-plane"), "ingress", "convert", "-f", input, "--gateway-only", "--class", "internal")
	converted := must(yaml.YAMLToJSON([]byte(strings.TrimPrefix(printed, "---\n"))))
	f.change(t, wire.ChangeSet{Documents: append(encode([]object{app}), converted)})
	f.eventually(t, call{url: "http://x.test/", from: "127.0.0.9", want: "a"})
	f.check(t, call{url: "http://x.test/", want: "403"})
}
