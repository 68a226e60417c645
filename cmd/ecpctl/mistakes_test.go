package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

const clusterFile = "\"@type\": type.googleapis.com/envoy.config.cluster.v3.Cluster\nname: web\nconnect_timeout: 1s\n"

// withholds fails the test if standard error has one of these texts.
func (r *result) withholds(texts ...string) *result {
	r.t.Helper()
	for _, text := range texts {
		if strings.Contains(r.stderr, text) {
			r.t.Errorf("standard error has %q:\n%s", text, r.stderr)
		}
	}
	return r
}

func newShop(t *testing.T) *exposeTest {
	t.Helper()
	x := newExposeTest(t)
	x.run("expose shop.test 10.0.0.1:80 --no-tls").exits(cli.ExitDone)
	return x
}

// TestMistakesAreExplained also checks the exit codes, on which scripts rely, and that nothing is written.
func TestMistakesAreExplained(t *testing.T) {
	t.Parallel()
	x := newShop(t)
	dir := write(t, map[string]string{
		"Caddyfile":    "shop.test {\n\treverse_proxy :3000\n}\n",
		"site.conf":    "server {\n  listen 80;\n}\n",
		"compose.yaml": "services:\n  web:\n    image: nginx\n",
		"bad.yaml":     strings.Replace(clusterFile, "connect", "conect", 1),
		"route.yaml":   "{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: a}, spec: {hostnames: [5]}}",
		"cert.pem":     "-----BEGIN CERTIFICATE-----\n",
		"key.pem":      "-----BEGIN EC PRIVATE KEY-----\n",
	})
	const usage, failed, done = cli.ExitUsage, cli.ExitFailed, cli.ExitDone
	for _, c := range []struct {
		line string
		code int
		want string
	}{
		{"expose shop.test 10.0.0.1:80 -no-tls", usage, "did you mean --no-tls?"},
		{"expose shop.test 10.0.0.1:80 –no-tls", usage, "did you mean --no-tls?"},
		{"expose shop.test --no-tls −−compress", usage, "did you mean --compress?"},
		{"expose shop.test “--no-tls”", usage, "curly quotes"},
		{"expose “new.test” 10.0.0.1:80 --no-tls", usage, "curly quote"},
		{"expose shop.test --header “Server: x”", usage, "curly quote"},
		{"expose shop.test --allow --compress", usage, "--allow needs a value"},
		{"logs -fleet edge", usage, "did you mean --fleet?"},
		{"sites -token=hunter2", usage, "did you mean --token?"},
		{"apply -f DIR/bad.yaml -force", failed, "did you mean --force?"},
		{"sites —watch", done, "did you mean --watch?"},

		{"expose shop.test --allow 10.0.0.0/8 192.168.0.0/16", usage, "--allow 10.0.0.0/8 --allow 192.168.0.0/16"},
		{"expose shop.test --allow 10.0.0.0/8, 192.168.0.0/16", usage, "--allow 10.0.0.0/8 --allow 192.168.0.0/16"},
		{"expose shop.test 10.0.0.1:80 --alias a.test b.test", usage, "--alias a.test --alias b.test"},
		{"expose shop.test --public /a /b", usage, "--public /a --public /b"},
		{"expose shop.test --no-tls --access-log stdout json", usage, "--access-log stdout --access-log json"},
		{"expose shop.test --no-tls --dry-run --basic-auth-user ann bob", done, "--basic-auth-user ann --basic-auth-user bob"},
		{"expose --allow 10.0.0.0/8 10.1.0.0/16 shop.test", usage, "--allow 10.0.0.0/8 --allow 10.1.0.0/16"},
		{"expose shop.test --respond /a=404 /b=404", usage, "--respond /a=404 --respond /b=404"},
		{"expose shop.test --no-tls --max-body 10 MB", usage, "--max-body 10MB"},
		{"expose shop.test --compress -m fix the site", usage, "quote the whole value"},
		{"expose shop.test 10.0.0.1:80 no-tls", usage, "did you mean --no-tls?"},
		{"secrets put a --cert a --key b --fleets edge mesh", usage, "--fleets edge --fleets mesh"},
		{"certificates put a --names a.test b.test", usage, "--names a.test --names b.test"},
		{"fleets create a --label a=1 b=2", usage, "--label a=1 --label b=2"},
		{"diff -f a.yaml b.yaml", usage, "-f a.yaml -f b.yaml"},

		{"logs shpo.test", done, "no site shpo.test; did you mean shop.test?"},
		{"logs wiki.test -o json", done, "no site wiki.test"},
		{"expose shpo.test --rate-limit 1/s", usage, "no site shpo.test; did you mean shop.test?"},
		{"expose shop.test --compress --fleet egde", usage, "did you mean --fleet edge?"},
		{"expose shpo.test --delete", done, "did you mean shop.test?"},
		{"sites shpo.test", done, "did you mean shop.test?"},
		{"sites get shpo.test", failed, "Did you mean shop.test?"},
		{"sites delete shpo.test", failed, "did you mean shop.test?"},
		{"rollout status --fleet egde", failed, "Did you mean edge?"},
		{"rollout status --fleet mesh", failed, "fleets are: edge"},
		{"proxies list --fleet egde", done, "did you mean edge?"},
		{"explain shpo.test", failed, "did you mean shop.test?"},
		{"history --fleet egde", done, "did you mean edge?"},
		{"bootstrap p --fleet egde", done, "did you mean edge?"},

		{"expose shop.test /var/www/app", usage, "do not serve files"},
		{"expose shop.test ./public", usage, "do not serve files"},
		{"expose shop.test --path /static=/srv", usage, "do not serve files"},
		{"expose shop.test internal --no-tls --dry-run", done, "do not serve files"},
		{"expose 127.0.0.1:3000 shop.test", usage, "ecpctl expose shop.test 127.0.0.1:3000"},
		{"expose shop.test --basic-auth ann", failed, "--basic-auth-user ann"},
		{"expose shop.test --basic-auth ann:hunter2", failed, "--basic-auth-user ann"},
		{"expose shop.test --cert a.pem", usage, "ecpctl secrets put"},
		{"rollback 15", usage, "--to 15"},
		{"logs --since 10", usage, "10s or 10m"},

		{"apply -f DIR/Caddyfile", failed, "looks like a Caddyfile"},
		{"diff -f DIR/site.conf", failed, "looks like an nginx configuration"},
		{"import DIR/site.conf --fleet edge", failed, "looks like an nginx configuration"},
		{"sites apply -f DIR/compose.yaml", failed, "looks like a Compose file"},
		{"apply -f DIR/bad.yaml", failed, "unknown_field: the input has an error"},
		{"apply -f DIR/route.yaml", failed, "invalid_document: the input has an error"},
		{"secrets put a --cert DIR/key.pem --key DIR/cert.pem", failed, "swapped"},
		{"secrets put a --cert DIR/key.pem --key DIR/cert.pem --for https://a.test", failed, "swapped"},
		{"secrets put a --cert DIR/cert.pem --key DIR/key.pem", failed, "the input has"},
		{"bootstrap p --fleet edge --cert DIR/key.pem --key DIR/cert.pem --nodes-ca DIR/cert.pem", done, "swapped"},
	} {
		run := x.leavesAlone
		if c.line == "expose shpo.test --delete" || c.line == "sites delete shpo.test" {
			run = x.deletesNothing
		}
		r := run(strings.ReplaceAll(c.line, "DIR", dir))
		if r.code != c.code || !strings.Contains(r.stderr, c.want) {
			t.Errorf("%s exits with %d, want %d and %q:\n%s", c.line, r.code, c.code, c.want, r.stderr)
		}
		r.withholds("hunter2", "request body")
	}
}

