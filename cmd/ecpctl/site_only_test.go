package main

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// plainSites returns the key sites of a file.
func plainSites(hosts ...string) string {
	text := "sites:\n"
	for _, host := range hosts {
		text += fmt.Sprintf("  %q: {targets: 10.0.0.5:80, no-tls: true}\n", host)
	}
	return text
}

func TestSiteFileWithOnly(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	const only = "only: [red.test, '*.red.test']\n"
	x.with("access-log: stdout\n"+plainSites("blue.test", "red.test", "a.red.test"), "sites apply").exits(cli.ExitDone)
	for text, want := range map[string]string{
		only + plainSites("red.test", "blue.test"):            `stdin:4: blue.test: blue.test is outside "only"`,
		only + "access-log: json\n" + plainSites("red.test"):  "stdin:2: access-log: all sites of",
		"only:\n" + plainSites("red.test"):                    `stdin:1: "only" has an empty value; list`,
		"only: []\n" + plainSites("red.test"):                 `stdin:1: "only" has an empty value; list`,
		"only: [red.test, '']\n" + plainSites("red.test"):     `stdin:1: "only" has an empty value; list`,
		"only:\n- red.test\n- '*'\n" + plainSites("red.test"): "stdin:3: only: ",
		"Only: red.test\n" + plainSites("red.test"):           `did you mean "only"?`,
		plainSites("red.test") + "  only: red.test\n":         `"only" is a key`,
		plainSites("red.test") + "---\n" + only:               "only one YAML document",
		only + "sites: {}":                                    "all of them: a.red.test, red.test;",
	} {
		x.writesNothing(text, "sites apply --prune --force").exits(cli.ExitFailed).complains(want)
	}
	x.with(only+plainSites("red.test"), "sites apply").exits(cli.ExitDone).complains("keeps 1 site that the file does not list: a.red.test;")
	x.writesNothing("only: red.test\n"+plainSites("red.test"), "sites diff --prune --exit-code").exits(cli.ExitDone)

	for _, format := range []string{"table", "json"} {
		exported := x.run("sites export --only red.test,*.red.test -o "+format).exits(cli.ExitDone).
			prints("only", "a.red.test").omits("blue.test").omits("access-log").out
		x.writesNothing(exported, "sites diff --prune --exit-code").exits(cli.ExitDone)
	}
	x.run("sites export --only=").exits(cli.ExitUsage).complains("at least one hostname")
}

func TestHintsMentionOnlyFirst(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.with(plainSites("a.test", "b.test", "c.test", "d.test", "e.test"), "sites apply").exits(cli.ExitDone)
	for line, flag := range map[string]string{"sites apply": "--prune", "sites apply --prune": "--force", "sites diff --prune": "--force"} {
		before, _, found := strings.Cut(x.with(plainSites("a.test"), line).stderr, flag)
		if !found || !strings.Contains(before, `key "only"`) {
			t.Errorf("%q does not mention only before %s", line, flag)
		}
	}
}

func TestFleetOperatorRemovesASiteWithACertificate(t *testing.T) {
	t.Parallel()
	const secret = "0123456789abcdef0123456789abcdef"
	s, node := startAPI(t, secret)
	file := filepath.Join(write(t, map[string]string{"secret": secret}), "secret")
	as := func(role string) func(stdin, line string) *result {
		token := ecpctl(t, s, "", strings.Fields("token create --subject ann --secret-file "+file+" --role "+role)...).exits(cli.ExitDone).out
		return func(stdin, line string) *result {
			return ecpctl(t, s, stdin, strings.Fields("--token "+token+" "+line+" --fleet edge")...)
		}
	}
	admin, operator := as("admin"), as("operator --fleet edge")
	kept := plainSites("a.test", "b.test", "c.test")
	for _, line := range []string{"sites apply -f - --prune --wait", "sites delete shop.example.com"} {
		admin("accept-terms: true\n"+kept+"  shop.example.com: {targets: 10.0.0.5:80}\n", "sites apply -f -").exits(cli.ExitDone)
		operator(kept, line).exits(cli.ExitDone).prints("certificate shop.example.com is no longer renewed")
		node.reconcileRenewals(t)
		if _, renewed := node.State().Certificate("default", "shop.example.com"); renewed {
			t.Errorf("after %q, the certificate is still renewed", line)
		}
		operator("", "sites export").exits(cli.ExitDone).omits("shop.example.com")
	}

	// A certificate that is still in use stays.
	const (
		before       = "  shop.example.com: {targets: 10.0.0.5:80, alias: [a.example.com, b.example.com]}\n  d.test: {delete: true}\n"
		dropsAliases = "  shop.example.com: {targets: 10.0.0.5:80}\n"
		sharesSecret = "  shop.example.com: {delete: true}\n  d.test: {targets: 10.0.0.5:80, secret: shop.example.com}\n"
	)
	for _, c := range []struct{ after, line string }{
		{dropsAliases, "sites apply -f -"},
		{sharesSecret, "sites apply -f -"},
		{sharesSecret, "sites apply -f - --wait"},
	} {
		admin(kept+before, "sites apply -f -").exits(cli.ExitDone)
		operator(kept+c.after, c.line).exits(cli.ExitDone).
			prints("a.example.com is no longer renewed", "b.example.com is no longer renewed").omits("shop.example.com is no longer")
	}
}
