package api_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
)

func TestRevisionsWithOutcomes(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	r.change(listener("in", `,"v":2`))
	r.post(rolloutPath+"/abort", "").is(200)
	r.change(cluster("reverted", ""))
	r.post(fleetPath+"/revert", `{"revision": 4}`).is(201)

	describe := func(query string) map[uint64]string {
		out := map[uint64]string{}
		for _, rev := range decoded[wire.List[wire.Revision]](r.get(fleetPath+"/revisions"+query), 200).Items {
			out[rev.Revision] = rev.Outcome
			if rev.Undone != nil {
				out[rev.Revision] += fmt.Sprintf(" by %d: %s", rev.Undone.Revision, rev.Undone.Cause)
			}
		}
		return out
	}
	got := describe("?outcomes=true")
	for revision, want := range map[uint64]string{1: "stable", 2: "undone by 3: aborted", 4: "undone by 5: revert", 5: "pending"} {
		if got[revision] != want {
			t.Errorf("revision %d: got %q, want %q", revision, got[revision], want)
		}
	}
	if plain := describe(""); plain[1] != "" || plain[2] != "" {
		t.Errorf("a list without the parameter has outcomes: %v", plain)
	}
}

func TestDiffWithImpact(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.change(web, rawSites("shop"))
	r.change(rawSites("shop", "blog"))
	hasRow := func(query, site string) bool {
		diff := decoded[wire.Diff](r.get(fleetPath+"/revisions/"+query), 200)
		if diff.ImpactTotal != len(diff.Impact) {
			t.Errorf("%s: %d rules in total, but got %+v", query, diff.ImpactTotal, diff.Impact)
		}
		return slices.ContainsFunc(diff.Impact, func(row wire.Impact) bool { return row.Site == site })
	}
	for _, c := range []struct {
		query, site string
		want        bool
	}{
		{"1/diff?impact=true", "shop.test", true},
		{"2/diff?impact=true", "blog.test", true},
		{"2/diff?impact=true", "shop.test", false},
		{"1/diff?impact=true&from=2", "blog.test", true},
		{"2/diff", "blog.test", false},
	} {
		if got := hasRow(c.query, c.site); got != c.want {
			t.Errorf("%s affects %s: got %t, want %t", c.query, c.site, got, c.want)
		}
	}
}

func TestFleetAwaitsApproval(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	const strategy = `{"steps": [{"selector": "id=p0", "approval": true}, {"selector": "id=p1"}, {"percent": 100}]}`
	r.post(changePath, `{"strategy": `+strategy+`, "upsert": [`+listener("in", `,"v":2`)+`]}`).is(201)
	if s := r.rollout().Steps; len(s) != 3 || !s[0].Approval || s[1].Approval || s[1].Selector != "id=p1" {
		t.Errorf("steps: %+v", s)
	}
	want := func(when string, awaits bool) {
		t.Helper()
		if f := decoded[wire.Fleet](r.get(fleetPath), 200); f.AwaitsApproval != awaits {
			t.Errorf("%s: got %+v", when, f)
		}
		// The console titles a stopped rollout "awaits approval" if it is only a note.
		isNote := func(p wire.StatusProblem) bool { return p.Code == "RolloutStopped" }
		if status := decoded[wire.Status](r.get(problemsPath), 200); slices.ContainsFunc(status.Notes, isNote) != awaits {
			t.Errorf("%s: the status is %+v", when, status)
		}
	}
	r.post(rolloutPath+"/pause", "").is(200)
	want("paused before the step's checks have passed", false)
	r.post(rolloutPath+"/resume", "").is(200)
	r.verdict(fsmpb.RolloutVerdict_PAUSE, &fsmpb.Gate{Name: "approval", Result: fsmpb.Gate_INCONCLUSIVE})
	want("at the approval", true)
	r.post(rolloutPath+"/resume", "").is(200)
	r.post(rolloutPath+"/pause", "").is(200)
	want("paused while the checks run again", false)
	r.post(rolloutPath+"/resume", "").is(200)
	r.verdict(fsmpb.RolloutVerdict_PAUSE, &fsmpb.Gate{Name: "approval", Result: fsmpb.Gate_INCONCLUSIVE})
	want("at the approval again", true)
	r.post(rolloutPath+"/promote", "").is(200)
	want("after the approval", false)
}

func TestSiteChangesNameAuthorAndTarget(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	const endpoints = "/api/v1/tenants/default/endpoints/web"
	r.change(web, rawSites("blog"))
	r.post(changePath, `{"message": "add the shop", "upsert": [`+rawSites("blog", "shop")+`]}`).is(201)
	r.put(endpoints, `{"endpoints": [{"lb_endpoints": [{"endpoint": {"address":
		{"socket_address": {"address": "10.0.0.5", "port_value": 80}}}}]}]}`).is(201)
	r.put(endpoints, `{"endpoints": []}`).is(200)
	// The API empties a service that is in use, but a previous release has deleted such services.
	deletion := &fsmpb.DeleteEndpoints{Tenant: "default", Service: "web", Force: true}
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_DeleteEndpoints{DeleteEndpoints: deletion}})

	var got []string
	for _, c := range decoded[wire.Site](r.get(fleetPath+"/sites/shop.test"), 200).Changes {
		got = append(got, fmt.Sprintf("%s to %d by %q: %q", c.Kind, c.RevertTo, c.By, c.Message))
	}
	slices.Sort(got)
	want := []string{`endpoints to 1 by "anonymous": ""`, `endpoints to 2 by "": ""`, `revision to 1 by "anonymous": "add the shop"`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
