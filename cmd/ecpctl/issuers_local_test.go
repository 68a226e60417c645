package main

import (
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

func TestLocalIssuer(t *testing.T) {
	t.Parallel()
	s, _ := startAPI(t, "")
	issuers := func(args ...string) *result { return ecpctl(t, s, "", append([]string{"issuers"}, args...)...) }
	issuers("put", "home", "--local", "").exits(cli.ExitUsage).complains("at least one domain")
	issuers("put", "home", "--local", "lab", "--email", "ops@example.com").exits(cli.ExitUsage).complains("--email is an ACME setting")
	issuers("put", "home", "--local", "lab,home.arpa").exits(cli.ExitDone).prints("issuer home put").complains("issuers get home --root > home.pem")
	issuers("put", "home", "--local", "home.arpa", "--local", "lab").exits(cli.ExitDone).prints("no difference")
	issuers("put", "home", "--accept-terms").exits(cli.ExitFailed).complains("is the local CA for home.arpa, lab")
	issuers("list").exits(cli.ExitDone).prints("local:home.arpa,lab")
	issuers("get", "home", "--root").exits(cli.ExitDone).prints("-----BEGIN CERTIFICATE-----\n")
	issuers("put", "le", "--accept-terms").exits(cli.ExitDone)
	issuers("get", "le", "--root").exits(cli.ExitUsage).complains("uses ACME")
	issuers("delete", "le").exits(cli.ExitDone)
	issuers("delete", "home").exits(cli.ExitFailed).complains("destroys the key", "--yes")
	issuers("get", "home", "--root").exits(cli.ExitDone)
	issuers("delete", "home", "--yes").exits(cli.ExitDone).prints("issuer home deleted").complains("trust stores")
}

func TestMisspelledLocalIssuerCreatesNoACMEIssuer(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run("", "issuers put home --local corp.example.com").exits(cli.ExitDone)
	p.run("", "expose nas.corp.example.com 10.0.0.1:80 --fleet edge --issuer hmoe --accept-terms").
		complains(`there is no issuer "hmoe"; use one of: home`)
	p.run("", "issuers list").omits("hmoe")
	p.run("", "expose shop.example.com 10.0.0.1:80 --fleet edge --issuer public --accept-terms").exits(cli.ExitDone)
}

// Private ACME CAs serve these domains, and a notice would fail the scripts with --fail-on-notice.
func TestUnreservedPrivateDomainsGetAdviceButNoNotice(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run("", "expose app.corp 10.0.0.1:80 --fleet edge").complains("--local corp")
	p.run("", "expose app.corp 10.0.0.1:80 --fleet edge --accept-terms").exits(cli.ExitDone).withholds("not a public name")
	p.run("", "expose app.internal 10.0.0.1:80 --fleet edge").exits(cli.ExitDone).complains("not a public name")
}
