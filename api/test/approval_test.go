package api_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

// TestApproverOfOneFleet reads all that the console's approval card needs, and approves.
func TestApproverOfOneFleet(t *testing.T) {
	t.Parallel()
	r, provider := newLoginRig(t, nil, withEnvoy)
	as := func(token string) []string { return []string{"Authorization", token} }
	root := as(mint(t, "root", "", "admin"))
	const other = "/api/v1/tenants/default/fleets/other"
	const gated = `{"steps": [{"proxies": 1, "approval": true}, {"percent": 100}]}`
	r.put(other, "", root...).is(201)
	r.put(fleetPath, `{"settings": {"strategy": `+gated+`}}`, root...).is(201)
	r.put(bindingPath+"ann", `{"subject": "ann", "role": "operator", "tenant": "default", "fleet": "edge"}`, root...).is(201)
	for n := range 2 {
		connect(t, r.ledger, "default", "edge", fmt.Sprint("p", n), "10.0.0.1:1", uint64(n+1))
	}
	r.post(changePath, `{"upsert": [`+web+`,`+rawSites("shop")+`]}`, root...).is(201)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)

	// The second write hides the first one from anybody who looks only at the latest revision.
	removed := r.post(changePath+"?force=true", `{"delete": [{"type": "cluster", "name": "web"}]}`, root...)
	contains(t, decoded[wire.Changed](removed, 201).Warnings, `listener "in" still needs cluster "web"`)
	r.post(changePath, `{"upsert": [`+cluster("spare", "")+`]}`, root...).is(201)
	r.verdict(fsmpb.RolloutVerdict_PAUSE, &fsmpb.Gate{Name: "approval", Result: fsmpb.Gate_INCONCLUSIVE})

	ann := as("Bearer " + provider.refresh(r, provider.sign(nil), nil).Token)
	rollout := decoded[wire.Rollout](r.get(rolloutPath, ann...), 200)
	diffPath := fmt.Sprintf("/revisions/%d/diff?content=true&impact=true&from=%d", rollout.To, rollout.From)
	diff := decoded[wire.Diff](r.get(fleetPath+diffPath, ann...), 200)
	contains(t, diff.Impact, "shop.test", "backend web -> none (cluster web is missing)")
	contains(t, diff.Warnings, `listener "in" needs cluster "web", which is missing`)
	contains(t, diff.Changed, "removed Type:cluster Name:web", "added Type:cluster Name:spare")
	for _, path := range []string{"/revisions/2", "/revisions/3", "/rollouts"} {
		r.get(fleetPath+path, ann...).is(200)
	}
	r.get(other+diffPath, ann...).is(404)
	r.post(other+"/rollout/promote", "", ann...).is(404)
	r.post(rolloutPath+"/promote?expect_revision=3&expect_step=1", "", ann...).is(200)
	r.verdict(fsmpb.RolloutVerdict_ADVANCE)

	for path, body := range map[string]string{"/revert": `{"revision": 2}`, "/rollback": `{"to": 1}`} {
		steps := decoded[wire.Changed](r.post(fleetPath+path+"?dry_run=true", body, ann...), 200).Affected.Steps
		if len(steps) != 2 || !steps[0].Approval || steps[1].Approval {
			t.Errorf("the dry run of %s has the steps %+v", path, steps)
		}
	}
}

func TestDiffRepeatsWarningsAboutSites(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	r.patchSite("", `{"targets": ["10.0.0.5:80"], "tls": {"mode": "none"}, "allow": ["10.0.0.0/8"]}`).is(200)
	r.patchSite("", `{"allow": null}`).is(200)
	author := decoded[wire.SiteChanged](r.patchSite("", `{"service": "typo"}`), 200).Change
	const noEndpoints = `service "typo" has no endpoints`
	contains(t, author.Warnings, noEndpoints)

	warnings := func(query string) []wire.FieldError {
		return decoded[wire.Diff](r.get(fleetPath+"/revisions/"+query+"&impact=true"), 200).Warnings
	}
	contains(t, warnings("3/diff?from=1"), noEndpoints, "app.example.com / loses its allow list")
	r.send("PATCH", fleetPath+"/sites/harmless.test", plainSite).is(200)
	if got := warnings("4/diff?from=3"); got != nil {
		t.Errorf("a harmless change has the warnings %+v", got)
	}
}

func TestDiffCountsRequestsOfOldRevision(t *testing.T) {
	t.Parallel()
	var hung, isBrief atomic.Bool
	var reporting atomic.Uint32
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		// As after a removal, the live statistics have only the remaining rules.
		live := siteTraffic(map[string][2]float64{"shop.route.rest": {1, 0}}, nil)
		d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			answers, failed := live(ctx, q)
			for _, span := range q.GetSpans() {
				if len(span.GetNames()) == 0 {
					answers[0].Evidence = append(answers[0].Evidence, &trafficpb.Evidence{Proxies: reporting.Load()})
					continue
				}
				period := &trafficpb.Period{StartAgeMs: 102_000, EndAgeMs: 2000}
				if isBrief.Load() {
					period.StartAgeMs = 12_000
				}
				if span.GetLast() == 1 && span.GetNames()[0] == "shop.route.cart" {
					period.Counts = []float32{200, 50, 50}
				}
				evidence := &trafficpb.Evidence{Periods: []*trafficpb.Period{period}}
				if span.GetNames()[0] == "blog.route.cart" {
					evidence.Periods = nil
				}
				answers[0].Evidence = append(answers[0].Evidence, evidence)
			}
			if hung.Load() {
				failed = map[string]error{"hung": context.DeadlineExceeded}
			}
			return answers, failed
		}
	}).withFleet()
	sites := rawSites("a", "blog", "shop")
	r.change(web, sites)
	r.change(strings.ReplaceAll(sites, `{"match":{"prefix":"/cart"},"stat_prefix":"cart","route":{"cluster":"web"}},`, ""))
	want := func(rows ...string) {
		t.Helper()
		diff := decoded[wire.Diff](r.get(fleetPath+"/revisions/2/diff?impact=true"), 200)
		hasImpact(t, &wire.Changed{Impact: diff.Impact, ImpactTotal: diff.ImpactTotal}, len(rows), rows...)
	}
	const removed = " removed: rule removed"
	want("shop.test /cart 3"+removed, "blog.test /cart null"+removed, "a.test /cart 0"+removed)
	isBrief.Store(true)
	want("shop.test /cart 30"+removed, "a.test /cart null"+removed, "blog.test /cart null"+removed)
	isBrief.Store(false)

	connect(t, r.ledger, "default", "edge", "edge-1", "10.0.0.1:1", 1) // it runs neither revision
	want("shop.test /cart 3"+removed, "a.test /cart null"+removed, "blog.test /cart null"+removed)
	reporting.Store(1)
	want("shop.test /cart 3"+removed, "blog.test /cart null"+removed, "a.test /cart 0"+removed)
	hung.Store(true)
	want("shop.test /cart 3"+removed, "a.test /cart null"+removed, "blog.test /cart null"+removed)
}
