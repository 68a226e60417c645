package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestExposeKeepsALogin(t *testing.T) {
	t.Parallel()
	const login = `{"@type": "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig", "name": "login",
		"typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC", "rules": {}}}`
	x := newExposeTest(t)
	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	raw, err := x.client.GetDocument(t.Context(), "edge", "HTTPRoute/default/a.test", 0)
	if err != nil {
		t.Fatal(err)
	}
	route := strings.Replace(string(raw), `"filters":[`,
		`"filters":[{"type":"ExtensionRef","extensionRef":{"group":"ecp.internal","kind":"Filter","name":"login"}},`, 1)
	x.run("apply --fleet edge -f " + write(t, map[string]string{"login.json": login, "route.json": route})).exits(cli.ExitDone)

	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone).prints("no difference")
	x.run("expose a.test --http-port 81").exits(cli.ExitDone).prints("http://a.test:81/ -> 10.0.0.5:80")
	x.run("expose a.test 10.0.0.6:80 --accept-terms").exits(cli.ExitDone).prints("https://a.test/ -> 10.0.0.6:80").
		complains("changes to an automatic certificate", "add --no-tls")
	x.run("get documents --fleet edge -o yaml").prints("name: login")
	x.leavesAlone("expose b.test --no-tls").exits(cli.ExitUsage).complains("specify the targets")
}

func TestExposeAccessLog(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose a.test web --no-tls --access-log stdout,json").exits(cli.ExitDone)
	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	x.resources().prints("StdoutAccessLog")
	x.run("expose a.test --access-log none").exits(cli.ExitDone)
	x.resources().omits("StdoutAccessLog")
	x.run("expose a.test --access-log file").exits(cli.ExitUsage).complains("--access-log", "stdout")
}
