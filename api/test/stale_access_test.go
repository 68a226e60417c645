package api_test

import (
	"context"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/internal/rest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/recheck"
)

// follower is a node that treats credentials as a real one does, and records its side effects.
type follower struct {
	*node

	isStarting, isStale atomic.Bool
	confirmations       atomic.Int32
	// reads counts the reads of the state. The lag ends after the read with the number catchesUpAt.
	reads, catchesUpAt atomic.Int32
	effectsMu          sync.Mutex
	effects            []string
}

func (f *follower) noteEffect(name string) {
	f.effectsMu.Lock()
	defer f.effectsMu.Unlock()
	f.effects = append(f.effects, name)
}

// sideEffects describes what the node has done, other than reading its own state.
func (f *follower) sideEffects() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.effectsMu.Lock()
	defer f.effectsMu.Unlock()
	return slices.Concat(f.effects, f.moved, f.removed, f.drained, f.voting)
}

func (f *follower) Starting() (time.Duration, bool) { return 23 * time.Second, f.isStarting.Load() }

func (f *follower) State() *fsm.State {
	st := f.node.State()
	if f.reads.Add(1) == f.catchesUpAt.Load() {
		f.set(func(n *node) { n.frozen = nil })
	}
	return st
}

func (f *follower) ReadIndex(ctx context.Context) (uint64, error) {
	f.confirmations.Add(1)
	return f.node.ReadIndex(ctx)
}

func (f *follower) AccessIndex(ctx context.Context) (uint64, error) { return f.ReadIndex(ctx) }

// Propose catches up first, as after the leader has turned the command back.
func (f *follower) Propose(ctx context.Context, c *fsmpb.Command) (*fsmpb.Result, error) {
	if _, err := f.WaitApplied(ctx, f.ledger.state().Index()); err != nil {
		return nil, err
	}
	if _, err := recheck.Run(ctx); err != nil {
		return nil, err
	}
	f.noteEffect("command")
	return f.node.Propose(ctx, c)
}

func (f *follower) Finalize(ctx context.Context, by string) (*fsmpb.Result, error) {
	f.noteEffect("finalize")
	return f.node.Finalize(ctx, by)
}

func (f *follower) StageBackup(r io.Reader) (*fsm.Backup, error) {
	f.noteEffect("upload")
	return f.node.StageBackup(r)
}

func (f *follower) Gather(ctx context.Context, q *fsmpb.Query) ([]*fsmpb.Answer, map[string]error) {
	if q.GetProbe() != nil || q.GetSource().GetAsk() != nil {
		f.noteEffect("request to a backend or registry")
	}
	return f.node.Gather(ctx, q)
}

// accessRig has a fleet, and sends its requests with the administrator's token "ci".
type accessRig struct {
	*rig

	follower *follower
	// admin is the Authorization header of another administrator.
	admin string
}

func newAccessRig(t *testing.T, options ...option) accessRig {
	t.Helper()
	f := &follower{}
	withFollower := func(r *rig, _ *api.Config, d *api.Deps) {
		f.node = r.node
		d.Cluster, d.Stale = f, f.isStale.Load
	}
	options = append(options, withoutNetwork, withSecret, withSealer, withEnrolment, withFollower)
	r := accessRig{rig: newRig(t, options...), follower: f, admin: mint(t, "ann", "*", "admin")}
	r.header.Set("Authorization", r.admin)
	r.withFleet()
	r.header.Set("Authorization", r.issue("ci"))
	f.effects = nil
	return r
}

// issue returns the Authorization header for a new administrator's token.
func (r accessRig) issue(name string) string {
	r.t.Helper()
	var made wire.TokenMade
	r.put("/api/v1/tokens/"+name, `{"role":"admin"}`, "Authorization", r.admin).into(&made)
	return "Bearer " + made.Token
}

// revokeElsewhere revokes the rig's token through another node, while this one lags.
func (r accessRig) revokeElsewhere() {
	r.node.lag()
	r.ledger.apply(&fsmpb.Command{By: "ann", Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "ci"}}})
}

