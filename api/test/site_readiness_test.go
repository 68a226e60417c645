package api_test

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	claimedHost = "app.example.com"
	withoutTLS  = `"tls":{"mode":"none"}`
)

// newClaimed returns a rig whose one proxy has the site claimedHost.
func newClaimed(t *testing.T, body string) *rig {
	t.Helper()
	r := newRig(t, withEnvoy, withSealer, withDirectory).withFleet()
	r.patchSite("", body).is(200)
	r.wantReadiness(claimedHost, wire.SiteWaitingForProxy)
	connect(t, r.ledger, "default", "edge", "p", "10.0.0.1:1", 1)
	r.wantReadiness(claimedHost, wire.SiteWaitingForRollout)
	r.deliverNewest()
	return r
}

func (r *rig) wantReadiness(host, code string) wire.SiteReadiness {
	r.t.Helper()
	got := decoded[wire.Site](r.get(fleetPath+"/sites/"+host), 200).Readiness
	if got == nil || got.Code != code {
		r.t.Fatalf("%s: the readiness is %+v, want %s", host, got, code)
	}
	return *got
}

// acceptSecret lets the proxy keep the current version of the site's certificate, whatever follows.
func (r *rig) acceptSecret() {
	secret, _ := r.ledger.state().Secret("default", claimedHost)
	r.answerSecrets(func(q *fsmpb.SecretsQuery) *fsmpb.SecretsAnswer {
		if slices.Contains(q.GetVersions(), secret.GetVersion()) {
			return &fsmpb.SecretsAnswer{Accepted: 1}
		}
		return &fsmpb.SecretsAnswer{Waiting: 1}
	}, nil)
}

func (r *rig) answerSecrets(answer func(*fsmpb.SecretsQuery) *fsmpb.SecretsAnswer, failed map[string]error) {
	r.node.set(func(n *node) {
		n.gather = func(q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
			return []*fsmpb.Answer{{Answer: &fsmpb.Answer_Secrets{Secrets: answer(q.GetSecrets())}}}, failed
		}
	})
}

func TestReadinessExplainsTheOrder(t *testing.T) {
	t.Parallel()
	r := newClaimed(t, secureSite)
	r.acceptSecret() // the placeholder
	r.wantReadiness(claimedHost, wire.SiteWaitingForCertificate)

	r.recordProgress(claimedHost, &fsmpb.CertificateProgress{Detail: "run: ecpctl", Reason: fsmpb.CertificateProgress_NO_CHALLENGE_ROUTE})
	if got := r.wantReadiness(claimedHost, wire.SiteWaitingForCertificate); got.Error != "" || got.Retries != nil {
		t.Errorf("without an attempt: %+v", got)
	}
	retry := time.Now().Add(time.Minute)
	for reason, code := range map[fsmpb.CertificateProgress_Reason]string{
		fsmpb.CertificateProgress_DNS:          wire.SiteWaitingForDNS,
		fsmpb.CertificateProgress_REFUSED:      wire.SiteRefusedByCA,
		fsmpb.CertificateProgress_RATE_LIMITED: wire.SiteWaitingForCertificate,
		fsmpb.CertificateProgress_ERROR:        wire.SiteWaitingForCertificate,
	} {
		r.recordProgress(claimedHost, &fsmpb.CertificateProgress{Failures: 1, Next: retry.UnixNano(), Detail: "NXDOMAIN", Reason: reason})
		if got := r.wantReadiness(claimedHost, code); got.Error != "NXDOMAIN" || got.Retries == nil || !got.Retries.Equal(retry) {
			t.Errorf("%v: %+v", reason, got)
		}
	}
	r.delete(certificatesPath + "/" + claimedHost).is(200)
	r.wantReadiness(claimedHost, wire.SiteCertificateUnusable)
}

