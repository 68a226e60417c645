package main

import (
	"fmt"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const sharedGateway = `"kind": "Gateway", "metadata": {"name": "public"}, "spec": {"gatewayClassName": "x", ` +
	`"allowedListeners": {"namespaces": {"from": "All"}}, "listeners": [{"name": "http", "protocol": "HTTP", "port": 80}]}`

func publicRoute(name, hostname string) string {
	return fmt.Sprintf(`"kind": "HTTPRoute", "metadata": {"name": %q}, "spec": {"parentRefs": [{"name": "public"}], "hostnames": [%q]}`,
		name, hostname)
}

func TestExposeRefusesTakeover(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.apply(sharedGateway + "\n" + publicRoute("shop", "shop.a.test") + "\n" + publicRoute("rest", "*.test"))
	for _, line := range []string{"shop.a.test web --no-tls", "shop.a.test web --accept-terms", "*.a.test web --no-tls --dry-run"} {
		x.leavesAlone("expose "+line).exits(cli.ExitFailed).complains("takes shop.a.test on port 80 from HTTPRoute/default/shop", "--force")
	}
	x.converges("expose b.test web --no-tls")
	x.converges("expose shop.a.test web --no-tls --http-port 81")
	x.run("expose shop.a.test web --no-tls --http-port 80 --force").exits(cli.ExitDone).complains("warning:", "HTTPRoute/default/shop")
	x.converges("expose shop.a.test 10.0.0.5:80 --no-tls")
}

func TestStrictFailsForUnreachableRoutes(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.apply(sharedGateway + "\n" + publicRoute("m", "a.test"))
	x.converges("expose b.test web --no-tls")
	apply := func(name, hostname string) *result {
		dir := write(t, map[string]string{"a.json": `{"apiVersion": "gateway.networking.k8s.io/v1", ` + publicRoute(name, hostname) + "}"})
		return x.run("apply --fleet edge --strict -f " + dir)
	}
	apply("z", "a.test").exits(cli.ExitFailed).complains("a.json:1: spec.rules[0]", "because spec.rules[0] of HTTPRoute/default/m takes")
	apply("a", "a.test").exits(cli.ExitFailed).complains("makes spec.rules[0] of HTTPRoute/default/m unreachable")
	apply("b", "b.test").exits(cli.ExitFailed).complains("spec.hostnames[0]", "listener http of ListenerSet/default/b.test")
	x.apply(publicRoute("z", "a.test"))
	apply("m", "a.test").exits(cli.ExitDone) // someone else's route does not break the winner's pipeline
}

func TestExposeRefusesToBypassAWildcardLogin(t *testing.T) {
	t.Parallel()
	const login = `{"@type": "type.googleapis.com/envoy.config.core.v3.TypedExtensionConfig", "name": "login",
		"typed_config": {"@type": "type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC", "rules": {}}}`
	for _, hostnames := range []string{`"*.test"`, ""} {
		x := newExposeTest(t)
		x.apply(sharedGateway)
		route := `{
			"apiVersion": "gateway.networking.k8s.io/v1", "kind": "HTTPRoute", "metadata": {"name": "staff"},
			"spec": {"parentRefs": [{"name": "public"}], "hostnames": [` + hostnames + `], "rules": [{"filters": [
				{"type": "ExtensionRef", "extensionRef": {"group": "ecp.internal", "kind": "Filter", "name": "login"}}]}]}}`
		x.run("apply --fleet edge -f " + write(t, map[string]string{"login.json": login, "route.json": route})).exits(cli.ExitDone)
		for _, host := range []string{"wiki.a.test", "*.a.test"} {
			x.leavesAlone("expose "+host+" web --no-tls").exits(cli.ExitFailed).
				complains("takes "+host+" on port 80 from HTTPRoute/default/staff", "raw filters", "--force")
		}
		x.converges("expose other.test web --no-tls --http-port 81")
		x.run("expose wiki.a.test web --no-tls --http-port 80 --force").exits(cli.ExitDone).complains("notice:", "HTTPRoute/default/staff")
		x.converges("expose wiki.a.test 10.0.0.5:80 --no-tls")
	}
}

func TestExposeExpectsAVersion(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	version := func() string { return decode[wire.Sites](x.run("sites a.test -o json")).Items[0].Version }
	x.run("expose a.test web --no-tls --expect-version none").exits(cli.ExitDone)
	x.leavesAlone("expose a.test api --expect-version none").exits(cli.ExitFailed).complains("already exists")
	x.leavesAlone("expose a.test api --expect-version=").exits(cli.ExitUsage)
	first := version()
	x.run("sites a.test").exits(cli.ExitDone).prints(first)
	x.run("expose a.test api --expect-version " + first).exits(cli.ExitDone)
	x.leavesAlone("sites delete a.test --expect-version " + first).exits(cli.ExitFailed).complains("has changed")
	x.run("sites delete a.test --expect-version " + version()).exits(cli.ExitDone)
}
