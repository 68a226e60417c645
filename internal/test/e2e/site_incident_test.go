//go:build full

package e2e

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/envoy/bootstrap"
	"github.com/org/envoy-control-plane/internal/launch"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

const incidentListener = `---
"@type": type.googleapis.com/envoy.config.listener.v3.Listener
name: raw
address: {socket_address: {address: 127.0.0.1, port_value: %d}}
filter_chains:
- filters:
  - name: http
    typed_config:
      "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
      stat_prefix: raw
      http_filters: [{name: router, typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}}]
      route_config:
        validate_clusters: false
        virtual_hosts:
        - {name: raw, domains: [raw.test], routes: [{match: {prefix: /}, route: {cluster: raw}}]}
        - {name: deleted, domains: [deleted.test], routes: [{match: {prefix: /}, route: {cluster: deleted}}]}
        - name: mirrored
          domains: [mirrored.test]
          routes: [{match: {prefix: /}, route: {cluster: working, request_mirror_policies: [{cluster: raw}]}}]
`

const incidentCluster = `---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: %[1]s
load_assignment:
  cluster_name: %[1]s
  endpoints: [{lb_endpoints: [{endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: %d}}}}]}]
`

const incidentPolicy = `
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: jwt}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: HTTPRoute, name: jwt.test}]
  jwt: {providers: [{name: accounts, remoteJWKS: {uri: "http://%s/keys"}}]}
`

// listed returns the cause of each problem and note of a site, by "CODE SUBJECT".
func (o outages) listed() map[string]string {
	var status wire.Status
	testkit.Eventually(o.t, "the status", func() error { return get(o.urls[0]+"/api/v1/status", &status) })
	causes := map[string]string{}
	for _, p := range slices.Concat(status.Problems, status.Notes) {
		if strings.HasSuffix(p.Subject, ".test") {
			causes[p.Code+" "+p.Subject] = p.Cause
		}
	}
	return causes
}

// Probes succeed, or are never sent, during these outages. The time limits are tested in package sitelist.
func TestOutagesThatProbesMiss(t *testing.T) {
	t.Parallel()
	ports := freePorts(t, 5)
	o := outages{startCluster(t, 1, ""), ports[0]}
	raw := outages{o.cluster, ports[1]}
	workingPort, mortalPort, keysPort := ports[2], ports[3], ports[4]

	encode := base64.RawURLEncoding.EncodeToString
	key := []byte(strings.Repeat("k", 32))
	token := encode([]byte(`{"alg":"HS256"}`)) + "." + encode([]byte(`{"sub":"ann"}`))
	signature := hmac.New(sha256.New, key)
	signature.Write([]byte(token))
	token += "." + encode(signature.Sum(nil))

	impatient, leave := context.WithCancel(t.Context())
	defer leave()
	var databaseDown atomic.Bool
	application := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/keys":
			_, _ = io.WriteString(w, `{"keys": [{"kty": "oct", "alg": "HS256", "k": "`+encode(key)+`"}]}`)
		case r.Host == "slow.test":
			leave()
			<-r.Context().Done()
		case r.URL.Path == "/crash", r.URL.Path == "/orders" && databaseDown.Load():
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	serve := func(port int) *httptest.Server {
		server := &httptest.Server{Listener: occupy(t, launch.Loopback(port)), Config: &http.Server{Handler: application}}
		server.Start()
		t.Cleanup(server.Close)
		return server
	}
	serve(workingPort)
	mortal := serve(mortalPort)
	for _, name := range []string{"database", "jwt", "scanned", "slow"} {
		o.expose(name, launch.Loopback(workingPort))
	}
	o.expose("split", launch.Loopback(workingPort), "--split", "50%="+launch.Loopback(mortalPort))
	apply := func(text string) { o.ecpctl(0, text, "apply", "-f", "-", "--fleet", "edge") }
	apply(fmt.Sprintf(incidentPolicy, launch.Loopback(keysPort)))
	deleted := fmt.Sprintf(incidentCluster, "deleted", workingPort)
	apply(fmt.Sprintf(incidentListener, raw.port) + deleted +
		fmt.Sprintf(incidentCluster, "raw", mortalPort) + fmt.Sprintf(incidentCluster, "working", workingPort))
	o.startEnvoy(bootstrap.Options{Proxy: "edge-1", Fleet: "edge", MetricsInterval: time.Second})
	o.awaitRow(0, "slow", "^idle")
	testkit.Until(t, "Envoy serves", func() bool { return o.visit("scanned", "/") == http.StatusOK })
	o.proven("edge")

	var rounds atomic.Int32
	var visitors sync.WaitGroup
	t.Cleanup(visitors.Wait)
	visitors.Go(func() {
		for tick := time.Tick(time.Second); t.Context().Err() == nil; <-tick {
			if rounds.Add(1)%11 == 0 {
				o.visit("database", "/")
			} else {
				o.visit("database", "/orders")
			}
			o.visit("jwt", "/?access_token="+token)
			o.visit("split", "/")
			o.visit("scanned", "/")
			o.visit("scanned", "/crash")
			for _, name := range []string{"raw", "deleted", "mirrored"} {
				raw.visit(name, "/")
			}
		}
	})
	req, _ := http.NewRequestWithContext(impatient, http.MethodGet, "http://"+launch.Loopback(o.port), http.NoBody)
	req.Host = "slow.test"
	_, _, _ = do(req)
	testkit.Until(t, "the sites have worked", func() bool { return rounds.Load() > 35 })

	o.ecpctl(0, "", "resources", "delete", "cluster", "deleted", "--fleet", "edge", "--force", "--wait=false", "--strategy", "now")
	databaseDown.Store(true)
	mortal.Close()
	want := map[string]string{
		"SiteFailing database.test":  "used to succeed",
		"SiteFailing jwt.test":       "could not fetch the keys",
		"SiteFailing split.test":     "cannot connect",
		"SiteFailing raw.test":       "cannot connect to raw",
		"SiteFailing deleted.test":   "cluster deleted does not exist",
		"SiteSlow slow.test":         "did not respond in time",
		"TrafficErrors scanned.test": "500",
	}
	began := time.Now()
	seen := map[string]bool{}
	check := func() error {
		listed := o.listed()
		for entry, cause := range want {
			if seen[entry] && listed[entry] == "" {
				t.Fatalf("%s has a gap: %q", entry, listed)
			}
			if !seen[entry] && strings.Contains(listed[entry], cause) {
				seen[entry] = true
				t.Logf("%s after %s: %s", entry, time.Since(began), listed[entry])
			}
		}
		if len(seen) < len(want) || len(listed) > len(want) {
			return fmt.Errorf("the list has %q", listed)
		}
		return nil
	}
	testkit.Eventually(t, "exactly the outages are listed", check)
	last := rounds.Load() + 12
	testkit.Until(t, "they outlast a success", func() bool { return check() == nil && rounds.Load() > last })
	o.awaitRow(0, "raw", "^failing: the proxies cannot connect")

	databaseDown.Store(false)
	serve(mortalPort)
	serve(keysPort)
	apply(deleted)
	o.awaitDown(0)
}
