package api_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/org/envoy-control-plane/api"
	"github.com/org/envoy-control-plane/api/apitest"
	"github.com/org/envoy-control-plane/api/wire"
	"github.com/org/envoy-control-plane/fsm"
	"github.com/org/envoy-control-plane/fsm/fsmpb"
	"github.com/org/envoy-control-plane/internal/test/short"
)

const (
	revertPath    = fleetPath + "/revert"
	sharedGateway = "Gateway/default/expose"
	allowList     = `{"allow":["10.0.0.0/8"]}`
)

func newSitesRig(t *testing.T, options ...option) *rig {
	t.Helper()
	return newRig(t, append(options, withEnvoy, withSealer, withDirectory)...).withFleet()
}

// expose changes the site NAME.example.com, and returns the fleet's revision.
func (r *rig) expose(name, body string) uint64 {
	r.t.Helper()
	return decoded[wire.SiteChanged](r.send(http.MethodPatch, fleetPath+"/sites/"+name+".example.com", body), 200).Change.Revision
}

func (r *rig) unexpose(name string) uint64 {
	r.t.Helper()
	return decoded[wire.SiteChanged](r.delete(fleetPath+"/sites/"+name+".example.com"), 200).Change.Revision
}

func (r *rig) revert(revision uint64, query string, header ...string) *reply {
	r.t.Helper()
	return r.post(revertPath+query, fmt.Sprintf(`{"revision":%d}`, revision), header...)
}

// wantConflict checks that not even force reverts a revision.
func (r *rig) wantConflict(revision uint64, texts ...string) {
	r.t.Helper()
	index := r.ledger.state().Index()
	for _, query := range []string{"", "?force=true", "?dry_run=true"} {
		contains(r.t, r.revert(revision, query).refused(wire.CodeRevertConflict).Detail, texts...)
	}
	if r.ledger.state().Index() != index {
		r.t.Error("a refused revert has written something")
	}
}

func (r *rig) wantSites(names ...string) {
	r.t.Helper()
	var got []string
	for _, s := range decoded[wire.Sites](r.get("/api/v1/tenants/default/sites"), 200).Items {
		got = append(got, strings.TrimSuffix(s.Host, ".example.com"))
	}
	slices.Sort(got)
	if !slices.Equal(got, names) {
		r.t.Fatalf("the sites are %q, want %q", got, names)
	}
}

func (r *rig) specOf(name string) *wire.SiteSpec {
	r.t.Helper()
	return decoded[wire.Site](r.get(fleetPath+"/sites/"+name+".example.com"), 200).Spec
}

func (r *rig) wantContent(want *fsm.Revision) {
	r.t.Helper()
	if diff := fsm.Diff(want, r.latest()); diff != nil {
		r.t.Fatalf("the latest revision differs in %v", diff)
	}
}

func TestRevertKeepsLaterChanges(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("a", plainSite)
	moved := r.expose("a", `{"targets":["10.0.0.5:81"]}`)
	r.expose("b", plainSite)
	r.expose("a", `{"compress":true}`)
	before := r.latest()

	preview := decoded[wire.Changed](r.revert(moved, "?dry_run=true&content=true"), 200)
	if r.latest() != before || len(preview.Documents) != 1 || preview.ImpactTotal != 1 {
		t.Fatalf("the dry run gives %+v", preview)
	}
	r.post(revertPath, `{"revision":2,"expect_revision":3}`).refused(wire.CodeRevisionConflict)
	key := []string{wire.HeaderIdempotencyKey, "once"}
	const body = `{"revision":2,"expect_revision":4,"message":"typo","strategy":"now"}`
	for range 2 {
		if got := decoded[wire.Changed](r.post(revertPath, body, key...), 201); got.Revision != 5 {
			t.Fatalf("the revert gives %+v", got)
		}
	}
	r.wantSites("a", "b")
	if spec := r.specOf("a"); spec.Targets[0] != "10.0.0.5:80" || !spec.Compress {
		t.Errorf("the site is %+v", spec)
	}
	if got := decoded[wire.Revision](r.get(fleetPath+"/revisions/5"), 200); got.RevertOf != moved || got.Message != "typo" {
		t.Errorf("the revision is %+v", got)
	}
	contains(t, r.get("/api/v1/tenants/default/history").is(200).raw, `"revert_of":2`)

	r.revert(moved, "").is(200) // nothing is left to undo
	r.revert(5, "").is(201)
	r.wantContent(before)
}

