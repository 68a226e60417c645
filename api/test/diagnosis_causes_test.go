package api_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/diagnosis"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestProblemsNameUnknownCodes(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	x.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{{Code: "Newer"}}}
	got := x.get(problemsPath + "?ignore=nodedown=n1&ignore=Newer&ignore=SiteDown=a&ignore=SiteDown=b").lists()
	if !slices.Equal(got.UnknownCodes, []string{"SiteDown"}) {
		t.Errorf("unknown codes: %q", got.UnknownCodes)
	}
}

func TestProblemsOfUnusedCertificates(t *testing.T) {
	t.Parallel()
	const path, unused = problemsPath + "?ignore=NoProxies", "note CertificatesUnused default"
	for name, removed := range map[string]string{"site": exposedPath, "fleet": fleetPath} {
		t.Run(name, func(t *testing.T) {
			x := newInstallation(t)
			x.patchSite("?create=true", secureSite).is(200)
			x.putExpiring("app.example.com")
			x.putExpiring("old.example.com")
			x.get(path).lists("warning CertificatesNotRenewed app.example.com", unused)
			x.failOrder("app.example.com")
			x.delete(removed).is(200)
			contains(t, x.get(path).lists(unused), "2 unused certificates")
		})
	}
}

func TestProblemsOfRefusedProxies(t *testing.T) {
	t.Parallel()
	var c diagnosed
	r := newRig(t, withoutNetwork, withSecret, c.install)
	r.header.Set("Authorization", mint(t, "root", "", "admin"))
	r.withFleet().put("/api/v1/tenants/acme", "").is(201)
	c.refuseProxy("n1", "")
	contains(t, r.get(problemsPath).lists("critical ProxiesRefused edge"), "ca issue")
	c.refuseProxy("n2", "p2")
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	r.get(problemsPath).lists("warning ProxiesRefused edge")
	r.get(problemsPath, "Authorization", mint(t, "ann", "acme", "viewer")).lists()
	r.get(problemsPath, "Authorization", mint(t, "bob", "default", "viewer", func(c *api.Claims) { c.Fleet = "other" })).lists()
}

func TestProblemsOfNodesAreInTheCluster(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	x.refuseProxy("n1", "p")
	x.report.Nodes[1].Warnings = []string{"no TLS"}
	x.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{
		{Code: diagnosis.StorageFull, Cause: "the disk is full"}, {Code: diagnosis.UnsafeSetting, Cause: "no TLS"},
	}}
	nodes := decoded[wire.Cluster](x.get("/api/v1/cluster"), 200).Nodes
	if nodes[0].Problem != "" || nodes[1].Problem != "the disk is full" {
		t.Errorf("%+v", nodes)
	}
}

func TestResultsOfTheStateCheck(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	agreedAt := time.Now().Add(-time.Minute)
	x.nodes["n1"] = diagnosis.Node{StateAgreedAt: agreedAt}
	x.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{
		{Code: diagnosis.StateDiffers, Severity: diagnosis.Warning, Cause: "their builds differ"},
	}}
	x.get(problemsPath).lists("warning StateDiffers n2")
	nodes := decoded[wire.Cluster](x.get("/api/v1/cluster"), 200).Nodes
	if !nodes[0].StateAgreedAt.Equal(agreedAt) || !nodes[1].StateAgreedAt.IsZero() {
		t.Errorf("%+v", nodes)
	}
}

func TestNodeWhoseStateDiffersIsUnhealthy(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	// Between builds a difference may be harmless, and a rolling upgrade waits for healthy nodes.
	x.nodes["n1"] = diagnosis.Node{Findings: []diagnosis.Finding{
		{Code: diagnosis.StateDiffers, Severity: diagnosis.Warning, Cause: "their builds differ"},
	}}
	x.nodes["n2"] = diagnosis.Node{Findings: []diagnosis.Finding{
		{Code: diagnosis.StateDiffers, Cause: "it differs from a majority"},
	}}
	nodes := decoded[wire.Cluster](x.get("/api/v1/cluster"), 200).Nodes
	if !nodes[0].Healthy || nodes[0].Reason != "" {
		t.Errorf("the node with another build: %+v", nodes[0])
	}
	if nodes[1].Healthy || nodes[1].Reason != "its state differs" {
		t.Errorf("the node with the same build: %+v", nodes[1])
	}
}

func TestSiteShowsFailingCertificateOfAlias(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	x.patchSite("?create=true", `{"targets":["10.0.0.5:80"],"accept_terms":true,"alias":["www.example.com"]}`).is(200)
	x.failOrder("www.example.com")
	contains(t, decoded[wire.Site](x.get(exposedPath), 200).Traffic, "www.example.com is failing: the CA refuses")
}

