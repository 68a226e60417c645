package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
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
	x.run("expose a.test 10.0.0.6:80 --accept-terms").exits(cli.ExitDone).prints("https://a.test/ -> 10.0.0.6:80")
	x.run("get documents --fleet edge -o yaml").prints("name: login")
	x.leavesAlone("expose b.test --no-tls").exits(cli.ExitUsage).complains("specify the targets")
}

func TestNewTargetsKeepTheTLSSetting(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose auto.test 10.0.0.5:80 --accept-terms").exits(cli.ExitDone)
	x.run("certificates put own --names a.test").exits(cli.ExitDone)
	for _, c := range []struct{ before, change, want string }{
		{"--secret own", "a.test 10.0.0.6:80", wire.TLSSecret},
		{"--secret own", "a.test 10.0.0.6:80 --https-port 8443", wire.TLSSecret},
		{"--secret own", "https://a.test 10.0.0.6:80", wire.TLSSecret},
		{"--secret own", "a.test 10.0.0.6:80 --issuer default", wire.TLSAuto},
		{"--secret own", "a.test --accept-terms", wire.TLSAuto},
		{"--no-tls", "a.test 10.0.0.6:80", wire.TLSNone},
		{"--no-tls", "a.test 10.0.0.6:80 --https-port 8443", wire.TLSAuto},
		{"--no-tls", "a.test --https-port 8443", wire.TLSAuto},
		{"--no-tls", "https://a.test 10.0.0.6:80", wire.TLSAuto},
		{"--issuer default", "a.test 10.0.0.6:80", wire.TLSAuto},
		{"--no-tls", "new.test 10.0.0.6:80 --https-port 8443", wire.TLSAuto},
	} {
		x.run("expose a.test 10.0.0.5:80 " + c.before).exits(cli.ExitDone)
		done := decode[wire.SiteChanged](x.run("expose " + c.change + " -o json").exits(cli.ExitDone))
		if got := done.Spec.TLS.Mode; got != c.want {
			t.Errorf("after %s, %q gives the mode %s, want %s", c.before, c.change, got, c.want)
		}
	}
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
