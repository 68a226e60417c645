//go:build full

package e2e

import (
	"encoding/json"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/test/internal/releases"
	"github.com/org/envoy-control-plane/internal/test/local"
)

// TestReleasedClientSparesDocuments checks that no command of a released ecpctl changes documents or
// the resources generated from them, except for a rollback, which restores both.
func TestReleasedClientSparesDocuments(t *testing.T) {
	t.Parallel()
	program := filepath.Join(pinnedBin(t, releases.BeforeDocuments), "ecpctl")
	k := newKubernetesDirectory(t)
	pebble, err := local.StartPebble(t.Context(), local.PebbleOptions{Dir: t.TempDir(), Answers: k.port})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(pebble.Kill)
	c := startCluster(t, 1, "", "--secrets-key-file", secretsKey(t), "--acme-directories", pebble.Directory)
	c.ecpctl(0, "", "issuers", "put", "ca", "--accept-terms", "--directory", pebble.Directory, "--directory-ca", pebble.CA)
	released := func(succeeds bool, stdin, args string) string {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), program, strings.Fields("--server "+c.servers()+" "+args)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if (err == nil) != succeeds {
			t.Errorf("released ecpctl %s: %v\n%s", args, err, out)
		}
		return string(out)
	}
	c.ecpctl(0, "", k.args("apply")...)
	c.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge"})
	k.serves("/catalog", http.StatusOK)
	intact := func() {
		t.Helper()
		var diff wire.Diff
		if err := json.Unmarshal([]byte(c.ecpctl(0, "", "diff", "--fleet", "edge", "1", "-o", "json")), &diff); err != nil {
			t.Fatal(err)
		}
		for _, change := range append(diff.Documents, diff.Changed...) {
			if change.Name != "raw" {
				t.Errorf("%s %s was %s", change.Type, change.Name, change.Op)
			}
		}
		k.serves("/catalog", http.StatusOK)
	}

	for _, read := range []string{"get fleets", "history", "events", "proxies"} {
		released(true, "", read)
	}
	for _, read := range []string{"get revisions", "get resources", "diff", "rollout status"} {
		released(true, "", read+" --fleet edge")
	}
	const apply = "apply -f - --fleet edge --prune --force --strategy now"
	exported := released(true, "", "get resources --fleet edge -o yaml")
	outputHas(t, released(true, exported, apply), "no difference")
	released(true, `{"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster, name: raw}`, apply)
	outputHas(t, released(false, strings.ReplaceAll(exported, "/catalog", "/other"), apply), "generated")
	outputHas(t, released(false, "", "delete resource --fleet edge --force cluster gateway/shop/web/80/http"), "generated")
	released(true, "", "certificates put shop --names shop.example.com")
	outputHas(t, released(false, "", "certificates route --fleet edge --apply --force"), "generated")
	intact()

	for _, revert := range []string{"rollback --fleet edge --to 1 --strategy now", "rollout undo --fleet edge"} {
		c.ecpctl(0, "", "create", "fleet", "edge", "--strategy", "now")
		k.replace("shop/routes.yaml", "value: /catalog", "value: /catalog/new")
		c.ecpctl(0, "", k.args("apply", "--wait")...)
		k.serves("/catalog", http.StatusNotFound)
		released(true, "", revert)
		intact()
	}
	outputHas(t, c.ecpctl(0, "", "retranslate", "--fleet", "edge"), "no difference")
}

// TestPruningPolicies checks that only a client that knows and reads policies removes them.
func TestPruningPolicies(t *testing.T) {
	t.Parallel()
	const routes = `
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: edge},
  spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 8080}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: app}, spec: {parentRefs: [{name: edge}]}}
`
	const policy = `---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: app},
  spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: app}], authorization: {}}}
`
	c := startCluster(t, 1, "")
	apply := strings.Fields("apply -f - --fleet edge --prune --skip-kind SecurityPolicy")
	c.ecpctl(0, routes+policy, apply[:6]...)
	outputHas(t, c.ecpctl(0, routes+policy, apply...), "no difference")

	released := exec.CommandContext(t.Context(), filepath.Join(pinnedBin(t, releases.BeforeSites), "ecpctl"), append(apply, "--server", c.servers())...)
	released.Stdin = strings.NewReader(routes)
	out, err := released.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	outputHas(t, string(out), "no difference")
	outputHas(t, c.ecpctl(0, routes, apply[:6]...), "removed", "SecurityPolicy/default/app")
}
