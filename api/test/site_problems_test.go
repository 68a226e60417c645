package api_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/internal/livetraffic"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/internal/sitehealth"
	"github.com/org/envoy-control-plane/api/internal/sitelist"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/peerwait"
	"github.com/org/envoy-control-plane/internal/probe"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// refusingHosts is a proxy whose probes fail for some sites.
type refusingHosts []string

func (hosts refusingHosts) Send(ctx context.Context, p probe.Probe) (*probe.Report, error) {
	if peerwait.From(ctx) != nil {
		return nil, context.DeadlineExceeded // a probe can take longer than any budget
	}
	report := &probe.Report{}
	for _, r := range p.Requests {
		result := probe.Result{Outcome: probe.Responded, Status: 404}
		if slices.Contains(hosts, r.Host) {
			result = probe.Result{Outcome: probe.Unreachable, Reason: "refused the connection"}
		}
		report.Results = append(report.Results, result)
	}
	return report, nil
}

// siteReporter returns a function that gets the problems of the default tenant's sites, and those that
// probes add. The API shows only their sum.
func siteReporter(d *api.Deps) func(context.Context) (known, probed sitelist.Report) {
	node := &rest.Node{Cluster: d.Cluster, Log: d.Log}
	board := &sitelist.Board{}
	health := sitehealth.New(node, sitehealth.Deps{
		Traffic:   livetraffic.New(node, livetraffic.Deps{Judgements: board, Traffic: d.Traffic}),
		SiteLists: sitelist.NewCache(), Judgements: board, Probes: d.Probes,
	})
	return func(ctx context.Context) (known, probed sitelist.Report) {
		st := node.State()
		return health.Problems(ctx, st, "default", nil), health.ProbeIdleSites(ctx, st, "default", nil)
	}
}

func TestProbesOfIdleSites(t *testing.T) {
	t.Parallel()
	var siteReports func(context.Context) (known, probed sitelist.Report)
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(map[string][2]float64{"busy.route.rest": {1, 0}, "busy.route.cart": {1, 0}}, nil)
		d.Probes = refusingHosts{"busy.test", "wiki.test"}
		siteReports = siteReporter(d)
	}).withFleet()
	names := []string{"busy", "wiki"}
	for i := range 60 { // more than one batch
		names = append(names, strings.Repeat("s", i+1))
	}
	r.putWebEndpoint()
	r.change(web, rawSites(names...))
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	known, probed := siteReports(peerwait.With(t.Context(), time.Second))
	want := []sitelist.Problem{{Fleet: "edge", Subject: "wiki.test", Cause: "10.0.0.5:80 refused the connection", Origin: sitelist.FromProbe}}
	if known.Sites != 62 || len(known.Problems) > 0 || !slices.Equal(probed.Problems, want) {
		t.Errorf("known: %+v, probed: %+v", known, probed)
	}

	// Without a leader's judgement, the node makes its own.
	r.put("/api/v1/tenants/default/endpoints/web", `{"endpoints": []}`).is(200)
	r.put(fleetPath, `{"settings": {"probe": "off"}}`).is(200)
	known, probed = siteReports(t.Context())
	if len(known.Problems) != 62 || known.Problems[0].Origin != sitelist.FromEndpoints || len(probed.Problems) > 0 {
		t.Errorf("known: %+v, probed: %+v", known, probed)
	}
}

func TestProxiesAreGoneUnlessTheyReconnect(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	isGoneIn := func(d time.Duration) bool {
		return !sitelist.ProxiesGoneSince(r.ledger.state(), "default", "edge", time.Now().Add(d)).IsZero()
	}
	if isGoneIn(time.Hour) {
		t.Error("the fleet has never had a proxy")
	}
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	left := time.Now()
	report(t, r.ledger, 2, &fsmpb.ProxyReport{
		Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{Disconnected: &fsmpb.ProxyReport_Disconnected{}},
	})
	if isGoneIn(time.Until(left)+10*time.Second) || !isGoneIn(time.Minute) {
		t.Error("the proxy must be gone after a minute, but not after ten seconds")
	}
	connect(t, r.ledger, "default", "edge", "q", "10.0.0.2:1", 3)
	if isGoneIn(time.Hour) {
		t.Error("another proxy is connected")
	}
}

