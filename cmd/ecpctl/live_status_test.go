package main

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/envoy/envoyfile"
)

// shopWithProxy exposes shop.test with a secret and a service, and other.test with neither.
func shopWithProxy(t *testing.T) pipeline {
	t.Helper()
	p := newPipeline(t)
	for _, line := range []string{
		strings.Join(putCertificate(t, "shop-cert", 60), " "), "endpoints put web 10.0.0.5:80",
		"expose shop.test web --secret shop-cert --fleet edge", "expose other.test 10.0.0.6:80 --no-tls",
	} {
		p.run("", line).exits(cli.ExitDone)
	}
	p.node.connected(t, 1)
	return p
}

func TestWaitFailsOnlyForItsOwnMissingSecret(t *testing.T) {
	t.Parallel()
	const (
		wait  = " --fleet edge --wait=10ms"
		apply = "apply -f -"
		raw   = `{"@type": ` + envoyfile.TypeCluster + `, name: raw, transport_socket: {name: tls, typed_config: {
  "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext,
  common_tls_context: {tls_certificate_sds_secret_configs: [{name: shop-cert, sds_config: {ads: {}}}]}}}}`
	)
	p := shopWithProxy(t)
	p.run(raw, apply).exits(cli.ExitDone)
	document := func(id string) string {
		return p.run("", "get documents "+id+" --fleet edge -o json").exits(cli.ExitDone).out
	}
	p.run("", "secrets delete shop-cert --force").exits(cli.ExitDone)
	p.run(raw, apply+wait).exits(cli.ExitDone).omits("which is missing") // no proxy requests it

	p.node.lacksSecret.Store(true)
	for _, c := range [][2]string{
		{raw, apply},
		{document("HTTPRoute/default/shop.test"), apply},
		{document("ListenerSet/default/shop.test"), apply},
		{"", "expose shop.test --compress"},
		{p.run("", "sites export").exits(cli.ExitDone).out, "sites apply -f -"},
	} {
		p.run(c[0], c[1]+wait).exits(cli.ExitWait).complains("need secret shop-cert").omits("all synced")
	}
	p.run(document("HTTPRoute/default/other.test"), apply+wait).exits(cli.ExitDone).complains("needs secret shop-cert")
	p.run("", "expose other.test 10.0.0.7:80 --no-tls"+wait).exits(cli.ExitDone)
	p.run("", "expose shop.test --delete"+wait).exits(cli.ExitDone)

	p.run("", strings.Join(putCertificate(t, "shop-cert", 60), " ")).exits(cli.ExitDone)
	p.run(raw, apply+wait).exits(cli.ExitDone).omits("which is missing")
}

func TestWaitFailsOnlyForItsOwnRejection(t *testing.T) {
	t.Parallel()
	const wait = " --fleet edge --wait=10ms"
	for url, name := range map[string]string{fsm.TypeEndpoints: "web", fsm.TypeSecret: "shop-cert"} {
		p := shopWithProxy(t)
		rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: url, Detail: "bad", Resources: []string{name}}
		p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "cp-0", NodeStart: 1, Batch: 2,
			Reports: []*fsmpb.ProxyReport{{Tenant: "default", Id: "p1", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected}}},
		}}})
		p.node.rejects.Store(true)
		for host, code := range map[string]int{"shop.test": cli.ExitRejected, "other.test": cli.ExitDone} {
			route := p.run("", "get documents HTTPRoute/default/"+host+" --fleet edge -o json").exits(cli.ExitDone).out
			p.run(route, "apply -f -"+wait).exits(code).complains("still rejects")
			p.run("", "expose "+host+" --compress"+wait).exits(code)
		}
		sites := p.run("", "sites export").exits(cli.ExitDone).out
		p.run(sites, "sites apply -f -"+wait).exits(cli.ExitRejected).omits("all synced")
		p.run("", "expose other.test --without compress"+wait).exits(cli.ExitDone)
		p.run(sites, "sites apply -f -"+wait).exits(cli.ExitDone).complains("still rejects") // changes only other.test

		p.node.rejects.Store(false) // the state has yet to learn of the recovery
		p.run(sites, "sites apply -f -"+wait).exits(cli.ExitDone).omits("still rejects")
	}
}

