//go:build full

package controller

import (
	"fmt"
	"testing"
)

func TestInvalidEditLeavesGatewayServing(t *testing.T) {
	s := running(t)
	stop := s.traffic("steady", "a")
	annotation := func(text string) string { return "metadata: {annotations: {ecp.internal/" + text + "}}" }
	for _, c := range []struct{ edit, undo, reason, detail string }{
		{annotation("access-log: 'true'"), annotation("access-log: null"), "InvalidParameters", "ecp.internal/access-log"},
		{annotation("port-offset: '65534'"), annotation("port-offset: null"), "UnsupportedValue", "port offset"},
		{
			"spec: {infrastructure: {parametersRef: {group: example.com, kind: Settings, name: x}}}", "spec: {infrastructure: null}",
			"InvalidParameters", "parametersRef",
		},
		{"spec: {addresses: [{type: NamedAddress, value: x}]}", "spec: {addresses: null}", "UnsupportedAddress", "NamedAddress"},
	} {
		s.patch("Gateway/edge", "", c.edit)
		s.wantCondition("Gateway/edge", "Accepted=False "+c.reason, c.detail, "previous version is still served")
		s.wantCondition("Gateway/edge", "Programmed=True")
		if c.detail == "parametersRef" {
			s.restart()
			s.addRoute("next")
		}
		s.patch("Gateway/edge", "", c.undo)
		s.wantCondition("Gateway/edge", "Accepted=True")
	}

	s.patch("Gateway/edge", "", annotation("acces-log: stdout"))
	s.wantCondition("Gateway/edge", "Accepted=True", "ecp.internal/acces-log", "ecp.internal/access-log")
	s.wantEvent("edge", "UnknownAnnotation")

	// A held Gateway must not keep a permission that a later edit revokes.
	stop()
	s.patch("Gateway/edge", "", annotation("access-log: 'true'"))
	s.wantCondition("Gateway/edge", "Accepted=False InvalidParameters", "previous version is still served")
	s.patch("Gateway/edge", "", fmt.Sprintf("spec: {listeners: [{name: http, protocol: HTTP, port: %d, "+
		"allowedRoutes: {namespaces: {from: Selector, selector: {matchLabels: {team: none}}}}}]}", s.port))
	s.wantCondition("Gateway/edge", "Programmed=False Invalid")
	s.wantCondition("HTTPRoute/steady", "Accepted=False")
}

func TestInvalidEditLeavesRouteServing(t *testing.T) {
	s := running(t)
	stop := s.traffic("steady", "a")
	s.route("steady", to("b")+invalidRegex)
	s.wantEvent("steady", "UnsupportedValue")
	s.addRoute("next")
	stop()

	// The Gateway API requires an error response for a reference that cannot be resolved.
	s.route("steady", to("missing"))
	s.wantResponse("steady", "500")
}
