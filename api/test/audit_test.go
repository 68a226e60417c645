package api_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
)

// auditLog is an archive that keeps the entries that it gets outside the Raft log.
type auditLog struct {
	reports
	mu      sync.Mutex
	entries []wire.AuditEntry
	query   wire.AuditQuery
}

func (a *auditLog) attach(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = a }

func (a *auditLog) Refused(e wire.AuditEntry) { a.add(e, wire.OutcomeRefused) }

func (a *auditLog) RecordAction(e wire.AuditEntry) { a.add(e, wire.OutcomeApplied) }

func (a *auditLog) add(e wire.AuditEntry, outcome string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	e.Outcome = outcome
	a.entries = append(a.entries, e)
}

func (a *auditLog) Audit(_ context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.query = q
	return &wire.Audit{Items: []wire.AuditEntry{}}, nil
}

// take returns the entries since its last call.
func (a *auditLog) take() []wire.AuditEntry {
	a.mu.Lock()
	defer a.mu.Unlock()
	entries := a.entries
	a.entries = nil
	return entries
}

// takeOne is like take, and requires exactly one entry.
func (a *auditLog) takeOne(t *testing.T, what string) wire.AuditEntry {
	t.Helper()
	entries := a.take()
	if len(entries) != 1 {
		t.Errorf("%s has the entries %+v, want one", what, entries)
		return wire.AuditEntry{}
	}
	return entries[0]
}

// recordedByEvents has the operations that propose a command. Its events have the caller. Every
// rig of this package checks that no request changes the state without an event.
const recordedByEvents = `
	putBinding deleteBinding putToken revokeToken revokeSignedToken revokeCertificate
	putSnapshot putReadOnly rewindTime putTenant patchTenant deleteTenant putFleet patchFleet deleteFleet
	putJoinToken revokeJoinToken removeAgent drainAgent undrainAgent startUpgrade cancelUpgrade revertUpgrade deleteProxy
	putIssuer deleteIssuer rotateIssuers putCertificate deleteCertificate renewCertificate
	changeFleet applyResources rollbackFleet revertRevision patchSite deleteSite putSites
	pauseRollout resumeRollout promoteRollout abortRollout retryRollout
	putEndpoints deleteEndpoints rollbackEndpoints putSource deleteSource releaseSource
	putSecret deleteSecret rollbackSecret`

// recordedAsActions has the operations without such an event, each with a part of its entry's detail.
var recordedAsActions = map[string]string{
	"getSnapshot": "index", "getProfile": "goroutine", "finalizeCluster": "feature level", "transferLeader": "node",
	"removeNode": "n2", "drainNode": "n2", "undrainNode": "n2", "demoteNode": "n2", "undemoteNode": "n2",
}

// unaudited has the operations that the audit log omits, by reason.
var unaudited = map[string]string{
	"it only computes a response":              "diffResources diffSites explainRequest",
	"it only sends requests to backends":       "probeSite probeStatus",
	"it only resends what a proxy should have": "retryProxy",
	"the identity provider keeps the session":  "startLogin redeemLogin logout",
	"it returns only the IDs of keys":          "getClusterKeys",
	"it returns history, not the state":        "streamClusterEvents auditCluster",
	"it returns only the IDs of credentials":   "listRevokedTokens listRevocations",
}

