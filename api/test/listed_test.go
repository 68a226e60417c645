package api_test

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

const separateHost = `{"@type":"type.googleapis.com/envoy.config.route.v3.VirtualHost",
	"route_config":"edge","name":"shop","domains":["shop.test"]}`

func TestUpsertAcceptsListedItems(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	r.change(separateHost, `{"ttl":"90s","aliases":["w"],"resource":`+web+`}`)
	var dump []string
	for _, item := range decoded[wire.List[json.RawMessage]](r.get(fleetPath+"/resources"), 200).Items {
		dump = append(dump, string(item))
	}
	again := r.post(changePath, upserts(dump...))
	if got := decoded[wire.Changed](again, 200); len(dump) != 2 || len(got.Changed) != 0 {
		t.Fatalf("applying %q has changed %+v", dump, got.Changed)
	}
	const warning = "the aliases differ from the domains"
	if strings.Contains(string(again.raw), warning) {
		t.Errorf("an unedited dump got a warning: %s", again.raw)
	}

	edited := strings.Replace(upserts(dump...), `"shop.test"`, `"shop.test","new.test"`, 1)
	if got := r.post(changePath, edited).is(201); !strings.Contains(string(got.raw), warning) {
		t.Errorf("a domain without an alias got no warning: %s", got.raw)
	}
}

func TestReadsNameTheirRevision(t *testing.T) {
	t.Parallel()
	r := newRig(t).withFleet()
	check := func(path string, status int, want string) {
		t.Helper()
		if got := r.get(fleetPath + path).is(status).header.Get(wire.HeaderRevision); got != want {
			t.Errorf("%s names revision %q, want %s", path, got, want)
		}
	}
	check("/resources", 200, "0")
	check("/resources/cluster/a", 404, "0")
	r.change(cluster("a", ""))
	r.change(cluster("b", ""))
	check("/resources/cluster/a", 200, "2")
	check("/resources/cluster/a?revision=1", 200, "1")
	check("/documents", 200, "2")
	check("/documents/HTTPRoute%2Fdefault%2Fshop", 404, "2")

	first := decoded[wire.List[wire.Resource]](r.get(fleetPath+"/resources?limit=1"), 200)
	r.change(cluster("c", ""))
	check("/resources?cursor="+first.Next, 200, "2")
}
