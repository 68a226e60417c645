package main

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/ecpctl/internal/cli"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

const (
	applyToEdge = "apply -f - --fleet edge "
	undoToFirst = "rollout undo --fleet edge --to 1"
	noAction    = fsmpb.RolloutVerdict_ACTION_UNSPECIFIED
)

// spread delivers the newest revision to all proxies.
func (p pipeline) spread() {
	for range 2 {
		if r, _ := p.node.State().Rollout("default", "edge", 0); r.GetSpreadAt() == 0 {
			p.node.verdict(p.t, fsmpb.RolloutVerdict_ADVANCE, "")
		}
	}
}

// judge gives revision 2 a verdict of the site check.
func (p pipeline) judge(result fsmpb.SiteCheck_Result, action fsmpb.RolloutVerdict_Action) {
	f, _ := p.node.State().Fleet("default", "edge")
	v := &fsmpb.RolloutVerdict{Tenant: "default", Fleet: "edge", To: 2, Newest: f.GetRevision(), Action: action, Sites: &fsmpb.SiteCheck{
		Result: result, Detail: "shop.test has no successes", LastGood: 1,
	}}
	if result >= fsmpb.SiteCheck_SUSPECT {
		v.Sites.Findings = []*fsmpb.SiteCheck_Finding{{Site: "shop.test", Rule: "/api", Result: result, Detail: "connection refused"}}
	}
	p.node.apply(p.t, &fsmpb.Command{By: "rollout", Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{v}}}})
}

// afterDelivery returns a pipeline that first sees a complete rollout. then runs if it looks again.
func (p pipeline) afterDelivery(then func()) pipeline {
	var looks atomic.Int32
	return p.behind(func(r *http.Request) wire.Code {
		if strings.HasSuffix(r.URL.Path, "/rollout") {
			switch looks.Add(1) {
			case 1:
				p.spread()
			case 2:
				then()
			}
		}
		return ""
	})
}

func TestSiteCheckSetting(t *testing.T) {
	t.Parallel()
	p := newPipeline(t)
	for _, step := range [][2]string{
		{"a", "rollback"},
		{"a --site-check off", "off"},
		{"a --strategy canary", "off"},
		{"a --replace", "off"},
		{"a --replace --site-check report", "report"},
		{"b --site-check off", "off"},
		{"c --label ecp.internal/managed-by=x", "report"},
	} {
		written := decode[wire.FleetWritten](p.run("", "create fleet -o json "+step[0]).exits(cli.ExitDone))
		stored := decode[wire.Fleet](p.run("", "get fleets -o json "+written.Name))
		if written.Settings.SiteCheck != step[1] || stored.Settings.SiteCheck != step[1] {
			t.Errorf("%q: the response has %+v, and the fleet %+v", step, written.Settings, stored.Settings)
		}
	}
	p.writesNothing("", "create fleet a --site-check on").exits(cli.ExitUsage)
}

func TestWaitLeavesTheSiteCheckRunning(t *testing.T) {
	t.Parallel()
	for mode, flag := range map[string]string{"rollback": "--wait", "report": "--atomic"} {
		p, _, bad := stableSite(t)
		p.run("", "create fleet edge --site-check "+mode).exits(cli.ExitDone)
		p.at("/rollout", p.spread).run(bad, applyToEdge+flag).exits(cli.ExitDone).complains("the site check continues").omits("only reports")
	}
}

func TestAtomicAwaitsTheSiteCheck(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.at("/rollout", p.spread).run(bad, applyToEdge+"--atomic --wait=1ms").exits(cli.ExitWait).complains("no verdict")
	p.afterDelivery(func() { p.judge(fsmpb.SiteCheck_UNKNOWN, noAction) }).run(bad, applyToEdge+"--atomic").exits(cli.ExitDone).omits("continues")

	p, _, bad = stableSite(t)
	p.afterDelivery(func() { p.judge(fsmpb.SiteCheck_BROKEN, fsmpb.RolloutVerdict_FAIL) }).run(bad, applyToEdge+"--atomic").
		exits(cli.ExitRejected).prints("endpoints web: back to 1").complains("no successes", "rollout retry --fleet edge", "--revision 2", revertSecret)

	// The secrets of a later revision stay too.
	p, _, bad = stableSite(t)
	p.at("/rollout", p.spread).run(siteFiles(t, 80, "5s"), applyToEdge+"--wait").exits(cli.ExitDone)
	p.afterDelivery(func() { p.judge(fsmpb.SiteCheck_BROKEN, fsmpb.RolloutVerdict_FAIL) }).run(bad, applyToEdge+"--atomic").
		exits(cli.ExitRejected).complains(revertSecret)
}

