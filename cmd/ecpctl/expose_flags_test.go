package main

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestExposeRefusesAmbiguousFlags(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	for flags, want := range map[string]string{
		"--header X-Frame-Options: DENY":                      "--header 'X-Frame-Options: DENY'",
		"10.0.0.5:80 --header=Cache-Control: max-age=5":       "--header 'Cache-Control: max-age=5'",
		"--request-header Origin: https://b.test":             "--request-header 'Origin: https://b.test'",
		"--respond /docs=301 /docs/":                          "--respond '/docs=301 /docs/'",
		"--respond /=200 OK":                                  "--respond '/=200 OK'",
		"--allow 10.0.0.0/8 --without allow=10.1.0.0/16":      "not both",
		"--allow=-10.0.0.0/8":                                 "--without allow=ITEM",
		"--without rate-limit=5/s":                            "--without takes",
		"--without oidc --oidc-allow email=@a.test":           "not both",
		"--proxy-headers=":                                    "needs a value",
		"--delete --proxy-headers set":                        "cannot be combined",
		"--trusted-proxies none --without trusted-proxies":    "not both",
		"--without forward-auth --forward-auth-header X-User": "not both",
	} {
		x.leavesAlone("expose a.test " + flags).exits(cli.ExitUsage).complains(want)
	}
}

func TestExposeSignsItems(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	const patch = "PATCH /tenants/default/fleets/edge/sites/a.test"
	s.on(patch, 200, wire.SiteChanged{Change: &wire.Changed{}, URL: "https://a.test/", Spec: &wire.SiteSpec{
		Targets: []string{"10.0.0.5:80"}, Split: "10%=10.0.0.9:80", Path: []string{"/api=api"}, Strip: []string{"/api"},
		Respond: []string{"/x=200 a=b"}, Alias: []string{"b.test"}, Maintenance: "<p>",
	}})
	line := "expose a.test --fleet edge --header Server: 10.0.0.5:80 --trusted-proxies none --without header=Via,alias=c.test,split"
	ecpctl(t, s.url, "", strings.Fields(line)...).exits(cli.ExitDone).prints("https://a.test/ -> 10.0.0.9:80 for 10% of the requests",
		"/api -> api, without the prefix", "/x responds with 200 a=b", "https://b.test/ is an alias", "is in maintenance")
	for _, want := range []string{`"+Server:"`, `"-Via"`, `"alias":["-c.test"]`, `"split":null`, `"trusted_proxies":null`} {
		if !strings.Contains(s.body(patch), want) {
			t.Errorf("the patch has no %s: %s", want, s.body(patch))
		}
	}
}

func TestSitesGetShowsSettings(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	users := filepath.Join(write(t, map[string]string{"users": "ann:{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g=\n"}), "users")
	x.run("expose a.test web --no-tls --allow 10.0.0.0/8,::1 --rate-limit 5/s --path /a(b)=api --sticky --basic-auth " + users).exits(cli.ExitDone)
	x.run("sites get a.test").exits(cli.ExitDone).prints("Protection:", "Targets:      web", "--no-tls\n", "--allow 10.0.0.0/8,::1",
		"--rate-limit 5/s", "--path '/a(b)=api'", "--sticky\n", "--basic-auth-user ann").omits("{SHA}")
}

func TestExposeNewOptionsSurviveAnExport(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.converges("expose :8080 10.0.0.5:80 --allow 10.0.0.0/8,192.0.2.0/24 --trusted-proxies 10.1.0.0/16").prints("port 8080").omits("DNS")
	x.run("expose :8080 --without allow=10.0.0.0/8").exits(cli.ExitDone)
	x.leavesAlone("expose :8080 --without allow=192.0.2.0/24").complains("--without")
	x.run("sites get :8080").exits(cli.ExitDone).prints("--allow 192.0.2.0/24\n", "--trusted-proxies 10.1.0.0/16")
	x.converges("expose a.example.com --respond /=404 --alias b.example.com --accept-terms").prints("/ responds with 404").omits("->")
	exported := x.run("sites export").exits(cli.ExitDone).out
	x.writesNothing(exported, "sites diff --prune --exit-code").exits(cli.ExitDone)
	x.with(strings.Replace(exported, "alias:", "#", 1), "sites apply --wait=1s").exits(cli.ExitWait)
	x.hasCertificates("a.example.com@edge")
	x.converges("expose :8080 --delete")
}

func TestExposeHelpGroupsEveryFlag(t *testing.T) {
	t.Parallel()
	help := ecpctl(t, "http://127.0.0.1:1", "", "expose", "--help").exits(cli.ExitDone).prints("Access Flags:", "Global Flags:").out
	expose, _, err := newRoot().Find([]string{"expose"})
	if err != nil {
		t.Fatal(err)
	}
	expose.Flags().VisitAll(func(f *pflag.Flag) {
		rows := regexp.MustCompile(`(?m)^  (-\w,|   ) --`+f.Name+`[ \[]`).FindAllString(help, -1)
		if !f.Hidden && len(rows) != 1 {
			t.Errorf("the help lists --%s %d times", f.Name, len(rows))
		}
	})
}
