package requestlog

import (
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/traffic/trafficpb"
)

func TestPasswordScriptResponses(t *testing.T) {
	for status, want := range map[uint32]string{401: wire.CauseBasicAuth, 429: wire.CauseBasicAuth, 500: wire.CauseOther} {
		e := &trafficpb.Request{Status: status, Cause: wire.CauseOther}
		explainPasswordScript(e)
		if e.Cause != want {
			t.Errorf("%d has the cause %s, want %s", status, e.Cause, want)
		}
	}
}
