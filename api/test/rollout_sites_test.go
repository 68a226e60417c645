package api_test

import (
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

func TestSiteCheckIsValidated(t *testing.T) {
	t.Parallel()
	annotated := withDocuments("", strings.Replace(gatewayWith(plainListener),
		`"name":"public"`, `"name":"public","annotations":{"ecp.internal/site-check":"off"}`, 1))
	r := newRig(t, withEnvoy).withFleet()
	r.post(changePath, annotated).is(201)
	for _, mode := range []string{"", "OFF"} {
		r.put(fleetPath, `{"settings":{"site_check":"`+mode+`"}}`).refused(wire.CodeInvalid, "settings.site_check")
	}
}
