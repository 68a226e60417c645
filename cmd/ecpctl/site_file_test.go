package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/client"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const siteFile = `accept-terms: true
access-log: stdout
x-public: &public
  compress: true
  header:
    - Cache-Control: no-cache, no-store
sites:
  shop.example.com:
    <<: *public
    targets: [10.0.0.5:3000, 10.0.0.7:3000]
    rate-limit: 5/s
  www.example.com: {redirect: "https://shop.example.com"}
  wiki.example.com:
    targets: 10.0.0.8:80
    no-tls: true
    basic-auth-user: ann
    allow: 10.0.0.0/8
`

// with runs a command that reads a file from standard input.
func (x *exposeTest) with(text, line string) *result {
	x.t.Helper()
	r := ecpctl(x.t, x.server, text, append(strings.Fields(line), "-f", "-")...)
	x.t.Logf("%s: exit code %d\n%.3000s%.3000s", line, r.code, r.out, r.stderr)
	return r
}

// writesNothing is like with, and checks that the command proposes nothing.
func (x *exposeTest) writesNothing(text, line string) *result {
	x.t.Helper()
	index := x.node.State().Index()
	r := x.with(text, line)
	if x.node.State().Index() != index {
		x.t.Errorf("%q has written something", line)
	}
	return r
}

func TestSitesApply(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.writesNothing(siteFile, "sites diff --exit-code").exits(cli.ExitDiffers).
		prints("fleet edge would be created", "added site shop.example.com", `+ header: "Cache-Control: no-cache, no-store"`).omits("HTTPRoute")
	x.writesNothing(siteFile, "sites apply --dry-run").exits(cli.ExitDone).omits("password for")
	x.writesNothing(siteFile, "sites apply --expect-revision 7").exits(cli.ExitFailed)
	withoutUser := strings.Replace(siteFile, "basic-auth-user: ann", "", 1)
	x.with(withoutUser, "sites apply -m first").exits(cli.ExitDone).prints("revision 1, 3 sites added")
	x.with(siteFile, "sites apply -o json").exits(cli.ExitDone)
	x.hasCertificates("shop.example.com@edge www.example.com@edge")
	x.with(siteFile, "sites apply --prune --strict --fail-on-notice").exits(cli.ExitDone).prints("no difference").omits("password for")

	for _, format := range []string{"table", "json"} {
		exported := x.run("sites export -o " + format).exits(cli.ExitDone).prints("basic-auth-user").omits("{SHA}").omits("http-port").out
		x.writesNothing(exported, "sites diff --prune --exit-code").exits(cli.ExitDone).prints("no difference")
	}

	edited := strings.NewReplacer("5/s", "9/s", "stdout", "json", "  www.example.com", "#").Replace(siteFile)
	x.with(edited, "sites diff").exits(cli.ExitDone).complains("does not list: www.example.com", "--prune").
		prints("  - rate-limit: 5/s\n  + rate-limit: 9/s\n", "+ access-log: json", "EFFECT").omits("compress")
	x.with(edited, "sites apply --prune --wait=1s").exits(cli.ExitWait).prints("1 site removed, 1 site updated", "no longer renewed")
	x.hasCertificates("shop.example.com@edge")
	// No CA issues the certificate, so repeating the command must not succeed either.
	x.with(edited, "sites apply --wait=1s").exits(cli.ExitWait).
		complains("shop.example.com was not issued", "the other sites do not wait", "ecpctl rollout status --fleet edge --watch")
	x.with("sites: {shop.example.com: {delete: true}}", "sites apply").exits(cli.ExitDone).prints("removed  shop.example.com")
	x.hasCertificates("")
}

func TestSitesApplyRefusals(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.writesNothing(strings.Replace(siteFile, "accept-terms", "x-", 1), "sites apply").exits(cli.ExitFailed).complains("accept-terms: true")
	x.with(siteFile, "sites apply -o json").exits(cli.ExitDone)
	for _, c := range []struct{ from, to, want string }{
		{"5/s", "5/week", "stdin:11: shop.example.com: rate-limit: "},
		{"10.0.0.7:3000", "10.0.0.7", "stdin:10: shop.example.com: targets: "},
		{"rate-limit", "ratelimit", `stdin:11: unknown key "ratelimit"; did you mean "rate-limit"?`},
		{"stdout", "syslog", "stdin:2: access-log: "},
		{"    allow: 10.0.0.0/8\n", "", "stdin:13: wiki.example.com: "},
		{"no-tls: true", "secret: gone", "stdin:15: wiki.example.com: secret: "},
		{"  www.example.com", "  wwww.example.com", "delete: true"},
		{siteFile, "", "is empty"},
		{siteFile, "sites: {}", "--prune: "},
	} {
		x.writesNothing(strings.Replace(siteFile, c.from, c.to, 1), "sites apply --prune --force").exits(cli.ExitFailed).complains(c.want)
	}
	x.with(strings.Replace(siteFile, "allow: 10.0.0.0/8", "without: allow", 1), "sites apply").exits(cli.ExitDone)
	x.writesNothing("sites: {a.test: {targets: web}}", "sites apply --fail-on-notice").exits(cli.ExitFailed).complains("notice: stdin:1: a.test")
	x.run("sites apply").exits(cli.ExitUsage).complains("-f is required")
	x.with(siteFile, "sites apply -f other.yaml").exits(cli.ExitUsage).complains("only one")
	older := newCanned(t)
	older.on("GET /version", 200, struct{}{})
	ecpctl(t, older.url, siteFile, "sites", "apply", "--fleet", "edge", "-f", "-").exits(cli.ExitFailed).complains("upgrade the nodes")
}

func TestSitesApplyKeepsPasswordsOutOfLogs(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	users := func(names string) string {
		return "sites: {A.test: {targets: 10.0.0.5:80, no-tls: true, basic-auth-user: [" + names + "]}}"
	}
	for _, line := range []string{"sites apply", "sites apply --force", "sites apply -o yaml"} {
		x.writesNothing(users("ann, bob"), line).exits(cli.ExitFailed).complains("ann of a.test", "htpasswd")
	}
	x.writesNothing(users("ann, bob"), "sites diff").exits(cli.ExitDone).complains("htpasswd")
	x.with(users("ann, bob"), "sites apply -o json").exits(cli.ExitDone).prints(`"passwords"`)
	x.writesNothing(users("ann, bob, eve"), "sites apply").exits(cli.ExitFailed).complains("eve of a.test")
	x.with(users("ann"), "sites apply").exits(cli.ExitDone).prints("users removed: bob").withholds("htpasswd")
}

func TestSitesApplyPrintsPasswordsBeforeAFailedWait(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	// No CA issues the certificates.
	r := x.with(siteFile, "sites apply --wait=1ms -o json").exits(cli.ExitWait).complains("was not issued")
	if sites := decode[wire.SitesChanged](r).Sites; len(sites) != 3 || sites[1].Passwords["ann"] == "" {
		t.Errorf("the sites are %+v", sites)
	}
}

func TestSitesDiffFindsAChangedPassword(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	fileWith := func(hash string) string {
		return filepath.Join(write(t, map[string]string{
			"sites.yaml": "sites: {a.test: {targets: 10.0.0.5:80, no-tls: true, basic-auth: users}}", "users": "ann:{SHA}" + hash,
		}), "sites.yaml")
	}
	first, second := fileWith("W6ph5Mm5Pz8GgiULbPgzG37mj9g="), fileWith("X6ph5Mm5Pz8GgiULbPgzG37mj9g=")
	x.run("sites apply -f " + first).exits(cli.ExitDone)
	x.run("sites diff --exit-code -f " + first).exits(cli.ExitDone)
	x.run("sites diff --exit-code -f "+second).exits(cli.ExitDiffers).prints("updated site a.test", "passwords").omits("6ph5")
	x.run("sites apply -f " + second).exits(cli.ExitDone).prints("1 site updated, revision 1 stays")
}

func TestSitesExportOfAnEmptyFleet(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("fleets create edge").exits(cli.ExitDone)
	exported := x.run("sites export").exits(cli.ExitDone).prints("sites: {}").out
	x.writesNothing(exported, "sites diff --prune --exit-code").exits(cli.ExitDone)
}

func TestSitesDiffOfManySites(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	text := "sites:\n"
	for i := range 120 {
		text += fmt.Sprintf("  s%d.test: {targets: 10.0.0.5:80, no-tls: true}\n", i)
	}
	x.with(text, "sites diff --exit-code").exits(cli.ExitDiffers).prints("120 sites added", "and 70 more sites")
}

func TestApplyPointsToSitesApply(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	for _, command := range []string{"apply", "diff"} {
		x.writesNothing(siteFile, command+" --fleet edge").exits(cli.ExitFailed).complains("ecpctl sites " + command)
	}
	x.run("expose a.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	if strings.Contains(x.run("expose a.test web --print").complains("--proxy-headers set").out, "proxy-headers") {
		t.Error("printed documents would change the headers of an existing site")
	}
	printed := x.run("expose a.test 10.0.0.5:80 --no-tls --print --proxy-headers set").exits(cli.ExitDone).out
	x.run("expose b.test 10.0.0.5:80 --no-tls").exits(cli.ExitDone)
	for _, command := range []string{"apply", "diff --exit-code"} {
		x.with(printed, command+" --fleet edge --prune --fail-on-notice").exits(cli.ExitDone).prints("no difference").
			complains("spares 1 site of expose: b.test;", "sites apply")
	}
}

func TestSiteFileNotesFailNothing(t *testing.T) {
	t.Parallel()
	const file = `sites:
  a.test:
    targets: 10.0.0.5:80
    no-tls: true
    request-header: "X-Key: ${SECRET}"
    respond:
      /admin=404
      /metrics=404