// sendSample sends a request that the route's handler does not reject for its form.
func (r accessRig) sendSample(route rest.Route) *reply {
	r.t.Helper()
	parameters := strings.NewReplacer("{tenant}", "default", "{fleet}", "edge", "{revision}", "1", "{type}", "cluster",
		"{node}", "n2", "{fingerprint}", strings.Repeat("a", 64), "{host}", "shop.example.com", "{profile}", "heap",
		"{id}", "HTTPRoute%2Fdefault%2Fshop", "{", "", "}", "")
	path := parameters.Replace(route.Pattern)
	switch {
	case route.Kind == rest.KindStream:
		return r.get(path + "?follow=false")
	case route.Operation == "putSource": // only a dry run contacts the registry
		path += "?dry_run=true"
	case route.Operation == "putSnapshot":
		return r.put(path, "backup", "Content-Type", wire.MediaSnapshot)
	}
	return r.send(route.Method, path, sampleBodies[route.Operation])
}

// sampleBodies has the bodies that routes require, by operation.
var sampleBodies = map[string]string{
	"putBinding":     `{"subject":"eve","role":"admin"}`,
	"startUpgrade":   `{"to":"1.40.2"}`,
	"putSecret":      password,
	"putIssuer":      `{"accept_terms":true}`,
	"putCertificate": `{"names":["shop.example.com"]}`,
	"putEndpoints":   hosts(1),
	"putSource":      `{"dns":{},"services":{"web":{"srv":"_http._tcp.web"}}}`,
	"changeFleet":    upserts(cluster("web", "")),
	"applyResources": `{"secrets":[{"name":"x","generic_secret":{}}]}`,
	"rollbackFleet":  `{"to":1}`,
	"revertRevision": `{"revision":1}`,
	"putSites":       `{"sites":[]}`,
	"diffSites":      `{"sites":[]}`,
	"putReadOnly":    `{"read_only":true}`,
}

// forEachGuardedRoute runs a test for each route that requires a token.
func forEachGuardedRoute(t *testing.T, test func(t *testing.T, r accessRig, route rest.Route)) {
	t.Helper()
	for _, route := range routeTable() {
		if route.Scope == rest.ScopeOpen {
			continue
		}
		t.Run(route.Operation, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, newAccessRig(t), route) })
		})
	}
}

// A new route that fails here needs a sample body, or must call rest.Node.ConfirmCaller.
func TestNoRouteActsForARevokedToken(t *testing.T) {
	t.Parallel()
	forEachGuardedRoute(t, func(t *testing.T, r accessRig, route rest.Route) {
		r.revokeElsewhere()
		got := r.sendSample(route)
		isRead := route.Method == http.MethodGet || route.Operation == "explainRequest"
		if !isRead || route.Operation == "getSnapshot" || route.Operation == "listRequests" {
			got.refused(wire.CodeUnauthenticated)
		}
		if effects := r.follower.sideEffects(); len(effects) > 0 {
			t.Errorf("the revoked token caused %q", effects)
		}
	})
}

func TestNoRouteRespondsFromAStateWithTheRevocation(t *testing.T) {
	t.Parallel()
	forEachGuardedRoute(t, func(_ *testing.T, r accessRig, route rest.Route) {
		reads := r.readsToAuthenticate()
		r.revokeElsewhere()
		r.follower.catchesUpAt.Store(r.follower.reads.Load() + reads)
		got := r.sendSample(route)
		if route.Kind == rest.KindStream && strings.Contains(string(got.raw), string(wire.CodeUnauthenticated)) {
			return // it ends before its first event
		}
		got.refused(wire.CodeUnauthenticated)
	})
}

// readsToAuthenticate returns how often the server reads the state until it has accepted a token.
func (r accessRig) readsToAuthenticate() int32 {
	before := r.follower.reads.Load()
	r.get("/api/v1/tenants?unknown=1").is(400)
	return r.follower.reads.Load() - before - 1 // the last read is for the response's headers
}

func TestStartingNodeChecksNoToken(t *testing.T) {
	t.Parallel()
	forEachGuardedRoute(t, func(t *testing.T, r accessRig, route rest.Route) {
		r.follower.isStarting.Store(true)
		got := r.sendSample(route)
		detail := got.refused(wire.CodeUnavailable).Detail
		if !strings.Contains(detail, "in about 23s") || got.header.Get("Retry-After") != "1" {
			t.Errorf("Retry-After is %q, and the message %q", got.header.Get("Retry-After"), detail)
		}
	})
}

func TestRequestWaitsForAQuickStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newAccessRig(t)
		r.follower.isStarting.Store(true)
		began := time.Now()
		r.get("/health").is(200)
		r.get("/ready").is(200)
		if time.Since(began) > 0 {
			t.Error("a health check has waited")
		}
		time.AfterFunc(time.Second, func() { r.follower.isStarting.Store(false) })
		r.get("/api/v1/tenants").is(200)
	})
}

func TestOrdinaryRequestsDoNotAskTheLeader(t *testing.T) {
	t.Parallel()
	r := newAccessRig(t)
	before := r.follower.confirmations.Load()
	r.get("/api/v1/tenants").is(200)
	r.put("/api/v1/cluster/read-only", `{"read_only":true}`).is(200)
	if n := r.follower.confirmations.Load() - before; n > 0 {
		t.Errorf("the node has asked the leader %d times", n)
	}
}

func TestNewTokenWorksOnALaggingNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newAccessRig(t)
		old := r.node.State()
		token := r.issue("new")

		r.node.set(func(n *node) { n.frozen, n.stuck = old, true })
		r.get("/api/v1/tenants", "Authorization", token).refused(wire.CodeUnavailable)
		r.node.set(func(n *node) { n.stuck = false })
		r.get("/api/v1/tenants", "Authorization", token).is(200)
	})
}

func TestUnknownTokensShareAConfirmation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newAccessRig(t)
		unknown := "Bearer ecp_guess_" + strings.Repeat("A", 43)
		before := r.follower.confirmations.Load()
		var requests sync.WaitGroup
		for range 50 {
			requests.Go(func() { r.get("/api/v1/tenants", "Authorization", unknown).refused(wire.CodeUnauthenticated) })
		}
		requests.Wait()
		if n := r.follower.confirmations.Load() - before; n > 2 {
			t.Errorf("50 requests caused %d queries to the leader", n)
		}

		r.follower.isStale.Store(true)
		r.get("/api/v1/tenants", "Authorization", unknown).refused(wire.CodeUnavailable)
	})
}

func TestOperatorsWorkWithoutAQuorum(t *testing.T) {
	t.Parallel()
	r := newAccessRig(t)
	r.node.set(func(n *node) { n.readErr = fsm.Refusal(fsm.CodeNoLeader, "there is no leader") })
	r.get("/api/v1/tenants").is(200)
	r.get("/api/v1/cluster").is(200)
	r.get("/api/v1/cluster/snapshot").is(200)
	r.post("/api/v1/status", "").is(200)
	r.post("/api/v1/cluster/nodes/n1/drain", "").is(200)
	r.post("/api/v1/cluster/nodes/n1/demote", "").is(200)
	r.delete("/api/v1/cluster/nodes/n2?dry_run=true").is(200)
	r.delete("/api/v1/cluster/nodes/n2").refused(wire.CodeNoLeader)
}

func TestRequestMayEndItsOwnCredential(t *testing.T) {
	t.Parallel()
	for name, send := range map[string]func(accessRig) *reply{
		"revoke":  func(r accessRig) *reply { return r.delete("/api/v1/tokens/ci") },
		"replace": func(r accessRig) *reply { return r.put("/api/v1/tokens/ci", `{"role":"viewer"}`) },
		// This has two commands: the name may also be the ID of a signed token.
		"revoke as any kind": func(r accessRig) *reply { return r.put("/api/v1/revoked-tokens/ci", `{}`) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newAccessRig(t)
			if got := send(r); got.status/100 != 2 {
				t.Errorf("status %d: %s", got.status, got.raw)
			}
			r.get("/api/v1/tenants").refused(wire.CodeUnauthenticated)
		})
	}
}

