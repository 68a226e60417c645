package admin

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestWhatAnEventSays(t *testing.T) {
	t.Parallel()
	tests := map[string]string{
		`revision_created {"revision":"13","message":"why","changed":[{},{}]}`:             `revision 13, 2 changes, "why"`,
		`revision_created {"revision":13,"rollback_of":12}`:                                "revision 13, rollback to 12",
		`agent_drained {"proxy":"a","drained":false}`:                                      "proxy a, undrained",
		`endpoints_put {"service":"web","version":"7-ab"}`:                                 "service web",
		`secret_put {"name":"edge-tls","key_id":"9f215507"}`:                               "secret edge-tls",
		`source_changed {"name":"consul","state":"working"}`:                               "working, source consul",
		`endpoints_discovered {"source":"k","services":[{"service":"a"},{"service":"b"}]}`: "source k, service a, service b",
		`endpoints_discovered {"source":"k","services":[{"service":"a"},{"service":"b"},{"service":"c"},{"service":"d"},{"service":"e"}]}`: "source k, " +
			"service a, service b, service c, 2 more",
		`proxy_connected {"proxy":"p","stream":{"node":"cp-1"}}`:                            "proxy p, node cp-1",
		`proxy_rejected {"proxy":"p","rejection":{"detail":"no filter","type":"listener"}}`: "proxy p, no filter",
		`upgrade_moved {"version":"1.40.2","revert":true,"state":"failed","wave":2}`:        "revert, Envoy 1.40.2, wave 2, failed",
		`secrets_resealed {"key_id":"124e088e","count":3}`:                                  "3 re-encrypted with key 124e088e",
		`state_reverted {"identity":{"epoch":"e2","revert":{"lost_events":30}}}`:            "new epoch e2, events lost: 30",
		`fleet_put {"created":true,"labels":{}}`:                                            "created",
		`other "something else"`:                                                            "",
		`other`:                                                                             "",
	}
	for event, want := range tests {
		kind, data, _ := strings.Cut(event, " ")
		if got := describeEvent(wire.Event{Kind: kind, Data: []byte(data)}); got != want {
			t.Errorf("%s is described as %q, want %q", event, got, want)
		}
	}
}