func TestCorrectLinesGetNoAdvice(t *testing.T) {
	t.Parallel()
	x := newShop(t)
	x.run("endpoints put web 10.0.0.1:80").exits(cli.ExitDone)
	x.run("endpoints put json 10.0.0.1:80").exits(cli.ExitDone)
	for _, line := range []string{
		"expose shop.test --no-tls --allow 10.0.0.0/8 10.0.0.2:80",
		"expose --allow 10.0.0.0/8 shop.test --no-tls later",
		"expose shop.test --no-tls --basic-auth-user ann web",
		"expose shop.test --no-tls --access-log stdout json",
		"expose shop.test --compress -m -force",
		"expose shop.test --compress -m “quoted” -ojson",
		"expose *.wild.test 10.0.0.1:80 --no-tls",
		"logs a.wild.test", "logs SHOP.test:80", "proxies list --fleet edge",
		"expose shop.test 10.0.0.1:80 --no-tls --fleet staging",
	} {
		x.run(line).exits(cli.ExitDone).withholds("id you mean", "repeat it", "curly", "no site", "no fleet")
	}
}

func TestMisspelledFleetIsStillCreated(t *testing.T) {
	t.Parallel()
	x := newShop(t)
	dir := write(t, map[string]string{"a.yaml": clusterFile, "sites.yaml": "sites: {a.test: {targets: '10.0.0.1:80', no-tls: true}}"})
	x.leavesAlone("diff --fail-on-notice --fleet egde -f " + dir + "/a.yaml").exits(cli.ExitDone).complains("did you mean --fleet edge?")
	for _, line := range []string{
		"apply --fail-on-notice -f " + dir + "/a.yaml",
		"sites apply --strict --fail-on-notice -f " + dir + "/sites.yaml",
		"join-tokens create a",
		"expose a.test 10.0.0.1:80 --accept-terms --basic-auth-user ann",
	} {
		x.run(line+" --fleet egde").exits(cli.ExitDone).complains("did you mean --fleet edge?", "ecpctl fleets delete egde")
		x.run("fleets delete egde").exits(cli.ExitDone)
		x.run(line + " --fleet edge").exits(cli.ExitDone).withholds("did you mean")
	}
}

func TestSuccessfulRequestsAreLocated(t *testing.T) {
	t.Parallel()
	x := newShop(t)
	x.run("logs shop.test").exits(cli.ExitDone).complains("ecpctl expose shop.test --access-log stdout", "envoy.log")
	x.run("expose shop.test --access-log json").exits(cli.ExitDone).complains("successful", "envoy.log")
	x.run("logs shop.test").exits(cli.ExitDone).complains("envoy.log").withholds("--access-log")
	x.run("expose shop.test --access-log none").exits(cli.ExitDone).withholds("envoy.log")
}
