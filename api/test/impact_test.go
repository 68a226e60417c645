package api_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func hasImpact(t *testing.T, c *wire.Changed, total int, first ...string) {
	t.Helper()
	if c.ImpactTotal != total || len(c.Impact) != min(total, 100) {
		t.Fatalf("%d of %d rules, want %d: %+v", len(c.Impact), c.ImpactTotal, total, c.Impact)
	}
	for i, want := range first {
		x := c.Impact[i]
		rate, _ := json.Marshal(x.RequestsPerSecond)
		if got := fmt.Sprintf("%s %s %s %s: %s", x.Site, x.Rule, rate, x.Effect, x.Detail); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestImpact(t *testing.T) {
	t.Parallel()
	var queries atomic.Int32
	var hung, isBrief atomic.Bool
	r := newRig(t, withEnvoy, func(_ *rig, _ *api.Config, d *api.Deps) {
		answer := siteTraffic(map[string][2]float64{"s59.route.cart": {30, 0}, "s7.route.rest": {5, 5}}, nil)
		d.Traffic = func(ctx context.Context, q *trafficpb.Query) ([]*trafficpb.Answer, map[string]error) {
			queries.Add(1)
			answers, failed := answer(ctx, q)
			if isBrief.Load() {
				answers[0].Fleets[0].Seconds = 10
			}
			if hung.Load() {
				failed = map[string]error{"hung": context.DeadlineExceeded}
			}
			return answers, failed
		}
	}).withFleet()
	var names []string
	for i := range 60 {
		names = append(names, fmt.Sprint("s", i))
	}
	r.change(web, rawSites("plain"))
	r.change(rawSites(names...))
	const tenant = "/api/v1/tenants/default"
	body := `{"upsert": [` + strings.Replace(rawSites(names...), `"cluster":"web"`, `"cluster":"web","timeout":"1s"`, 1) + `]}`
	hasImpact(t, decoded[wire.Applied](r.post(tenant+"/apply?fleet=edge&dry_run=true", body), 200).Change, 0)
	if queries.Load() != 0 {
		t.Error("a write or its validation has asked for traffic")
	}
	for _, path := range []string{"/diff?fleet=edge", "/apply?fleet=edge&dry_run=true&content=true"} {
		hasImpact(t, decoded[wire.Applied](r.post(tenant+path, body), 200).Change, 1, "s0.test /cart 0 changed: timeout added")
	}
	hasImpact(t, new(decoded[wire.Changed](r.post(fleetPath+"/rollback?dry_run=true", `{"to": 1}`), 200)), 121,
		"s59.test /cart 3 removed: no longer served", "s7.test / 1 removed: no longer served",
		"plain.test / null added: added on port 10000: backend web")
	isBrief.Store(true)
	hasImpact(t, new(decoded[wire.Changed](r.post(changePath+"?dry_run=true", body), 200)), 1, "s0.test /cart null changed: timeout added")
	isBrief.Store(false)
	hung.Store(true)
	hasImpact(t, new(decoded[wire.Changed](r.post(changePath+"?dry_run=true", body), 200)), 1, "s0.test /cart null changed: timeout added")
}

func TestImpactOfSites(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy, withSealer).withFleet()
	const site = fleetPath + "/sites/a.test"
	r.send("PATCH", site, `{"targets": ["10.0.0.5:80"], "tls": {"mode": "none"}}`).is(200)
	for _, c := range [][3]string{
		{"PATCH", `{"targets": ["10.0.0.5:81"]}`, "backend: backend 10.0.0.5:80 -> 10.0.0.5:81"},
		{"PATCH", `{"basic_auth_user": ["ann"]}`, "protection: login added"},
		{"DELETE", `{}`, "removed: no longer served"},
	} {
		hasImpact(t, decoded[wire.SiteChanged](r.send(c[0], site+"?dry_run=true&force=true", c[1]), 200).Change, 1, "a.test / null "+c[2])
	}
}