func TestRevertRefusesBadRequests(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.revert(1, "").refused(wire.CodeRevisionNotFound)
	r.expose("a", plainSite)
	r.post(revertPath, "").refused(wire.CodeInvalid)
	r.post(revertPath, `{}`).refused(wire.CodeInvalid, "revision")
	r.revert(2, "").refused(wire.CodeRevisionNotFound)
	r.post(fleetPath+"2/revert", `{"revision":1}`).refused(wire.CodeFleetNotFound)

	r.revert(1, "").refused(wire.CodeWouldEmpty)
	r.revert(1, "?force=true").is(201)
	r.wantContent(nil)
	r.revert(2, "").is(201)
	r.wantSites("a")
}

func TestRevertNamesTheConflict(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("other", plainSite)
	created := r.expose("a", plainSite)
	first := r.expose("a", `{"targets":["10.0.0.5:81"]}`)
	second := r.expose("a", `{"targets":["10.0.0.5:82"]}`)
	r.wantConflict(first, "revision 4 also changed ", "/default/a.example.com")
	r.revert(second, "").is(201)
	r.revert(first, "").is(201)

	// The policy is a document of its own, which must not outlive the site, or return without it.
	protected := r.expose("a", allowList)
	r.wantConflict(created, "revision 7 changed SecurityPolicy/default/a.example.com, which needs ")
	opened := r.expose("a", `{"allow":null}`)
	r.unexpose("a")
	r.wantConflict(opened, "SecurityPolicy/default/a.example.com needs ", "which revision 9 removed")
	r.revert(protected, "").is(200)
}

func TestRevertSharesTheGateway(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	hasGateway := func() bool {
		_, ok := r.latest().Resource(fsm.TypeDocument, sharedGateway)
		return ok
	}
	r.expose("a", plainSite)
	second := r.expose("b", `{"targets":["10.0.0.6:80"],"tls":{"mode":"none"},"access_log":["stdout"]}`)
	r.revert(1, "").is(201) // it has created the Gateway
	r.wantSites("b")
	r.revert(second, "?force=true").is(201)
	r.wantContent(nil)

	r.expose("a", plainSite)
	lastDeleted := r.unexpose("a")
	r.expose("b", `{"targets":["10.0.0.6:80"],"tls":{"mode":"none"},"http_port":8080}`)
	r.revert(lastDeleted, "").is(201)
	r.wantSites("a", "b")

	deleted := r.unexpose("a")
	r.unexpose("b")
	if hasGateway() {
		t.Fatal("the Gateway has outlived its sites")
	}
	r.revert(deleted, "").is(201)
	r.wantSites("a")

	logged := r.expose("a", `{"access_log":["json"]}`)
	r.expose("c", plainSite)
	r.revert(logged, "").is(201)
	r.wantSites("a", "c")
}

func TestRevertKeepsSitesOnLoopback(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("a", plainSite)
	bound := r.expose("a", `{"bind":"127.0.0.1"}`)
	r.expose("b", plainSite)
	r.wantConflict(bound, "ListenerSet/default/b.example.com would listen on 0.0.0.0 instead of 127.0.0.1")
	deleted := r.unexpose("b")
	r.revert(bound, "").is(201)
	r.wantConflict(deleted, "ListenerSet/default/b.example.com would listen on 0.0.0.0")
}

func allowPolicy(kind, target string) string {
	return `{"apiVersion":"gateway.envoyproxy.io/v1alpha1","kind":"SecurityPolicy","metadata":{"name":"office"},"spec":{` +
		`"targetRefs":[{"group":"gateway.networking.k8s.io","kind":"` + kind + `","name":"` + target + `"}],` +
		`"authorization":{"defaultAction":"Deny","rules":[{"action":"Allow","principal":{"clientCIDRs":["10.0.0.0/8"]}}]}}}`
}

func (r *rig) applyDocuments(fields string, objects ...string) uint64 {
	r.t.Helper()
	return decoded[wire.Changed](r.post(changePath, withDocuments(fields, objects...)), 201).Revision
}