// Whatever changes the cluster, or hands out its whole state, is recorded with its caller.
func TestEveryWriteAndDownloadIsAuditedOrExempt(t *testing.T) {
	t.Parallel()
	listed := strings.Fields(recordedByEvents)
	for _, operations := range unaudited {
		listed = append(listed, strings.Fields(operations)...)
	}
	for _, route := range routeTable() {
		mayDownload := route.Kind == rest.KindLong || route.Scope == rest.ScopeCluster
		if route.Method == http.MethodGet && !mayDownload {
			continue
		}
		if i := slices.Index(listed, route.Operation); i >= 0 {
			listed = slices.Delete(listed, i, i+1)
			continue
		}
		detail, isAction := recordedAsActions[route.Operation]
		if !isAction {
			t.Errorf("%s is neither recorded in the audit log nor exempt", route.Operation)
			continue
		}
		audit := &auditLog{}
		r := newRig(t, withSecret, audit.attach)
		path := strings.NewReplacer("{node}", "n2", "{profile}", "goroutine").Replace(route.Pattern)
		root := mint(t, "root", "", "admin", func(c *api.Claims) { c.ID = "card 7" })
		r.send(route.Method, path, "", "Authorization", root, "X-Request-Id", "r1").is(200)
		got := audit.takeOne(t, route.Operation)
		want := wire.AuditEntry{
			At: got.At, Outcome: wire.OutcomeApplied, What: route.Operation, By: "root", Address: "127.0.0.1",
			RequestID: "r1", Credential: "card 7", Detail: got.Detail,
		}
		if got != want || got.At.IsZero() || !strings.Contains(got.Detail, detail) {
			t.Errorf("%s is recorded as %+v", route.Operation, got)
		}
	}
	if len(listed) > 0 {
		t.Errorf("%v are listed twice, or are no writes or downloads", listed)
	}
}

func TestOnlyActionsThatMayHaveHappenedAreRecorded(t *testing.T) {
	t.Parallel()
	audit := &auditLog{}
	r := newRig(t, audit.attach)
	r.delete("/api/v1/cluster/nodes/n2?dry_run=true").is(200)
	r.delete("/api/v1/cluster/nodes/n9").refused(wire.CodeNodeNotFound)
	r.send(http.MethodHead, "/api/v1/cluster/snapshot", "").is(200)
	r.send(http.MethodHead, "/api/v1/cluster/profiles/heap", "").is(200)
	r.node.set(func(n *node) { n.clusterErr = fsm.Refusal(fsm.CodeNoLeader, "there is no leader") })
	r.post("/api/v1/cluster/leader", "").refused(wire.CodeNoLeader)
	if entries := audit.take(); len(entries) > 0 {
		t.Errorf("nothing has happened, but the entries are %+v", entries)
	}
	r.node.set(func(n *node) { n.clusterErr = errors.New("connection reset") })
	r.post("/api/v1/cluster/leader", "").refused(wire.CodeOutcomeUnknown)
	if got := audit.takeOne(t, "a lost response"); !strings.Contains(got.Detail, "outcome unknown") {
		t.Errorf("a lost response is recorded as %+v", got)
	}
}

func TestActionsAreLoggedWithoutQuorumOrArchive(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer // without the network, only this goroutine writes to it
	r := newRig(t, withSecret, withoutNetwork, func(_ *rig, _ *api.Config, d *api.Deps) {
		d.Log = slog.New(slog.NewTextHandler(&log, nil))
	})
	noLeader := fsm.Refusal(fsm.CodeNoLeader, "there is no leader")
	r.node.set(func(n *node) { n.proposeErr, n.readErr = noLeader, noLeader })
	root := mint(t, "root", "", "admin")
	r.get("/api/v1/cluster/snapshot", "Authorization", root).is(200)
	r.post("/api/v1/cluster/nodes/n1/drain", "", "Authorization", root).is(200)
	for _, want := range []string{"operation=getSnapshot by=root", "operation=drainNode by=root"} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %q:\n%s", want, &log)
		}
	}
}

