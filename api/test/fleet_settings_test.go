package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// A client that predates a setting omits it from its PUT, which must not erase it.
func TestOmittedSettingsAreKept(t *testing.T) {
	t.Parallel()
	// A JSON value other than the default, for each setting that a PUT does not reset.
	examples := map[string]string{
		"site_check": `"off"`,
		"probe":      `"refuse"`,
		"changes":    `"independent"`,
	}
	for field := range reflect.TypeFor[wire.FleetSettings]().Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if name == "revision_history_limit" || name == "strategy" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			example, ok := examples[name]
			if !ok {
				t.Fatalf("add a value for %s to examples", name)
			}
			r := newRig(t)
			check := func(request string, got *reply) {
				t.Helper()
				var fleet struct{ Settings map[string]json.RawMessage }
				if err := json.Unmarshal(got.raw, &fleet); err != nil || string(fleet.Settings[name]) != example {
					t.Errorf("%s returned %s, want %s in the settings", request, got.raw, example)
				}
			}
			body := fmt.Sprintf(`{"settings":{%q:%s}}`, name, example)
			r.put(fleetPath, "").is(201)
			check("a PATCH with the setting", r.send(http.MethodPatch, fleetPath, body))
			check("a PATCH without it", r.send(http.MethodPatch, fleetPath, `{"settings":{"revision_history_limit":7}}`))
			check("a PUT without it", r.put(fleetPath, `{"settings":{"strategy":"canary"}}`))
			check("a PUT without a body", r.put(fleetPath, ""))
			check("a GET", r.get(fleetPath))
			check("a PUT of a new fleet", r.put(fleetPath+"-2", body))
			r.get("/api/v1/tenants/default/history").is(200) // compares the events with the OpenAPI document
		})
	}
}

func TestPutResetsTheHistoryLimitAndTheStrategy(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	r.put(fleetPath, `{"settings":{"revision_history_limit":7,"strategy":"canary","probe":"off"}}`).is(201)
	want := wire.FleetSettings{SiteCheck: wire.SiteCheckRollback, Probe: wire.ProbeOff}
	if got := decoded[wire.FleetWritten](r.put(fleetPath, `{"settings":{}}`), 200).Settings; got != want {
		t.Errorf("the PUT returned %+v, want %+v", got, want)
	}
	if got := decoded[wire.Fleet](r.get(fleetPath), 200).Settings; got != want {
		t.Errorf("the fleet has %+v, want %+v", got, want)
	}
}

func TestPutWithoutSettingsKeepsThem(t *testing.T) {
	t.Parallel()
	r := newRolling(t)
	r.send(http.MethodPatch, fleetPath, `{"labels":{"a":"1"},"settings":{"strategy":"canary","revision_history_limit":7}}`).is(200)
	for _, body := range []string{`{"labels":{"b":"2"}}`, `{}`, ""} {
		written := decoded[wire.FleetWritten](r.put(fleetPath, body), 200)
		stored := decoded[wire.Fleet](r.get(fleetPath), 200)
		for _, s := range []wire.FleetSettings{written.Settings, stored.Settings} {
			if s.Strategy == nil || s.RevisionHistoryLimit != 7 {
				t.Errorf("after a PUT of %q, the settings are %+v", body, s)
			}
		}
		if stored.Labels["a"] != "" {
			t.Errorf("a PUT of %q has kept the labels %v", body, stored.Labels)
		}
	}
	if s := decoded[wire.FleetWritten](r.put(fleetPath, `{"settings":{}}`), 200).Settings; s.Strategy != nil || s.RevisionHistoryLimit != 0 {
		t.Errorf("empty settings have left %+v", s)
	}
}
