package api_test

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const fleetsURL = "/api/v1/tenants/default/fleets"

// TestFleetsSayWhatTheyWaitFor: the state of a rollout does not tell whether anybody has to do something.
func TestFleetsSayWhatTheyWaitFor(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	reason := func(want string) {
		t.Helper()
		got := decoded[wire.Fleet](r.get(fleetPath), 200)
		if got.Reason != want {
			t.Errorf("%s, reason %q, want %q", got.State, got.Reason, want)
		}
	}
	reason("")
	r.change(cluster("web", ""))
	r.change(cluster("web", `,"v":2`))
	reason("waits for its first proxy")
	r.post(fleetPath+"/rollout/pause", "").is(200)
	reason("paused by anonymous")
	r.post(fleetPath+"/rollout/resume", "").is(200)
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	reason("")
	report(t, r.ledger, 2, &fsmpb.ProxyReport{Tenant: "default", Id: "p1", Stream: 1, Report: &fsmpb.ProxyReport_Disconnected_{
		Disconnected: &fsmpb.ProxyReport_Disconnected{},
	}})
	reason("waits until a proxy connects")
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 3)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	reason("") // it is stable at once, as the first one
	r.change(cluster("web", `,"v":3`))
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	reason("accepted by 1 of 1 proxies, not stable yet")
	r.change(cluster("web", `,"v":4`))
	r.verdict(fsmpb.RolloutVerdict_FAIL)
	reason("because")
}

// TestFindFleets: a person finds a fleet among many, those that need somebody first.
func TestFindFleets(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	for _, fleet := range []string{"a-new", "b-idle", "c-busy", "d-paused", "e-idle"} {
		r.put(fleetsURL+"/"+fleet, `{"labels":{"zone":"`+fleet[:1]+`"}}`).is(201)
		if fleet != "a-new" {
			r.post(fleetsURL+"/"+fleet+"/changes", upserts(cluster("web", ""))).is(201)
		}
	}
	connect(t, r.ledger, "default", "c-busy", "p1", "10.0.0.1:1", 1)
	r.post(fleetsURL+"/d-paused/rollout/pause", "").is(200)
	find := func(query, want string) {
		t.Helper()
		var names []string
		for cursor := ""; ; {
			page := decoded[wire.List[wire.Fleet]](r.get(fleetsURL+"?limit=2&"+query+cursor), 200)
			for _, f := range page.Items {
				names = append(names, f.Name)
			}
			if page.Next == "" {
				break
			}
			cursor = "&cursor=" + url.QueryEscape(page.Next)
		}
		if got := strings.Join(names, " "); got != want {
			t.Errorf("%s: %s, want %s", query, got, want)
		}
	}
	find("", "a-new b-idle c-busy d-paused e-idle")
	find("order=attention", "d-paused c-busy a-new b-idle e-idle")
	find("order=attention&search=IDLE", "b-idle e-idle")
	find("search=zone%3Db", "b-idle")
	find("search=anonymous+paused", "d-paused")
	find("search=nowhere", "")
	r.get(fleetsURL+"?order=size").refused(wire.CodeInvalidParameter, "query.order")
	next := decoded[wire.List[wire.Fleet]](r.get(fleetsURL+"?limit=1&order=attention"), 200).Next
	r.get(fleetsURL + "?cursor=" + next).refused(wire.CodeInvalidCursor)
}

// TestUsersOfLiveData: endpoints and secrets belong to the tenant, so a page about one must tell who uses it.
func TestUsersOfLiveData(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.change(eds("web", "shop"), eds("api", "other"))
	r.put(fleetsURL+"/mesh", "").is(201)
	tls := `{"@type":"type.googleapis.com/envoy.config.cluster.v3.Cluster","name":"safe","transport_socket":{"name":"tls","typed_config":{
		"@type":"type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext","common_tls_context":{
		"validation_context_sds_secret_config":{"name":"shop","sds_config":{"ads":{},"resource_api_version":"V3"}}}}}}`
	r.post(fleetsURL+"/mesh/changes", upserts(tls, eds("cart", "shop"), eds("cart2", "shop"))).is(201)
	users := func(query string) (out string) {
		t.Helper()
		for _, f := range decoded[wire.List[wire.Fleet]](r.get(fleetsURL+query), 200).Items {
			out += fmt.Sprintf("%s %v ", f.Name, f.Uses)
		}
		return out
	}
	if got := users("?endpoints=shop"); got != "edge [{cluster web}] mesh [{cluster cart} {cluster cart2}] " {
		t.Errorf("of the endpoints: %s", got)
	}
	if got := users("?secret=shop"); got != "mesh [{cluster safe}] " {
		t.Errorf("of the secret: %s", got)
	}
	if got := users("?secret=none"); got != "" {
		t.Errorf("of no secret: %s", got)
	}
	if got := users(""); got != "edge [] mesh [] " {
		t.Errorf("of nothing: %s", got)
	}
}

// A rollout completes although a few proxies reject it or stay silent, so the fleet must not claim all.
func TestBakingFleetGivesCounts(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	r.change(cluster("web", `,"v":2`))
	for r.rollout().Spread.IsZero() {
		last, _ := r.ledger.state().Rollout("default", "edge", 0)
		verdict := &fsmpb.RolloutVerdict{
			Tenant: "default", Fleet: "edge", To: last.GetTo(), Step: last.GetStep(),
			Action: fsmpb.RolloutVerdict_ADVANCE, Proxies: 4, Synced: 2,
		}
		step := &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{verdict}}
		if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: step}}); result.GetUnchanged() {
			t.Fatalf("the verdict changes nothing: %v", result)
		}
	}
	rejected := &fsmpb.ProxyReport_Rejected{TypeUrl: fsm.TypeListener, Version: "1-ab", Detail: "port in use", Revision: 1}
	report(t, r.ledger, 9, &fsmpb.ProxyReport{
		Tenant: "default", Id: "p3", Stream: 4, Report: &fsmpb.ProxyReport_Rejected_{Rejected: rejected},
	})
	got := decoded[wire.Fleet](r.get(fleetPath), 200)
	if want := "accepted by 2 of 4 proxies, not stable yet; 1 with a rejection"; got.Reason != want {
		t.Errorf("the reason is %q, want %q", got.Reason, want)
	}
}