func TestAtomicAwaitsEarlierSiteChecks(t *testing.T) {
	t.Parallel()
	p, _, bad := stableSite(t)
	p.at("/rollout", p.spread).run(siteFiles(t, 80, "5s"), applyToEdge+"--wait").exits(cli.ExitDone)
	p.at("/rollout", p.spread).run(bad, applyToEdge+"--wait").exits(cli.ExitDone)
	own := &fsmpb.RolloutVerdict{Tenant: "default", Fleet: "edge", To: 3, Sites: &fsmpb.SiteCheck{Result: fsmpb.SiteCheck_PASSED}}
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_StepRollouts{StepRollouts: &fsmpb.StepRollouts{Verdicts: []*fsmpb.RolloutVerdict{own}}}})
	p.afterDelivery(func() { p.judge(fsmpb.SiteCheck_BROKEN, fsmpb.RolloutVerdict_FAIL) }).run(bad, applyToEdge+"--atomic").exits(cli.ExitRejected)
}

func TestFindingsNameTheirUndo(t *testing.T) {
	t.Parallel()
	for mode, code := range map[string]int{"rollback": cli.ExitWait, "report": cli.ExitDone} {
		p, good, _ := stableSite(t)
		p.run("", "create fleet edge --site-check "+mode).exits(cli.ExitDone)
		p.afterDelivery(func() {
			p.judge(fsmpb.SiteCheck_BROKEN, noAction)
			p.node.verdict(t, fsmpb.RolloutVerdict_BAKED, "")
		}).run(siteFiles(t, 80, "2s"), applyToEdge+"--wait=healthy").exits(code).complains("no successes", undoToFirst)
		p.run("", "rollout status --fleet edge --watch").exits(code).complains(undoToFirst)
		p.run("", "rollout status --fleet edge").prints("shop.test /api is", "connection refused", "sites: ").complains(undoToFirst)
		p.run("", "rollout list --fleet edge").prints("no successes")
		p.run("", "get fleets").prints("no successes")
		p.run("", "get fleets -o json").prints("site_finding")

		p.at("/rollout", p.spread).run(siteFiles(t, 80, "3s"), applyToEdge+"--wait").exits(cli.ExitDone)
		p.run("", undoToFirst).exits(cli.ExitDone)
		p.run(good, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
	}
}

func TestHeldSiteEndsLaterWaits(t *testing.T) {
	t.Parallel()
	p, good, _ := stableSite(t)
	hold := fsm.Preset("prove")
	hold.Hold = true
	p.node.apply(t, &fsmpb.Command{Op: &fsmpb.Command_PutFleet{PutFleet: &fsmpb.PutFleet{
		Tenant: "default", Name: "edge", Settings: &fsmpb.FleetSettings{Strategy: hold},
	}}})
	p.afterDelivery(func() { p.judge(fsmpb.SiteCheck_BROKEN, fsmpb.RolloutVerdict_FAIL) }).
		run(siteFiles(t, 80, "2s"), applyToEdge+"--wait=healthy").exits(cli.ExitWait).complains(undoToFirst, "rollout promote")
	p.at("/rollout", p.spread).run(siteFiles(t, 80, "3s"), applyToEdge+"--wait=healthy").
		exits(cli.ExitWait).complains("revision 3 is held, because revision 2 broke a site", "rollout abort --fleet edge")
	p.run("", "rollout abort --fleet edge").exits(cli.ExitDone)
	p.run(good, "diff -f - --fleet edge --exit-code").exits(cli.ExitDone)
}

func TestSiteCheckOfOlderFleets(t *testing.T) {
	t.Parallel()
	s := newCanned(t)
	s.on("GET /tenants/default/fleets/edge", 200, wire.Fleet{})
	s.on("GET /tenants/default/fleets/edge/rollout", 200, wire.Rollout{
		From: 1, To: 2, State: wire.RolloutHealthy, Step: 1, Steps: []wire.RolloutStep{{Proxies: 1}},
		SiteCheck: &wire.SiteCheck{Mode: wire.SiteCheckReport, Result: wire.SiteCheckUnknown, Detail: "too few requests"},
	})
	ecpctl(t, s.url, "", "rollout", "status", "--fleet", "edge", "--watch").exits(cli.ExitDone).
		complains("no verdict: too few requests", "ecpctl create fleet edge --site-check rollback")
}

func TestWaitWithoutVerdictPrintsTheProbe(t *testing.T) {
	t.Parallel()
	const probed = "shop.test /: 10.0.0.5:80 responds with 200"
	s := newCanned(t)
	s.on("POST /tenants/default/apply", 200, wire.Applied{Change: &wire.Changed{Revision: 2, Probed: []string{probed}}})
	s.on("GET /tenants/default/fleets/edge/status", 200, wire.FleetStatus{Revision: 2, Converged: true})
	s.on("GET /tenants/default/fleets/edge/revisions", 200, wire.List[wire.Revision]{})
	s.on("GET /tenants/default/fleets/edge/rollout", 200, wire.Rollout{
		From: 1, To: 2, State: wire.RolloutHealthy, Step: 1, Steps: []wire.RolloutStep{{Proxies: 1}},
		SiteCheck: &wire.SiteCheck{Mode: wire.SiteCheckRollback, Result: wire.SiteCheckUnknown},
	})
	ecpctl(t, s.url, oneCluster, strings.Fields(applyToEdge+"--wait=healthy --fail-on-notice")...).
		exits(cli.ExitDone).complains("no verdict", "the probe passed: "+probed)
}
