package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestIssuerWithCloudflare(t *testing.T) {
	t.Parallel()
	const token, flag = "cfut_Zq3vXk9LmT2bRw8YhN5cJd7GsA4eUp6FoK1iVx0B12ab34cd", "--dns-cloudflare-token-file"
	s, _ := startAPI(t, "")
	files := write(t, map[string]string{
		"token": token + "\n", "new": token + "2", "empty": "\n", "two": token + "\n" + token, "global": "cfk_" + token,
	})
	run := func(args ...string) *result {
		t.Helper()
		r := ecpctl(t, s, "", args...)
		if strings.Contains(r.out+r.stderr, token) {
			t.Errorf("the token is in the output of %v", args)
		}
		return r
	}
	put := func(args ...string) *result {
		t.Helper()
		return run(append([]string{"issuers", "put", "dns", "--accept-terms"}, args...)...)
	}
	check := func(want wire.DNSProof) {
		t.Helper()
		got := decode[wire.Issuer](run("issuers", "get", "dns", "-o", "json").exits(cli.ExitDone)).DNS
		if !reflect.DeepEqual(*got, want) {
			t.Errorf("the issuer has %+v and %+v", got, got.Cloudflare)
		}
	}
	put(flag, token).exits(cli.ExitUsage).complains("a file that contains the token")
	put(flag, "").exits(cli.ExitUsage).complains("no such file")
	put(flag, files+"/empty").exits(cli.ExitUsage).complains("is empty")
	put(flag, files+"/two").exits(cli.ExitUsage).complains("only the API token")
	put(flag, files+"/global").exits(cli.ExitFailed).complains("Global API Key")
	put(flag, files+"/token", "--dns-webhook", "https://dns.example.com").exits(cli.ExitUsage).complains("cannot be used with")

	put(flag, files+"/token", "--dns-zone", "example.com").exits(cli.ExitDone).prints("issuer dns put")
	put(flag, files+"/token").exits(cli.ExitDone).prints("no difference")
	put().exits(cli.ExitDone).prints("no difference")
	put("--dns-wait", "5s").exits(cli.ExitDone)
	put(flag, files+"/new").exits(cli.ExitDone).prints("issuer dns put")
	check(wire.DNSProof{Wait: "5s", Cloudflare: &wire.DNSCloudflare{Zone: "example.com"}})
	run("issuers", "get", "dns").exits(cli.ExitDone).prints("cloudflare:example.com\n")
	put("--dns-zone", "").exits(cli.ExitDone)
	check(wire.DNSProof{Wait: "5s", Cloudflare: &wire.DNSCloudflare{}})
	run("issuers", "list").exits(cli.ExitDone).prints("cloudflare\n")
	run("events", "-o", "json").exits(cli.ExitDone).prints("issuer_put")

	put("--dns-webhook", "https://dns.example.com").exits(cli.ExitDone)
	check(wire.DNSProof{Wait: "1m0s", Webhook: &wire.DNSWebhook{URL: "https://dns.example.com"}})
	run("issuers", "list").exits(cli.ExitDone).prints("BY\n")
}
