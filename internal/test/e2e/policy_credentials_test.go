//go:build full

package e2e

import (
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	corev3 "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	statusv3 "github.com/envoyproxy/go-control-plane/envoy/service/status/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/envoy/credentials"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// protectedSites returns documents for the hosts wiki.test, api.test and sso.test on a port.
func protectedSites(port int) string {
	text := fmt.Sprintf(`apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: edge, annotations: {ecp.internal/bind: 127.0.0.1}}
spec: {gatewayClassName: any, listeners: [{name: http, protocol: HTTP, port: %d}]}
`, port)
	for _, site := range [][2]string{
		{"wiki", "basicAuth: {users: {name: users}}"},
		{"api", "apiKeyAuth: {credentialRefs: [{name: keys}], extractFrom: [{headers: [X-Key]}]}"},
		{"sso", `oidc: {clientID: id, clientSecret: {name: sso}, provider: {issuer: "https://127.0.0.1:1", authorizationEndpoint: "https://127.0.0.1:1/a", tokenEndpoint: "https://127.0.0.1:1/t"}}`},
	} {
		text += fmt.Sprintf(`---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: %[1]s}
spec: {parentRefs: [{name: edge}], hostnames: [%[1]s.test], rules: [{backendRefs: [{name: web, port: 80}]}]}
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: %[1]s}
spec: {targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: %[1]s}], %[2]s}
`, site[0], site[1])
	}
	return text
}

// TestCredentialsStaySecret uses passwords, API keys and a client secret, and then searches for them.
func TestCredentialsStaySecret(t *testing.T) {
	t.Parallel()
	k := &canary{t: t, secrets: map[string][][]byte{}, seen: map[string]bool{}}
	c, ports := startCluster(t, 1, local.TestDatabase(t), "--log-level", "debug", "--secrets-key-file", secretsKey(t)), freePorts(t, 2)
	run := func(code int, stdin string, args ...string) string {
		t.Helper()
		out := c.ecpctl(code, stdin, args...)
		k.search("an answer", strings.Join(args, " "), []byte(out))
		return out
	}
	store := func(name, key, value, fleets string) {
		t.Helper()
		path := filepath.Join(t.TempDir(), "value")
		if err := os.WriteFile(path, []byte(value+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		run(0, "", "secrets", "put", name, "--from-file", key+"="+path, "--fleets", fleets)
	}
	newPassword := func(fleets string) string {
		password := rand.Text()
		user, _ := credentials.NewUser("ann", password)
		store("users", ".htpasswd", "ann:{SHA}"+k.hide("the hash of "+password, strings.TrimPrefix(user.Hash, "{SHA}")), fleets)
		return password
	}
	apiKey := k.hide("the API key", rand.Text())
	await := func(port int, host, password string, want int) {
		t.Helper()
		testkit.Eventually(t, fmt.Sprint(host, " answers ", want), func() error {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, fmt.Sprintf("http://127.0.0.1:%d/", port), http.NoBody)
			req.Host = host
			req.SetBasicAuth("ann", password)
			req.Header.Set("X-Key", apiKey)
			if status, _, err := do(req); status != want {
				return fmt.Errorf("status %d: %w", status, err)
			}
			return nil
		})
	}
	both := public + ",other"
	password := newPassword(both)
	store("keys", "app", apiKey, both)
	store("sso", "client-secret", k.hide("the client secret", rand.Text()), both)
	run(0, "", "endpoints", "put", "web", fmt.Sprintf("127.0.0.1:%d", startUpstream(t, "web")))
	for i, fleet := range []string{public, "other"} {
		run(0, protectedSites(ports[i]), "apply", "-f", "-", "--fleet", fleet)
	}
	c.startEnvoy(bootstrap.Options{Proxy: "proxy", Fleet: public})
	c.startEnvoy(bootstrap.Options{Proxy: "other", Fleet: "other", SotW: true})
	for _, port := range ports {
		await(port, "wiki.test", password, http.StatusOK)
		await(port, "api.test", "", http.StatusOK)
	}

	// A new password needs no revision, and the fleet that has lost the secret admits nobody.
	next := newPassword(public)
	await(ports[0], "wiki.test", next, http.StatusOK)
	await(ports[0], "wiki.test", password, http.StatusUnauthorized)
	await(ports[1], "wiki.test", password, http.StatusUnauthorized)
	await(ports[1], "wiki.test", next, http.StatusUnauthorized)
	testkit.Eventually(t, "the fleet is in sync at its first revision", func() error {
		var status wire.FleetStatus
		err := get(c.urls[0]+"/api/v1/tenants/default/fleets/"+public+"/status", &status)
		if !status.Converged || status.Revision != 1 || status.Proxies.Synced != 1 {
			return fmt.Errorf("%+v: %w", status, err)
		}
		return nil
	})
	if out := run(1, "", "secrets", "delete", "users"); !strings.Contains(out, "/credentials") {
		t.Errorf("deleting a secret that is in use: %s", out)
	}

	exported, err := exec.CommandContext(t.Context(), filepath.Join(bin, "ecpctl"),
		"--server", c.servers(), "get", "resources", "--fleet", public, "-o", "yaml").Output()
	if err != nil {
		t.Fatal(err)
	}
	k.search("an answer", "the exported resources", exported)
	run(0, string(exported), "apply", "-f", "-", "--fleet", public)
	run(0, string(exported), "apply", "-f", "-", "--fleet", "copy")
	run(0, protectedSites(ports[1]), "diff", "-f", "-", "--fleet", public)
	if out := run(0, "", "proxies", "config", "proxy", "-o", "json"); !strings.Contains(out, credentials.FilterName("users")) {
		t.Errorf("the proxy's configuration lacks the stored filter:\n%s", out)
	}
	searchClientStatus(k, c)
	k.listen(c, "")
	k.readAll(c)
	c.archivedOnce()
	backup := filepath.Join(t.TempDir(), "backup")
	run(0, "", "backup", backup)
	k.searchAll(c, backup)
}

func searchClientStatus(k *canary, c *cluster) {
	conn, err := grpc.NewClient(fmt.Sprintf("127.0.0.1:%d", c.nodes[0].Ports.XDS), grpc.WithNoProxy(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		k.t.Fatal(err)
	}
	defer conn.Close()
	status, err := statusv3.NewClientStatusDiscoveryServiceClient(conn).FetchClientStatus(k.t.Context(), &statusv3.ClientStatusRequest{Node: &corev3.Node{}})
	content, _ := proto.Marshal(status)
	if !strings.Contains(string(content), credentials.FilterName("keys")) {
		k.t.Errorf("CSDS lacks the stored filter: %v", err)
	}
	k.search("CSDS", "the response", content)
}