func TestDeletedEndpointsGetNoTraffic(t *testing.T) {
	t.Parallel()
	const explain, kept = "explain https://shop.test/", "keep sending traffic"
	p := shopWithProxy(t)
	for range 2 {
		p.run("", "endpoints delete web --force").exits(cli.ExitDone).omits(kept)
		p.run("", explain).prints("responds with 503").omits(kept)
	}
	p.run("", "endpoints put web --empty").exits(cli.ExitDone)
	for _, rest := range []string{"", "web 10.0.0.5:80", "-f -"} {
		p.writesNothing("", "endpoints put --empty "+rest).complains("--empty needs a service")
	}
}

func TestRejectedEndpointsAndSecretsAreShown(t *testing.T) {
	t.Parallel()
	p := shopWithProxy(t)
	for i, c := range []struct{ typeURL, names, detail, health, want string }{
		{fsm.TypeEndpoints, "web", "bad", "degraded", "rejects the endpoints of service web"},
		{fsm.TypeEndpoints, "api web", "bad", "degraded", "an update that includes the endpoints of service web"},
		{fsm.TypeEndpoints, "api web", "bad (services api, web)", "degraded", "rejects the endpoints of service web"},
		{fsm.TypeSecret, "a shop-cert", "bad", "degraded", "an update that includes secret shop-cert"},
		{fsm.TypeSecret, "shop-cert", "bad", "failing", "rejects secret shop-cert"},
	} {
		rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: c.typeURL, Detail: c.detail, Resources: strings.Fields(c.names)}
		p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_ReportProxies{ReportProxies: &fsmpb.ReportProxies{
			Node: "cp-0", NodeStart: 1, Batch: uint64(2 + i),
			Reports: []*fsmpb.ProxyReport{{Tenant: "default", Id: "p1", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected}}},
		}}})
		p.run("", "sites").prints(c.health, c.want)
		p.run("", "explain https://shop.test/").prints(c.want)
		p.run("", "sites other.test").exits(cli.ExitDone).omits(c.want)
		p.run("", "explain http://other.test/").omits(c.want)
	}
}

func TestSiteIsRenewedAfterAnAutomaticRollback(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run("", "create fleet edge").exits(cli.ExitDone)
	p.node.connected(t, 2)
	p.run("", "expose shop.example.com 10.0.0.5:80 --alias www.example.com --accept-terms").exits(cli.ExitDone)
	p.spread()
	p.run("", "expose other.test 10.0.0.6:80 --no-tls").exits(cli.ExitDone)
	p.run("", "sites").omits("not renewed")
	p.run("", "expose shop.example.com --delete").exits(cli.ExitDone)
	p.node.reconcileRenewals(t)
	p.node.verdict(t, fsmpb.RolloutVerdict_FAIL, "rejected")
	p.node.reconcileRenewals(t)

	p.run("", "sites").prints("shop.example.com").omits("not renewed")
	p.run("", "certificates get shop.example.com").exits(cli.ExitDone)
	p.run("", "certificates get www.example.com").exits(cli.ExitDone)
}

func TestEndpointsGetALocality(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	p.run("", "endpoints put web 10.0.0.5:80 --region eu --zone eu-1a").exits(cli.ExitDone)
	p.run("", "endpoints get web").prints("eu/eu-1a")
	p.run("", "endpoints put web 10.0.0.5:80 --zone eu-1b").exits(cli.ExitDone)
	p.run("", "endpoints get web").prints(" /eu-1b")
	for _, flag := range []string{"--zone a", "--region eu"} {
		p.writesNothing("", "endpoints put -f - "+flag).complains("set each locality in the file")
		p.writesNothing("", "endpoints put web --empty "+flag).complains("apply only to addresses")
	}
}

// gRPC divides its calls by the weights of the localities, and a source gives each the sum of its endpoints.
func TestALocalityWeighsAsMuchAsItsAddresses(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	const put = "endpoints put web 10.0.0.5:80 10.0.0.6:80 10.0.0.7:80"
	p.run("", put+" --zone eu-1a").exits(cli.ExitDone)
	p.run("", "endpoints get web -o yaml").prints("load_balancing_weight: 3")
	p.run("", put).exits(cli.ExitDone)
	p.run("", "endpoints get web -o yaml").prints("load_balancing_weight: 1")
}