func TestRevertKeepsTheProtectionOfLaterPaths(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	protected := r.applyDocuments("", allowPolicy("Gateway", "public"))
	added := r.applyDocuments("", httpRoute("admin", toWeb))
	r.wantConflict(protected, "admin.example.com", "allow list")
	r.revert(added, "").is(201)
	r.revert(protected, "").is(201)

	r = newSitesRig(t)
	r.expose("a", plainSite)
	protected = r.expose("a", allowList)
	r.expose("b", plainSite)
	added = r.expose("a", `{"path":["/admin=10.0.0.7:80"]}`)
	r.wantConflict(protected, "a.example.com /admin", "allow list")
	r.revert(added, "").is(201)
	got := decoded[wire.Changed](r.revert(protected, ""), 201)
	contains(t, got.Notices, "a.example.com / loses its allow list", string(wire.CodeProtectionRemoved))
}

func TestRevertKeepsTheProtectionOfRevivedPaths(t *testing.T) {
	t.Parallel()
	const (
		dropAdmin  = `"delete_documents":["HTTPRoute/default/admin"],`
		dropPolicy = `"delete_documents":["SecurityPolicy/default/office"],`
	)
	r := newShop(t, plainListener)
	r.applyDocuments("", httpRoute("admin", toWeb), allowPolicy("Gateway", "public"))
	deleted := r.applyDocuments(dropAdmin)
	opened := r.applyDocuments(dropPolicy)
	r.wantConflict(deleted, "admin.example.com", "allow list", "revision 2 last served it")
	r.revert(opened, "").is(201)
	r.revert(deleted, "").is(201)

	// The site has been served again since, with more protection.
	r = newSitesRig(t)
	r.expose("other", plainSite)
	r.expose("a", plainSite)
	deleted = r.unexpose("a")
	r.expose("a", `{"targets":["10.0.0.5:80"],"tls":{"mode":"none"},"allow":["10.0.0.0/8"]}`)
	again := r.unexpose("a")
	r.wantConflict(deleted, "a.example.com", "revision 4 last served it")
	r.expose("b", plainSite)
	r.revert(again, "").is(201)
}

func TestRevertRawResources(t *testing.T) {
	t.Parallel()
	r := newRig(t, withEnvoy).withFleet()
	routeTo := func(name string) string {
		return `{"@type":"type.googleapis.com/envoy.config.route.v3.RouteConfiguration","name":"main","virtual_hosts":[` +
			`{"name":"all","domains":["*"],"routes":[{"match":{"prefix":"/"},"route":{"cluster":"` + name + `"}}]}]}`
	}
	r.change(cluster("old", ""), routeTo("old"))
	added := r.change(cluster("new", "")).Revision
	moved := r.change(routeTo("new")).Revision
	r.wantConflict(added, `revision 3 changed route "main", which needs cluster "new"`)
	removed := decoded[wire.Changed](r.post(changePath, `{"delete":[{"type":"cluster","name":"old"}]}`), 201).Revision
	r.wantConflict(moved, `route "main" needs cluster "old", which revision 4 removed`)
	r.change(cluster("later", ""))
	for _, revision := range []uint64{removed, moved, added} {
		r.revert(revision, "").is(201)
	}
	first, _ := r.ledger.state().Revision("default", "edge", 1)
	if diff := fsm.Diff(first, r.latest()); len(diff) != 1 || diff[0].GetName() != "later" {
		t.Errorf("the result differs from revision 1 in %v", diff)
	}
}

func TestRevertRollbackAndRetranslation(t *testing.T) {
	t.Parallel()
	r := newShop(t, plainListener)
	r.applyDocuments("", httpRoute("b", toWeb))
	rollback := decoded[wire.Changed](r.post(fleetPath+"/rollback", `{"to":1}`), 201).Revision
	r.applyDocuments("", httpRoute("c", toWeb))
	r.revert(rollback, "").is(201)
	r.wantSites("b", "c", "shop")

	r.storeOlderTranslation()
	older := r.latest()
	retranslation := decoded[wire.Changed](r.post(changePath, `{"retranslate":true}`), 201).Revision
	undone := decoded[wire.Changed](r.revert(retranslation, ""), 201).Revision
	r.wantContent(older)
	r.revert(retranslation, "").is(200)
	r.applyDocuments("", httpRoute("d", toWeb))
	r.wantConflict(undone, "only translated the documents again")
}