func TestRolesChangeDuringARequest(t *testing.T) {
	t.Parallel()
	bind := func(name, tenant string, role fsmpb.Grant_Role) *fsmpb.Command {
		put := &fsmpb.PutBinding{Name: name, Subject: "bob", Grant: &fsmpb.Grant{Role: role, Tenant: tenant}}
		return &fsmpb.Command{By: "ann", Op: &fsmpb.Command_PutBinding{PutBinding: put}}
	}
	for name, c := range map[string]struct {
		change *fsmpb.Command
		want   int
	}{
		"a higher role":             {bind("here", "default", fsmpb.Grant_ADMIN), 200},
		"a lower role":              {bind("here", "default", fsmpb.Grant_VIEWER), 403},
		"a lower role elsewhere":    {bind("there", "acme", fsmpb.Grant_VIEWER), 503},
		"the token of someone else": {&fsmpb.Command{Op: &fsmpb.Command_RevokeToken{RevokeToken: &fsmpb.RevokeToken{Name: "ci"}}}, 200},
	} {
		t.Run(name, func(t *testing.T) {
			r := newAccessRig(t)
			r.put("/api/v1/tenants/acme", `{}`).is(201)
			r.ledger.apply(bind("here", "default", fsmpb.Grant_OPERATOR))
			r.ledger.apply(bind("there", "acme", fsmpb.Grant_OPERATOR))
			r.node.lag()
			r.ledger.apply(c.change)
			r.delete("/api/v1/tenants/default/fleets/edge", "Authorization", mint(t, "bob", "", "")).is(c.want)
		})
	}
}

// periodArchive records the end of the period of each query. All its revisions are written now.
type periodArchive struct {
	apitest.FakeArchive

	until time.Time
}

func (a *periodArchive) History(_ context.Context, _ string, q wire.HistoryQuery) (*wire.History, error) {
	a.until = q.Until
	return &wire.History{Items: []wire.Event{}, Source: wire.SourceArchive}, nil
}

func (a *periodArchive) Audit(ctx context.Context, q wire.AuditQuery) (*wire.Audit, error) {
	a.until = q.Until
	return a.FakeArchive.Audit(ctx, q)
}

func (a *periodArchive) Changes(ctx context.Context, tenant string, q wire.ReportQuery) (*wire.Report[wire.ReportedChange], error) {
	a.until = q.Until
	return a.FakeArchive.Changes(ctx, tenant, q)
}

func (a *periodArchive) Proxies(
	ctx context.Context, tenant string, q wire.ReportQuery,
) (*wire.Report[wire.ReportedProxies], error) {
	a.until = q.Until
	return a.FakeArchive.Proxies(ctx, tenant, q)
}

func (a *periodArchive) Revision(_ context.Context, _, _ string, n uint64) (*fsm.Revision, error) {
	return fsm.NewRevision(&fsmpb.Revision{Revision: n, At: time.Now().UnixNano()}, nil), nil
}

func TestCutOffNodeShowsNoNewerArchivedEntry(t *testing.T) {
	t.Parallel()
	archive := &periodArchive{}
	r := newAccessRig(t, func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = archive })
	const tenant = "/api/v1/tenants/default"
	const newRevision = tenant + "/fleets/newer/resources?revision=1"
	lists := []string{tenant + "/history", tenant + "/audit", "/api/v1/cluster/audit", tenant + "/reports/changes"}
	for _, path := range lists {
		if r.get(path).is(200); !archive.until.IsZero() {
			t.Errorf("%s ends at %s on a connected node", path, archive.until)
		}
	}
	r.get(newRevision).is(200)

	r.node.set(func(n *node) { n.readErr = fsm.Refusal(fsm.CodeNoLeader, "there is no leader") })
	last := time.Unix(0, r.node.State().Stamp())
	for _, path := range lists {
		got := r.get(path).is(200)
		if gap := archive.until.Sub(last); gap <= 0 || gap > time.Microsecond || got.header.Get(wire.HeaderStale) == "" {
			t.Errorf("%s ends %s after the state, with the headers %v", path, gap, got.header)
		}
		earlier := last.Add(-time.Hour).UTC()
		if r.get(path + "?until=" + earlier.Format(time.RFC3339Nano)).is(200); !archive.until.Equal(earlier) {
			t.Errorf("%s ends at %s instead of the requested %s", path, archive.until, earlier)
		}
	}
	// This report sums up whole days, even if its period ends earlier.
	r.get(tenant + "/reports/proxies?until=" + last.UTC().Format(time.RFC3339Nano)).is(200)
	if midnight := last.Add(time.Microsecond).Truncate(24 * time.Hour); archive.until.After(midnight) {
		t.Errorf("the report of proxies ends at %s", archive.until)
	}
	r.get(tenant + "/reports/changes?since=" + last.Add(time.Hour).UTC().Format(time.RFC3339)).refused(wire.CodeUnavailable)
	r.get(newRevision).refused(wire.CodeNoLeader)
}