func TestDenialsAreRecordedWhateverTheStatus(t *testing.T) {
	t.Parallel()
	audit := &auditLog{}
	r := newRig(t, withSecret, withSealer, audit.attach)
	r.header.Set("Authorization", mint(t, "root", "", "admin"))
	r.withFleet()
	r.put("/api/v1/tenants/default/fleets/own", "").is(201)
	r.put(secretsPath+"/key?fleets=edge", `{}`).is(201)
	r.put("/api/v1/bindings/b", `{"subject":"bob","role":"viewer"}`).is(201)
	r.put("/api/v1/tokens/ci", `{"role":"viewer"}`).is(201)
	connect(t, r.ledger, "default", "edge", "p1", "10.0.0.1:1", 1)
	stranger := mint(t, "eve", "other", "admin")
	neighbour := mint(t, "eve", "default", "admin", func(c *api.Claims) { c.Fleet = "own" })

	for _, c := range []struct {
		token, request string
		code           wire.Code
		tenant         string
	}{
		{stranger, "PUT /tenants/default/fleets/edge", wire.CodeTenantNotFound, "default"},
		{stranger, "GET /tenants/default/fleets/edge", wire.CodeTenantNotFound, "default"},
		{stranger, "PUT /tenants/absent/fleets/edge", wire.CodeTenantNotFound, "absent"},
		{stranger, "DELETE /tenants/default", wire.CodeForbidden, "default"},
		{stranger, "GET /status?tenant=default", wire.CodeTenantNotFound, ""},
		{stranger, "DELETE /bindings/b", wire.CodeBindingNotFound, ""},
		{stranger, "DELETE /tokens/ci", wire.CodeTokenNotFound, ""},
		{neighbour, "DELETE /tenants/default/fleets/edge", wire.CodeFleetNotFound, "default"},
		{neighbour, "DELETE /tenants/default/proxies/p1", wire.CodeProxyNotFound, "default"},
		{neighbour, "GET /tenants/default/secrets/key", wire.CodeSecretNotFound, "default"},
		{neighbour, "DELETE /tenants/default/secrets/key", wire.CodeSecretNotFound, "default"},
		{neighbour, `PUT /tenants/default/secrets/key {"a":1}`, wire.CodeSecretTaken, "default"},
		{neighbour, "PUT /tenants/default/secrets/new?fleets=edge {}", wire.CodeFleetNotFound, "default"},
	} {
		parts := append(strings.Fields(c.request), "")
		r.send(parts[0], wire.Prefix+parts[1], parts[2], "Authorization", c.token).refused(c.code)
		got := audit.takeOne(t, c.request)
		isOutsider := c.token == stranger && c.tenant != ""
		if got.By != "eve" || got.Tenant != c.tenant || got.Outsider != isOutsider {
			t.Errorf("%s is recorded as %+v", c.request, got)
		}
	}

	for _, path := range []string{"/bindings/absent", "/tokens/absent", "/tenants/default/proxies/absent", "/tenants/default/secrets/absent"} {
		r.delete(wire.Prefix+path, "Authorization", neighbour).is(404)
	}
	r.get("/api/v1/tenants/absent/fleets").is(404)
	r.get("/api/v1/status?tenant=absent").is(404)
	if entries := audit.take(); len(entries) > 0 {
		t.Errorf("missing objects are recorded as denials: %+v", entries)
	}
}

func TestOnlyClusterAdminsSeeOutsiders(t *testing.T) {
	t.Parallel()
	audit := &auditLog{}
	r := newRig(t, withSecret, withoutNetwork, audit.attach)
	for tenant, want := range map[string]bool{"": true, "default": false} {
		r.get("/api/v1/tenants/default/audit", "Authorization", mint(t, "ann", tenant, "admin")).is(200)
		if audit.query.ShowOutsiders != want {
			t.Errorf("the query of an admin of %q is %+v", tenant, audit.query)
		}
	}
}

func TestRejectedTokensAreRecordedWithTheirClaimedName(t *testing.T) {
	t.Parallel()
	audit := &auditLog{}
	r := newRig(t, withSecret, audit.attach)
	r.header.Set("Authorization", mint(t, "root", "", "admin"))
	issued := decoded[wire.TokenMade](r.put("/api/v1/tokens/ci_eu", `{"role":"viewer"}`), 201).Token
	r.delete("/api/v1/tokens/ci_eu").is(200)
	signed := mint(t, "ann", "", "admin", func(c *api.Claims) { c.ID = "card7" })
	r.put("/api/v1/revoked-tokens/card7", "").is(201)

	for header, want := range map[string]string{
		"Bearer " + issued:          "token:ci_eu (unverified)",
		signed:                      "ann (unverified)",
		"Bearer " + issued + issued: "", // the name would include the secret
		"Bearer a password":         "",
		"":                          "",
	} {
		r.get(fleetPath, "Authorization", header).refused(wire.CodeUnauthenticated)
		if got := audit.takeOne(t, want); got.By != want || got.Credential != "" || got.Outsider {
			t.Errorf("the entry is %+v, want it by %q", got, want)
		}
	}
}
