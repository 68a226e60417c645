//go:build full

package controller

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/internal/test/local"
	"github.com/org/envoy-control-plane/internal/test/testkit"
)

// testUpgradeFromRelease follows the documented order under requests: nodes, finalize, controller.
func testUpgradeFromRelease(t *testing.T) {
	options := nodeOptions(t.TempDir())
	options.Nodes, options.Bin = 1, paths.ReleasedBinary
	s := newScenario(t, local.TestCluster(t, options))
	s.define("SecurityPolicy", "securitypolicies")
	s.policy("steady", "authorization: {defaultAction: Deny, rules: [{action: Allow, principal: {clientCIDRs: [127.0.0.0/8]}}]}")
	s.route("open", to("a"))
	s.route("private", to("b"))
	s.policy("private", "authorization: {defaultAction: Deny}")
	s.startBinary(options.Bin)
	s.startProxy("proxy")
	s.wantResponse("steady", "a")
	s.wantStatus("private", "", "403")
	s.wantResponse("open", "a")
	defer s.traffic("open", "a")()
	defer s.traffic("steady", "a")()

	s.nodes.Nodes[0].Kill()
	s.nodes.Options[0].Bin = paths.Binary
	s.ok(nil, s.nodes.Start(t.Context()))
	testkit.Eventually(t, "the upgrade is finalized", func() error {
		_, err := s.api.Finalize(t.Context())
		return err
	})
	s.restart()
	s.addRoute("upgraded")
	s.wantStatus("private", "", "403")
	s.wantCondition("SecurityPolicy/steady", "Accepted=True")
}

// testOldFleetGetsPolicies checks that a route that was stored without its policy becomes protected.
func testOldFleetGetsPolicies(t *testing.T) {
	s := newScenario(t, sharedNodes)
	s.bootstrap = nil // protected rules have longer regular expressions than smallRegexes allows
	s.policy("steady", "authorization: {defaultAction: Deny}")
	s.storeFleetBeforePolicies()
	s.startProxy("proxy")
	s.wantResponse("steady", "a")
	s.start()
	s.wantStatus("steady", "", "403")
	s.wantCondition("SecurityPolicy/steady", "Accepted=True")
}

// A reverse proxy reports the upgrade.
func TestRetranslationIsSeparateChange(t *testing.T) {
	s := running(t)
	s.stop()
	s.route("after-upgrade", to("a"))

	var mu sync.Mutex
	var changes []wire.ChangeSet
	node := httputil.NewSingleHostReverseProxy(must(url.Parse(s.nodes.URLs()[0])))
	node.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method != http.MethodGet || !strings.HasSuffix(r.Request.URL.Path, "/fleets/"+s.fleet) || r.StatusCode != http.StatusOK {
			return nil
		}
		defer r.Body.Close()
		var fleet wire.Fleet
		err := json.NewDecoder(r.Body).Decode(&fleet)
		fleet.NeedsRetranslation = true // even afterwards, as if its rollout had been rolled back
		r.Body = io.NopCloser(bytes.NewReader(must(json.Marshal(fleet))))
		r.Header.Del("Content-Length")
		return err
	}
	upgraded := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Header.Del("Accept-Encoding")
		if strings.HasSuffix(r.URL.Path, "/changes") {
			body, _ := io.ReadAll(r.Body) // the node refuses an incomplete one
			r.Body = io.NopCloser(bytes.NewReader(body))
			var set wire.ChangeSet
			if json.Unmarshal(body, &set) == nil {
				mu.Lock()
				changes = append(changes, set)
				mu.Unlock()
			}
		}
		node.ServeHTTP(w, r)
	}))
	t.Cleanup(upgraded.Close)

	s.start("--server", upgraded.URL)
	s.wantResponse("after-upgrade", "a")
	s.wantEvent("edge", "Retranslated")
	mu.Lock()
	defer mu.Unlock()
	if first, last := changes[0], changes[len(changes)-1]; !first.Retranslate || first.Documents != nil || last.Retranslate {
		t.Errorf("the first change is %+v, and the last one %+v", first, last)
	}
}
