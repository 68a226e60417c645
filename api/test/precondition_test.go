package api_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api/wire"
)

// forEachConditionalWrite runs a test for each kind of PUT that takes expect_version.
func forEachConditionalWrite(t *testing.T, test func(w conditionalWrite)) {
	for name, w := range map[string]conditionalWrite{
		"endpoints": {
			path: "/api/v1/tenants/default/endpoints/web",
			format: `{"endpoints":[{"lb_endpoints":[{"endpoint":{"address":
				{"socket_address":{"address":"127.0.0.1","port_value":%d}}}}]}]}`,
		},
		"secret":     {path: secretsPath + "/key", format: `{"generic_secret":{"secret":{"inline_string":"%d"}}}`},
		"credential": {path: secretsPath + "/consul", format: `{"for":"https://consul.test","token":"%d"}`},
	} {
		t.Run(name, func(t *testing.T) {
			w.rig = newRig(t, withEnvoy, withSealer)
			test(w)
		})
	}
}

// conditionalWrite is a path, and the format of a body that contains a number.
type conditionalWrite struct {
	rig          *rig
	path, format string
}

func (w conditionalWrite) put(n int, query string, header ...string) *reply {
	return w.rig.put(w.path+query, fmt.Sprintf(w.format, n), header...)
}

// ifCurrent returns a query that expects the current version.
func (w conditionalWrite) ifCurrent() string {
	version := decoded[map[string]json.RawMessage](w.rig.get(w.path), 200)["version"]
	return "?expect_version=" + strings.Trim(string(version), `"`)
}

func TestExpectVersion(t *testing.T) {
	t.Parallel()
	forEachConditionalWrite(t, func(w conditionalWrite) {
		w.put(1, "?expect_version=1-a").refused(wire.CodeRevisionConflict)
		w.put(1, "").is(201)
		ifFirst := w.ifCurrent()
		w.put(2, ifFirst, wire.HeaderIdempotencyKey, "k").is(200)
		ifSecond := w.ifCurrent()
		w.put(3, ifFirst).refused(wire.CodeRevisionConflict)
		w.put(3, ifFirst+"&dry_run=true").refused(wire.CodeRevisionConflict)
		w.put(3, "?expect_version=").refused(wire.CodeInvalidParameter, "query.expect_version")
		w.put(3, "?expect_version="+strings.Repeat("1", 65)).refused(wire.CodeInvalidParameter, "query.expect_version")
		w.put(3, ifSecond).is(200)
		w.put(2, ifFirst, wire.HeaderIdempotencyKey, "k").is(200) // a retry gets its first result
	})
}

func TestExpectVersionNone(t *testing.T) {
	t.Parallel()
	forEachConditionalWrite(t, func(w conditionalWrite) {
		w.put(1, "?expect_version=none").is(201)
		w.put(1, "?expect_version=none").refused(wire.CodeRevisionConflict)
		w.put(2, "?expect_version=none").refused(wire.CodeRevisionConflict)
		w.rig.delete(w.path).is(200)
		w.put(2, "?expect_version=none").is(201)
	})
}

func TestWritesRefuseConditionalHeaders(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	index := r.ledger.state().Index()
	for write, advice := range map[apiRequest]string{
		{http.MethodPatch, exposedPath, plainSite}:                     "query parameter expect_version",
		{http.MethodDelete, exposedPath, ""}:                           "query parameter expect_version",
		{http.MethodPut, siteSetPath, `{"sites":[]}`}:                  "field expect_version",
		{http.MethodPut, secretsPath + "/key", password}:               "query parameter expect_version",
		{http.MethodPost, secretsPath + "/key/rollback", `{}`}:         "field expect_version",
		{http.MethodPost, changePath, `{}`}:                            "field expect_revision",
		{http.MethodPost, fleetPath + "/rollout/abort", ""}:            "query parameter expect_revision",
		{http.MethodDelete, "/api/v1/tenants/default/fleets/edge", ""}: "has no precondition",
	} {
		for _, header := range []string{"If-Match", "If-None-Match", "If-Unmodified-Since", "If-Modified-Since", "If-Range"} {
			p := r.send(write.method, write.path, write.body, header, "*").refused(wire.CodeInvalidParameter, "header."+header)
			contains(t, p.Errors[0].Detail, advice)
		}
	}
	if r.ledger.state().Index() != index {
		t.Error("a refused request has written something")
	}
	r.get(fleetPath, "If-None-Match", `"1"`).is(200)
	r.post(siteSetPath+"-diff", `{"sites":[]}`, "If-None-Match", `"1"`).is(200)
}