func TestRevertRestoresOIDCProvider(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("other", plainSite)
	r.expose("a", `{"targets":["10.0.0.5:80"],"accept_terms":true,"oidc_issuer":"https://id.example.com","oidc_client_id":"app",`+
		`"oidc_client_secret":"secret","oidc_allow":["email=ann@example.com"],"oidc_providers":{"https://id.example.com":{`+
		`"authorization_endpoint":"https://id.example.com/auth","token_endpoint":"https://id.example.com/token",`+
		`"jwks_uri":"https://id.example.com/keys"}}}`)
	deleted := r.unexpose("a")
	r.expose("b", plainSite)
	r.revert(deleted, "").is(201)
	contains(t, r.get(fleetPath+"/resources").is(200).raw, "https://id.example.com/token")
}

// fleetArchive has revisions by number, like a revisionArchive.
type fleetArchive struct {
	apitest.FakeArchive
	revisions map[uint64]*fsm.Revision
}

func (a fleetArchive) Revision(ctx context.Context, tenant, fleet string, n uint64) (*fsm.Revision, error) {
	return revisionArchive{rev: new(a.revisions[n])}.Revision(ctx, tenant, fleet, n)
}

func TestRevertArchivedRevision(t *testing.T) {
	t.Parallel()
	archive := fleetArchive{revisions: map[uint64]*fsm.Revision{}}
	withArchive := newShop(t, plainListener, func(_ *rig, _ *api.Config, d *api.Deps) { d.Archive = archive })
	r := newRigOn(t, newNode(withArchive.ledger), withEnvoy, withSealer)
	r.put(fleetPath, `{"settings":{"revision_history_limit":1}}`).is(200)
	archive.revisions[1] = r.latest()
	for _, fields := range []string{
		`"upsert":[` + cluster("raw", `,"type":"EDS","eds_cluster_config":{"eds_config":{"ads":{}},"service_name":"web"}`) + `],`,
		`"delete":[{"type":"cluster","name":"raw"}],"delete_documents":["` + shopID + `"],`,
		"", "",
	} {
		name := fmt.Sprint("site", len(archive.revisions))
		revision := r.applyDocuments(`"strategy":"now",`+fields, httpRoute(name, toWeb))
		archive.revisions[revision] = r.latest()
	}
	contains(t, r.revert(3, "").refused(wire.CodeRevisionNotFound).Detail, "there is no archive")
	withArchive.revert(3, "").is(201)
	r.wantSites("shop", "site1", "site3", "site4")
	if raw, _ := r.latest().Resource(fsm.TypeCluster, "raw"); !fsm.Refers(raw, fsmpb.Reference_ENDPOINTS, "web") {
		t.Errorf("the restored cluster is %v", raw)
	}
}

func TestRevertToDeadBackend(t *testing.T) {
	t.Parallel()
	r, backends := newProbingRig(t, targets("10.0.0.5:1"))
	repaired := r.expose("app", "{"+targets("10.0.0.5:200")+"}")
	r.revert(repaired, "").refused(wire.CodeBackendUnreachable)
	r.revert(repaired, "?probe=refuse").refused(wire.CodeBackendUnreachable)
	backends.take()
	r.revert(repaired, "?probe=off").is(201)
	if requests := backends.take(); requests != nil {
		t.Errorf("the proxy has sent %q", requests)
	}
}

func TestSitesSuggestARevert(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("a", plainSite)
	r.expose("a", `{"targets":["10.0.0.5:81"]}`)
	r.expose("a", `{"targets":["10.0.0.5:82"]}`)
	r.expose("b", plainSite)
	changes := decoded[wire.Site](r.get(fleetPath+"/sites/a.example.com"), 200).Changes
	if len(changes) != 2 || changes[0].RevertOnly != "ecpctl revert 3 --fleet edge --tenant default" {
		t.Fatalf("the changes are %+v", changes)
	}
	if older := changes[1]; older.RevertOnly != "" || !strings.HasPrefix(older.Revert, "ecpctl rollback") {
		t.Errorf("the change with a conflict is %+v", older)
	}
}

