//go:build full

package e2e

import (
	"strings"
	"testing"
)

// TestPruningPolicies checks that --prune removes a policy only if its kind is not skipped.
func TestPruningPolicies(t *testing.T) {
	t.Parallel()
	const routes = `
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: edge},
  spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: 8080}]}}
---
{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {name: app}, spec: {parentRefs: [{name: edge}]}}
`
	const policy = `---
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: app},
  spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: app}], authorization: {}}}
`
	c := startCluster(t, 1, "")
	apply := strings.Fields("apply -f - --fleet edge --prune --skip-kind SecurityPolicy")
	c.ecpctl(0, routes+policy, apply[:6]...)
	outputHas(t, c.ecpctl(0, routes+policy, apply...), "no difference")
	outputHas(t, c.ecpctl(0, routes, apply...), "no difference")
	outputHas(t, c.ecpctl(0, routes, apply[:6]...), "removed", "SecurityPolicy/default/app")
}
