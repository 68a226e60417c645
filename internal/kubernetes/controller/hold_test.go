package controller

import (
	"strings"
	"testing"
)

func TestEditsThatMayRevokeAreNotKeptValid(t *testing.T) {
	const gateway = "Gateway/infra/edge spec: {listeners: [{name: web, port: 443, protocol: HTTPS, " +
		"allowedRoutes: {namespaces: {from: All}}, tls: {certificateRefs: [{name: old}]}}]}"
	route := routeTo("name: web")
	for _, c := range []struct {
		manifest, from, to string
		kept               bool
	}{
		{gateway, "spec: {", "metadata: {annotations: {ecp.internal/access-log: 'true'}}, spec: {", true},
		{gateway, "listeners: [", "listeners: [{name: new}, ", true},
		{gateway, "{name: old}", "{name: old}, {name: new}", true},
		{gateway, "{name: old}", "{name: new}", false},
		{gateway, "name: web", "name: other", false},
		{gateway, "from: All", "from: Same", false},
		{gateway, "spec: {", "spec: {allowedListeners: {namespaces: {from: None}}, ", false},
		{gateway, "spec: {", "spec: {tls: {frontend: {default: {validation: {}}}}, ", false},
		{route, "port: 80", "port: 81", true},
		{route, "name: edge", "name: edge, sectionName: internal", false},
	} {
		f := policyFleet(t, gateway)
		put(t, f.objects, strings.Replace(c.manifest, c.from, c.to, 1))
		if kept := f.edits(f.replan().changes()); (len(kept) == 1) != c.kept {
			t.Errorf("%q keeps %v valid", c.to, kept)
		}
	}
}