func TestPlanRevert(t *testing.T) {
	t.Parallel()
	r := newSitesRig(t)
	r.expose("a", plainSite)
	moved := r.expose("a", `{"targets":["10.0.0.5:81"]}`)
	r.expose("b", plainSite)
	change, err := r.server.PlanRevert(t.Context(), r.ledger.state(), "default", "edge", moved)
	if err != nil || change.GetRevertOf() != moved || change.GetTranslatedFrom() != r.latest().Info.GetIndex() {
		t.Fatal(change, err)
	}
	if result := r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ChangeFleet{ChangeFleet: change}}); !result.GetCreated() {
		t.Fatal(result)
	}
	r.wantSites("a", "b")
	r.post(changePath, `{"retranslate":true}`).is(200)

	r.expose("a", `{"targets":["10.0.0.5:82"]}`)
	_, err = r.server.PlanRevert(t.Context(), r.ledger.state(), "default", "edge", moved)
	if err == nil || !strings.HasPrefix(err.Error(), "revision 5 also changed ") {
		t.Errorf("the error is %v", err)
	}
}

// TestRevertProperties reverts random revisions of a random history.
func TestRevertProperties(t *testing.T) {
	t.Parallel()
	settings := []string{
		`{"targets":["10.0.0.5:81"]}`, `{"targets":["10.0.0.5:82"]}`, `{"compress":true}`, `{"compress":null}`, allowList, `{"allow":null}`,
		`{"path":["/api=10.0.0.7:80"]}`, `{"access_log":["stdout"]}`, `{"tls":{"mode":"auto"},"accept_terms":true}`, `{"tls":{"mode":"none"}}`,
	}
	var older, conflicts int
	for seed := range short.Seeds(t, 4) {
		random := rand.New(rand.NewPCG(seed, 0))
		r := newSitesRig(t, withoutNetwork)
		siteOf := map[uint64]string{}
		for range 40 {
			name := string(rune('a' + random.IntN(4)))
			before := r.latest()
			_, exists := before.Resource(fsm.TypeDocument, "ListenerSet/default/"+name+".example.com")
			switch {
			case !exists:
				r.expose(name, plainSite)
			case random.IntN(5) == 0:
				r.unexpose(name)
			default:
				r.expose(name, settings[random.IntN(len(settings))])
			}
			if r.latest() == before {
				continue
			}
			latest := r.latest().Info.GetRevision()
			siteOf[latest] = name
			if random.IntN(4) == 0 {
				r.revert(latest, "?force=true").is(201)
				r.wantContent(before)
				siteOf[latest+1] = name
				continue
			}

			chosen := latest - random.Uint64N(min(latest, 6))
			before = r.latest()
			if reply := r.revert(chosen, "?force=true"); reply.status >= 300 {
				reply.refused(wire.CodeRevertConflict)
				conflicts++
				continue
			}
			older++
			siteOf[latest+1] = siteOf[chosen]
			for _, c := range fsm.Diff(before, r.latest()) {
				isOwn := strings.Contains(c.GetName(), "/"+siteOf[chosen]+".example.com") || c.GetName() == sharedGateway
				if c.GetTypeUrl() == fsm.TypeDocument && !isOwn {
					t.Fatalf("seed %d: reverting revision %d of site %s changes %s", seed, chosen, siteOf[chosen], c.GetName())
				}
			}
			r.post(changePath, `{"retranslate":true}`).is(200)
		}
	}
	if older == 0 || conflicts == 0 {
		t.Errorf("%d reverts have succeeded, and %d had conflicts", older, conflicts)
	}
}

func TestFullOutboxLetsASiteRecover(t *testing.T) {
	t.Parallel()
	r := newRigForSites(t)
	r.expose("shop", `{"targets":["10.0.0.5:80"],"tls":{"secret":"site"}}`)
	faulty := r.expose("blog", `{"targets":["10.0.0.7:80"],"tls":{"secret":"site"}}`)
	r.ledger.apply(&fsmpb.Command{Op: &fsmpb.Command_ConfigureArchive{ConfigureArchive: &fsmpb.ConfigureArchive{
		Settings: &fsmpb.ArchiveSettings{Enabled: true, MaxOutboxBytes: 1},
	}}})
	const shop = fleetPath + "/sites/shop.example.com"
	r.send(http.MethodPatch, shop, `{"allow":["192.0.2.0/24"]}`).refused(wire.CodeOutboxFull)
	for _, targets := range []string{`"10.0.0.6:80"`, `"10.0.0.6:8080","10.0.0.8:8080"`, `"shop.internal:80"`} {
		r.send(http.MethodPatch, shop, `{"targets":[`+targets+`]}`).is(200)
	}
	r.revert(faulty, "?dry_run=true").is(200)
	r.revert(faulty, "").is(201)
}
