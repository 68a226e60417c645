package advice_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/cmd/internal/advice"
)

func TestOnlyUnintendedLossesNameACure(t *testing.T) {
	for reason, wantCure := range map[string]bool{
		"": false, wire.OmittedRevoked: false,
		wire.OmittedFleetDeleted: true, wire.OmittedDoubtful: true, wire.OmittedNameTaken: true, wire.OmittedNewer: true,
	} {
		text := advice.RestoredGrant(wire.RestoredGrant{
			Kind: "token", Name: "ci", Role: "viewer", Tenant: "acme", Fleet: "edge", Omitted: reason,
		})
		if strings.Contains(text, "create it again") != wantCure || strings.HasPrefix(text, "warning:") != wantCure {
			t.Errorf("%q: %s", reason, text)
		}
	}
}

func TestLostAgentsNameTheirJoinToken(t *testing.T) {
	text := advice.LostAgents(wire.LostAgents{Tenant: "acme", Fleet: "edge", Count: 2})
	if !strings.Contains(text, "ecpctl --tenant acme join-tokens create edge --fleet edge --uses 2") {
		t.Error(text)
	}
}
