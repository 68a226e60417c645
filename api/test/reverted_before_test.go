package api_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestRepeatingARevertedChangeGetsANotice(t *testing.T) {
	t.Parallel()
	const typo = `{"targets":["10.0.0.5:8088"]}`
	r := newSitesRig(t)
	r.expose("a", plainSite)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)
	r.expose("a", typo)
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{{
		Tenant: "default", Fleet: "edge", To: 2, Newest: 2, Action: fsmpb.RolloutVerdict_FAIL,
		Sites: &fsmpb.SiteCheck{
			Result: fsmpb.SiteCheck_BROKEN, Detail: "it refused the connection", LastGood: 1,
			Findings: []*fsmpb.SiteCheck_Finding{{Site: "a.example.com", Rule: "/", Result: fsmpb.SiteCheck_BROKEN}},
		},
	}}}}})
	notice := func(name, query, body string) string {
		response := r.send(http.MethodPatch, fleetPath+"/sites/"+name+".example.com"+query, body, withFindings...)
		changed := decoded[wire.SiteChanged](response, 200).Change
		i := slices.IndexFunc(changed.Notices, func(n wire.FieldError) bool { return n.Code == wire.CodeRevertedBefore })
		if i < 0 {
			return ""
		}
		return changed.Notices[i].Detail
	}
	if got := notice("b", "", plainSite) + notice("a", "?dry_run=true", `{"targets":["10.0.0.5:8081"]}`); got != "" {
		t.Errorf("another change got the notice %q", got)
	}
	for _, query := range []string{"?dry_run=true", ""} {
		contains(t, notice("a", query, typo), "revision 2 made the same change, and was reverted at 20", "it refused the connection")
	}
	if got := notice("a", "", typo); got != "" {
		t.Errorf("a write without a change got the notice %q", got)
	}
}

func TestProbeSetting(t *testing.T) {
	t.Parallel()
	const refuse = `{"settings":{"probe":"refuse"}}`
	r := newRig(t).withFleet()
	r.put(fleetPath, `{"settings":{"probe":"wait"}}`).refused(wire.CodeInvalid, "settings.probe")
	for _, step := range [][3]string{
		{http.MethodPut, refuse, wire.ProbeRefuse},
		{http.MethodPut, `{"settings":{"site_check":"off"}}`, wire.ProbeRefuse},
		{http.MethodPatch, `{"settings":{"strategy":"canary"}}`, wire.ProbeRefuse},
		{http.MethodPatch, `{"settings":{"probe":"off"}}`, wire.ProbeOff},
	} {
		written := decoded[wire.FleetWritten](r.send(step[0], fleetPath, step[1]), 200).Settings
		stored := decoded[wire.Fleet](r.get(fleetPath), 200).Settings
		if written.Probe != step[2] || stored.Probe != step[2] {
			t.Errorf("%q: the response has %+v, and the fleet %+v", step, written, stored)
		}
	}
}
