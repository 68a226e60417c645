package site

import (
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestMaxBodyStreamsOnceItIsSetAgain(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"compress":true}`)
	f.edit(trafficID, `"spec":{`, `"spec":{"requestBuffer":{"limit":"200M"},`) // as earlier releases wrote it
	f.patch(`{}`, "compress")
	f.patch(`{"compress":true}`)
	f.has(trafficID, `"requestBuffer":{"limit":"200M"}`, "!bodyLimit")
	f.hasSpec(plainSpec + `,"compress":true,"max_body":"200MB"}`)

	f.patch(`{"max_body":"10GB"}`, "compress")
	f.has(trafficID, `{\"bodyLimit\":\"10G\"}`, "!requestBuffer")
	f.hasSpec(plainSpec + `,"max_body":"10GB"}`)
	f.patch(`{"sticky_target":true}`, "max_body")
	f.hasSpec(plainSpec + `,"sticky_target":true}`)
	f.patch(`{}`, "sticky_target")
	f.has(trafficID, "!Policy")
}

func TestLargeMaxBodyHasANotice(t *testing.T) {
	f := newFleet(t)
	for size, want := range map[string]bool{"1MB": false, "16MiB": false, "16777217": true, "10GB": true} {
		patch := &wire.SitePatch{SiteSpec: wire.SiteSpec{MaxBody: size}}
		p, err := (&Change{Host: "a.test", Patch: patch}).Plan(f.stored)
		if err != nil {
			t.Fatal(err)
		}
		got := slices.ContainsFunc(p.notices, func(n wire.FieldError) bool { return strings.Contains(n.Detail, "Content-Length") })
		if got != want || len(p.warnings) > 0 {
			t.Errorf("%s has the notices %v and the warnings %v", size, p.notices, p.warnings)
		}
	}
}

func TestHealthCheckAcceptsEverySuccess(t *testing.T) {
	f := newFleet(t)
	f.patch(`{"health_check":"/a"}`)
	f.has(trafficID, `"expectedStatuses":[200,201,202,203,204,`, "299]")
	f.edit(trafficID, "299]", "401]")
	f.patch(`{"health_check":"/b"}`)
	f.has(trafficID, "401]")
}
