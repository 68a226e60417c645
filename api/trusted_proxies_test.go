package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

func TestTrustedProxiesNeedTheirLevel(t *testing.T) {
	t.Parallel()
	r := newRigOn(t, newNode(newLedgerAt(fsm.LevelSiteOptions-1)), withEnvoy).withFleet()
	gateway := strings.Replace(gatewayWith(plainListener), `"name":"public"`,
		`"name":"public","annotations":{"ecp.internal/trusted-proxies":"10.0.0.0/8"}`, 1)
	contains(t, r.post(changePath, withDocuments("", gateway)).refused(wire.CodeNotFinalized), "level 23")
}