func TestSiteShowsExpiredClientCA(t *testing.T) {
	t.Parallel()
	expired, _ := selfSigned(t, x509.Certificate{Subject: pkix.Name{CommonName: "staff"}, NotAfter: time.Now().Add(-time.Hour)})
	valid, _ := selfSigned(t, x509.Certificate{})
	trusting := func(bundle, more string) string {
		return fmt.Sprintf(`"validation_context":{"trusted_ca":{"inline_string":%q}%s}`, bundle, more)
	}
	for name, c := range map[string]struct {
		validation               string
		optional, named, failing bool
	}{
		"valid":      {validation: trusting(valid, "")},
		"expired":    {validation: trusting(expired, ""), named: true, failing: true},
		"one of two": {validation: trusting(valid+expired, ""), named: true},
		"optional":   {validation: trusting(expired, ""), optional: true, named: true},
		"allowed":    {validation: trusting(expired, `,"allow_expired_certificate":true`)},
		"secret":     {validation: `"validation_context_sds_secret_config":{"name":"ca","sds_config":{"ads":{}}}`, named: true},
	} {
		x := newInstallation(t)
		x.putWebEndpoint()
		x.putExpiring("shop.test")
		x.put(secretsPath+"/ca", "{"+trusting(expired, "")+"}").is(201)
		socket := fmt.Sprintf(`"transport_socket":{"name":"tls","typed_config":{"require_client_certificate":%t,
			"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.DownstreamTlsContext",
			"common_tls_context":{"tls_certificate_sds_secret_configs":[{"name":"shop.test","sds_config":{"ads":{}}}],%s}}},`,
			!c.optional, c.validation)
		forwarding := strings.Replace(rawSites("shop"), `"filters":`, socket+`"filters":`, 1)
		redirecting := strings.ReplaceAll(forwarding, `"route":{"cluster":"web"}`, `"redirect":{"host_redirect":"other.test"}`)
		for _, listener := range []string{forwarding, redirecting} {
			x.change(web, listener)
			got := decoded[wire.Site](x.get(fleetPath+"/sites/shop.test"), 200).Traffic
			named := strings.Count(got.Reason, `the client CA "CN=staff" expired`) == 1
			if named != c.named || (got.Health == wire.TrafficFailing) != c.failing {
				t.Errorf("%s: %+v", name, got)
			}
		}
	}
}

func TestIgnoredCertificateDoesNotHideItsSite(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	x.patchSite("?create=true", secureSite).is(200)
	x.connectProxy()
	x.failOrder("app.example.com")
	f, _ := x.ledger.state().Fleet("default", "edge")
	x.server.ExchangeJudgements(&trafficpb.Query{Tenant: "default", Judgements: []*trafficpb.Judgement{{
		Fleet: "edge", CreatedIndex: f.GetCreatedIndex(),
		Outages: []*trafficpb.Outage{{Site: "app.example.com", Cause: "it has expired", Origin: uint32(sitelist.FromCertificate)}},
	}}})
	const certificate, site = "critical CertificateFailing app.example.com", "critical SiteFailing app.example.com"
	contains(t, x.get(problemsPath).lists(certificate), "this breaks app.example.com")
	x.get(problemsPath + "?ignore=CertificateFailing").lists(site)
	x.get(problemsPath + "?ignore=CertificateFailing=app.example.com").lists(site)
	x.get(problemsPath + "?ignore=CertificateFailing=other.example.com").lists(certificate)
	x.get(problemsPath + "?ignore=CertificateFailing&ignore=SiteFailing").lists()
}

func TestIdleSiteWithoutEndpointsIsDegraded(t *testing.T) {
	t.Parallel()
	x := newInstallation(t)
	x.change(web, rawSites("shop"))
	x.connectProxy()
	contains(t, x.get(problemsPath).lists("note SiteDegraded *", "note SiteDegraded shop.test"), "has no endpoints yet")
}

// setBackups makes both nodes voters with the given settings. nil stands for an older version.
func (c *diagnosed) setBackups(leader, follower *string) {
	c.nodes["n1"] = diagnosis.Node{BackupSettings: leader}
	c.nodes["n2"] = diagnosis.Node{BackupSettings: follower}
	for _, n := range c.report.Nodes {
		n.Voter = true
	}
}

func TestProblemsOfBackupSettings(t *testing.T) {
	t.Parallel()
	const path = problemsPath + "?ignore=TwoVoters"
	const stopped, differ = "warning BackupsStopped cluster", "note BackupSettingsDiffer cluster"
	x := newInstallation(t)
	none, here, there := new(""), new("/here"), new("/there")
	for _, harmless := range [][2]*string{{none, none}, {here, here}, {nil, here}, {here, nil}, {none, nil}} {
		x.setBackups(harmless[0], harmless[1])
		x.get(path).lists()
	}
	x.setBackups(none, here)
	contains(t, x.get(path).lists(stopped), "off on the leader n1", "n2")
	x.setBackups(here, none)
	contains(t, x.get(path).lists(differ), "backups would stop")
	x.setBackups(here, there)
	contains(t, x.get(path).lists(differ), "n2")

	x.report.Nodes[1].Voter = false // it cannot become the leader
	x.get(path).lists()
}
