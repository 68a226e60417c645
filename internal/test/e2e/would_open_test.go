//go:build full

package e2e

import (
	"net/http"
	"strconv"
	"testing"

	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// TestNoWriteOpensASite also shows that the refused writes are harmful: with --force, Envoy admits everybody.
func TestNoWriteOpensASite(t *testing.T) {
	t.Parallel()
	const cors = `
{apiVersion: gateway.envoyproxy.io/v1alpha1, kind: SecurityPolicy, metadata: {name: cors}, spec: {
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: ` + sharedSite + `}],
  cors: {allowOrigins: ['https://other.test']}}}`
	f := startSharedFleet(t, 1, "")
	await := func(status int) {
		t.Helper()
		testkit.Until(t, "the site responds with "+strconv.Itoa(status), func() bool { return f.visit() == status })
	}
	open := f.deliver("expose", "other.localhost", f.backend, "--no-tls")
	f.deliver("expose", "other.localhost", "--compress")
	f.deliver("expose", sharedSite, "--basic-auth-user", "ann")
	await(http.StatusUnauthorized)

	stopVisiting := f.wantClosed()
	to := strconv.FormatUint(open, 10)
	outputHas(t, f.ecpctl(1, cors, "apply", "-f", "-", "--fleet", "edge"), "would_open", "mergeType")
	outputHas(t, f.ecpctl(1, "", "rollback", "--to", to, "--fleet", "edge"), "would_open")
	outputHas(t, f.ecpctl(1, "", "rollout", "undo", "--to", to, "--fleet", "edge"), "would_open")
	f.deliver("expose", "other.localhost", "--without", "compress")
	stopVisiting()

	f.ecpctl(0, cors, "apply", "-f", "-", "--fleet", "edge", "--force")
	await(http.StatusOK)
	f.ecpctl(0, "", "delete", "document", "SecurityPolicy/default/cors", "--fleet", "edge")
	await(http.StatusUnauthorized)
	f.ecpctl(0, "", "rollout", "undo", "--to", to, "--fleet", "edge", "--force")
	await(http.StatusOK)
}
