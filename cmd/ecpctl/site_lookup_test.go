package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
)

// putCertificate returns the arguments that store a certificate for shop.test with some days left.
func putCertificate(t *testing.T, secret string, days int) []string {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	cert := &x509.Certificate{DNSNames: []string{"shop.test"}, NotBefore: time.Now().AddDate(0, 0, -85), NotAfter: time.Now().AddDate(0, 0, days)}
	der, certErr := x509.CreateCertificate(rand.Reader, cert, cert, key.Public(), key)
	keyDER, keyErr := x509.MarshalPKCS8PrivateKey(key)
	if err := errors.Join(certErr, keyErr); err != nil {
		t.Fatal(err)
	}
	dir := write(t, map[string]string{
		"cert": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		"key":  string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})),
	})
	return []string{"secrets", "put", secret, "--cert", dir + "/cert", "--key", dir + "/key"}
}

// expiringSite exposes shop.test with an uploaded certificate that has five days left.
func expiringSite(t *testing.T) *exposeTest {
	t.Helper()
	x := newExposeTest(t)
	ecpctl(t, x.server, "", putCertificate(t, "shop-tls", 5)...).exits(cli.ExitDone)
	x.run("expose shop.test 10.0.0.5:8080 10.0.0.6:8080 --secret shop-tls --http-port 8000 --https-port 8443").exits(cli.ExitDone)
	return x
}

func TestExpiredCertificateNeedsForce(t *testing.T) {
	x, put := expiringSite(t), putCertificate(t, "shop-tls", -1)
	ecpctl(t, x.server, "", put...).exits(cli.ExitFailed).complains("shop.test", "has expired", "--force")
	ecpctl(t, x.server, "", append(put, "--force")...).exits(cli.ExitDone)
	ecpctl(t, x.server, "", "secrets", "rollback", "shop-tls").exits(cli.ExitDone)

	ecpctl(t, x.server, "", putCertificate(t, "shop.test", -1)...).exits(cli.ExitDone)
	x.run("expose shop.test --secret shop.test").exits(cli.ExitFailed).complains("has expired", "--force")
	ecpctl(t, x.server, "", "issuers", "put", "default", "--accept-terms").exits(cli.ExitDone)
	ecpctl(t, x.server, "", "certificates", "put", "shop.test", "--names", "shop.test").exits(cli.ExitDone)
	x.run("expose shop.test --secret shop.test").exits(cli.ExitDone) // ACME is about to replace it
}

func TestCertificateListsPointToExpiries(t *testing.T) {
	t.Parallel()
	x := expiringSite(t)
	for _, line := range []string{"certificates revoked", "certificates list"} {
		x.run(line).exits(cli.ExitDone).complains("warning: secret shop-tls", "ecpctl certificates expiries")
		if r := x.run(line + " -o json").exits(cli.ExitDone); r.stderr != "" {
			t.Errorf("%s: %s", line, r.stderr)
		}
	}
	x.run("certificates expiries").exits(cli.ExitDone).prints("soon", "shop-tls")
}

func TestEndpointsOfASite(t *testing.T) {
	t.Parallel()
	x := expiringSite(t)
	for _, name := range []string{"shop.test", "Shop.Test", "https://shop.test:8443/", "shop", "gateway/default/shop.test/80/http"} {
		x.run("endpoints get "+name).exits(cli.ExitDone).prints("10.0.0.5:8080", "10.0.0.6:8080").complains("ecpctl explain shop.test")
	}
	x.run("endpoints get shop.test -o json").exits(cli.ExitFailed).complains("ecpctl sites shop.test -o json")
	x.run("endpoints get blog").exits(cli.ExitFailed).complains("endpoints_not_found", "ecpctl sites")
	x.run("endpoints list").exits(cli.ExitDone).complains("ecpctl sites")
	x.run("endpoints put shop 10.0.0.9:80").exits(cli.ExitDone)
	x.run("endpoints get shop").exits(cli.ExitDone).prints("HEALTH", "10.0.0.9:80")
}

func TestExplainCompletesAHost(t *testing.T) {
	t.Parallel()
	x := expiringSite(t)
	x.run("expose *.apps.test 10.0.0.7:80 --no-tls").exits(cli.ExitDone)
	x.run("expose bücher.test 10.0.0.8:80 --no-tls").exits(cli.ExitDone)
	for host, want := range map[string]string{
		"shop.test":                  "https://shop.test:8443",
		"Shop.test/cart?to=http://x": "https://shop.test:8443/cart?to=http://x",
		"shop.test:8443/":            "https://shop.test:8443/",
		"shop.test:8000":             "http://shop.test:8000",
		"a.b.apps.test":              "http://a.b.apps.test:8000",
		"*.apps.test":                "http://any.apps.test:8000",
		"bücher.test":                "http://xn--bcher-kva.test:8000",
	} {
		x.run("explain " + host).exits(cli.ExitDone).complains("URL: " + want + "\n")
	}
	x.run("explain blog.test").exits(cli.ExitFailed).prints("no_listener")
	for _, invalid := range []string{"shop.test:https", "/cart", "ann:secret@shop.test"} {
		if r := x.run("explain " + invalid).exits(cli.ExitUsage); strings.Contains(r.stderr, "secret") {
			t.Error(r.stderr)
		}
	}
	for _, command := range []string{"explain", "logs"} {
		completes(t, "--timeout 1m --server "+x.server+" "+command+" sh", "shop.test")
	}
}

func TestSiteSaysWhyItIsNotLive(t *testing.T) {
	t.Parallel()
	x := newExposeTest(t)
	x.run("expose a.test 10.0.0.5:8080 --no-tls").exits(cli.ExitDone)
	x.run("expose b.test 10.0.0.5:8080 --no-tls").exits(cli.ExitDone)
	x.run("sites b.test").exits(cli.ExitDone).prints("Readiness:", "waiting_for_proxy: no proxy of the fleet is connected")

	x.run("rollback --to 1 --force").exits(cli.ExitDone)
	const why = "revision 3 has undone the change that added the site"
	x.run("sites b.test").exits(cli.ExitDone).prints("rolled_back: "+why, "rollback to revision 1 by")
	x.run("sites get b.test").exits(cli.ExitFailed).complains("site_not_found", why)
}
