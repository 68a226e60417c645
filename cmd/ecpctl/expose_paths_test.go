package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestExposePaths(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const shop = "expose shop.example.com "
	x.converges(shop + "10.0.0.5:8080 --accept-terms --basic-auth-user ann --hide-credentials --health-check /healthz --rate-limit 5/s")
	x.converges(shop + "--path /api=10.0.0.6:8080").prints("https://shop.example.com/api -> 10.0.0.6:8080")
	x.leavesAlone(shop + "--public /webhooks --dry-run").exits(cli.ExitDone)
	x.converges(shop + "--public /webhooks")
	x.converges(shop+"--path /docs=https://docs.test --public /api/status").prints("/api -> ", "/docs -> ", "/webhooks is public")
	x.run("sites shop.example.com").prints("/api/status /webhooks", "10.0.0.6:8080", `segment prefix "/api"`).omits("Basic ")
	x.run("explain https://shop.example.com/api/status").prints("10.0.0.6:8080", "forward").omits("health_check").omits("basic_auth")
	x.converges(shop + "10.0.0.7:8080 --no-tls --without path=/api").prints("http://shop.example.com/docs -> ")
	x.run("explain http://shop.example.com/api/status").prints("10.0.0.7:8080", "forward")
	x.run(shop+"web --path /api=api --public /open --print").prints("skipLogin", "value: /api")
	for args, want := range map[string]string{
		"--path /api": "needs a target", "--path api=web": "such as /api", "--path /a=10.0.0.6": "no port", "--path /a=api.test": "no port",
		"--path /a=b:1,https://c": "both", "--public /": "whole site", "--public /a/*": "wildcard", "--public /a/%2e%2e": "dot segments",
		"--public /a%2fb": "%2F", "--public /a;b": "%2F", "--public=": "needs a value", "--public /a --without public=/a": "both add and remove",
		"--without public=": "such as /api",
	} {
		x.leavesAlone(shop + args).exits(cli.ExitUsage).complains(want)
	}
	x.converges(shop + "--without public,public=/webhooks")
	x.converges(shop + "--public /webhooks")
	x.converges(shop + "--delete")
	x.hasDocuments("")
}

func TestExposeRedirect(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.converges("expose example.com 10.0.0.5:8080 --accept-terms")
	x.converges("expose www.example.com --redirect https://example.com").prints("certificate www.example.com", "-> redirect to https://example.com")
	x.run("sites").prints("redirect to https://example.com")
	x.run("explain https://www.example.com/a?b").prints("https://example.com/a?b")
	x.run("expose a.test --redirect https://example.com --print").prints("hostname: example.com")
	for args, want := range map[string]string{
		"example.com --redirect https://WWW.example.com.:443 --force": "loop: example.com -> www.example.com -> example.com",
		"a.test --redirect http://a.test/sub":                         "loop",
		"a.test --redirect https://a.test:8443 --https-port 8443":     "loop",
		"*.a.test --redirect http://www.a.test --no-tls":              "loop",
		"a.test --redirect example.com":                               "must be a URL",
		"a.test --redirect https://example.com/$request_uri":          "variable",
		"a.test web --redirect https://example.com":                   "cannot be combined",
		"www.example.com --without redirect":                          "needs targets",
	} {
		x.leavesAlone("expose " + args).exits(cli.ExitUsage).complains(want)
	}
	x.converges("expose example.com --redirect https://example.com/app --path /app=10.0.0.6:80")
	x.leavesAlone("expose example.com --without path").complains("loop")
	x.converges("expose example.com --without redirect").prints("https://example.com/ -> 10.0.0.5:8080")
	x.converges("expose www.example.com 10.0.0.7:80").prints("-> 10.0.0.7:80").complains("no longer redirects")
	x.run("get documents HTTPRoute/default/www.example.com -o yaml").prints("X-Real-IP")
}