func TestSiteShowsFailingCertificate(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer, withDirectory)
	r.patchSite("?create=true", secureSite).is(200)
	row, _ := r.ledger.state().Certificate("default", "app.example.com")
	r.ledger.apply(&fsmpb.Command{By: "certificates", Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
		Tenant: "default", Name: row.Name, Index: row.Index, Progress: &fsmpb.CertificateProgress{Detail: "the CA refuses", Failures: 1},
	}}})
	if x := decoded[wire.Site](r.get(exposedPath), 200).Traffic; !strings.HasSuffix(x.Reason, "is failing: the CA refuses") {
		t.Errorf("%+v", x)
	}
}

// newRigWithIssuedSite has one HTTPS site with a valid certificate, and no proxy.
func newRigWithIssuedSite(t *testing.T) *rig {
	t.Helper()
	const host = "app.example.com"
	r := newRig(t, withEnvoy, withSealer, withDirectory, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Traffic = siteTraffic(map[string][2]float64{"other.route.rest": {1, 0}}, nil)
	})
	r.patchSite("?create=true", secureSite).is(200)
	r.put(secretsPath+"/"+host, tlsSecret(issued(t, host, "ca", 90*24*time.Hour, host))).is(200)
	return r
}

func TestProblemsOfBlockedRenewal(t *testing.T) {
	t.Parallel()
	r := newRigWithIssuedSite(t)
	row, _ := r.ledger.state().Certificate("default", "app.example.com")
	r.ledger.apply(&fsmpb.Command{By: "certificates", Op: &fsmpb.Command_RecordCertificate{RecordCertificate: &fsmpb.RecordCertificate{
		Tenant: "default", Name: row.Name, Index: row.Index, Progress: &fsmpb.CertificateProgress{Detail: "no challenge route"},
	}}})
	r.get(problemsPath).lists("note NoProxies edge")
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	r.get(problemsPath).lists("warning CertificateFailing app.example.com")
	contains(t, decoded[wire.Site](r.get(exposedPath), 200).Traffic, "cannot start: no challenge route")
}

func TestSiteShowsTakenRedirectPort(t *testing.T) {
	t.Parallel()
	r := newRigWithIssuedSite(t)
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	report(t, r.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{
		Rejected: &fsmpb.ProxyReport_Rejected{
			TypeUrl: fsm.TypeListener, Version: "1-ab", Revision: 1, Detail: "Error adding/updating listener(s) gateway/tcp-80: cannot bind",
		},
	}})
	contains(t, decoded[wire.Site](r.get(exposedPath), 200).Traffic, wire.TrafficDegraded, "gateway/tcp-80: cannot bind")
}

func TestOutdatedJudgementIsRevised(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		responses := map[string][2]float64{}
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install, func(_ *rig, _ *api.Config, d *api.Deps) {
			d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
				return siteTraffic(responses, nil)(ctx, q)
			}
		}).withFleet()
		r.putWebEndpoint()
		r.change(web, rawSites("shop"))
		connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
		f, _ := r.ledger.state().Fleet("default", "edge")
		r.server.ExchangeJudgements(&trafficpb.Query{Tenant: "default", Judgements: []*trafficpb.Judgement{{
			Fleet: "edge", CreatedIndex: f.GetCreatedIndex(),
			Outages: []*trafficpb.Outage{{Site: "shop.test", Since: time.Now().UnixNano(), Alarm: &trafficpb.Alarm{}}},
		}}})
		want := func(health string, problems ...string) {
			t.Helper()
			time.Sleep(time.Minute)
			if x := decoded[wire.Site](r.get(fleetPath+"/sites/shop.test"), 200).Traffic; x.Health != health {
				t.Errorf("want %s, got %+v", health, x)
			}
			r.get(problemsPath).lists(problems...)
		}
		responses["shop.route.rest"] = [2]float64{}
		want(wire.TrafficFailing, "critical SiteFailing shop.test")
		responses["shop.route.rest"] = [2]float64{10, 0}
		want(wire.TrafficHealthy)
		responses["shop.route.rest"] = [2]float64{} // the outage must not return with the end of the successes
		want(wire.TrafficIdle)
	})
}

func TestProblemsNoteAFleetWithoutMetrics(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, withoutNetwork, withEnvoy, new(diagnosed).install).withFleet()
		r.putWebEndpoint()
		connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
		r.get(problemsPath).lists()
		time.Sleep(time.Minute) // without sites, which does not count
		r.change(web, rawSites("shop"))
		for range 2 { // no leader judges, so each request continues from the last
			r.get(problemsPath).lists()
			time.Sleep(30 * time.Second)
		}
		contains(t, r.get(problemsPath).lists("note NotChecked edge"), "--live-metrics")
	})
}