`
	x := newExposeTest(t)
	for _, command := range []string{"sites apply", "sites diff --exit-code"} {
		x.with(file, command+" --strict --fail-on-notice").exits(cli.ExitDone).
			complains(`stdin:5: request-header: "${SECRET}" is used as text`, "stdin:6: respond: ", "stay open")
	}
}

func TestExportNamesEveryAccount(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const issuer = "https://127.0.0.1:1"
	patch := wire.SitePatch{OIDCClientSecret: "s3cr3t", SiteSpec: wire.SiteSpec{
		Targets: []string{"10.0.0.5:80"}, TLS: &wire.SiteTLS{Mode: wire.TLSNone},
		OIDCIssuer: issuer, OIDCClientID: "app", OIDCAllow: []string{"*"},
	}}
	patch.OIDCProviders = map[string]wire.OIDCProvider{issuer: {AuthorizationEndpoint: issuer + "/a", TokenEndpoint: issuer + "/t"}}
	options := client.SiteOptions{ChangeOptions: client.ChangeOptions{Create: true}}
	if _, err := x.client.PatchSite(t.Context(), "edge", "a.test", patch, options); err != nil {
		t.Fatal(err)
	}
	exported := x.run("sites export").exits(cli.ExitDone).prints("oidc-allow: ", `"*"`).out
	x.writesNothing(exported, "sites diff --exit-code").exits(cli.ExitDone)

	secret := filepath.Join(write(t, map[string]string{"secret": "s3cr3t"}), "secret")
	x.leavesAlone("expose b.test 10.0.0.5:80 --no-tls --oidc-issuer "+issuer+" --oidc-client-id b --oidc-client-secret-file "+secret).
		exits(cli.ExitUsage).complains("every account", "--oidc-allow")
}