func TestReadinessNeedsTheProxiesToHaveTheCertificate(t *testing.T) {
	t.Parallel()
	r := newClaimed(t, secureSite)
	r.acceptSecret() // the placeholder
	r.storeCertificate(claimedHost, time.Hour)
	r.wantReadiness(claimedHost, wire.SiteWaitingForRollout)
	r.acceptSecret()
	r.wantReadiness(claimedHost, wire.SiteLive)

	// Neither a renewal nor its failure affects a site whose certificate is still valid.
	r.storeCertificate(claimedHost, 2*time.Hour)
	r.wantReadiness(claimedHost, wire.SiteLive)
	r.recordProgress(claimedHost, &fsmpb.CertificateProgress{Failures: 1, Detail: "no", Reason: fsmpb.CertificateProgress_REFUSED})
	r.wantReadiness(claimedHost, wire.SiteLive)

	down := map[string]error{"n2": context.DeadlineExceeded}
	older := map[string]error{"n2": fsm.Refusal(fsm.CodeInvalid, "unknown query")}
	for _, tc := range []struct {
		answer *fsmpb.SecretsAnswer
		failed map[string]error
		want   string
	}{
		{&fsmpb.SecretsAnswer{}, nil, wire.SiteWaitingForRollout},
		{&fsmpb.SecretsAnswer{Accepted: 1, Waiting: 1}, nil, wire.SiteWaitingForRollout},
		{&fsmpb.SecretsAnswer{Accepted: 2, Waiting: 1}, down, wire.SiteLive},
		{&fsmpb.SecretsAnswer{}, down, wire.SiteReadinessUnknown},
		{&fsmpb.SecretsAnswer{}, older, wire.SiteReadinessUnknown},
	} {
		r.answerSecrets(func(*fsmpb.SecretsQuery) *fsmpb.SecretsAnswer { return tc.answer }, tc.failed)
		r.wantReadiness(claimedHost, tc.want)
	}

	r.answerSecrets(func(*fsmpb.SecretsQuery) *fsmpb.SecretsAnswer { return &fsmpb.SecretsAnswer{Waiting: 1} }, nil)
	r.reportRejection(&fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeSecret, Resources: []string{claimedHost}, Detail: "bad key"})
	r.wantReadiness(claimedHost, wire.SiteRejectedByProxies)

	r.storeCertificate(claimedHost, -time.Hour)
	r.wantReadiness(claimedHost, wire.SiteRefusedByCA)
}

func (r *rig) reportRejection(x *fsmpb.ProxyReport_Rejected) {
	r.t.Helper()
	report(r.t, r.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p", Stream: 1, Report: &fsmpb.ProxyReport_Rejected_{Rejected: x}})
}

func TestReadinessOfASiteWithoutItsPort(t *testing.T) {
	t.Parallel()
	r := newClaimed(t, plainSite)
	for listener := range r.latest().Resources(fsm.TypeListener) {
		r.reportRejection(&fsmpb.ProxyReport_Rejected{
			TypeUrl: fsm.TypeListener, Resources: []string{listener.Name}, Detail: listener.Name + ": cannot bind '0.0.0.0:80'",
		})
	}
	contains(t, r.wantReadiness(claimedHost, wire.SiteRejectedByProxies).Error, "cannot bind")
}

func TestReadinessIgnoresOtherSites(t *testing.T) {
	t.Parallel()
	r := newClaimed(t, secureSite)
	r.storeCertificate(claimedHost, time.Hour)
	r.acceptSecret()
	const moreThanASiteShows = 22
	for i := range moreThanASiteShows {
		host := fmt.Sprintf("other%d.example.com", i)
		r.exposeHost(host).is(200)
		r.wantReadiness(claimedHost, wire.SiteLive)
		r.wantReadiness("other0.example.com", wire.SiteWaitingForRollout)
	}
	r.patchSite("?force=true", `{"targets":["10.0.0.9:80"]}`).is(200)
	r.wantReadiness(claimedHost, wire.SiteWaitingForRollout)

	if list := decoded[wire.Sites](r.get(siteListPath), 200); list.Items[0].Readiness != nil {
		t.Error("a list of all sites pays for their readiness")
	}
}

func TestReadinessOfARolledBackSite(t *testing.T) {
	t.Parallel()
	const host, path = "new.example.com", fleetPath + "/sites/new.example.com"
	r := newClaimed(t, plainSite)
	if got := r.get(path).refused(wire.CodeSiteNotFound).Readiness; got != nil {
		t.Errorf("a site that has never existed: %+v", got)
	}
	r.exposeHost(host, withoutTLS).is(200)
	r.wantReadiness(host, wire.SiteWaitingForRollout)
	r.decide(&fsmpb.RolloutVerdict{To: 2, Action: fsmpb.RolloutVerdict_FAIL, Cause: fsmpb.Rollout_REJECTED, Proxy: "p", Reason: "no such filter"})
	r.exposeHost("later.example.com", withoutTLS).is(200)

	want := wire.SiteReadiness{Code: wire.SiteRolledBack, Detail: "revision 3 has undone the change that added the site", Error: "no such filter"}
	if got := r.get(path).refused(wire.CodeSiteNotFound).Readiness; got == nil || *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if list := decoded[wire.Sites](r.get(siteListPath+"?host="+host), 200); len(list.Items) != 0 || list.RolledBack["edge"] != want {
		t.Errorf("the list is %+v", list)
	}
	r.wantReadiness(claimedHost, wire.SiteLive)

	r.exposeHost(host, withoutTLS).is(200)
	r.send(http.MethodDelete, path+"?force=true", "").is(200)
	if got := r.get(path).refused(wire.CodeSiteNotFound).Readiness; got != nil {
		t.Errorf("a site that was added again and deleted: %+v", got)
	}
}
